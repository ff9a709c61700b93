/* node/members/migration.h: raises a cluster whose state is from an earlier release to LEVEL_FLOOR.
 * Loop thread.
 *
 * Each host has a checkpoint at a different slot, and a log whose end may be undecided. So the
 * hosts first do what they do at any start: they elect a leader, decide the open slots, catch up,
 * and send their saved changes. They apply these commands by the old rules (migrate/README.md), and
 * let users wait meanwhile (node/waiting_room.h). The leader then submits an FS_RAISE_LEVEL.
 *
 * Unlike the raise of node/members/levels.h, this one needs no promises, and so only a quorum.
 * Every daemon marks its state directory with the floor before it votes, and connects to no program
 * below the floor. The command therefore simply lists the incarnations that the log knows. An
 * absent host replays the same log when it returns, or gets a state transfer. */
#ifndef NODE_MEMBERS_MIGRATION_H
#define NODE_MEMBERS_MIGRATION_H

#include "node/host/host.h"

struct migration {
    struct host *host;
    uint64_t leading_ns; /* since when this host has led the migration; 0: it does not */
    uint64_t submitted_ns;
    bool is_in_flight;
};

/* Every tick. Returns true if the caller must recall the claim generations that delay the raise. */
[[nodiscard]] bool migration_tick(struct migration *m);
/* Returns the members that the raise cannot list, because they have never opened a session. */
uint32_t migration_unlisted(const struct host *h);

#endif
