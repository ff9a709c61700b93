#include "node/members/keys/tokens.h"

#include <string.h>

#include "base/clock.h"
#include "base/level.h"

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

/* The host that has used a token proves its own key from then on. */
static const char *check_key(const struct host *h, const struct peer_join *join,
                             const struct key_id *proved)
{
    const struct membership *m = &h->membership;
    const struct invitation *v =
        key_id_is_set(proved) ? membership_invitation(m, proved->bytes) : nullptr;
    if (membership_has_retired(m, join->former ? join->former : join->node_id))
        return membership_reason(MEMBERSHIP_RETIRED);
    if (!v || join->former || memcmp(join->secret, proved->bytes, SECRET_SIZE) != 0)
        return CHANNEL_KEY_REJECTED;
    if (v->used_by != 0)
        return membership_reason(MEMBERSHIP_USED);
    if (v->expires_ns <= clock_wall_ns() || v->expires_ns <= store_time_ns(h->store))
        return membership_reason(MEMBERSHIP_EXPIRED);
    return membership_seat(m, join->node_id) < MEMBERS_MAX ? CHANNEL_KEY_REJECTED : nullptr;
}

const char *tokens_check(const struct host *h, const struct peer_join *join,
                         const struct key_id *proved)
{
    if (h->membership.level >= LEVEL_HOST_KEYS || key_id_is_set(proved))
        return check_key(h, join, proved);
    const struct invitation *v = membership_invitation(&h->membership, join->secret);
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
