/* fs/fuse/tables/inode_reports.h: the commands by which a host reports its use of inodes. No caller
 * waits for them, and one FS_READ and two FS_FORGET can be in flight. The first FS_FORGET may wait
 * for a batch (node/engine/gathering.h), which must not delay the release of further orphans.
 *
 * FS_FORGET releases the orphans that inode_refs has gathered. It is sent even while nothing is
 * mounted, because an orphan waits for every host that has a session.
 *
 * FS_READ lists the files that were read since the last tick, if relatime would update their atime:
 * it is no later than their last change, or a day old. If two files share a place in the table, the
 * displaced one is reported after its next read. Reads from the page cache are not seen. */
#ifndef FS_INODE_REPORTS_H
#define FS_INODE_REPORTS_H

#include <stdatomic.h>

#include "fs/fuse/tables/inode_refs.h"
#include "fs/request.h"
#include "fs/store/store.h"

enum { INODE_REPORTS_READS = 1024 }; /* the maximum number of files in one FS_READ */

/* Set the first three fields and zero the rest. It must outlive every request that it submits. */
struct inode_reports {
    struct inode_refs *inodes;
    void (*submit)(void *context, struct request *r); /* must not block */
    void *context;
    bool may_overlap; /* allows the second FS_FORGET; set by the thread that ticks */
    struct inode_report {
        _Atomic bool in_flight;
        enum fs_op op;
        struct request request;
    } forgets[2], read;
    struct {
        _Atomic uint64_t ino, mtime_ns; /* mtime_ns is set first; a mixed pair delays the atime */
    } reads[INODE_REPORTS_READS];       /* indexed by inode number; ino 0: none */
    _Atomic bool has_reads;             /* set after an ino, and cleared before the table is read */
};

/* Store thread, after the commit. Only FS_ORPHANED and FS_ADOPTED have an effect. */
void inode_reports_on_change(struct inode_reports *r, const struct fs_change *change);
/* The file with the attributes @attr was read. Any thread; does not wait. */
void inode_reports_on_read(struct inode_reports *r, const struct fs_attr *attr);
/* An FS_FORGET is in flight. */
bool inode_reports_are_releasing(const struct inode_reports *r);
/* Call about ten times a second, always from the same thread. */
void inode_reports_tick(struct inode_reports *r);

#endif
