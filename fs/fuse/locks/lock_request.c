#include "fs/fuse/locks/lock_request.h"

#include "fs/fuse/system/caller.h"

struct fs_lock lock_request_of(const struct frontend *f, const struct fuse_file_info *file,
                               const struct flock *range)
{
    uint64_t start = (uint64_t)range->l_start, size = (uint64_t)range->l_len;
    return (struct fs_lock){
        .owner = file->lock_owner,
        .handle = file->fh,
        .id = call_number(f),
        .start = start,
        .end = size ? start + size - 1 : LOCK_END_MAX,
        .pid = (uint32_t)range->l_pid,
        .flags = range->l_type == F_WRLCK ? FS_LOCK_EXCLUSIVE : 0,
    };
}

/* Examining the caller takes as long as the lock itself, so the result is cached. An owner that was
 * a process is never the open file behind the same handle. */
bool lock_request_is_of_open_file(fuse_req_t fuse, const struct fs_lock *lock)
{
    struct worker *w = worker_self();
    struct locker *known = &w->lockers[lock->handle % ARRAY_COUNT(w->lockers)];
    if (known->handle == lock->handle && known->owner == lock->owner)
        return false;
    enum caller_lock kind = caller_lock_kind(fuse_req_ctx(fuse)->pid);
    if (kind == CALLER_LOCK_OF_PROCESS)
        *known = (struct locker){lock->handle, lock->owner};
    return kind == CALLER_LOCK_OF_OPEN_FILE;
}
