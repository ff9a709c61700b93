/* fs/fuse/dropper.h: the threads that drop the kernel's pages, and the jobs in which replies wait.
 *
 * A drop waits for pages that are being read or written back, so it needs the workers and the store
 * thread, and none of them may send it. It runs in a pool (fs/fuse/cache/work_pool.h), where it
 * delays only the work of the same file. SIGKILL cannot end a thread while it waits, so the pool
 * keeps none of the daemon's files open. Another thread, which waits for no page, resumes the
 * calls. */
#ifndef FS_FUSE_DROPPER_H
#define FS_FUSE_DROPPER_H

#include "fs/exchange/exchange.h"
#include "fs/fuse/frontend_call.h"

/* The threads end once the pool is closed and empty. 0 or -errno. */
int dropper_start(struct frontend *f);

/* During a pause no worker reads the READ that a page is locked for. */
static inline bool may_drop(const struct frontend *f)
{
    return !atomic_load(&f->threads.is_paused);
}

/* In the pool. Drops the pages that have any of the bytes from @from up to @to, which may be none,
 * and makes the kernel discard the replies in flight. Returns whether the kernel holds @ino. */
bool drop_pages(struct frontend *f, uint64_t ino, uint64_t from, uint64_t to);
void dropper_sleep(uint64_t ns);
/* exchange_on_settled() for the pool, which lacks the descriptor that wakes the loop. */
void dropper_tell_hosts(struct frontend *f);

/* ---- work that no call waits for ---- */

typedef void task_fn(struct frontend *f, uint64_t ino, uint64_t token);
/* Calls @run in the pool, outside a pause and once the store is current, unless the mount ends
 * first. Does not wait. */
void dropper_start_task(struct frontend *f, uint64_t ino, task_fn *run, uint64_t token);
/* Has the kernel write back and drop the pages of @ino, and then calls @done, which may be nullptr.
 * Otherwise like dropper_start_task(). */
void write_back_file(struct frontend *f, uint64_t ino, task_fn *done, uint64_t token);

/* ---- jobs ---- */

struct job;
typedef void job_fn(struct job *job);

/* A call whose reply is held. It has one step in progress at a time. */
struct job {
    struct call *call;
    resume_fn *resume; /* replies, and releases the job's reference to `call` */
    struct fs_outcome outcome;
    uint64_t ino;
    job_fn *drop, *next;

    union {
        struct work work;
        struct doubt_wait doubt;
        struct exchange_wait hosts;
        struct request request;
    };
    struct queue_item item;

    /* Of a change (fs/fuse/held_changes.h). */
    uint32_t stage;
    uint64_t slot;         /* the outcome has all changes of other hosts through this one */
    uint64_t from, to;     /* the bytes to drop */
    bool is_held;          /* it has left the thread that had the outcome */
    bool is_outdated;      /* the outcome has an older size than the file */
    _Atomic bool *is_used; /* of its place among the kept outcomes; nullptr: it has none */
    struct current_pages *current_pages; /* of that place, or nullptr */
};

struct job *job_new(struct call *c, uint64_t ino, resume_fn *resume);
/* Lets a copy of @op wait. Returns nullptr if it has its reply already. */
struct job *job_new_read(const struct read_op *op, uint64_t ino, resume_fn *resume);
/* The drops of a file have its inode number as their key. A drop can wait for the page of a READ,
 * that READ for a truncation, and the truncation for a drop, so the other two have their own keys.
 */
static inline uint64_t key_of_short_read(uint64_t ino)
{
    return ino ^ (UINT64_C(1) << 63);
}

static inline uint64_t key_of_truncation(uint64_t ino)
{
    return ino ^ (UINT64_C(3) << 62);
}

/* Calls @drop in the pool, behind the other work of @key, and then continues with @next. If the
 * mount is ending, @drop is omitted. */
void job_drop(struct job *job, uint64_t key, job_fn *drop, job_fn *next);
/* Calls @next in the resuming thread, or in this one if the mount is ending. */
void job_continue(struct job *job, job_fn *next);
/* Continues with @next once job->hosts has ended. */
void job_await_hosts(struct job *job, job_fn *next);
/* Calls job->resume, and frees @job. */
void job_finish(struct job *job);
/* Has the resuming thread continue the calls of the list @ready (fs/fuse/tables/overlaps.h). */
void resume_overlaps(struct overlap *ready);

#endif
