#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "fs/apply/apply_fence.h"
#include "fs/store/members.h"
#include "migrate/old_formats.h"
#include "migrate/old_rules.h"

static void copy_text(char *to, size_t room, const char *from, uint32_t size)
{
    ASSERT(size < room); /* the decoder refused longer ones */
    memset(to, 0, room);
    memcpy(to, from, size);
}

static enum membership_verdict invite(struct apply *a)
{
    const struct fs_command *c = a->c;
    struct invitation invitation = {
        .expires_ns =
            c->good_for_ns < UINT64_MAX - a->time_ns ? a->time_ns + c->good_for_ns : UINT64_MAX,
        .wants_vote = c->flags & FS_INVITE_VOTER,
        .is_arbiter = c->flags & FS_INVITE_ARBITER,
        .is_light = c->flags & FS_INVITE_LIGHT,
        .replaces = c->replaces,
    };
    memcpy(invitation.secret, c->data, sizeof invitation.secret);
    copy_text(invitation.name, sizeof invitation.name, c->name, c->name_size);
    if (c->op == FS_REINVITE)
        return membership_reinvite(&a->s->membership, a->slot, c->node, &invitation, a->time_ns);
    return membership_invite(&a->s->membership, &invitation, a->time_ns);
}

static enum membership_verdict uninvite(struct apply *a)
{
    return membership_uninvite(&a->s->membership, a->c->data);
}

static enum membership_verdict add_token(struct apply *a)
{
    char name[MEMBER_NAME_MAX + 1];
    struct key_id token;
    copy_text(name, sizeof name, a->c->name, a->c->name_size);
    memcpy(&token, a->c->data, sizeof token);
    return membership_add_token(&a->s->membership, name, &token, a->time_ns);
}

static enum membership_verdict set_keys(struct apply *a)
{
    struct public_keys keys;
    memcpy(&keys, a->c->data, sizeof keys);
    return membership_set_keys(&a->s->membership, a->c->node, &keys);
}

/* A host whose program lacks the feature level would apply the log differently. */
static bool is_outdated(const struct apply *a)
{
    return (a->c->level ? a->c->level : OLD_UNSTATED_LEVEL) < a->s->membership.level;
}

static enum membership_verdict join(struct apply *a)
{
    const struct fs_command *c = a->c;
    if (is_outdated(a))
        return MEMBERSHIP_OUTDATED;
    char name[MEMBER_NAME_MAX + 1], address[ADDRESS_MAX + 1];
    copy_text(name, sizeof name, c->name, c->name_size);
    copy_text(address, sizeof address, c->address, c->address_size);
    struct public_keys keys = {};
    memcpy(&keys.key, (const uint8_t *)c->data + SECRET_SIZE, c->data_size - SECRET_SIZE);
    enum membership_verdict verdict =
        membership_join(&a->s->membership, a->time_ns, c->data, c->node, name, address);
    if (verdict == MEMBERSHIP_DONE)
        (void)membership_set_keys(&a->s->membership, c->node, &keys);
    return verdict;
}

static enum membership_verdict come_back(struct apply *a)
{
    const struct fs_command *c = a->c;
    if (is_outdated(a))
        return MEMBERSHIP_OUTDATED;
    char name[MEMBER_NAME_MAX + 1], address[ADDRESS_MAX + 1];
    copy_text(name, sizeof name, c->name, c->name_size);
    copy_text(address, sizeof address, c->address, c->address_size);
    return membership_return(&a->s->membership, c->former, c->node, name, address);
}

static enum membership_verdict promote(struct apply *a)
{
    return membership_promote(&a->s->membership, a->slot, a->c->node);
}

static enum membership_verdict replace(struct apply *a)
{
    return membership_replace(&a->s->membership, a->slot, a->c->node, a->c->learner);
}

static enum membership_verdict remove_member(struct apply *a)
{
    return membership_remove(&a->s->membership, a->slot, a->c->node);
}

static enum membership_verdict set_address(struct apply *a)
{
    char address[ADDRESS_MAX + 1];
    copy_text(address, sizeof address, a->c->address, a->c->address_size);
    struct membership *m = &a->s->membership;
    if (old_rule_applies(m->level, OLD_NO_ADDRESS_EXCHANGE))
        return membership_set_address(m, a->c->node, address);
    return membership_take_address(m, a->c->node, address);
}

static enum membership_verdict (*const changes[])(struct apply *a) = {
    [FS_INVITE] = invite,        [FS_JOIN] = join,
    [FS_PROMOTE] = promote,      [FS_REPLACE] = replace,
    [FS_REMOVE] = remove_member, [FS_SET_ADDRESS] = set_address,
    [FS_REINVITE] = invite,      [FS_UNINVITE] = uninvite,
    [FS_RETURN] = come_back,     [FS_ADD_TOKEN] = add_token,
    [FS_SET_KEYS] = set_keys,
};

/* @predecessor: the node that had the name of a rejoining host before the command. */
static int update_locks(struct apply *a, uint64_t predecessor)
{
    const struct fs_command *c = a->c;
    if (c->op == FS_REMOVE || c->op == FS_REPLACE || c->op == FS_REINVITE)
        return apply_member_left(a, c->node);
    if (c->op != FS_RETURN)
        return 0;
    int rc = apply_member_rejoined(a, c->former, c->node);
    if (rc == 0 && predecessor != 0 && predecessor != c->former)
        rc = apply_member_rejoined(a, predecessor, c->node);
    return rc;
}

static uint64_t find_predecessor(const struct apply *a)
{
    char name[MEMBER_NAME_MAX + 1];
    if (a->c->op != FS_RETURN)
        return 0;
    copy_text(name, sizeof name, a->c->name, a->c->name_size);
    uint32_t seat = membership_seat_by_name(&a->s->membership, name);
    return seat < MEMBERS_MAX ? a->s->membership.members[seat].node : 0;
}

int apply_membership(struct apply *a)
{
    struct membership *m = &a->s->membership;
    ASSERT(a->c->op < ARRAY_COUNT(changes));
    ASSERT(changes[a->c->op] != NULL);
    if (membership_is_empty(m)) { /* a state without members: nobody to change it */
        a->outcome->verdict = MEMBERSHIP_UNKNOWN;
        return 0;
    }
    uint64_t version = m->version, from = m->from, predecessor = find_predecessor(a);
    a->outcome->verdict = changes[a->c->op](a);
    a->outcome->from = m->from != from ? m->from : 0;
    int rc = a->outcome->verdict == MEMBERSHIP_DONE ? update_locks(a, predecessor) : 0;
    return rc == 0 && m->version != version ? members_put(a->s) : rc;
}
