/* node/settling/settling.h: exchanges this host's reports about files with the other hosts
 * (fs/exchange/exchange.h), and excuses it while it cannot settle anything. Loop thread. */
#ifndef NODE_SETTLING_SETTLING_H
#define NODE_SETTLING_SETTLING_H

#include "fs/exchange/exchange.h"
#include "node/host/host.h"

struct settling {
    struct host *host;
    struct exchange *exchange;
    bool is_begun; /* the feature level has the reports */

    bool has_dialled, is_cut_off;
    uint64_t debt_slot, debt_ns; /* another host has waited since then for this slot; 0: none */
    uint64_t announced, announced_ns;
    bool is_behind, is_stuck;
    bool was_excused;
    uint64_t drained_ns;
};

/* 0 or -ENOMEM. */
[[nodiscard]] int settling_init(struct settling *s, struct host *h);
/* Ends all waits. The exchange stays usable for the threads of a mount that has not ended. */
void settling_stop(struct settling *s);

/* Call it before a mount is served, which may be before the first tick. */
void settling_on_mount(struct settling *s);
void settling_tick(void *settling);
/* Sends the reports that are due. Call it before reads are served. */
void settling_drain(struct settling *s);
void settling_on_message(void *settling, uint32_t seat, const struct peer_message *m);

#endif
