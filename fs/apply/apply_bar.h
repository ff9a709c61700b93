/* fs/apply/apply_bar.h: keeps a host from changing a file on which it has lost an exclusive lock.
 *
 * The writer can be another service than the lock's owner (fs/lost_locks.h), and can outlive that
 * owner. But the next instance of a service often changes the file before it locks it: a shell
 * truncates its lock file, and a container changes the owner of its files. The bar therefore
 * narrows as the old writer becomes less likely:
 *
 *   until the lost lock is released          every change
 *   then, while another host holds a lock    changes of the data, and removals of a name
 *   then                                     changes of the data that name a handle
 *
 * For the last row, the mount names the handle of each descriptor that is older than the loss. A
 * change that leaves an empty file empty and in place is never refused. */
#ifndef FS_APPLY_APPLY_BAR_H
#define FS_APPLY_APPLY_BAR_H

#include "fs/apply/apply.h"

/* As the verdict of an EIO, it keeps `from` in the outcome: the barred file, for the status. */
constexpr uint32_t APPLY_BARRED = UINT32_MAX;

/* Checks the command against the bars in @t, the locks of the file @ino. Returns 0, -errno, or EIO
 * if a bar refuses it, or may do so once it names its service. */
[[nodiscard]] int apply_check_bar(const struct apply *a, uint64_t ino, const struct lock_table *t,
                                  bool removes_name);
/* Ends the bars in @t unless @ino is a regular file with a name. Returns 0 or -errno. */
[[nodiscard]] int apply_prune_bars(const struct apply *a, uint64_t ino, struct lock_table *t);

#endif
