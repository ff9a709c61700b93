/* fs/fuse/ops/node_ids.h: chooses the FUSE node ID in the reply to a LOOKUP.
 *
 * An inode has one node ID for as long as the kernel holds it. Directory locks, inotify watches and
 * cached children belong to the kernel's inode, and a second ID would be a second inode. After a
 * rename on another host, however, the kernel mishandles the real ID in three cases. The reply then
 * has an alias node ID, which is valid for that system call only: it has no timeout, and the next
 * lookup of the name replaces it with the real ID.
 *
 * 1. rename(2) returns 0 without sending a request if both names resolve to one inode. That is
 *    wrong if another host renamed the source to the target between the two lookups.
 * 2. A directory has only one dentry, which d_splice_alias() moves to the name that was looked up.
 *    It fails with ELOOP if the dentry is still cached as an ancestor of its new parent.
 * 3. To move the dentry to another parent, __d_unalias() tries to lock the old parent and the
 *    filesystem's rename mutex. It fails with ESTALE if either is held, for example by the rename
 *    that made the lookup. The kernel then repeats the system call once, unless the name is
 *    the new one of a mkdir, mknod, symlink or link. Those calls get an alias immediately; they
 *    only use it to fail with EEXIST.
 *
 * The kernel does not report the outcome of case 3, so the daemon infers it. The first reply offers
 * the real ID, with attributes that expire immediately. If the thread's next request is for that
 * inode, the dentry has moved. If the same system call looks up a moved directory again, the offer
 * was refused. The exception is an offer that only revalidated another inode's dentry: the kernel
 * sends FORGET for it and repeats the lookup.
 *
 * The real ID changes only if the kernel's inode has become unusable
 * (fs/fuse/cache/renamed_dirs.h), or belongs to a lost database (fs/fuse/locks/lost_databases.h).
 *
 * All functions are thread-safe. */
#ifndef FS_NODE_IDS_H
#define FS_NODE_IDS_H

#include "fs/fuse/read_op.h"

/* Cases 1 and 2: the lookup @op, which found @attr in @reader, must return an alias. */
bool node_ids_needs_alias(const struct read_op *op, struct store_reader *reader,
                          const struct fs_attr *attr);
/* Sends the reply to the successful lookup @op, and handles case 3. */
void node_ids_reply(const struct read_op *op, const struct found *found);
/* Called for each request of @thread, before it is served. */
void node_ids_on_request(struct frontend *f, pid_t thread, uint32_t opcode, uint64_t node);

#endif
