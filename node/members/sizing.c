#include "node/members/sizing.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "node/host/room.h"
#include "rpc/join_client.h"

enum { NOISE_DIVISOR = 50 };                             /* equal disks differ by less than 1/50 */
enum { LIGHT_CHUNK_BYTES = 96, LIGHT_FILE_BYTES = 500 }; /* estimates for a light store */

bool sizing_is_nearly_full(uint64_t used, uint64_t capacity)
{
    return capacity > 0 && used >= capacity - capacity / 10;
}

uint64_t sizing_capacity_of(const struct host *h, uint32_t seat)
{
    return seat == h->self ? room_for_files(h) : h->peers[seat].status.capacity;
}

bool sizing_is_too_small(const struct host *h, const struct peer_join *join,
                         char why[SIZING_TEXT_SIZE])
{
    const struct invitation *v = membership_invitation(&h->membership, join->secret);
    if (v && v->is_arbiter) {
        snprintf(why, SIZING_TEXT_SIZE, JOIN_LARGE_ENOUGH ": an arbiter stores no files");
        return false;
    }
    const struct store_usage usage = room_usage(h);
    bool is_light = v && v->is_light;
    uint64_t used =
        is_light ? usage.space / CHUNK_SIZE * LIGHT_CHUNK_BYTES + usage.inodes * LIGHT_FILE_BYTES
                 : usage.space;
    bool is_small = join->capacity != 0 && join->capacity < used;
    snprintf(why, SIZING_TEXT_SIZE,
             "%s: it can hold %" PRIu64 " MiB of %s, %s the cluster has %s%" PRIu64 " MiB",
             is_small ? JOIN_TOO_SMALL : JOIN_LARGE_ENOUGH, join->capacity / MIB,
             is_light ? "metadata" : "files", is_small ? "but" : "and", is_light ? "about " : "",
             (used + MIB - 1) / MIB);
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
