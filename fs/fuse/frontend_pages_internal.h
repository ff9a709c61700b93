/* fs/fuse/frontend_pages_internal.h: shared by the files that implement frontend_pages.h. */
#ifndef FS_FUSE_FRONTEND_PAGES_INTERNAL_H
#define FS_FUSE_FRONTEND_PAGES_INTERNAL_H

#include "fs/fuse/frontend_pages.h"

#define QUIET_POLL_NS 50000

/* A drop that a call waits for. */
struct job {
    struct work work; /* its key is the inode number, except with await_raise() */
    struct queue_item item;
    void (*drop)(struct frontend *f, const struct job *job);
    void (*postponed_drop)(struct frontend *f, const struct job *job); /* until a pause has ended */
    /* Optional; runs where calls are resumed. True: it has submitted another job for the call. */
    bool (*continues)(struct frontend *f, struct job *job);
    resume_fn *resume;
    struct call *call;
    struct fs_outcome outcome;
    uint64_t from, to;     /* the bytes to drop */
    uint64_t change;       /* for pages_end_refresh() */
    bool ends_write;       /* its drop calls pages_end_write() */
    _Atomic bool *is_used; /* of its place among the held outcomes; NULL: it has none */
    struct current_pages *current_pages; /* of that place, or NULL */
};

/* During a pause no worker reads the READ that a page is locked for. */
static inline bool may_drop(const struct frontend *f)
{
    return !atomic_load(&f->threads.is_paused);
}

/* If the mount is ending or memory is exhausted, the call is resumed without the drop. */
void submit_job(uint64_t ino, struct job what);
/* Passes a job without a drop to the resuming thread. False: the mount is ending. */
bool push_resume(struct job what);
/* During a pause, the call is left to the next daemon. If the kernel cannot resend it, the pause
 * waits for the drop instead. */
bool is_left_open(struct frontend *f, struct call *c);

/* ---- in the threads that drop pages ---- */

void wait_to_retry(struct frontend *f, const struct job *job);
/* Drops all pages, and raises the kernel's size to that of the job's outcome. */
void drop_for_reply(struct frontend *f, const struct job *job);
void extend_size(struct frontend *f, const struct fs_attr *attr, uint64_t epoch);

#endif
