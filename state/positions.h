/* state/positions.h: the file `positions` in the state directory, which has the last known
 * position of each member in the log (node/members/gossip.h). Any thread. */
#ifndef STATE_POSITIONS_H
#define STATE_POSITIONS_H

#include "rpc/codec.h"

enum { POSITION_TIME_SIZE = 32 };

struct positions {
    uint64_t cluster_id;
    uint64_t lowest_mark; /* as last announced by a leader (consensus/arbiter/standby.h) */
    struct member_position {
        char name[MEMBER_NAME_MAX + 1]; /* "": the entry is free */
        bool is_arbiter, is_light, is_voter;
        struct peer_position last;
    } at[MEMBERS_MAX]; /* by member index */
};

/* A file that is missing, corrupt or from another cluster gives an empty table. */
void positions_read(const char *state_dir, uint64_t cluster_id, struct positions *p);
/* Durably. Returns 0 or -errno. */
int positions_write(const char *state_dir, const struct positions *p);

/* Records @report, which the node @sender has sent. A report about another node counts only if it
 * is newer than the entry. Returns true if the table has changed. */
bool positions_merge(struct positions *p, uint64_t sender, const struct peer_position *report);

/* The last slot that any member has known to be decided. */
uint64_t positions_decided(const struct positions *p);
/* The time of the latest known slot: @time_ns, that of this host's @slot, unless a member was
 * further. */
uint64_t positions_latest_ns(const struct positions *p, uint64_t slot, uint64_t time_ns);
/* The index of the arbiter that votes, or MEMBERS_MAX. */
uint32_t positions_arbiter(const struct positions *p);
/* The base of that arbiter, or 0. */
uint64_t positions_base(const struct positions *p);
/* The index of the data member in the mask @members that has the highest slot, or MEMBERS_MAX if
 * none is known to have files. */
uint32_t positions_newest(const struct positions *p, uint32_t members);
/* The mask of the members that knew of a base above their own slot when they last reported. */
uint32_t positions_outdated(const struct positions *p);
/* The members in the mask @outdated are outdated. If one of them votes, the other data voter has
 * accepted every decided slot, even if it failed before it could report that. */
void positions_credit_current_voter(struct positions *p, uint32_t outdated);

static inline bool position_is_known(const struct peer_position *position)
{
    return position->life != 0 || position->slot != 0;
}

/* Formats @time_ns in UTC, and 0 as "an unknown time". */
const char *position_time(uint64_t time_ns, char out[POSITION_TIME_SIZE]);

#endif
