/* fs/fuse/tables/inode_refs.h: which inodes the kernel of this host holds, and how often (its
 * lookup counts), and which inodes have no name any more. Any thread; sharded locks, never held
 * across a call out.
 *
 * The table lives as long as the node, since inodes lose their names also while nothing is mounted.
 * The counts belong to one mount: they begin and end with it, and late calls for a former mount are
 * ignored.
 *
 * For a directory it also records the moves by other hosts that the kernel has not followed yet,
 * and the alias node IDs that the kernel holds (fs/fuse/ops/node_ids.h). A directory gets a new
 * node ID if the kernel wrongly marks it as removed. That ID stays in use, also after a takeover,
 * until the kernel forgets the directory: changing it would detach working directories and mounts.
 * A file gets one in the same way when it is retired (fs/fuse/locks/lost_databases.h).
 *
 * An orphan that the kernel does not hold is gathered for an FS_FORGET one gather later: a lookup
 * may have found it in a snapshot from before and be about to give it to the kernel. */
#ifndef FS_INODE_REFS_H
#define FS_INODE_REFS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/fuse/tables/inode_counts.h"
#include "fs/fuse/tables/takeover_mount.h"

/* A node ID is the inode number in its low bits. An alias has NODE_TWIN set, and for a directory a
 * nonzero index in between. */
#define NODE_INO_BITS  48
#define NODE_INO(node) ((node) & ((UINT64_C(1) << NODE_INO_BITS) - 1))
#define NODE_TWIN      (UINT64_C(1) << 62)
#define NODE_SNAPSHOT  (UINT64_C(1) << 63) /* fs/fuse/browse/browse.h */

enum { INODE_ALIASES_MAX = 63, INODE_NODES_MAX = INODE_ALIASES_MAX + 2 };

/* The moves of a directory by other hosts since the kernel last placed its dentry. */
struct inode_moves {
    uint64_t first_parent; /* before the first move; 0 if there was none */
    uint32_t count;        /* of all calls of inode_refs_moved() while the kernel held the inode */
    uint32_t forgets;      /* number of FORGET requests for the real node ID */
    bool has_alias;        /* the kernel holds an alias from inode_refs_new_alias() */
};

enum { INODE_REFS_SHARDS = 64 }; /* more than threads that ever ask at once */

/* The inodes that the kernel may hold, in memory that outlives the daemon. */
struct inode_refs_shared {
    _Atomic bool is_complete; /* false: the kernel may hold others too */
    struct inode_counts_shared shards[INODE_REFS_SHARDS];
};

struct inode_refs;

struct inode_refs *inode_refs_new(void); /* NULL: no memory */
void inode_refs_free(struct inode_refs *refs);
/* Keeps the counts in @shared. Call first. With @inherits, the inodes that the previous daemon has
 * left there are supposed, and inode_refs_resume() must follow. */
void inode_refs_share(struct inode_refs *refs, struct inode_refs_shared *shared, bool inherits);

/* A new mount begins, with all counts at 0. Returns its number, for get and put. @kept may be
 * NULL. */
uint64_t inode_refs_begin(struct inode_refs *refs, struct takeover_mount *kept);
/* The mount is gone, and the kernel holds nothing any more (unless another began since). The next
 * mount may begin while this call runs. */
void inode_refs_end(struct inode_refs *refs, uint64_t mount);
/* Count one more: before the answer that gives @ino to the kernel is written. 0 or -ENOMEM. */
int inode_refs_get(struct inode_refs *refs, uint64_t mount, uint64_t ino);
/* The kernel forgot @count of them, or an answer did not reach it. True: there is left only what
 * was supposed, which may have been wrong: ask the kernel. */
bool inode_refs_put(struct inode_refs *refs, uint64_t mount, uint64_t node, uint64_t count);
bool inode_refs_holds(struct inode_refs *refs, uint64_t ino);
/* Marks @ino until the next reply gives it to the kernel. Marking two other inodes can also remove
 * the mark. */
void inode_refs_mark(struct inode_refs *refs, uint64_t ino);
bool inode_refs_is_marked(struct inode_refs *refs, uint64_t ino);
/* Another host moves the directory @ino out of @parent. Called before and after the commit. */
void inode_refs_moved(struct inode_refs *refs, uint64_t ino, uint64_t parent);
struct inode_moves inode_refs_moves(struct inode_refs *refs, uint64_t ino);
/* The kernel has followed the first @count moves of @ino. */
void inode_refs_placed(struct inode_refs *refs, uint64_t ino, uint32_t count);
/* Changes the real node ID of @ino, if the kernel holds it. */
void inode_refs_renumber(struct inode_refs *refs, uint64_t ino);
/* The real node ID of @ino. */
uint64_t inode_refs_node(struct inode_refs *refs, uint64_t ino);
/* An alias for the directory @ino that the kernel does not hold, if one is left. Call
 * inode_refs_get() first. */
uint64_t inode_refs_new_alias(struct inode_refs *refs, uint64_t ino);
/* A request names the alias @node, which a previous daemon may have issued. */
void inode_refs_saw_alias(struct inode_refs *refs, uint64_t node);
/* The kernel may hold the directory @ino under several node IDs. */
bool inode_refs_has_alias(struct inode_refs *refs, uint64_t ino);
/* Lists the node IDs of @ino, except the alias of a file, and returns their number. */
size_t inode_refs_nodes(struct inode_refs *refs, uint64_t ino, uint64_t nodes[INODE_NODES_MAX]);
/* @ino has no name any more. 0, or -ENOMEM: it will not be gathered. */
int inode_refs_orphaned(struct inode_refs *refs, uint64_t ino);
/* @ino has a name again: it is not gathered. */
void inode_refs_adopted(struct inode_refs *refs, uint64_t ino);
/* Take up to @room orphans that the kernel has not held since before the last gather. */
size_t inode_refs_gather(struct inode_refs *refs, uint64_t *inos, size_t room);
/* The inodes that the kernel holds: a list that the caller frees (NULL: none). -ENOMEM: no list. */
int inode_refs_list(struct inode_refs *refs, uint64_t **inos, size_t *count);
/* How many inodes the kernel holds. */
uint64_t inode_refs_count(struct inode_refs *refs);

/* As inode_refs_begin(), for a mount that a former daemon served: the kernel holds inodes that are
 * not counted here. Until inode_refs_counted() any may be held, and no orphan is gathered. Before
 * that, unless inode_refs_has_inherited(), each inode is to be supposed, then the kernel asked, and
 * what it does not hold denied. */
uint64_t inode_refs_resume(struct inode_refs *refs, struct takeover_mount *kept);
/* The previous daemon has left a complete list, so every inode that the kernel holds is counted or
 * supposed. The kernel may have forgotten some of them. */
bool inode_refs_has_inherited(const struct inode_refs *refs);
/* The kernel may hold @ino from before the takeover. */
bool inode_refs_is_supposed(struct inode_refs *refs, uint64_t ino);
/* Like inode_refs_list(), for the supposed inodes of one of the INODE_REFS_SHARDS. */
int inode_refs_list_supposed(struct inode_refs *refs, size_t shard, uint64_t **inos, size_t *count);
/* 0 or -ENOMEM. */
int inode_refs_suppose(struct inode_refs *refs, uint64_t ino);
void inode_refs_deny(struct inode_refs *refs, uint64_t ino);
void inode_refs_counted(struct inode_refs *refs);

#endif
