/* node/writebehind/returned.h: waits until the local store has every change whose call has returned
 * on any host, for a backup or a snapshot. Loop thread.
 *
 * A write-behind call returns only when its slot and all earlier ones are fixed. A no-op that is
 * submitted afterwards gets a later slot, so no claim needs to be recalled.
 *
 * The exception is a crash of a majority, which can forget such a slot. The claimer then sends the
 * change again, and the no-op may overtake it. A forgotten slot is filled only by a new leader, so
 * this concerns only the claim generations that began before the latest election. They are
 * recalled, as by a read of their files. This happens at most once per election.
 *
 * A buffered write returns before it has a slot, so the claimers are asked (buffer_inquiry.h).
 * So is a host whose generation was ended by force, because it may have late changes. */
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

    struct later_command *commands; /* of returned_submit() */
    uint64_t delayed_ns;            /* when one of them last waited for buffers or behind data */
};

/* Every tick; @returned: a struct returned. */
void returned_tick(void *returned);
/* The caller has submitted a no-op, and the store has applied it. Returns true once the store has
 * every change that had returned before the no-op was submitted. Call it every tick. *@last must be
 * 0 at the first call, and is kept between calls. */
bool returned_are_applied(struct returned *r, uint64_t *last);
/* Returns true if a generation that began before the latest election may still be open. Recalls
 * nothing. */
bool returned_are_in_doubt(struct returned *r);

/* The no-op is applied. Returns true once a new command would follow the buffered writes that had
 * returned at @since_ns, on all hosts that respond. Call it every tick. An earlier call only sends
 * the requests sooner. */
bool returned_are_confirmed(struct returned *r, uint64_t since_ns);
/* As host_submit(), but after a no-op and that wait. @done must not be NULL. */
void returned_submit(struct returned *r, const struct fs_command *command, host_done done,
                     void *context);
/* Continues those commands. Every tick; @returned: a struct returned. */
void returned_continue(void *returned);
/* A backup that was requested at @began_ns should stop waiting, and report that it is behind. */
bool returned_is_overdue(const struct returned *r, uint64_t began_ns);

#endif
