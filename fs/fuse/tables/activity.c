#include "fs/fuse/tables/activity.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/scoped_lock.h"

enum { PROBES = 8 };

static struct viewer {
    uint64_t id, until_ns;
    struct activity counts;
} viewers[ACTIVITY_VIEWERS_MAX];

static struct {
    pthread_mutex_t lock;      /* guards `viewers` */
    _Atomic uint64_t until_ns; /* the expiry of the last viewer */
} viewing = {.lock = PTHREAD_MUTEX_INITIALIZER};

static uint64_t weight_of(const struct activity_entry *e)
{
    return e->calls * ACTIVITY_CALL_BYTES + e->bytes_read + e->bytes_written;
}

static struct activity_entry *find_entry(struct activity_entry *table,
                                         const struct activity_entry *call, bool is_file)
{
    uint64_t key = is_file ? call->ino : call->thread;
    struct activity_entry *lightest = &table[key % ACTIVITY_ENTRIES];
    for (uint32_t i = 0; i < PROBES; i++) {
        struct activity_entry *e = &table[(key + i) % ACTIVITY_ENTRIES];
        if (e->calls > 0 && (is_file ? e->ino : e->thread) == key)
            return e;
        if (weight_of(e) < weight_of(lightest))
            lightest = e;
    }
    *lightest = (struct activity_entry){.ino = is_file ? call->ino : 0};
    return lightest;
}

static void add(struct activity_entry *e, const struct activity_entry *call)
{
    if (call->thread)
        e->thread = call->thread;
    e->calls += call->calls;
    e->bytes_read += call->bytes_read;
    e->bytes_written += call->bytes_written;
}

void activity_count(const struct activity_entry *call, uint64_t now_ns)
{
    if (now_ns >= atomic_load_explicit(&viewing.until_ns, memory_order_relaxed))
        return;
    LOCK_UNTIL_RETURN(&viewing);
    for (struct viewer *v = viewers; v < viewers + ACTIVITY_VIEWERS_MAX; v++) {
        if (now_ns >= v->until_ns)
            continue;
        add(find_entry(v->counts.threads, call, false), call);
        if (call->ino)
            add(find_entry(v->counts.files, call, true), call);
    }
}

static struct viewer *find_viewer(uint64_t id, uint64_t now_ns)
{
    struct viewer *expired = NULL;
    for (struct viewer *v = viewers; v < viewers + ACTIVITY_VIEWERS_MAX; v++) {
        if (now_ns >= v->until_ns)
            expired = v;
        else if (v->id == id)
            return v;
    }
    if (expired)
        *expired = (struct viewer){.id = id, .counts.since_ns = now_ns};
    return expired;
}

static int renew(uint64_t id, uint64_t now_ns, struct activity *taken)
{
    LOCK_UNTIL_RETURN(&viewing);
    struct viewer *v = find_viewer(id, now_ns);
    if (!v)
        return -EBUSY;
    v->until_ns = now_ns + ACTIVITY_EXPIRY_MS * NS_PER_MS;
    atomic_store(&viewing.until_ns, v->until_ns);
    if (taken) {
        *taken = v->counts;
        v->counts = (struct activity){.since_ns = now_ns};
    }
    return 0;
}

static int by_weight(const void *a, const void *b)
{
    return (weight_of(a) < weight_of(b)) - (weight_of(a) > weight_of(b));
}

int activity_view(uint64_t id, uint64_t now_ns, struct activity *taken)
{
    int rc = renew(id, now_ns, taken);
    if (rc == 0 && taken) {
        qsort(taken->threads, ACTIVITY_ENTRIES, sizeof *taken->threads, by_weight);
        qsort(taken->files, ACTIVITY_ENTRIES, sizeof *taken->files, by_weight);
    }
    return rc;
}

void activity_leave(uint64_t id)
{
    uint64_t until_ns = 0;
    LOCK_UNTIL_RETURN(&viewing);
    for (struct viewer *v = viewers; v < viewers + ACTIVITY_VIEWERS_MAX; v++) {
        if (v->id == id)
            v->until_ns = 0;
        if (v->until_ns > until_ns)
            until_ns = v->until_ns;
    }
    atomic_store(&viewing.until_ns, until_ns);
}
