/* fs/fuse/tables/inode_reports.h: the commands by which a host reports its use of inodes. No caller
 * waits for them, and one FS_READ and two FS_FORGET can be in flight. The first FS_FORGET may wait
 * for a batch (node/engine/gathering.h), which must not delay the release of further orphans.
 *
 * FS_FORGET releases the orphans that inode_refs has gathered. It is sent even while nothing is
 * mounted, because an orphan waits for every host that has a session.
 *
 * FS_READ lists the files that were read, for their atime (fs/fuse/access_times.h). */
#ifndef FS_INODE_REPORTS_H
#define FS_INODE_REPORTS_H

#include <pthread.h>
#include <stdatomic.h>

#include "fs/fuse/tables/inode_refs.h"
#include "fs/request.h"
#include "fs/store/store.h"

enum { INODE_REPORTS_READS = 2048 }; /* the maximum number of files in one FS_READ */

/* Set the first three fields and zero the rest. It must outlive every request that it submits. */
struct inode_reports {
    struct inode_refs *inodes;
    void (*submit)(void *context, struct request *r); /* must not block */
    void *context;
    struct inode_report {
        _Atomic bool in_flight;
        enum fs_op op;
        struct request request;
    } forgets[2], read;
    pthread_mutex_t lock; /* of the reads */
    size_t read_count;
    struct {
        uint64_t ino, mtime_ns;
    } reads[INODE_REPORTS_READS];
};

/* Store thread, after the commit. Only FS_ORPHANED and FS_ADOPTED have an effect. */
void inode_reports_on_change(struct inode_reports *r, const struct fs_change *change);
/* Adds the file @ino, which had @mtime_ns, to the next FS_READ. False: that is full. Any thread. */
[[nodiscard]] bool inode_reports_add_read(struct inode_reports *r, uint64_t ino, uint64_t mtime_ns);
/* Takes @ino out of the next FS_READ. Any thread. */
void inode_reports_remove_read(struct inode_reports *r, uint64_t ino);
/* An FS_FORGET is in flight. */
bool inode_reports_are_releasing(const struct inode_reports *r);
/* Call about ten times a second, always from the same thread. */
void inode_reports_tick(struct inode_reports *r);

#endif
