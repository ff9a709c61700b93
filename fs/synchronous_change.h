/* fs/synchronous_change.h: a change in flight, as fs/writebehind/claimer.h knows it.
 *
 * Each request has its own entry. Changes can wait for seconds, for a claim or in a full quota, and
 * would fill a table that the changes of all users need. */
#ifndef FS_SYNCHRONOUS_CHANGE_H
#define FS_SYNCHRONOUS_CHANGE_H

#include <stdint.h>

enum { CLAIMER_INODES_MAX = 8 }; /* inodes per change, including their directories */

/* The inodes that a change depends on: the inodes from touched_by(), their directories, and the
 * inodes behind the names that it removes. 0: none. */
struct claimer_inodes {
    uint64_t inos[CLAIMER_INODES_MAX];
    bool has_names; /* the change adds or removes names */
    /* It changes only the file inos[0], which is claimed without its directory inos[1]. */
    bool is_single;
    /* The generation, open or ended, that last claimed the directory of the change. It is 0 if
     * there is none, or if a further claim would adopt a file of the change. */
    uint64_t dir_generation;
};

struct synchronous_change {
    struct synchronous_change *prev, *next;
    struct claimer_inodes inodes;
    bool is_registered;
};

#endif
