/* cli/offline/recover_loss.h: the part of the report of `paxfs recover` that compares this
 * host with the last known positions of the other members. */
#ifndef CLI_OFFLINE_RECOVER_LOSS_H
#define CLI_OFFLINE_RECOVER_LOSS_H

#include "state/positions.h"

enum { RECOVER_LOSS_SIZE = 4096 };

/* The host that is recovered. */
struct survivor {
    const char *name;
    uint64_t kept, time_ns; /* its last slot, and the time of that slot */
    bool is_sole_voter;     /* according to its store */
    bool is_recovered;      /* the choice has been made */
};

const char *recover_loss_text(const struct positions *known, const struct survivor *s,
                              char out[RECOVER_LOSS_SIZE]);

#endif
