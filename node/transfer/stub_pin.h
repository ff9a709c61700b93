/* node/transfer/stub_pin.h: keeps the log beyond its usual bound while the store has a stub.
 *
 * An absent data host may have a good copy of the chunk from before the change that made the stub.
 * If that host replays the change, it has the whole chunk, and can repair the stub. A state
 * transfer would give it the stub instead. Like the pins of snapshot_pins.h, this one ends when the
 * disk fills up, and a restart loses the slots that it has kept. Loop thread. */
#ifndef NODE_TRANSFER_STUB_PIN_H
#define NODE_TRANSFER_STUB_PIN_H

#include "node/host/host.h"

/* Start with zeroes. */
struct stub_pin {
    uint64_t slot;    /* the log keeps this slot and all later slots; 0: none */
    uint32_t dropped; /* the absent members for which the disk had no room */
};

/* Call periodically. @has_room: the log may grow further. */
void stub_pin_update(struct stub_pin *p, const struct host *h, const struct wal_view *log,
                     bool has_room);

#endif
