/* fs/fuse/cache/work_pool.h: runs work that the kernel may block for a long time, so that it delays
 * only the work with the same key. The key stands for a file or a directory.
 *
 * Work with one key runs one item at a time, in the order of submission. There is a single queue.
 * When the key of its first item is in use, that item moves to the backlog of the thread that uses
 * the key. A thread is added when the queue has not moved for WORK_STALL_NS, so a burst of short
 * items needs no further threads. All functions are thread-safe, and an item may call them. */
#ifndef FS_FUSE_CACHE_WORK_POOL_H
#define FS_FUSE_CACHE_WORK_POOL_H

#include <stdint.h>

#include "base/limits.h"

#define WORK_STALL_NS NS_PER_MS
enum { WORK_THREADS_MAX = 1024 }; /* with this many blocked keys, all other work waits */

struct work {
    uint64_t key;
    void (*run)(struct work *work); /* may free @work, or submit it again */
    /* Set by the pool: */
    uint64_t position; /* counts the submissions, from 1 */
    struct work *prev, *next;
};

struct work_pool;

struct work_pool *work_pool_new(void); /* NULL: no memory */
void work_pool_free(struct work_pool *p);
/* Starts the threads, which inherit the caller's descriptor table and signal mask. Returns when the
 * pool is closed, all work is done, and the threads have ended. */
void work_pool_run(struct work_pool *p);
/* Refuses further work, and ends a hold. Does not wait. */
void work_pool_close(struct work_pool *p);
/* No item begins while @on is set. Returns true if none is running. */
bool work_pool_hold(struct work_pool *p, bool on);

/* Does not wait. False: the pool is closed. */
bool work_pool_submit(struct work_pool *p, struct work *work);
/* The position of the latest submission. */
uint64_t work_pool_position(struct work_pool *p);
/* All items up to @position have left the queue, and those with @key are done. */
bool work_pool_is_done(struct work_pool *p, uint64_t key, uint64_t position);
/* For the running item @work: waits until the earlier items with @key are done, or until a hold. */
void work_pool_await_earlier(struct work_pool *p, const struct work *work, uint64_t key);

#endif
