/* fs/fuse/locks/refused_handles.h: the descriptors through which a fence has refused a change.
 *
 * Programs keep refused output in a buffer, and some write it again after they have unlocked, when
 * the fence has ended. Such a descriptor therefore continues to fail while the service has a
 * successor: another host holds a lock on a file on which the service has lost one. A service that
 * is granted a lock knows the current state again. The list does not survive a takeover.
 *
 * Any thread. */
#ifndef FS_FUSE_LOCKS_REFUSED_HANDLES_H
#define FS_FUSE_LOCKS_REFUSED_HANDLES_H

#include "fs/fuse/frontend_call.h"

/* The fence of the identified @service has refused a change through @handle. */
void refused_handles_add(struct refused_handles *r, uint64_t handle, uint16_t service);
/* Forgets @handle, and all handles of @service. Either may be 0. */
void refused_handles_remove(struct refused_handles *r, uint64_t handle, uint16_t service);
/* Returns true if a change through @handle must fail. */
bool refused_handles_fail(struct frontend *f, uint64_t handle);

#endif
