/* state/incarnations.h: the history of a state directory, by which it recognizes that it is an
 * outdated copy (node/members/copies.h).
 *
 * The file `life` has the number of the current incarnation. Each start adds a
 * random amount to it, so two copies of one directory continue with different numbers. The file
 * `incarnations` lists the earlier numbers, each with the last batch that the log had at its end.
 * The directory therefore contains a given state of this node only if it lists that incarnation,
 * and its log had reached that batch.
 *
 * A start first writes the list and then the number, both durably, before it uses the number. A
 * crash at any point thus leaves every number that another host can know in one of the two files.
 * Both are replaced without allocating disk space, so that a daemon can start on a full disk. */
#ifndef STATE_INCARNATIONS_H
#define STATE_INCARNATIONS_H

#include <stdint.h>

#include "state/config.h"

enum { INCARNATIONS_MAX = 1000 };

/* A state of a node: an incarnation, and the number of a log batch that was synced in it. */
struct progress {
    uint64_t life, batch;
};

struct incarnations {
    uint32_t count;
    struct progress ended[INCARNATIONS_MAX]; /* the most recent ones, ascending */
};

/* Durably ends the incarnation @last, whose number is 0 in a new directory, and begins the next,
 * @life. Fills @all. Returns 0 or -errno. */
int incarnations_begin(const char *dir, const struct config *c, struct progress last,
                       struct incarnations *all, uint64_t *life);

/* Returns false if a directory that has the history @all and is now at @current lacks the state
 * @seen. An incarnation that is older than the whole list counts as contained. */
bool incarnations_contain(const struct incarnations *all, struct progress current,
                          struct progress seen);

enum kinship {
    KINSHIP_SEPARATE, /* each has continued on its own, or one cannot be read */
    KINSHIP_BEHIND,   /* it is an earlier state of the other directory */
    KINSHIP_CONTAINS, /* it is the same state, or a later one */
};

/* Returns how the state directory @dir of node @node_id relates to @other. Changes neither. */
[[nodiscard]] enum kinship incarnations_compare(const char *dir, const char *other,
                                                uint64_t node_id);

#endif
