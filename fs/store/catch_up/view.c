#include "fs/store/catch_up/view.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/store/lmdb/guard.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/journal.h"
#include "fs/store/records/sums.h"
#include "fs/store/records/local.h"
#include "fs/store/records/map.h"

enum { WAIT_STEP_US = 10000, WAIT_STEPS = 200 };

/* The caller holds @s->lock. */
static void share(struct store *b, const struct store *s)
{
    b->env = s->env;
    b->is_light = s->is_light;
    memcpy(b->dbis, s->dbis, sizeof b->dbis);
    bool has_tables = local_exists(s);
    for (int table = 0; has_tables && table < LOCAL_COUNT; table++)
        b->local[table] = atomic_load(&s->local[table]);
    b->page_size = atomic_load(&s->page_size);
    b->map = s->map;
    b->map_size = atomic_load(&s->map_size);
    b->frozen = s->frozen;
    damage_free(b->damage);
    b->damage = s->damage;
    free(b->exports);
    b->exports = s->exports;
    b->exports->count++;
}

static int borrow(struct store *s, bool may_be_frozen, struct store **out)
{
    if (atomic_load(&s->is_refused))
        return -EBADMSG;
    struct store *b = store_new(s->state_dir);
    if (!b)
        return -ENOMEM;
    pthread_mutex_lock(&s->lock);
    bool is_busy = s->frozen && !may_be_frozen;
    if (!is_busy)
        share(b, s);
    pthread_mutex_unlock(&s->lock);
    if (is_busy) {
        store_close(b);
        return -EBUSY;
    }
    *out = b;
    return 0;
}

int view_borrow(struct store *s, struct store **out)
{
    return borrow(s, false, out);
}

int view_borrow_frozen(struct store *s, struct store **out)
{
    return borrow(s, true, out);
}

void view_return(struct store *s, struct store *borrowed)
{
    pthread_mutex_lock(&s->lock);
    borrowed->exports->count--;
    bool is_last = borrowed->exports->left && borrowed->exports->count == 0;
    pthread_mutex_unlock(&s->lock);
    if (!is_last) {
        borrowed->env = NULL;
        borrowed->exports = NULL;
    }
    borrowed->damage = NULL;
    borrowed->frozen = NULL;
    store_close(borrowed);
}

void view_count_copy(struct store *s, const struct store *borrowed, bool begins)
{
    pthread_mutex_lock(&s->lock);
    uint32_t *copies = &borrowed->exports->copies;
    if ((begins ? (*copies)++ : --*copies) == 0)
        map_set_read_ahead(borrowed->map, borrowed->map_size, begins);
    pthread_mutex_unlock(&s->lock);
}

/* Borrows the store each time, because it may have got its local tables meanwhile. */
static int take_snapshot(struct view *v)
{
    struct range_source *source = &v->source;
    view_close(v);
    int rc = view_borrow(v->owner, &v->borrowed);
    if (rc)
        return rc;
    source->s = v->borrowed;
    rc = store_errno(mdb_txn_begin(source->s->env, NULL, MDB_RDONLY, &source->txn));
    if (rc == 0) {
        guard_begin(source->txn);
        rc = store_meta_read(source->s, source->txn, &v->meta);
    }
    source->has_sums = rc == 0 && sums_are_current(source->s, source->txn, &v->meta);
    return rc;
}

int view_open(struct view *v, struct store *s, const struct diff_edges *edges)
{
    *v = (struct view){.owner = s, .source = {.stop = edges->stop, .steps = edges->steps}};
    atomic_fetch_add(&s->journal->waiters, 1);
    int rc = take_snapshot(v);
    for (int i = 0; rc == 0 && !v->source.has_sums && edges->wake_store && i < WAIT_STEPS; i++) {
        edges->wake_store(edges->context);
        usleep(WAIT_STEP_US);
        rc = edges->stop && atomic_load(edges->stop) ? -ECANCELED : take_snapshot(v);
    }
    atomic_fetch_sub(&s->journal->waiters, 1);
    if (rc)
        view_close(v);
    return rc;
}

int view_open_latest(struct view *v, struct store *s)
{
    *v = (struct view){.owner = s};
    int rc = take_snapshot(v);
    if (rc)
        view_close(v);
    return rc;
}

void view_close(struct view *v)
{
    if (v->source.txn)
        mdb_txn_abort(v->source.txn);
    if (v->borrowed)
        view_return(v->owner, v->borrowed);
    v->source.txn = NULL;
    v->borrowed = NULL;
}
