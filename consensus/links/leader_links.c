#include "consensus/links/leader_links.h"

void leader_links_reset(struct leader_links *l)
{
    *l = (struct leader_links){.busy_ns = l->busy_ns, .loaded_ns = l->loaded_ns};
}

void leader_links_forget(struct leader_links *l, uint32_t changed)
{
    l->faster &= ~changed;
    l->nearer &= ~changed;
    for (; changed != 0; changed &= changed - 1)
        l->distances.at[__builtin_ctz(changed)] = (struct distance){0};
}

static bool is_supplying(const struct transit *transit)
{
    return transit && transit->is_supplying;
}

void leader_links_sample(struct leader_links *l, uint64_t waited_ns, uint64_t bytes,
                         const struct transit *transit, uint64_t now_ns)
{
    reply_delay_sample(&l->delay, is_supplying(transit) ? 0 : waited_ns, bytes, now_ns);
    reply_delay_sample(&l->any_delay, waited_ns, bytes, now_ns);
}

/* On a slow link, data stays in the queues long after it was proposed. */
void leader_links_note_load(struct leader_links *l, uint32_t voters, const struct transit *transit,
                            uint64_t now_ns)
{
    if (l->delay.mean_bytes >= DISTANCE_QUIET_BYTES || is_supplying(transit))
        l->busy_ns = l->loaded_ns = now_ns;
    for (; voters != 0; voters &= voters - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(voters);
        if (transit_is_sending(transit, i, l->busy_ns) || transit_is_delayed(transit, i))
            l->loaded_ns = now_ns;
    }
}

void leader_links_on_comparison(struct leader_links *l, uint32_t member, bool has_faster_links)
{
    l->faster &= ~(UINT32_C(1) << member);
    l->faster |= (uint32_t)has_faster_links << member;
}

static uint64_t majority_trip_ns(const struct leader_links *l, enum distance_rank rank,
                                 struct quorum_peers peers, uint64_t now_ns)
{
    return distances_nearest_ns(&l->distances, peers.mask, peers.needed, rank, now_ns);
}

void leader_links_on_trip(struct leader_links *l, uint32_t member, uint64_t sent_ns,
                          uint64_t trip_ns, struct quorum_peers peers, uint64_t now_ns)
{
    distance_on_reply(&l->distances.at[member], sent_ns, now_ns);
    l->nearer &= ~(UINT32_C(1) << member);
    if (distance_is_far(majority_trip_ns(l, DISTANCE_BEST, peers, now_ns), trip_ns) &&
        leader_links_ask_trips(l, peers, now_ns))
        l->nearer |= UINT32_C(1) << member;
}

bool leader_links_ask_trips(const struct leader_links *l, struct quorum_peers peers,
                            uint64_t now_ns)
{
    return now_ns > l->loaded_ns + TRANSIT_BEAT_NS &&
           majority_trip_ns(l, DISTANCE_BEST, peers, now_ns) > DISTANCE_LEADER_NS;
}

bool leader_links_is_distant(const struct leader_links *l, uint32_t member,
                             struct quorum_peers peers, uint64_t now_ns)
{
    return distance_is_far(distance_trip_ns(&l->distances.at[member], DISTANCE_BEST, now_ns),
                           majority_trip_ns(l, DISTANCE_MEDIAN, peers, now_ns));
}

/* A lossy link makes the leader resend slots, so supplying does not show that it has recovered. */
uint32_t leader_links_faster(const struct leader_links *l)
{
    return reply_delay_ns(&l->any_delay) != 0 ? l->faster : 0;
}
