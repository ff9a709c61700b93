/* fs/fuse/locks/drain.h: settles the changes that programs have made, but that the log lacks.
 *
 * A drain precedes the end of a fence, and the take or release of an exclusive quota. It has the
 * kernel write back the modified pages, and then waits until all earlier calls have ended. Drains
 * run independently, and each waits only for the files and calls of its quota or its services.
 *
 * Loop thread. frontend_drain() requests the drain of a quota. */
#ifndef FS_FUSE_LOCKS_DRAIN_H
#define FS_FUSE_LOCKS_DRAIN_H

#include "fs/fuse/frontend_internal.h"

/* Drains the services in f->fencing.ending, which must not change until the drain has ended. */
void drain_begin_services(struct frontend *f);
bool drain_has_ended_services(const struct frontend *f);

/* Advances all drains. The mount must know which files the kernel has cached. */
void drain_tick(struct frontend *f);

#endif
