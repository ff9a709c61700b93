/* node/engine/clock_pause.h: detects that this host's clocks were paused, which makes its leases
 * unsafe.
 *
 * A hypervisor that pauses a guest stops its kvm-clock, from which the kernel derives all clocks.
 * The other hosts continue, elect a new leader and change files, while the leases of this host
 * appear not to have aged. The processor's time stamp counter (TSC on x86) does count the pause.
 * When the counter is ahead of the clock, this host serves no local or remote reads until all
 * earlier leases have expired.
 *
 * A live migration preserves both clock and counter, so it cannot be detected. Neither can a pause
 * if the kernel uses another clock source. Such hosts need `paxfsd --reads majority`.
 *
 * The counter is used only to suspend reads. It must not advance the clock of the core: after a
 * migration it may run at a different rate, and an acceptor must honour a lease that it granted. */
#ifndef NODE_ENGINE_CLOCK_PAUSE_H
#define NODE_ENGINE_CLOCK_PAUSE_H

#include <stdatomic.h>
#include <stdint.h>

/* Simultaneous readings of the clock and the counter. */
struct clock_pause_moment {
    uint64_t clock_ns, ticks;
};

/* Written by the loop thread, read by any thread. */
struct clock_pause {
    _Atomic uint64_t version; /* odd while `last` and `rate` change */
    _Atomic uint64_t last_clock_ns, last_ticks;
    _Atomic uint64_t rate; /* nanoseconds per tick << 32; 0: unknown, so no pause is detected */
    _Atomic uint64_t doubted_until_ns;
    struct clock_pause_moment rated_from; /* loop thread */
    bool is_off; /* detection is disabled because the counter is unreliable */
};

/* Call every few milliseconds. Returns the length of the pause since the previous call, or 0. */
uint64_t clock_pause_note(struct clock_pause *s, struct clock_pause_moment now);
/* Returns true if this host's leases must not be trusted at @now. Any thread. */
bool clock_pause_doubts(const struct clock_pause *s, struct clock_pause_moment now);

/* The same functions for this host's real clock and counter. Read @clock_ns just before the
 * call. */
void clock_pause_tick(void);
bool clock_pause_is_doubted(uint64_t clock_ns);

#endif
