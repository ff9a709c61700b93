#include "node/members/tokens.h"

#include <string.h>

#include "base/clock.h"

static const struct invitation *find_invitation(const struct membership *m, const uint8_t *secret)
{
    for (const struct invitation *v = m->invitations; v < m->invitations + INVITATIONS_MAX; v++)
        if (v->expires_ns != 0 && memcmp(v->secret, secret, SECRET_SIZE) == 0)
            return v;
    return nullptr;
}

/* A store that cannot be read admits no token. */
static bool may_have_had_session(const struct host *h, uint64_t node)
{
    struct store_reader *reader = nullptr;
    uint64_t life = 0;
    if (store_look(h->store, &reader) < 0)
        return true;
    int rc = store_session_life(reader, node, &life);
    store_look_end(reader);
    return rc < 0 || life != 0;
}

/* An arbiter opens no session. Until it votes, only its hello and the positions that the members
 * pass on show that it has run. */
bool tokens_has_connected(const struct host *h, uint64_t node)
{
    uint32_t seat = membership_seat(&h->membership, node);
    if (seat == MEMBERS_MAX || h->membership.members[seat].role != MEMBER_LEARNER)
        return true;
    const struct peer_position *position = &h->positions.at[seat].last;
    return h->peers[seat].node_id == node ||
           (position->node_id == node && position_is_known(position)) ||
           (!h->config.is_arbiter && may_have_had_session(h, node));
}

const char *tokens_check(const struct host *h, const struct peer_join *join)
{
    const struct invitation *v = find_invitation(&h->membership, join->secret);
    if (!v)
        return membership_reason(MEMBERSHIP_NOT_INVITED);
    if (v->used_by == 0)
        return nullptr; /* the log checks the rest */
    if (v->used_by != join->node_id)
        return membership_reason(MEMBERSHIP_USED);
    if (tokens_has_connected(h, v->used_by))
        return "the token is used up, because its host has connected; on that host, use paxfs "
               "start";
    bool has_expired = v->expires_ns <= clock_wall_ns() || v->expires_ns <= store_time_ns(h->store);
    return has_expired ? "the token has expired before its host connected; remove that member with "
                         "paxfs member remove, and move its state directory away"
                       : nullptr;
}
