#include "fs/fuse/linger.h"

#include <time.h>

#include "base/clock.h"
#include "fs/fuse/frontend_device.h"

static bool comes_soon(int device)
{
    uint64_t until_ns = clock_now_ns() + LINGER_NS;
    while (!device_has_request(device))
        if (clock_now_ns() >= until_ns)
            return false;
    return true;
}

static enum lingered take_turn(struct lingering *l, int device)
{
    if (l->paused > 0) {
        l->paused--;
        return LINGERED_NOT;
    }
    if (device_has_request(device)) /* its caller may have had to displace this thread for it */
        return LINGERED_NOT;
    if (comes_soon(device)) {
        l->debt -= l->debt > 0;
        l->hits++;
        return LINGERED_UNTIL_REQUEST;
    }
    l->hits = 0;
    l->debt += LINGER_MISS;
    if (l->debt > LINGER_DEBT_MAX) {
        l->debt = LINGER_DEBT_MAX;
        l->paused = LINGER_PAUSE;
    }
    return LINGERED_IN_VAIN;
}

/* Ends soon after the polling worker becomes idle, busy or blocked, or with a signal. */
static enum lingered stand_by(struct lingering *l)
{
    const struct timespec pause = {.tv_nsec = LINGER_STANDBY_NS};
    for (uint64_t before = 0, hits; (hits = l->hits) >= before + LINGER_STANDBY_HITS; before = hits)
        if (clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL) != 0)
            break;
    return LINGERED_NOT;
}

enum lingered linger_at(struct lingering *l, int device)
{
    if (atomic_exchange(&l->is_taken, true))
        return stand_by(l);
    enum lingered how = take_turn(l, device);
    atomic_store(&l->is_taken, false);
    return how;
}
