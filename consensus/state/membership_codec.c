#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/level.h"
#include "consensus/state/membership_internal.h"
#include "migrate/old_formats.h"

enum {
    FORMAT_WITHOUT_KEYS = 6,
    FORMAT = 7,
    KEYS_SIZE_MAX = (MEMBERS_MAX * 2 + INVITATIONS_MAX * ADDED_TOKENS_MAX) * KEY_ID_SIZE,
    FENCES_SIZE_MAX = 8 + 1 + 1 + 2 * FENCED_SERVICES_MAX,
    LEVEL_SIZE = 4 + 8 + 8 + 1, /* level, clock_from, clock_ns, ahead */
    MEMBER_SIZE_MAX = 8 + 1 + 1 + 8 + 1 + MEMBER_NAME_MAX + 1 + ADDRESS_MAX,
    INVITATION_SIZE_MAX = 8 + SECRET_SIZE + 1 + MEMBER_NAME_MAX + 1 + 8 + 8,
    FLAG_WAS_VOTER = 1,
    FLAG_WANTS_VOTE = 2,
    FLAG_ARBITER = 4, /* of a member or an invitation */
    FLAG_LIGHT = 8,   /* likewise */
    FLAG_INVITED_VOTER = 1,
    FLAG_VACANCY = 2,
    FLAG_HOST_FENCED = 1,
    FLAG_NEEDS_MOUNT = 2,
};

static_assert(1 + 8 + 8 + LEVEL_SIZE + MEMBERS_MAX * MEMBER_SIZE_MAX +
                      INVITATIONS_MAX * INVITATION_SIZE_MAX + 1 + RETIRED_MAX * 8 + 4 +
                      MEMBERS_MAX * FENCES_SIZE_MAX + 1 + RETIRED_MAX * (1 + MEMBER_NAME_MAX) +
                      KEYS_SIZE_MAX <=
                  MEMBERSHIP_ENCODED_MAX,
              "the longest membership fits");
static_assert(RETIRED_MAX <= UINT8_MAX, "their count is one byte");
static_assert(ADDRESS_MAX <= UINT8_MAX, "its length is one byte");

static void write_text(struct writer *w, const char *text, uint32_t max)
{
    uint32_t length = membership_length_of(text, max);
    write_u8(w, (uint8_t)length);
    write_bytes(w, text, length);
}

static void encode_member(struct writer *w, const struct member *member)
{
    write_u64(w, member->node);
    if (member->node == 0)
        return;
    write_u8(w, (uint8_t)member->role);
    write_u8(w, (uint8_t)((member->was_voter ? FLAG_WAS_VOTER : 0) |
                          (member->wants_vote ? FLAG_WANTS_VOTE : 0) |
                          (member->is_arbiter ? FLAG_ARBITER : 0) |
                          (member->is_light ? FLAG_LIGHT : 0)));
    write_u64(w, member->replaces);
    write_text(w, member->name, MEMBER_NAME_MAX);
    write_text(w, member->address, ADDRESS_MAX);
}

static void encode_invitation(struct writer *w, const struct invitation *v)
{
    write_u64(w, v->expires_ns);
    if (v->expires_ns == 0)
        return;
    write_bytes(w, v->secret, SECRET_SIZE);
    write_text(w, v->name, MEMBER_NAME_MAX);
    write_u8(w, (uint8_t)((v->wants_vote ? FLAG_INVITED_VOTER : 0) |
                          (v->is_vacancy ? FLAG_VACANCY : 0) | (v->is_arbiter ? FLAG_ARBITER : 0) |
                          (v->is_light ? FLAG_LIGHT : 0)));
    write_u64(w, v->replaces);
    write_u64(w, v->used_by);
}

static bool has(const struct membership *m, enum format_part part)
{
    return old_format_has(m->level, part);
}

static uint8_t format_of(uint32_t level)
{
    uint8_t old = old_format_of_membership(level);
    if (old)
        return old;
    return level < LEVEL_HOST_KEYS ? FORMAT_WITHOUT_KEYS : FORMAT;
}

static void encode_fencing(struct writer *w, const struct membership *m)
{
    write_u32(w, m->lock_timeout_s);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct fences *f = &m->members[i].fences;
        if (m->members[i].node == 0)
            continue;
        write_u64(w, f->freed_epoch);
        write_u8(w, (uint8_t)((f->is_host_fenced ? FLAG_HOST_FENCED : 0) |
                              (f->needs_mount ? FLAG_NEEDS_MOUNT : 0)));
        write_u8(w, (uint8_t)f->count);
        for (uint16_t k = 0; k < f->count; k++)
            write_u16(w, f->services[k]);
    }
}

static void encode_keys(struct writer *w, const struct membership *m)
{
    for (const struct member *member = m->members; member < m->members + MEMBERS_MAX; member++)
        if (member->node != 0)
            write_bytes(w, &member->keys, sizeof member->keys);
    for (const struct invitation *v = m->invitations; v < m->invitations + INVITATIONS_MAX; v++)
        if (v->expires_ns != 0)
            write_bytes(w, v->added, sizeof v->added);
}

size_t membership_encode(const struct membership *m, void *bytes)
{
    struct writer w = writer_of(bytes, MEMBERSHIP_ENCODED_MAX);
    write_u8(&w, format_of(m->level));
    write_u64(&w, m->version);
    write_u64(&w, m->from);
    if (has(m, PART_LEVEL)) {
        write_u32(&w, m->level);
        write_u64(&w, m->clock_from);
        write_u64(&w, m->clock_ns);
    }
    if (has(m, PART_AHEAD))
        write_u8(&w, (uint8_t)m->ahead);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        encode_member(&w, &m->members[i]);
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++)
        encode_invitation(&w, &m->invitations[i]);
    uint8_t count = 0;
    while (count < RETIRED_MAX && m->retired[count] != 0)
        count++;
    write_u8(&w, count);
    for (uint32_t i = 0; i < count; i++)
        write_u64(&w, m->retired[i]);
    if (has(m, PART_FENCES))
        encode_fencing(&w, m);
    if (has(m, PART_STALE_ACCESS))
        write_u8(&w, (uint8_t)m->stale_access);
    for (uint32_t i = 0; has(m, PART_RETIRED_NAMES) && i < count; i++)
        write_text(&w, m->retired_names[i], MEMBER_NAME_MAX);
    if (m->level >= LEVEL_HOST_KEYS)
        encode_keys(&w, m);
    ASSERT(!w.failed);
    return w.size;
}

/* Reads a string of @min to @max bytes that contains no NUL. */
static bool read_text(struct cursor *c, char *to, uint32_t min, uint32_t max)
{
    uint32_t length = cursor_u8(c);
    const uint8_t *bytes = length >= min && length <= max ? cursor_bytes(c, length) : NULL;
    for (uint32_t i = 0; bytes && i < length; i++) {
        if (bytes[i] == '\0')
            return false;
        to[i] = (char)bytes[i];
    }
    return bytes != NULL;
}

/* Checks the flags against the role, as membership_advance() and the changes maintain them. */
static bool is_consistent(const struct member *member)
{
    bool is_plain = !member->wants_vote && member->replaces == 0;
    if (member->is_light && (!is_plain || member->is_arbiter || member->role != MEMBER_LEARNER))
        return false;
    switch (member->role) {
    case MEMBER_VOTER:
        return is_plain;
    case MEMBER_LEARNER:
        return !member->was_voter;
    case MEMBER_LEAVING:
        return member->was_voter && is_plain;
    case MEMBER_FREE:
        break;
    }
    return false;
}

static bool are_known(const struct membership *m, unsigned flags, unsigned known)
{
    known |= has(m, PART_ARBITERS) ? FLAG_ARBITER : 0;
    known |= has(m, PART_LIGHT_MEMBERS) ? FLAG_LIGHT : 0;
    return (flags & ~known) == 0;
}

static bool decode_member(struct cursor *c, struct membership *m, uint32_t index)
{
    struct member *member = &m->members[index];
    uint64_t node = cursor_u64(c);
    if (node == 0)
        return !c->failed;
    if (membership_seat(m, node) < MEMBERS_MAX)
        return false;
    uint8_t role = cursor_u8(c), flags = cursor_u8(c);
    if (role > MEMBER_LEAVING || !are_known(m, flags, FLAG_WAS_VOTER | FLAG_WANTS_VOTE))
        return false;
    member->role = (enum member_role)role;
    member->was_voter = flags & FLAG_WAS_VOTER;
    member->wants_vote = flags & FLAG_WANTS_VOTE;
    member->is_arbiter = flags & FLAG_ARBITER;
    member->is_light = flags & FLAG_LIGHT;
    member->replaces = cursor_u64(c);
    if (!read_text(c, member->name, 1, MEMBER_NAME_MAX) ||
        !read_text(c, member->address, 0, ADDRESS_MAX) ||
        membership_seat_by_name(m, member->name) < MEMBERS_MAX)
        return false;
    member->node = node;
    return is_consistent(member);
}

static bool decode_invitation(struct cursor *c, struct membership *m, uint32_t index)
{
    struct invitation *v = &m->invitations[index];
    uint64_t expires_ns = cursor_u64(c);
    if (expires_ns == 0)
        return !c->failed;
    const uint8_t *secret = cursor_bytes(c, SECRET_SIZE);
    if (!secret || membership_find_invitation(m, secret) ||
        !read_text(c, v->name, 1, MEMBER_NAME_MAX))
        return false;
    memcpy(v->secret, secret, SECRET_SIZE);
    uint8_t flags = cursor_u8(c);
    v->wants_vote = flags & FLAG_INVITED_VOTER;
    v->is_vacancy = flags & FLAG_VACANCY;
    v->is_arbiter = flags & FLAG_ARBITER;
    v->is_light = flags & FLAG_LIGHT;
    v->replaces = cursor_u64(c);
    v->used_by = cursor_u64(c);
    v->expires_ns = expires_ns;
    unsigned known = FLAG_INVITED_VOTER | (has(m, PART_VACANCIES) ? FLAG_VACANCY : 0);
    return !c->failed && are_known(m, flags, known) && membership_has_valid_kind(v);
}

static bool decode_retired(struct cursor *c, struct membership *m)
{
    uint32_t count = cursor_u8(c);
    for (uint32_t i = 0; count <= RETIRED_MAX && i < count; i++) {
        uint64_t node = cursor_u64(c);
        if (node == 0 || membership_has_retired(m, node) || membership_seat(m, node) < MEMBERS_MAX)
            return false;
        m->retired[i] = node;
    }
    return count <= RETIRED_MAX;
}

static bool decode_retired_names(struct cursor *c, struct membership *m)
{
    for (uint32_t i = 0; i < RETIRED_MAX && m->retired[i] != 0; i++) {
        if (!read_text(c, m->retired_names[i], 0, MEMBER_NAME_MAX))
            return false;
    }
    return true;
}

static bool decode_fences(struct cursor *c, struct fences *f)
{
    f->freed_epoch = cursor_u64(c);
    uint8_t flags = cursor_u8(c), count = cursor_u8(c);
    f->is_host_fenced = flags & FLAG_HOST_FENCED;
    f->needs_mount = flags & FLAG_NEEDS_MOUNT;
    for (uint8_t i = 0; i < count; i++)
        (void)fences_add(f, cursor_u16(c));
    /* A list that fences_add() cannot have produced comes out shorter. */
    return flags <= (FLAG_HOST_FENCED | FLAG_NEEDS_MOUNT) && f->count == count;
}

static bool decode_fencing(struct cursor *c, struct membership *m)
{
    m->lock_timeout_s = cursor_u32(c);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (m->members[i].node != 0 && !decode_fences(c, &m->members[i].fences))
            return false;
    }
    return m->lock_timeout_s == 0 ||
           (m->lock_timeout_s >= LOCK_TIMEOUT_S_MIN && m->lock_timeout_s <= LOCK_TIMEOUT_S_MAX);
}

static void read_bytes(struct cursor *c, void *to, size_t size)
{
    const uint8_t *bytes = cursor_bytes(c, size);
    if (bytes)
        memcpy(to, bytes, size);
}

static void decode_keys(struct cursor *c, struct membership *m)
{
    for (struct member *member = m->members; member < m->members + MEMBERS_MAX; member++)
        if (member->node != 0)
            read_bytes(c, &member->keys, sizeof member->keys);
    for (struct invitation *v = m->invitations; v < m->invitations + INVITATIONS_MAX; v++)
        if (v->expires_ns != 0)
            read_bytes(c, v->added, sizeof v->added);
}

static bool decode_level(struct cursor *c, struct membership *m)
{
    m->level = cursor_u32(c);
    m->clock_from = cursor_u64(c);
    m->clock_ns = cursor_u64(c);
    uint8_t ahead = has(m, PART_AHEAD) ? cursor_u8(c) : AHEAD_UNDECIDED;
    m->ahead = (enum membership_ahead)ahead;
    return has(m, PART_LEVEL) && ahead <= AHEAD_OFF;
}

static bool decode_all(struct cursor *c, struct membership *m)
{
    uint8_t format = cursor_u8(c);
    m->version = cursor_u64(c);
    m->from = cursor_u64(c);
    m->level = m->version > 0 ? OLD_UNSTATED_LEVEL : 0;
    bool states_level = format != format_of(OLD_UNSTATED_LEVEL);
    if ((states_level && !decode_level(c, m)) || format != format_of(m->level))
        return false;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (!decode_member(c, m, i))
            return false;
    }
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        if (!decode_invitation(c, m, i))
            return false;
    }
    bool has_voter = membership_voter_count(m) > 0;
    if (!decode_retired(c, m) || (has(m, PART_FENCES) && !decode_fencing(c, m)))
        return false;
    uint8_t access = has(m, PART_STALE_ACCESS) ? cursor_u8(c) : STALE_ACCESS_UNDECIDED;
    m->stale_access = (enum stale_access)access;
    if (has(m, PART_RETIRED_NAMES) && !decode_retired_names(c, m))
        return false;
    if (m->level >= LEVEL_HOST_KEYS)
        decode_keys(c, m);
    return access <= STALE_ACCESS_ALL && cursor_done(c) && has_voter == (m->version > 0);
}

int membership_decode(const void *bytes, size_t size, struct membership *m)
{
    struct cursor c = cursor_of(bytes, size);
    memset(m, 0, sizeof *m);
    if (size > 0 && *(const uint8_t *)bytes > FORMAT)
        return -EPROTONOSUPPORT;
    if (decode_all(&c, m))
        return 0;
    memset(m, 0, sizeof *m);
    return -EBADMSG;
}
