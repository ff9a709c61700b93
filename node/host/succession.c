#include "node/host/succession.h"

#include "base/clock.h"
#include "consensus/links/lease_length.h"
#include "node/host/roster.h"

bool succession_must_wait(const struct host *h, uint64_t since_ns)
{
    uint64_t now_ns = clock_now_ns();
    if (now_ns - since_ns >= LEASE_NS || atomic_load(&h->failure) || !host_is_serving(h))
        return false;
    uint32_t voters = roster_voters(h), self = UINT32_C(1) << h->self, settled = 0;
    bool is_any_silent = false;
    for (uint32_t left = voters & ~self; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left);
        struct transport_peer_view peer;
        if (!roster_connected(h, i, &peer))
            continue;
        if (!(driver_view(h->driver)->departed >> i & 1))
            settled |= UINT32_C(1) << i;
        else if (now_ns < peer.connected_ns + LEASE_NS) /* it started before it connected */
            is_any_silent = true;
    }
    bool can_elect =
        (settled & roster_data(h)) && configuration_is_majority(settled | self, voters);
    return is_any_silent && !can_elect;
}
