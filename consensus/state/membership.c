#include "consensus/state/membership_internal.h"

#include <string.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "base/level.h"
#include "migrate/old_formats.h"

const char *membership_reason(enum membership_verdict verdict)
{
    switch (verdict) {
    case MEMBERSHIP_DONE:
        return "done";
    case MEMBERSHIP_ALREADY:
        return "the requested change has already been made";
    case MEMBERSHIP_BUSY:
        return "the previous membership change is not in effect yet; try again in a few seconds";
    case MEMBERSHIP_UNKNOWN:
        return "there is no such member";
    case MEMBERSHIP_NAME_TAKEN:
        return "another member or invitation has that name";
    case MEMBERSHIP_ADDRESS_TAKEN:
        return "another member has that address";
    case MEMBERSHIP_FULL:
        return "the cluster already has the maximum number of members";
    case MEMBERSHIP_VOTERS_FULL:
        return "the cluster already has the maximum number of voters";
    case MEMBERSHIP_LAST_VOTER:
        return "the member is the last voter";
    case MEMBERSHIP_RETIRED:
        return "that node was removed and cannot come back: move its state directory away, then "
               "join again";
    case MEMBERSHIP_NOT_LEARNER:
        return "the member is not a learner";
    case MEMBERSHIP_NOT_VOTER:
        return "the member is not a voter";
    case MEMBERSHIP_NOT_INVITED:
        return "there is no such invitation";
    case MEMBERSHIP_EXPIRED:
        return "the invitation has expired";
    case MEMBERSHIP_USED:
        return "another node has used the invitation";
    case MEMBERSHIP_TOO_MANY:
        return "too many invitations are open";
    case MEMBERSHIP_OUTDATED:
        return "the paxfs version on the refused host is too old for this cluster: upgrade it "
               "there, then join again";
    case MEMBERSHIP_ARBITER:
        return "a cluster can have one arbiter, beside two voters that store the files";
    case MEMBERSHIP_LIGHT:
        return "a light member has no file data, so it cannot vote";
    case MEMBERSHIP_VERDICT_COUNT:
        break;
    }
    return "unknown reason"; /* the number may have come from elsewhere */
}

/* ---- texts: always NUL-padded to their room, so that equal ones are equal bytes ---- */

uint32_t membership_length_of(const char *text, uint32_t max)
{
    uint32_t length = 0;
    while (length < max && text[length] != '\0')
        length++;
    return length;
}

static void set_text(char *to, uint32_t max, const char *from)
{
    uint32_t length = membership_length_of(from, max);
    memset(to, 0, max + 1);
    memcpy(to, from, length);
}

static bool is_text(const char *a, const char *b, uint32_t max)
{
    uint32_t length = membership_length_of(a, max);
    return length == membership_length_of(b, max) && memcmp(a, b, length) == 0;
}

/* ---- looking ---- */

bool membership_is_empty(const struct membership *m)
{
    return m->version == 0;
}

uint32_t membership_lock_timeout_s(const struct membership *m)
{
    return m->lock_timeout_s ? m->lock_timeout_s : LOCK_TIMEOUT_S_DEFAULT;
}

bool membership_has_retired(const struct membership *m, uint64_t node)
{
    for (uint32_t i = 0; node != 0 && i < RETIRED_MAX; i++) {
        if (m->retired[i] == node)
            return true;
    }
    return false;
}

bool membership_may_have_retired(const struct membership *m, const char *name)
{
    for (uint32_t i = 0; i < RETIRED_MAX && m->retired[i] != 0; i++) {
        if (m->retired_names[i][0] == '\0' || is_text(m->retired_names[i], name, MEMBER_NAME_MAX))
            return true;
    }
    return false;
}

uint32_t membership_seat(const struct membership *m, uint64_t node)
{
    uint32_t seat = 0;
    while (seat < MEMBERS_MAX && (node == 0 || m->members[seat].node != node))
        seat++;
    return seat;
}

uint32_t membership_seat_by_name(const struct membership *m, const char *name)
{
    uint32_t seat = 0;
    while (seat < MEMBERS_MAX &&
           (m->members[seat].node == 0 || !is_text(m->members[seat].name, name, MEMBER_NAME_MAX)))
        seat++;
    return seat;
}

struct configuration membership_configuration(const struct membership *m)
{
    struct configuration c = {
        .from = m->from, .clock_from = m->clock_from, .clock_ns = m->clock_ns};
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        c.members[i] = m->members[i].node;
        c.voters |= (uint32_t)(m->members[i].role == MEMBER_VOTER) << i;
        c.voters_before |= (uint32_t)m->members[i].was_voter << i;
        c.arbiters |= (uint32_t)m->members[i].is_arbiter << i;
        c.light |= (uint32_t)m->members[i].is_light << i;
    }
    return c;
}

uint32_t membership_voter_count(const struct membership *m)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        count += m->members[i].role == MEMBER_VOTER;
    return count;
}

static enum membership_verdict why_no_seat(const struct membership *m, uint64_t node)
{
    return membership_has_retired(m, node) ? MEMBERSHIP_RETIRED : MEMBERSHIP_UNKNOWN;
}

/* A member other than @own is reached at @address. One that takes another's place may take over its
 * address too: the same host, set up anew. Not every member has one. */
static uint32_t find_occupants(const struct membership *m, const char *address, uint64_t own,
                               uint64_t replaces)
{
    uint32_t mask = 0;
    for (uint32_t i = 0; address[0] != '\0' && i < MEMBERS_MAX; i++) {
        const struct member *other = &m->members[i];
        bool may_share = other->node == own || other->node == replaces ||
                         (other->replaces != 0 && other->replaces == own);
        if (other->node != 0 && !may_share && is_text(other->address, address, ADDRESS_MAX))
            mask |= UINT32_C(1) << i;
    }
    return mask;
}

static bool is_address_taken(const struct membership *m, const char *address, uint64_t own,
                             uint64_t replaces)
{
    return find_occupants(m, address, own, replaces) != 0;
}

bool membership_is_at_home(const struct membership *m, uint32_t seat)
{
    const struct member *own = &m->members[seat];
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct member *other = &m->members[i];
        bool is_successor = i != seat && other->node != 0 &&
                            (own->role == MEMBER_LEAVING || other->replaces == own->node);
        if (is_successor && is_text(other->address, own->address, ADDRESS_MAX))
            return false;
    }
    return own->node != 0 && own->address[0] != '\0';
}

/* ---- a cluster begins, and goes on ---- */

void membership_begin(struct membership *m, const struct member *members, uint32_t count)
{
    ASSERT(count >= 1);
    ASSERT(count <= MEMBERS_MAX);
    memset(m, 0, sizeof *m);
    m->version = 1;
    m->level = OLD_UNSTATED_LEVEL;
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(members[i].node != 0);
        ASSERT(membership_seat(m, members[i].node) == MEMBERS_MAX);
        struct member *member = &m->members[i];
        member->node = members[i].node;
        member->role = MEMBER_VOTER;
        member->was_voter = true;
        set_text(member->name, MEMBER_NAME_MAX, members[i].name);
        set_text(member->address, ADDRESS_MAX, members[i].address);
    }
}

/* Nobody is to take @node's place any more: it is given up. */
static void forget_replacement(struct membership *m, uint64_t node)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (m->members[i].replaces == node)
            m->members[i].replaces = 0;
    }
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        if (m->invitations[i].replaces == node)
            m->invitations[i].replaces = 0;
    }
}

static void remember_retired(struct membership *m, uint64_t node, const char *name)
{
    uint32_t count = 0;
    while (count < RETIRED_MAX && m->retired[count] != 0)
        count++;
    if (count == RETIRED_MAX) {
        count--;
        memmove(m->retired, m->retired + 1, count * sizeof m->retired[0]);
        memmove(m->retired_names, m->retired_names + 1, count * sizeof m->retired_names[0]);
    }
    m->retired[count] = node;
    /* A name that the record cannot store would be missing only on hosts that have restarted. */
    bool is_stored = old_format_has(m->level, PART_RETIRED_NAMES);
    set_text(m->retired_names[count], MEMBER_NAME_MAX, is_stored ? name : "");
}

static void leave(struct membership *m, uint32_t seat)
{
    uint64_t node = m->members[seat].node;
    remember_retired(m, node, m->members[seat].name);
    memset(&m->members[seat], 0, sizeof m->members[seat]);
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        if (m->invitations[i].used_by == node)
            memset(&m->invitations[i], 0, sizeof m->invitations[i]);
    }
    forget_replacement(m, node);
}

void membership_retire(struct membership *m, uint64_t node)
{
    uint32_t seat = membership_seat(m, node);
    if (seat < MEMBERS_MAX)
        leave(m, seat);
    else if (!membership_has_retired(m, node))
        remember_retired(m, node, "");
}

bool membership_advance(struct membership *m, uint64_t slot)
{
    bool is_changed = false;
    for (uint32_t i = 0; slot >= m->from && i < MEMBERS_MAX; i++) {
        struct member *member = &m->members[i];
        bool is_voter = member->role == MEMBER_VOTER;
        if (member->role == MEMBER_LEAVING) {
            leave(m, i);
            is_changed = true;
        } else if (member->was_voter != is_voter) {
            member->was_voter = is_voter;
            is_changed = true;
        }
    }
    m->version += is_changed;
    return is_changed;
}

/* ---- coming ---- */

static bool has_token(const struct invitation *v, const uint8_t *secret)
{
    for (const struct key_id *id = v->added; id < v->added + ADDED_TOKENS_MAX; id++)
        if (key_id_is_set(id) && memcmp(id->bytes, secret, SECRET_SIZE) == 0)
            return true;
    return memcmp(v->secret, secret, SECRET_SIZE) == 0;
}

const struct invitation *membership_invitation(const struct membership *m,
                                               const uint8_t secret[SECRET_SIZE])
{
    for (const struct invitation *v = m->invitations; v < m->invitations + INVITATIONS_MAX; v++)
        if (v->expires_ns != 0 && has_token(v, secret))
            return v;
    return NULL;
}

struct invitation *membership_find_invitation(struct membership *m, const uint8_t *secret)
{
    const struct invitation *v = membership_invitation(m, secret);
    return v ? &m->invitations[v - m->invitations] : NULL;
}

/* Room for one more: a free or expired one, else one whose guest has come. */
static struct invitation *find_room(struct membership *m, uint64_t time_ns)
{
    struct invitation *used = NULL;
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        struct invitation *v = &m->invitations[i];
        if (v->expires_ns <= time_ns && !v->is_vacancy)
            return v;
        if (v->used_by != 0 && !used)
            used = v;
    }
    return used;
}

static bool is_name_promised(const struct membership *m, const char *name, uint64_t time_ns)
{
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        const struct invitation *v = &m->invitations[i];
        if (v->expires_ns > time_ns && is_text(v->name, name, MEMBER_NAME_MAX))
            return true;
    }
    return false;
}

const struct invitation *membership_vacancy(const struct membership *m, const char *name)
{
    for (const struct invitation *v = m->invitations; v < m->invitations + INVITATIONS_MAX; v++) {
        if (v->is_vacancy && is_text(v->name, name, MEMBER_NAME_MAX))
            return v;
    }
    return NULL;
}

bool membership_has_valid_kind(const struct invitation *v)
{
    return !v->is_light || !(v->wants_vote || v->is_arbiter || v->replaces);
}

enum membership_verdict membership_invite(struct membership *m, const struct invitation *invitation,
                                          uint64_t time_ns)
{
    if (!membership_has_valid_kind(invitation))
        return MEMBERSHIP_LIGHT;
    if (membership_find_invitation(m, invitation->secret))
        return MEMBERSHIP_ALREADY;
    if (invitation->expires_ns <= time_ns)
        return MEMBERSHIP_EXPIRED;
    if (membership_seat_by_name(m, invitation->name) < MEMBERS_MAX ||
        is_name_promised(m, invitation->name, time_ns))
        return MEMBERSHIP_NAME_TAKEN;
    if (invitation->replaces != 0) {
        uint32_t seat = membership_seat(m, invitation->replaces);
        if (seat == MEMBERS_MAX)
            return why_no_seat(m, invitation->replaces);
        if (m->members[seat].role != MEMBER_VOTER)
            return MEMBERSHIP_NOT_VOTER;
    }
    const struct invitation *vacancy = membership_vacancy(m, invitation->name);
    struct invitation *room =
        vacancy ? &m->invitations[vacancy - m->invitations] : find_room(m, time_ns);
    if (!room)
        return MEMBERSHIP_TOO_MANY;
    memset(room, 0, sizeof *room);
    room->is_vacancy = vacancy != NULL;
    memcpy(room->secret, invitation->secret, SECRET_SIZE);
    room->expires_ns = invitation->expires_ns;
    set_text(room->name, MEMBER_NAME_MAX, invitation->name);
    room->wants_vote = invitation->wants_vote;
    room->is_arbiter = invitation->is_arbiter;
    room->is_light = invitation->is_light;
    room->replaces = invitation->replaces;
    m->version++;
    return MEMBERSHIP_DONE;
}

enum membership_verdict membership_reinvite(struct membership *m, uint64_t slot, uint64_t node,
                                            const struct invitation *token, uint64_t time_ns)
{
    if (membership_find_invitation(m, token->secret))
        return MEMBERSHIP_ALREADY;
    if (token->expires_ns <= time_ns)
        return MEMBERSHIP_EXPIRED;
    uint32_t index = membership_seat_by_name(m, token->name);
    const struct member *old = m->members + index;
    if (index == MEMBERS_MAX || old->node != node || old->role == MEMBER_LEAVING)
        return MEMBERSHIP_UNKNOWN;
    struct invitation vacancy = *token, *room = find_room(m, time_ns);
    vacancy.is_vacancy = true;
    vacancy.wants_vote = old->role == MEMBER_VOTER || old->wants_vote;
    vacancy.is_arbiter = old->is_arbiter;
    vacancy.is_light = old->is_light;
    vacancy.replaces = old->replaces;
    enum membership_verdict verdict = room ? membership_remove(m, slot, node) : MEMBERSHIP_TOO_MANY;
    if (verdict == MEMBERSHIP_DONE)
        *room = vacancy;
    return verdict;
}

enum membership_verdict membership_add_token(struct membership *m, const char *name,
                                             const struct key_id *token, uint64_t time_ns)
{
    if (membership_invitation(m, token->bytes))
        return MEMBERSHIP_ALREADY;
    for (struct invitation *v = m->invitations; v < m->invitations + INVITATIONS_MAX; v++) {
        if (v->expires_ns <= time_ns || v->used_by != 0 || !is_text(v->name, name, MEMBER_NAME_MAX))
            continue;
        memmove(v->added + 1, v->added, sizeof v->added - sizeof v->added[0]);
        v->added[0] = *token;
        m->version++;
        return MEMBERSHIP_DONE;
    }
    return MEMBERSHIP_NOT_INVITED;
}

enum membership_verdict membership_uninvite(struct membership *m, const uint8_t secret[SECRET_SIZE])
{
    struct invitation *v = membership_find_invitation(m, secret);
    if (!v || v->used_by != 0)
        return v ? MEMBERSHIP_USED : MEMBERSHIP_ALREADY;
    memset(v, 0, sizeof *v);
    m->version++;
    return MEMBERSHIP_DONE;
}

static enum membership_verdict come_again(struct membership *m, uint32_t seat, const char *address)
{
    enum membership_verdict verdict = membership_set_address(m, m->members[seat].node, address);
    return verdict == MEMBERSHIP_DONE ? MEMBERSHIP_ALREADY : verdict;
}

static void take_seat(struct membership *m, uint32_t seat, uint64_t node,
                      struct invitation *invitation, const char *address)
{
    struct member *member = &m->members[seat];
    member->node = node;
    member->role = MEMBER_LEARNER;
    member->wants_vote = invitation->wants_vote;
    member->is_arbiter = invitation->is_arbiter;
    member->is_light = invitation->is_light;
    member->replaces = invitation->replaces;
    set_text(member->name, MEMBER_NAME_MAX, invitation->name);
    set_text(member->address, ADDRESS_MAX, address);
    invitation->used_by = node;
    invitation->is_vacancy = false;
    m->version++;
}

static uint32_t free_seat(const struct membership *m)
{
    uint32_t seat = 0;
    while (seat < MEMBERS_MAX && m->members[seat].node != 0)
        seat++;
    return seat;
}

enum membership_verdict membership_join(struct membership *m, uint64_t time_ns,
                                        const uint8_t secret[SECRET_SIZE], uint64_t node,
                                        const char *name, const char *address)
{
    if (node == 0)
        return MEMBERSHIP_UNKNOWN;
    if (membership_has_retired(m, node))
        return MEMBERSHIP_RETIRED;
    struct invitation *invitation = membership_find_invitation(m, secret);
    if (!invitation || !is_text(invitation->name, name, MEMBER_NAME_MAX))
        return MEMBERSHIP_NOT_INVITED;
    if (invitation->used_by != 0 && invitation->used_by != node)
        return MEMBERSHIP_USED;
    uint32_t seat = membership_seat(m, node);
    if (seat < MEMBERS_MAX)
        return come_again(m, seat, address);
    if (invitation->expires_ns <= time_ns)
        return MEMBERSHIP_EXPIRED;
    if (membership_seat_by_name(m, name) < MEMBERS_MAX)
        return MEMBERSHIP_NAME_TAKEN;
    if (is_address_taken(m, address, node, invitation->replaces))
        return MEMBERSHIP_ADDRESS_TAKEN;
    seat = free_seat(m);
    if (seat == MEMBERS_MAX)
        return MEMBERSHIP_FULL;
    take_seat(m, seat, node, invitation, address);
    return MEMBERSHIP_DONE;
}

/* ---- coming back ---- */

/* What a voter is called while a new node of its host, which has its name, is to replace it: no
 * name a person can give (state/config.h). */
static void name_of_former(const char *name, char former[MEMBER_NAME_MAX + 1])
{
    uint32_t length = membership_length_of(name, MEMBER_NAME_MAX - 1);
    set_text(former, MEMBER_NAME_MAX, name);
    former[length] = '~';
    memset(former + length + 1, 0, MEMBER_NAME_MAX - length);
}

bool membership_has_returned(const struct membership *m, uint32_t seat)
{
    const struct member *member = &m->members[seat];
    uint32_t replaced = membership_seat(m, member->replaces);
    char former[MEMBER_NAME_MAX + 1];
    name_of_former(member->name, former);
    return replaced < MEMBERS_MAX && is_text(m->members[replaced].name, former, MEMBER_NAME_MAX);
}

/* DONE: the member in @old may come back as @name, at @address. */
static enum membership_verdict judge_return(const struct membership *m, uint32_t old,
                                            const char *name, const char *address)
{
    const struct member *was = &m->members[old];
    char called[MEMBER_NAME_MAX + 1];
    name_of_former(name, called);
    bool has_returned_before = is_text(was->name, called, MEMBER_NAME_MAX);
    uint32_t owner = membership_seat_by_name(m, name);
    if (!has_returned_before && owner != old)
        return MEMBERSHIP_UNKNOWN;
    if (was->role == MEMBER_LEAVING)
        return MEMBERSHIP_BUSY;
    if (owner < MEMBERS_MAX && owner != old && m->members[owner].replaces != was->node)
        return MEMBERSHIP_NAME_TAKEN;
    if (!has_returned_before && membership_seat_by_name(m, called) < MEMBERS_MAX &&
        was->role == MEMBER_VOTER)
        return MEMBERSHIP_NAME_TAKEN;
    return is_address_taken(m, address, was->node, was->replaces) ? MEMBERSHIP_ADDRESS_TAKEN
                                                                  : MEMBERSHIP_DONE;
}

/* The voter in @old goes on under another name. Returns the seat for who comes back in its place;
 * MEMBERS_MAX: none is free, and nothing has changed. */
static uint32_t make_way(struct membership *m, uint32_t old, const char *name)
{
    uint32_t earlier = membership_seat_by_name(m, name);
    if (earlier < MEMBERS_MAX && earlier != old) /* came back before, and lost that log too */
        leave(m, earlier);
    uint32_t seat = free_seat(m);
    if (seat == MEMBERS_MAX)
        return seat;
    name_of_former(name, m->members[old].name);
    set_text(m->members[old].address, ADDRESS_MAX, "");
    return seat;
}

enum membership_verdict membership_return(struct membership *m, uint64_t former, uint64_t node,
                                          const char *name, const char *address)
{
    uint32_t seat = membership_seat(m, node), old = membership_seat(m, former);
    if (node == 0 || membership_has_retired(m, node))
        return MEMBERSHIP_RETIRED;
    if (seat < MEMBERS_MAX)
        return come_again(m, seat, address);
    if (old == MEMBERS_MAX)
        return why_no_seat(m, former);
    enum membership_verdict verdict = judge_return(m, old, name, address);
    if (verdict != MEMBERSHIP_DONE)
        return verdict;

    struct member next = {.node = node,
                          .role = MEMBER_LEARNER,
                          .is_arbiter = m->members[old].is_arbiter,
                          .is_light = m->members[old].is_light,
                          .wants_vote = m->members[old].wants_vote,
                          .replaces = m->members[old].replaces};
    /* The host's mount continues under the new node ID, so its fences do too. */
    uint32_t latest = membership_seat_by_name(m, name);
    next.fences = m->members[latest < MEMBERS_MAX ? latest : old].fences;
    next.fences.freed_epoch = 0;
    next.keys = m->members[old].keys;
    if (m->members[old].role == MEMBER_VOTER) {
        next.wants_vote = true;
        next.replaces = former;
        seat = make_way(m, old, name);
        if (seat == MEMBERS_MAX)
            return MEMBERSHIP_FULL;
    } else {
        leave(m, old);
        seat = old;
    }
    set_text(next.name, MEMBER_NAME_MAX, name);
    set_text(next.address, ADDRESS_MAX, address);
    m->members[seat] = next;
    const struct invitation *vacancy = membership_vacancy(m, name);
    if (vacancy)
        (void)membership_uninvite(m, vacancy->secret);
    m->version++;
    return MEMBERSHIP_DONE;
}

enum membership_verdict membership_set_address(struct membership *m, uint64_t node,
                                               const char *address)
{
    uint32_t seat = membership_seat(m, node);
    if (seat == MEMBERS_MAX)
        return why_no_seat(m, node);
    struct member *member = &m->members[seat];
    if (is_text(member->address, address, ADDRESS_MAX))
        return MEMBERSHIP_ALREADY;
    if (is_address_taken(m, address, node, member->replaces))
        return MEMBERSHIP_ADDRESS_TAKEN;
    set_text(member->address, ADDRESS_MAX, address);
    m->version++;
    return MEMBERSHIP_DONE;
}

uint32_t membership_occupants(const struct membership *m, uint64_t node, const char *address)
{
    uint32_t seat = membership_seat(m, node);
    return seat < MEMBERS_MAX ? find_occupants(m, address, node, m->members[seat].replaces) : 0;
}

enum membership_verdict membership_take_address(struct membership *m, uint64_t node,
                                                const char *address)
{
    uint32_t occupants = membership_occupants(m, node, address);
    const char *previous = occupants ? m->members[membership_seat(m, node)].address : "";
    /* A member that shares the previous address stays there, so no other member can have it. */
    if (occupants == 0 || is_address_taken(m, previous, node, 0) ||
        !membership_is_at_home(m, membership_seat(m, node)))
        return membership_set_address(m, node, address);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (occupants >> i & 1)
            set_text(m->members[i].address, ADDRESS_MAX, previous);
    return membership_set_address(m, node, address);
}

/* ---- changes of voters ---- */

/* The voters of one kind, other than @node. */
static uint32_t count_other_voters(const struct membership *m, bool are_arbiters, uint64_t node)
{
    uint32_t count = 0;
    for (const struct member *v = m->members; v < m->members + MEMBERS_MAX; v++)
        count += v->role == MEMBER_VOTER && v->is_arbiter == are_arbiters && v->node != node;
    return count;
}

bool membership_admits_voter(const struct membership *m, bool is_arbiter, uint64_t replaces)
{
    uint32_t data = count_other_voters(m, false, replaces);
    if (count_other_voters(m, true, replaces) > 0)
        return !is_arbiter && data < 2;
    return !is_arbiter || data == 2 || count_other_voters(m, true, 0) > 0;
}

static void govern_from(struct membership *m, uint64_t slot)
{
    m->from = slot + WINDOW;
    m->version++;
    /* Every majority must contain a store. */
    DEBUG_ASSERT(count_other_voters(m, false, 0) >= 1 && count_other_voters(m, true, 0) <= 1);
}

static void start_leaving(struct membership *m, struct member *member)
{
    ASSERT(member->was_voter); /* or the change that made it one would be BUSY */
    member->role = MEMBER_LEAVING;
    forget_replacement(m, member->node);
}

static void make_voter(struct member *member)
{
    member->role = MEMBER_VOTER;
    member->wants_vote = false;
    member->replaces = 0;
}

enum membership_verdict membership_promote(struct membership *m, uint64_t slot, uint64_t node)
{
    uint32_t seat = membership_seat(m, node);
    if (seat == MEMBERS_MAX)
        return why_no_seat(m, node);
    struct member *member = &m->members[seat];
    if (member->role == MEMBER_VOTER)
        return MEMBERSHIP_ALREADY;
    if (member->role != MEMBER_LEARNER)
        return MEMBERSHIP_NOT_LEARNER;
    if (member->is_light)
        return MEMBERSHIP_LIGHT;
    if (slot < m->from)
        return MEMBERSHIP_BUSY;
    if (membership_voter_count(m) >= VOTERS_MAX)
        return MEMBERSHIP_VOTERS_FULL;
    if (!membership_admits_voter(m, member->is_arbiter, 0))
        return MEMBERSHIP_ARBITER;
    make_voter(member);
    govern_from(m, slot);
    return MEMBERSHIP_DONE;
}

enum membership_verdict membership_replace(struct membership *m, uint64_t slot, uint64_t voter,
                                           uint64_t learner)
{
    uint32_t new_seat = membership_seat(m, learner), old_seat = membership_seat(m, voter);
    if (new_seat == MEMBERS_MAX)
        return why_no_seat(m, learner);
    struct member *new_member = &m->members[new_seat];
    bool is_voter = new_member->role == MEMBER_VOTER;
    if (old_seat == MEMBERS_MAX && is_voter && membership_has_retired(m, voter))
        return MEMBERSHIP_ALREADY;
    if (old_seat == MEMBERS_MAX)
        return why_no_seat(m, voter);
    struct member *old_member = &m->members[old_seat];
    if (is_voter && old_member->role == MEMBER_LEAVING)
        return MEMBERSHIP_ALREADY;
    if (new_member->role != MEMBER_LEARNER)
        return MEMBERSHIP_NOT_LEARNER;
    if (new_member->is_light)
        return MEMBERSHIP_LIGHT;
    if (old_member->role != MEMBER_VOTER)
        return MEMBERSHIP_NOT_VOTER;
    if (slot < m->from)
        return MEMBERSHIP_BUSY;
    if (!membership_admits_voter(m, new_member->is_arbiter, voter))
        return MEMBERSHIP_ARBITER;
    start_leaving(m, old_member);
    make_voter(new_member);
    govern_from(m, slot);
    return MEMBERSHIP_DONE;
}

enum membership_verdict membership_remove(struct membership *m, uint64_t slot, uint64_t node)
{
    uint32_t seat = membership_seat(m, node);
    if (seat == MEMBERS_MAX)
        return membership_has_retired(m, node) ? MEMBERSHIP_ALREADY : MEMBERSHIP_UNKNOWN;
    struct member *member = &m->members[seat];
    if (member->role == MEMBER_LEAVING)
        return MEMBERSHIP_ALREADY;
    if (member->role == MEMBER_LEARNER) {
        leave(m, seat);
        m->version++;
        return MEMBERSHIP_DONE;
    }
    if (count_other_voters(m, false, node) == 0)
        return MEMBERSHIP_LAST_VOTER;
    if (slot < m->from)
        return MEMBERSHIP_BUSY;
    start_leaving(m, member);
    govern_from(m, slot);
    return MEMBERSHIP_DONE;
}

/* ---- keys, the level, working ahead, and the time ---- */

bool membership_accepts_keys(const struct member *member, const struct public_keys *keys)
{
    const struct public_keys *known = &member->keys;
    if (!key_id_is_set(&keys->key) || public_keys_equal(keys, known))
        return false;
    return !key_id_is_set(&known->key) || key_id_equals(&keys->key, &known->next) ||
           (key_id_equals(&keys->key, &known->key) && key_id_is_set(&keys->next));
}

enum membership_verdict membership_set_keys(struct membership *m, uint64_t node,
                                            const struct public_keys *keys)
{
    uint32_t seat = membership_seat(m, node);
    if (seat == MEMBERS_MAX)
        return why_no_seat(m, node);
    if (!membership_accepts_keys(&m->members[seat], keys))
        return MEMBERSHIP_ALREADY;
    m->members[seat].keys = *keys;
    m->version++;
    return MEMBERSHIP_DONE;
}

/* A vacancy stays, as an expired invitation whose token nobody has. */
static void erase_tokens(struct membership *m)
{
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        struct invitation *v = &m->invitations[i];
        if (v->is_vacancy) {
            memset(v->secret, (int)i + 1, SECRET_SIZE);
            v->expires_ns = 1;
        } else {
            memset(v, 0, sizeof *v);
        }
    }
}

void membership_raise_level(struct membership *m, uint32_t level)
{
    ASSERT(level > m->level);
    if (m->level < LEVEL_HOST_KEYS && level >= LEVEL_HOST_KEYS)
        erase_tokens(m);
    m->level = level;
    m->version++;
}

bool membership_set_ahead(struct membership *m, enum membership_ahead ahead)
{
    if (m->ahead == ahead)
        return false;
    m->ahead = ahead;
    m->version++;
    return true;
}

bool membership_follow_clocks(struct membership *m, uint64_t slot, uint64_t clock_ns)
{
    if (slot < m->clock_from)
        return false;
    m->clock_from = slot + WINDOW;
    m->clock_ns = clock_ns;
    m->version++;
    return true;
}

void membership_shift_time(struct membership *m, uint64_t by_ns)
{
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        struct invitation *v = &m->invitations[i];
        if (v->expires_ns != 0 && v->expires_ns != UINT64_MAX)
            v->expires_ns = v->expires_ns > by_ns ? v->expires_ns - by_ns : 1;
    }
    m->version++;
}
