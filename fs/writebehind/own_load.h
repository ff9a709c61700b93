/* fs/writebehind/own_load.h: the large changes of this host that are in progress.
 *
 * A buffer of a stream follows them on the link, and other hosts would wait for all of them. No
 * buffer is therefore opened behind a large load, unless the previous load has drained quickly.
 * This only shortens those waits; no guarantee depends on it. Pure. */
#ifndef FS_WRITEBEHIND_OWN_LOAD_H
#define FS_WRITEBEHIND_OWN_LOAD_H

#include "base/limits.h"

#define OWN_LOAD_CHANGE_MIN (8 * KIB) /* smaller changes need not be counted */

/* All zeros is the initial state. */
struct own_load {
    uint64_t bytes;
    uint64_t timed_bytes;   /* the rest of the load that is being timed; 0: none is */
    uint64_t due_ns;        /* when that has drained on a fast link */
    uint64_t fast_until_ns; /* the links count as fast until this time */
};

void own_load_add(struct own_load *l, uint64_t size, uint64_t now_ns);
void own_load_remove(struct own_load *l, uint64_t size, uint64_t now_ns);
/* A buffer that is opened now could wait for long. */
bool own_load_is_heavy(const struct own_load *l, uint64_t now_ns);

#endif
