/* fs/fuse/inotify/eviction.h: evicts dentries that are not in use, as memory pressure would.
 *
 * The arrival of a name can be raised only while the kernel has no dentry for it. A directory's
 * dentry stays as long as any dentry below it, even a negative one. FUSE_NOTIFY_PRUNE needs an
 * inode, so the latest missing names are recorded, and the replayer probes them. Replay thread. */
#ifndef FS_EVICTION_H
#define FS_EVICTION_H

#include "fs/fuse/frontend_internal.h"

struct replay;

/* Begin and end the recording of missing names. */
void eviction_begin(struct frontend *f);
void eviction_end(struct frontend *f);
/* Records the name of @in if the request can leave a negative dentry. Worker threads. */
void eviction_on_request(struct frontend *f, const struct fuse_in_header *in);
/* Records a name that may have a negative dentry. Any thread. */
void eviction_on_missing(struct frontend *f, uint64_t parent, const char *name);

/* Returns false if the kernel lacks the notification, as before Linux 6.18. */
bool evict_node(struct frontend *f, uint64_t node);
void evict_inode(struct frontend *f, uint64_t ino);
/* Evicts @dir and everything below it. */
void evict_tree(struct replay *r, uint64_t dir);

#endif
