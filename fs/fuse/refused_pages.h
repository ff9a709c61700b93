/* fs/fuse/refused_pages.h: makes a program fail instead of continuing without the pages whose
 * writeback was refused. fs/fuse/tables/lost_pages.h has the reasons. Any thread. */
#ifndef FS_FUSE_REFUSED_PAGES_H
#define FS_FUSE_REFUSED_PAGES_H

#include "fs/fuse/frontend_internal.h"

struct refused_writeback {
    uint64_t ino, handle, offset, size;
    int error;      /* an errno */
    bool is_fenced; /* by a fence or an exclusive quota */
};

/* Call this before the error is sent. Returns the ID for lost_pages_withdraw(), or 0. */
uint64_t refused_pages_add(struct frontend *f, struct refused_writeback refused);
/* Whether a READ through @handle must fail. @is_direct: it does not fill pages. */
bool refused_pages_fail_read(struct frontend *f, uint64_t ino, uint64_t handle, bool is_direct,
                             uint64_t offset, uint64_t size);
bool refused_pages_exist(struct frontend *f, uint64_t ino);
/* This host has set the size of @ino through @handle, or by its path if that is 0. */
void refused_pages_on_truncate(struct frontend *f, uint64_t ino, uint64_t handle, uint64_t size);
/* A descriptor of @ino has been closed. */
void refused_pages_on_release(struct frontend *f, uint64_t ino);

#endif
