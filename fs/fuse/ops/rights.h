/* fs/fuse/ops/rights.h: permission checks that the kernel's own check cannot make exact.
 *
 * The kernel checks a call when it begins, and another host may change the permissions before it
 * takes effect. A change therefore carries the caller's uid and groups to be checked again at
 * apply.
 *
 * From Linux 6.12 on, a request has a uid only if it creates an inode, so credentials come from
 * /proc. These are not the ones that the kernel used if the mount has mapped ids, or if overlayfs
 * acts for the caller. A caller outside the mount's pid namespace has pid 0 and no credentials at
 * all. In such cases the kernel's decision stands. Worker threads, unless stated otherwise. */
#ifndef FS_RIGHTS_H
#define FS_RIGHTS_H

#include "fs/command.h"
#include "fs/fuse/frontend_internal.h"

/* The caller has pid 0 and an unknown uid. Any thread. */
bool rights_are_unknown(fuse_req_t fuse);
/* The caller's uid is 0. Any thread. */
bool rights_are_roots(fuse_req_t fuse);
/* The caller has CAP_SYS_ADMIN in the initial user namespace. If /proc lacks its credentials, true
 * unless its uid is known not to be 0. Any thread. */
bool rights_may_read_trusted(fuse_req_t fuse);
/* @ino has one of the mode @bits, or another host may just have set one. */
bool rights_may_have(fuse_req_t fuse, uint64_t ino, uint32_t bits);
/* The caller's change to the data of @ino must clear suid and sgid. A direct WRITE does not need
 * this, because its flags contain the kernel's decision. */
bool rights_clear_suid(fuse_req_t fuse, uint64_t ino);
/* Adds the credentials that apply checks to @command. They are valid until the next call. */
void rights_attach(fuse_req_t fuse, struct fs_command *command);

/* Another host has changed the permissions, owner or group of @ino. Any thread. */
void rights_on_change(uint64_t ino);

#endif
