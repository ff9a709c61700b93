/* node/watch/watch_names.h: a reader's cache of the names that inodes had at its position.
 *
 * The store has moved on since that position, and an inode does not record its names. A missing
 * inode is therefore resolved in two steps:
 *
 * 1. Its directory is scanned, or all directories if it has had names in several. The scan uses
 *    many short read transactions, so it is only sure to find the names that have not changed.
 * 2. The history is read from the reader's position up to the last of these transactions. The first
 *    event for a name decides: a name that it removes existed, and a name that it adds did not.
 *
 * From then on, the events keep the cached names current. The cache always contains the ancestors
 * of its inodes. One thread. */
#ifndef NODE_WATCH_NAMES_H
#define NODE_WATCH_NAMES_H

#include <stdatomic.h>

#include "fs/store/store.h"
#include "node/watch/watch_log.h"

/* One name of an inode. */
struct watch_name {
    struct watch_name *next;
    struct fs_event_name name;
};

struct watch_names;

/* @is_cancelled may be NULL. Returns NULL without memory. */
struct watch_names *watch_names_new(struct watch_log *log, struct store *store,
                                    const atomic_bool *is_cancelled);
void watch_names_free(struct watch_names *n);
/* Empties the cache. This is required after a jump of the position, and after any error. */
void watch_names_clear(struct watch_names *n);
/* Drops the inodes without a name, if the cache has grown enough to justify a pass. Call it only
 * between two batches of events, because the dropped inodes must be requested again. */
void watch_names_prune(struct watch_names *n);
/* The number of cached inodes and names. */
size_t watch_names_count(const struct watch_names *n);

/* Notes the inodes whose names are needed for @e. Call it for the next events in order. 0 or
 * -ENOMEM. */
int watch_names_request(struct watch_names *n, const struct fs_event *e);
/* Finds the names that the requested inodes had at @position. 0; -ESTALE if the history is
 * incomplete; -ECANCELED; -errno. */
int watch_names_resolve(struct watch_names *n, struct fs_position position,
                        struct watch_block *scratch);
const struct watch_name *watch_names_of(const struct watch_names *n, uint64_t ino);
/* Moves the cache past @e. 0 or -ENOMEM. */
int watch_names_advance(struct watch_names *n, const struct fs_event *e);

#endif
