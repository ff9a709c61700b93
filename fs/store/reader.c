#include "fs/store/reader.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/store/lmdb/guard.h"

enum { FROZEN_MAX = 40 }; /* reads at a time: two for each thread that reads */

/* Transactions of one snapshot. LMDB cannot begin another once it is no longer the latest. */
struct frozen {
    pthread_mutex_t lock;
    uint32_t count;
    MDB_txn *unused[FROZEN_MAX];
};

static int borrow_frozen(struct store_reader *r, struct frozen *f)
{
    pthread_mutex_lock(&f->lock);
    MDB_txn *txn = f->count > 0 ? f->unused[--f->count] : NULL;
    pthread_mutex_unlock(&f->lock);
    if (!txn)
        return MDB_READERS_FULL;
    r->frozen = f;
    r->own = r->txn;
    r->txn = txn;
    return 0;
}

static void return_frozen(struct store_reader *r)
{
    struct frozen *f = r->frozen;
    pthread_mutex_lock(&f->lock);
    f->unused[f->count++] = r->txn;
    pthread_mutex_unlock(&f->lock);
    r->frozen = NULL;
    r->txn = r->own;
}

/* Overlapping reads would starve a writer of `swap`, and only glibc has an rwlock that prefers
 * writers. A new read therefore waits for the end of the writer's current attempt. */
static void yield_to_writer(struct store *s)
{
    uint64_t attempt = atomic_load(&s->swap_wanted_ns);
    while (attempt && attempt == atomic_load(&s->swap_wanted_ns))
        usleep(100);
}

/* Equal IDs are not enough: LMDB takes the ID before it copies the meta page, which the second
 * commit after that ID overwrites. */
static bool has_previous_snapshot(const struct store_reader *r)
{
    MDB_envinfo info;
    return r->commit == mdb_txn_id(r->txn) && mdb_env_info(r->s->env, &info) == 0 &&
           info.me_last_txnid == r->commit;
}

static int begin(struct store_reader *r)
{
    ASSERT(!r->is_open);
    yield_to_writer(r->s);
    pthread_rwlock_rdlock(&r->s->swap);
    int rc = store_errno(r->s->frozen ? borrow_frozen(r, r->s->frozen)
                         : r->txn     ? mdb_txn_renew(r->txn)
                                      : mdb_txn_begin(r->s->env, NULL, MDB_RDONLY, &r->txn));
    r->is_open = rc == 0;
    if (rc) {
        pthread_rwlock_unlock(&r->s->swap);
        return rc;
    }
    guard_begin(r->txn);
    if (!has_previous_snapshot(r))
        r->slot = 0;
    r->commit = mdb_txn_id(r->txn);
    return 0;
}

int store_reader_new(struct store *s, struct store_reader **out)
{
    struct store_reader *r = calloc(1, sizeof *r);
    if (!r)
        return -ENOMEM;
    r->s = s;
    pthread_mutex_lock(&s->lock);
    DL_APPEND(s->readers, r);
    pthread_mutex_unlock(&s->lock);
    int rc = begin(r); /* is there room for one more? */
    if (rc) {
        store_reader_free(r);
        return rc;
    }
    store_read_end(r);
    *out = r;
    return 0;
}

void store_reader_free(struct store_reader *r)
{
    if (!r)
        return;
    ASSERT(!r->is_open);
    struct store *s = r->s;
    pthread_rwlock_rdlock(&s->swap);
    pthread_mutex_lock(&s->lock);
    DL_DELETE(s->readers, r);
    pthread_mutex_unlock(&s->lock);
    if (r->txn)
        mdb_txn_abort(r->txn);
    pthread_rwlock_unlock(&s->swap);
    free(r);
}

int store_read_begin(struct store_reader *r)
{
    return atomic_load(&r->s->is_refused) ? -EBADMSG : begin(r);
}

void store_read_end(struct store_reader *r)
{
    ASSERT(r->is_open);
    if (r->frozen)
        return_frozen(r);
    else
        mdb_txn_reset(r->txn);
    r->is_open = false;
    pthread_rwlock_unlock(&r->s->swap);
}

int store_look(struct store *s, struct store_reader **out)
{
    int rc = store_reader_new(s, out);
    if (rc)
        return rc;
    rc = store_read_begin(*out);
    if (rc)
        store_reader_free(*out);
    return rc;
}

void store_look_end(struct store_reader *r)
{
    store_read_end(r);
    store_reader_free(r);
}

void reader_detach_all(struct store *s)
{
    struct store_reader *r;
    DL_FOREACH(s->readers, r)
    {
        ASSERT(!r->is_open);
        if (r->txn)
            mdb_txn_abort(r->txn);
        r->txn = NULL;
        r->slot = 0; /* the next environment reuses the IDs */
    }
}

/* A waiting writer blocks new reads, but an open read may depend on a new one: it opens a second
 * read itself, or waits for a lock whose holder does. So the writer withdraws at intervals. */
void reader_lock_all(struct store *s)
{
    for (uint64_t ns = 20 * NS_PER_MS;; ns = ns < NS_PER_S ? 2 * ns : ns) {
        struct timespec deadline;
        clock_gettime(CLOCK_REALTIME, &deadline);
        uint64_t sum = (uint64_t)deadline.tv_nsec + ns;
        deadline.tv_sec += (time_t)(sum / NS_PER_S);
        deadline.tv_nsec = (long)(sum % NS_PER_S);
        atomic_store(&s->swap_wanted_ns, clock_now_ns());
        int rc = pthread_rwlock_timedwrlock(&s->swap, &deadline);
        atomic_store(&s->swap_wanted_ns, 0);
        if (rc == 0)
            return;
        usleep(1000);
    }
}

int reader_freeze(struct store *s, struct frozen **out)
{
    struct frozen *f = calloc(1, sizeof *f);
    if (!f)
        return -ENOMEM;
    pthread_mutex_init(&f->lock, NULL);
    int rc = 0;
    while (rc == 0 && f->count < FROZEN_MAX) {
        rc = store_errno(mdb_txn_begin(s->env, NULL, MDB_RDONLY, &f->unused[f->count]));
        f->count += rc == 0;
    }
    reader_lock_all(s);
    pthread_mutex_lock(&s->lock);
    if (rc == 0 && s->exports->count > 0)
        rc = -EBUSY;
    if (rc == 0)
        s->frozen = *out = f;
    pthread_mutex_unlock(&s->lock);
    pthread_rwlock_unlock(&s->swap);
    if (rc)
        reader_free_frozen(f);
    return rc;
}

void reader_thaw(struct store *s)
{
    pthread_mutex_lock(&s->lock);
    s->frozen = NULL;
    pthread_mutex_unlock(&s->lock);
}

void reader_free_frozen(struct frozen *f)
{
    if (!f)
        return;
    while (f->count > 0)
        mdb_txn_abort(f->unused[--f->count]);
    pthread_mutex_destroy(&f->lock);
    free(f);
}
