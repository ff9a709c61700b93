#include "fs/fuse/ops/rollback.h"

#include <pthread.h>
#include <stddef.h>

#include "base/scoped_lock.h"
#include "fs/fuse/system/caller.h"

enum { SETS = 1021, WAYS = 8 };

/* The probes of one thread for one file that no truncation has followed yet. */
struct probes {
    uint64_t ino;
    uint64_t last; /* the number of the latest probe; 0: the entry is free */
    pid_t thread;
    uint32_t count;
    bool has_failed_write; /* since the latest probe */
};

static struct {
    pthread_mutex_t lock;
    uint64_t last;
    struct probes sets[SETS][WAYS];
} table = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct probes *set_of(uint64_t ino, pid_t thread)
{
    return table.sets[(ino * 31 + (uint32_t)thread) % SETS];
}

static struct probes *find(uint64_t ino, pid_t thread)
{
    struct probes *set = set_of(ino, thread);
    for (size_t i = 0; i < WAYS; i++) {
        if (set[i].last && set[i].ino == ino && set[i].thread == thread)
            return &set[i];
    }
    return NULL;
}

static struct probes *replace_oldest(uint64_t ino, pid_t thread)
{
    struct probes *set = set_of(ino, thread), *oldest = set;
    for (size_t i = 1; i < WAYS; i++)
        oldest = set[i].last < oldest->last ? &set[i] : oldest;
    *oldest = (struct probes){.ino = ino, .thread = thread};
    return oldest;
}

void rollback_on_probe(uint64_t ino, pid_t thread)
{
    LOCK_UNTIL_RETURN(&table);
    struct probes *p = find(ino, thread);
    p = p ? p : replace_oldest(ino, thread);
    p->last = ++table.last;
    p->count = thread == 0 ? p->count + 1 : 1; /* a thread is in one call at a time */
    p->has_failed_write = false;
}

static void record_write(uint64_t ino, pid_t thread, bool has_failed)
{
    LOCK_UNTIL_RETURN(&table);
    struct probes *p = find(ino, thread);
    if (p)
        p->has_failed_write = has_failed;
}

void rollback_on_write(uint64_t ino, pid_t thread)
{
    record_write(ino, thread, true);
}

void rollback_on_written(uint64_t ino, pid_t thread)
{
    record_write(ino, thread, false);
}

static bool take_probe(uint64_t ino, pid_t thread)
{
    LOCK_UNTIL_RETURN(&table);
    struct probes *p = find(ino, thread);
    if (!p)
        return false;
    bool is_taken = !p->has_failed_write;
    p->has_failed_write = false;
    if (is_taken && --p->count == 0)
        p->last = 0;
    return is_taken;
}

bool rollback_permits_truncation(uint64_t ino, pid_t thread, bool may_be_rollback)
{
    bool has_probed = take_probe(ino, thread);
    if (!may_be_rollback)
        return true;
    enum caller_resize resize = caller_resize_kind(thread);
    return resize == CALLER_RESIZE_UNKNOWN ? has_probed : resize == CALLER_RESIZE_TRUNCATES;
}
