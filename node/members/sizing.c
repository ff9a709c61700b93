#include "node/members/sizing.h"

#include <inttypes.h>
#include <stdio.h>

#include "node/host/room.h"
#include "rpc/join_client.h"

enum { NOISE_DIVISOR = 50 }; /* equal disks differ by less than 1/50 */

bool sizing_is_nearly_full(uint64_t used, uint64_t capacity)
{
    return capacity > 0 && used >= capacity - capacity / 10;
}

uint64_t sizing_capacity_of(const struct host *h, uint32_t seat)
{
    return seat == h->self ? room_for_files(h) : h->peers[seat].status.capacity;
}

bool sizing_is_too_small(const struct host *h, uint64_t capacity, char why[SIZING_TEXT_SIZE])
{
    uint64_t used = room_usage(h).space;
    bool is_small = capacity != 0 && capacity < used;
    snprintf(why, SIZING_TEXT_SIZE,
             "%s: it can hold %" PRIu64 " MiB of files, %s the cluster has %" PRIu64 " MiB",
             is_small ? JOIN_TOO_SMALL : JOIN_LARGE_ENOUGH, capacity / MIB,
             is_small ? "but" : "and", (used + MIB - 1) / MIB);
    return is_small;
}

bool sizing_would_shrink(const struct host *h, uint32_t seat, char why[SIZING_TEXT_SIZE])
{
    const struct member *m = &h->membership.members[seat];
    uint64_t after = sizing_capacity_of(h, seat);
    if (m->role != MEMBER_LEARNER || after == 0 || membership_has_returned(&h->membership, seat))
        return false;
    struct store_usage usage = room_usage(h);
    uint64_t before = usage.capacity ? usage.capacity : room_for_files(h);
    bool fills =
        after < before - before / NOISE_DIVISOR && sizing_is_nearly_full(usage.space, after);
    if (after >= before / 2 && !fills)
        return false;
    snprintf(why, SIZING_TEXT_SIZE,
             "promoting %s would reduce the capacity from %" PRIu64 " MiB to %" PRIu64
             " MiB; %" PRIu64 " MiB are used",
             m->name, before / MIB, after / MIB, usage.space / MIB);
    return true;
}
