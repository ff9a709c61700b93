/* node/writebehind/returned.h: waits until the local store has every change whose call has returned
 * on any host, for a backup or a snapshot. Loop thread.
 *
 * From feature level 4 on, a write-behind call returns only when its slot and all earlier ones are
 * fixed. A no-op that is submitted afterwards gets a later slot, so no claim needs to be recalled.
 *
 * The exception is a crash of a majority, which can forget such a slot. The claimer then sends the
 * change again, and the no-op may overtake it. A forgotten slot is filled only by a new leader, so
 * this concerns only the claim generations that began before the latest election. They are
 * recalled, as by a read of their files. This happens at most once per election. */
#ifndef NODE_WRITEBEHIND_RETURNED_H
#define NODE_WRITEBEHIND_RETURNED_H

#include "node/writebehind/recalls.h"

struct returned {
    struct host *host;
    struct recalls *recalls;

    /* The read that follows each election. */
    struct request read;
    bool is_reading;
    uint64_t read_elections, read_last;
    int read_error;
    _Atomic bool is_read; /* set last by another thread */
};

/* Every tick; @returned: a struct returned. */
void returned_tick(void *returned);
/* The caller has submitted a no-op, and the store has applied it. Returns true once the store has
 * every change that had returned before the no-op was submitted. Call it every tick. *@last must be
 * 0 at the first call, and is kept between calls. @returned: a struct returned. */
bool returned_are_applied(void *returned, uint64_t *last);
/* Returns true if a generation that began before the latest election may still be open. Recalls
 * nothing. */
bool returned_are_in_doubt(struct returned *r);

#endif
