#include "node/quota/presence.h"

#include "base/clock.h"
#include "node/host/roster.h"

/* The time for a container engine to reconnect to its manager, and to stop a container. */
#define RETURN_NS (30 * NS_PER_S)

static bool observe(struct presence *p, struct store_reader *reader, const struct member *member)
{
    uint64_t epoch, life;
    if (store_session_epoch(reader, member->node, &epoch) < 0 ||
        store_session_life(reader, member->node, &life) < 0)
        return false;
    if (life != p->life || member->fences.needs_mount) /* its programs have lost their mount */
        p->returned_ns = 0;
    else if (epoch != p->epoch)
        p->returned_ns = clock_now_ns();
    p->epoch = epoch;
    p->life = life;
    return true;
}

bool presence_observe(struct presence members[MEMBERS_MAX], struct host *h)
{
    struct store_reader *reader;
    bool is_read = true;
    if (store_look(h->store, &reader) < 0)
        return false;
    EACH_APPLYING_SEAT (h, seat)
        is_read &= observe(&members[seat], reader, &h->membership.members[seat]);
    store_look_end(reader);
    return is_read;
}

/* A member without a direct connection sends no status, but the others pass its position on. */
static uint64_t reported_slot(const struct host *h, uint32_t seat)
{
    const struct peer *peer = &h->peers[seat];
    bool is_direct = peer->told_ns && clock_now_ns() - peer->told_ns < UP_NS;
    return is_direct ? peer->status.applied : h->positions.at[seat].last.slot;
}

static void on_asked(void *presence, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct presence *p = presence;
    if (error)
        p->asked_ns = 0;
    else
        p->asked_slot = store_applied(p->host->store);
}

enum presence_state presence_check(struct presence members[MEMBERS_MAX], struct host *h,
                                   uint32_t seat, uint64_t epoch, uint64_t since_ns)
{
    struct presence *p = &members[seat];
    if (!presence_observe(members, h))
        return PRESENCE_UNKNOWN;
    if (p->epoch == 0)
        return PRESENCE_SILENT;
    if (epoch != p->epoch && p->returned_ns && clock_now_ns() - p->returned_ns < RETURN_NS)
        return PRESENCE_RETURNED;
    if (p->asked_slot && reported_slot(h, seat) >= p->asked_slot) {
        p->healthy_ns = p->asked_ns;
        p->asked_ns = p->asked_slot = 0;
    }
    if (p->healthy_ns > since_ns)
        return PRESENCE_HEALTHY;
    if (p->asked_ns == 0) {
        p->host = h;
        p->asked_ns = clock_now_ns();
        host_submit(h, &FS_BARRIER, on_asked, p);
    }
    return PRESENCE_UNKNOWN;
}
