/* node/host/roster.h: this host's view of the members. A member is identified by its member index
 * (`seat` in the code), and a set of members is a bit mask of these indexes. Loop thread. */
#ifndef NODE_HOST_ROSTER_H
#define NODE_HOST_ROSTER_H

#include "base/level.h"
#include "node/host/host.h"

enum { CAUGHT_UP_SLOTS = 64 /* a learner may vote if it lags by no more than this */ };

#define ROSTER_NAMES_SIZE (MEMBERS_MAX * (MEMBER_NAME_MAX + 2) + 1)
/* A member is up if it reported its status within this time. */
#define UP_NS (2 * NS_PER_S)
/* A store that lags and applies nothing for this long has stalled. */
#define STALL_REPORT_NS (20 * NS_PER_S)

/* Loops over the member indexes that are in use.
 * NOLINTBEGIN(bugprone-macro-parentheses) */
#define EACH_SEAT(h, seat)                                                                         \
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++)                                            \
        if ((h)->membership.members[seat].name[0])
#define EACH_DATA_SEAT(h, seat)                                                                    \
    EACH_SEAT (h, seat)                                                                            \
        if (member_has_files(&(h)->membership.members[seat]))
#define EACH_APPLYING_SEAT(h, seat)                                                                \
    EACH_SEAT (h, seat)                                                                            \
        if (member_applies_slots(&(h)->membership.members[seat]))
/* NOLINTEND(bugprone-macro-parentheses) */

/* Returns true if the cluster is known to be below LEVEL_FLOOR (node/members/migration.h). */
static inline bool host_is_migrating(const struct host *h)
{
    return h->membership.level != 0 && h->membership.level < LEVEL_FLOOR;
}

uint32_t roster_everyone(const struct host *h);
/* The members that have the files, those that apply slots, and the arbiters, which do neither. */
uint32_t roster_data(const struct host *h);
uint32_t roster_applying(const struct host *h);
uint32_t roster_arbiters(const struct host *h);
/* The data voters that cannot continue with the arbiter alone (consensus/arbiter/standby.h). */
uint32_t roster_outdated(const struct host *h);
/* The voters from slot membership.from on, and the voters before that slot. The two sets are equal
 * once that slot is applied. */
uint32_t roster_voters(const struct host *h);
uint32_t roster_voters_before(const struct host *h);
/* Returns the name of the member with @node_id, or NULL. */
const char *roster_name(const struct host *h, uint64_t node_id);
/* Formats the names of the members in @seats as "n1, n3", or "" if there are none. */
const char *roster_names(const struct host *h, uint32_t seats, char out[ROSTER_NAMES_SIZE]);

/* Returns true if the member is connected, as this host always is. Fills @peer with details. */
bool roster_connected(const struct host *h, uint32_t seat, struct transport_peer_view *peer);
uint32_t roster_connected_of(const struct host *h, uint32_t voters);
/* Returns the total bytes queued for sending to all members. */
uint64_t roster_queued_bytes(const struct host *h);
/* Returns true if the member is another host and is connected. */
bool roster_may_ask(const struct host *h, uint32_t seat);
/* Returns those of the members @seats that are known to run at the IP address of @address. */
uint32_t roster_listening_at(const struct host *h, uint32_t seats, const char *address);
/* Returns true if the member is responsive and its disk has enough space. */
bool roster_is_up(const struct host *h, uint32_t seat);
/* Returns true if the member has the files, and its last status showed a store with contents. */
bool roster_has_copy(const struct host *h, uint32_t seat);
/* The members among @voters that are up and have caught up, as far as this host knows. */
uint32_t roster_ready(const struct host *h, uint32_t voters);
/* Returns how many slots this host is behind the most advanced member's last status. */
uint64_t roster_missing_slots(const struct host *h);
/* Adds @elapsed_ns to the stall of each member, including this host, whose store lags and has not
 * advanced since the last call. Counting calls keeps a pause of this process from adding to it. */
void roster_count_stalls(struct host *h, uint64_t elapsed_ns);

/* Convert between member index and node ID, including the guest (members/guest.h). */
uint64_t roster_node_at(const struct host *h, uint32_t seat);
uint32_t roster_seat_of(const struct host *h, uint64_t node_id);
bool roster_is_guest(const struct host *h, uint32_t seat);
void roster_forget_guest(struct host *h);

/* Returns the seconds until an invitation expires, or 0 if it is used or has expired. */
uint64_t roster_open_for_s(const struct host *h, const struct invitation *v);
/* Records the status that a member has reported. */
void roster_on_status(struct host *h, uint32_t seat, const struct peer_status *status);

#endif
