/* node/members/sizing.h: compares the disk of a new host with the cluster's data and capacity. The
 * smallest voter determines the capacity (node/space/capacity.h), so one small disk could
 * otherwise make writes fail on all hosts. Loop thread. */
#ifndef NODE_MEMBERS_SIZING_H
#define NODE_MEMBERS_SIZING_H

#include "node/host/host.h"

enum { SIZING_TEXT_SIZE = 200 };

/* Returns true if @used is at least 90 % of @capacity; false if the capacity is unknown (0). */
bool sizing_is_nearly_full(uint64_t used, uint64_t capacity);
/* Returns the capacity that member @seat has reported, or 0 if it is unknown. */
uint64_t sizing_capacity_of(const struct host *h, uint32_t seat);

/* Returns true if the host that sent @join cannot store what its kind of member needs. @why gives
 * the figures in either case. */
bool sizing_is_too_small(const struct host *h, const struct peer_join *join,
                         char why[SIZING_TEXT_SIZE]);
/* Returns true if promoting learner @seat would cut the capacity by more than half, or cut it so
 * that the filesystem is nearly full. @why then gives the figures. A rejoining voter is exempt. */
bool sizing_would_shrink(const struct host *h, uint32_t seat, char why[SIZING_TEXT_SIZE]);

#endif
