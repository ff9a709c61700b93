#include "fs/fuse/linger.h"

#include <time.h>

#include <linux/fuse.h>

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
        return LINGERED_UNTIL_REQUEST;
    }
    l->debt += LINGER_MISS;
    if (l->debt > LINGER_DEBT_MAX) {
        l->debt = LINGER_DEBT_MAX;
        l->paused = LINGER_PAUSE;
    }
    return LINGERED_IN_VAIN;
}

enum lingered linger_at(struct lingering *l, int device)
{
    if (atomic_exchange(&l->is_taken, true))
        return LINGERED_NOT;
    enum lingered how = take_turn(l, device);
    atomic_store(&l->is_taken, false);
    return how;
}

void linger_on_request(struct lingering *l, const struct fuse_in_header *in)
{
    if (in->opcode == FUSE_RELEASE || in->opcode == FUSE_RELEASEDIR || in->opcode == FUSE_FORGET ||
        in->opcode == FUSE_BATCH_FORGET)
        return; /* they follow a thread's calls, but name no thread */
    bool is_read_ahead =
        in->opcode == FUSE_READ && ((const struct fuse_read_in *)(in + 1))->size > LINGER_READ_MAX;
    if (atomic_exchange(&l->caller, in->pid) == in->pid && in->pid != 0 && !is_read_ahead)
        l->run++;
    else
        l->run = 0;
}

bool linger_stand_by(struct lingering *l)
{
    const struct timespec pause = {.tv_nsec = LINGER_STANDBY_NS};
    uint64_t before = LINGER_RUN_MIN - 1;
    for (uint64_t run; (run = l->run) > before;) {
        before = run;
        if (clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL) != 0)
            break;
    }
    return before >= LINGER_RUN_MIN;
}
