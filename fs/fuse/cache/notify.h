/* fs/fuse/cache/notify.h: the thread that tells the kernel to drop what it caches. Nobody else does,
 * since the kernel may block it: an entry notice waits for every change in flight in that
 * directory. Nobody waits for this thread; handing a notice over never blocks and repeats coalesce.
 * Any thread. */
#ifndef FS_NOTIFY_H
#define FS_NOTIFY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct fuse_session;
struct notify;

struct notify *notify_new(void); /* NULL: no memory */
void notify_free(struct notify *n);
/* The body of the thread: sends notices until notify_stop(). After notify_wake(), once all that
 * waited has been sent, it calls @tell_next to send more, until that returns false.
 * A notify_inode() is omitted if @must_drop returns false when its turn comes. */
void notify_run(struct notify *n, struct fuse_session *session, bool (*tell_next)(void *context),
                bool (*must_drop)(void *context, uint64_t ino), void *context);

/* Drop the cached name, so that the kernel forgets an inode that another host unlinked. @deleted:
 * the node that went with it, whose watchers (inotify) are to hear of it: at most one for each
 * inode the kernel holds. 0: it was renamed, a hint, which is dropped where too many wait. 0 or
 * -ENOMEM. */
int notify_entry(struct notify *n, uint64_t parent, const char *name, size_t name_size,
                 uint64_t deleted);
/* Drop the cached pages of @ino. Never dropped for want of room: at most one for each inode the
 * kernel holds. 0 or -ENOMEM. */
int notify_inode(struct notify *n, uint64_t ino);
/* tell_next() has something. */
void notify_wake(struct notify *n);
uint64_t notify_count(struct notify *n);
/* The position of the latest notice, and whether all notices up to @position have been sent. */
uint64_t notify_position(struct notify *n);
bool notify_has_sent(struct notify *n, uint64_t position);
/* A notice waits, or is being sent. Without a lock. */
bool notify_is_busy(const struct notify *n);

/* Send nothing more until it is let go. True: nothing is being sent either. */
bool notify_hold(struct notify *n, bool on);

/* For a thread that the kernel may hold back until a call is answered, which SIGKILL does not end:
 * the next daemon has to answer that call, and to find the ports and locks of this one free. So the
 * calling thread gets a table of files for itself, with the device alone. */
void notify_leave_files(int device);

/* End the thread after the notice it is at, if any; what still waits is dropped, as is what comes
 * later. Does not wait. */
void notify_stop(struct notify *n);

#endif
