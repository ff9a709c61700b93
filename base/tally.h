/* base/tally.h: counts the memory of the parts that have no fixed limit, because their size follows
 * what a user has asked for. `paxfs status` adds it to the memory bound. Any thread. */
#ifndef BASE_TALLY_H
#define BASE_TALLY_H

#include <stddef.h>

enum tally {
    TALLY_WATCHERS, /* `paxfs watch` and `paxfs notify` */
    TALLY_DIFFS,    /* `paxfs snapshot diff` and `paxfs backup --snapshot` */
    TALLIES,
};

/* As calloc(), reallocarray() and free(). Use the same tally for all calls on one block. Neither
 * @count nor @size may be 0. */
void *tally_calloc(enum tally t, size_t count, size_t size);
void *tally_reallocarray(enum tally t, void *block, size_t count, size_t size);
void tally_free(enum tally t, void *block);
/* Counts a block that was allocated otherwise, and has grown or shrunk from @before to @after. */
void tally_resize(enum tally t, size_t before, size_t after);
size_t tally_bytes(enum tally t);

#endif
