/* node/report/clocks.h: measures the offsets between the hosts' clocks, so that `paxfs status` can
 * report a wrong clock. A wrong clock does not affect file timestamps (consensus/wall.h), but it
 * does affect programs on its host. Each host queries every other host once a minute, with the same
 * message as `paxfs doctor`. Loop thread.
 *
 * If all clocks were ahead and are then set back, new files would get future timestamps until the
 * clocks catch up. The leader therefore submits a command that sets the cluster's time back. */
#ifndef NODE_REPORT_CLOCKS_H
#define NODE_REPORT_CLOCKS_H

#include "consensus/wall.h"
#include "node/host/host.h"

struct clocks {
    struct host *host;
    struct wall wall;               /* indexed by member */
    uint64_t asked_ns[MEMBERS_MAX]; /* also the query's ID; 0: not queried since it connected */
    uint64_t lagging_ns; /* since when a majority is behind the cluster's time; 0: not behind */
    bool is_asking;      /* the command is in flight */
};

/* Twice a second; @clocks: a struct clocks. */
void clocks_tick(void *clocks);
/* Handles a reply from member @seat to a query from this module or from `paxfs doctor`. */
void clocks_on_message(void *clocks, uint32_t seat, const struct peer_message *m);
/* Gets the offset of the clock of member @seat from the median of all clocks, including this
 * host's; negative if it is behind. Returns false if the offset is unknown. */
bool clocks_ahead(const struct clocks *c, uint32_t seat, int64_t *ahead_ns);

#endif
