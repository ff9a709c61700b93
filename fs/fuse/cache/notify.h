/* fs/fuse/cache/notify.h: sends the notifications for dentries, which wait for the directory's lock,
 * and those of a sweep, which wait for the file's pages. Each waits only behind those of the same
 * directory or file (fs/fuse/cache/work_pool.h). Queueing never blocks, and repeats coalesce.
 * Any thread. */
#ifndef FS_NOTIFY_H
#define FS_NOTIFY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct fuse_session;
struct notify;
struct work;

struct notify *notify_new(void); /* NULL: no memory */
void notify_free(struct notify *n);
/* Sends notices until notify_stop(), on threads that share the caller's descriptor table. */
void notify_run(struct notify *n, struct fuse_session *session);

/* Drop the cached name, so that the kernel forgets an inode that another host unlinked. @deleted:
 * the node that went with it, whose watchers (inotify) are to hear of it: at most one for each
 * inode the kernel holds. 0: it was renamed, a hint, which is dropped where too many wait. 0 or
 * -ENOMEM. */
int notify_entry(struct notify *n, uint64_t parent, const char *name, size_t name_size,
                 uint64_t deleted);
/* Drop the cached pages of @ino. Never dropped for want of room: at most one for each inode the
 * kernel holds. 0 or -ENOMEM. */
int notify_inode(struct notify *n, uint64_t ino);
/* Runs @work after the queued notices of the directory whose inode number is its key. False: the
 * mount is ending. */
bool notify_submit(struct notify *n, struct work *work);
uint64_t notify_count(struct notify *n);
/* The position of the latest notice, and whether those for the entries of @dir have been sent up to
 * @position. */
uint64_t notify_position(struct notify *n);
bool notify_has_sent(struct notify *n, uint64_t dir, uint64_t position);
/* A notice for an entry of @dir may be unsent. Blocked notices of other directories do not count. */
bool notify_is_pending(struct notify *n, uint64_t dir);
/* Any notice is unsent. A single process can keep this true, so no call may wait for it. */
bool notify_is_busy(const struct notify *n);

/* Send nothing more until it is let go. True: nothing is being sent either. */
bool notify_hold(struct notify *n, bool on);

/* For a thread that the kernel may hold back until a call is answered, which SIGKILL does not end:
 * the next daemon has to answer that call, and to find the ports and locks of this one free. So the
 * calling thread gets a table of files for itself, with the device alone. */
void notify_leave_files(int device);

/* End the threads after their current notices; what still waits is dropped, as is what comes
 * later. Does not wait. */
void notify_stop(struct notify *n);

#endif
