/* fs/writebehind/dependencies.h: the inodes that a change depends on, and their claims.
 *
 * A change may use write-behind only if this host has claimed all of these inodes and has no
 * synchronous change to any of them in flight. Any thread. */
#ifndef FS_DEPENDENCIES_H
#define FS_DEPENDENCIES_H

#include "fs/store/records/state.h"
#include "fs/touched.h"
#include "fs/writebehind/claimer.h"

struct dependencies {
    struct claimer_inodes inodes;
    uint64_t dir;    /* the directory of the change, or the one that a rename lacks; 0: unknown */
    uint64_t file;   /* the unclaimed file of a write; otherwise 0 */
    bool is_claimed; /* all inodes belong to the given generation */
    /* The directory that a tree walk has reached if it makes this change; 0: no walk would. */
    uint64_t visited;
    /* With a claim of `dir`, the change would still need that of the parent or a subdirectory. */
    bool is_claim_useless;
};

struct dependencies dependencies_find(const struct store *s, MDB_txn *txn,
                                      const struct fs_command *c, uint64_t generation);
/* From a new snapshot of @store, without regard to claims. */
struct dependencies dependencies_find_in_store(struct store *store, const struct fs_command *c);

#endif
