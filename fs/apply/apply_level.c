#include <errno.h>
#include <string.h>

#include "base/cursor.h"
#include "base/level.h"
#include "fs/apply/apply.h"
#include "fs/store/members.h"
#include "migrate/old_formats.h"
#include "migrate/store/old_rise.h"

/* ---- the level ---- */

/* @m promised to be ready in its current incarnation, according to the log. A program that does
 * not know the level cannot have started there since, and cannot start later.
 *
 * An arbiter has no session and applies nothing. The author has waited for its promise. One that
 * has joined since would lack its key. */
static bool is_ready(const struct apply *a, const struct member *m)
{
    if (m->is_arbiter && a->c->level < LEVEL_HOST_KEYS)
        return true;
    const struct session *session = session_find(a->s->sessions, m->node);
    struct cursor ready = cursor_of(a->c->data, a->c->data_size);
    for (uint32_t i = 0; i < a->c->data_size / READY_SIZE; i++) {
        uint64_t id = cursor_u64(&ready), life = cursor_u64(&ready);
        if (id == m->node && (m->is_arbiter || (session && life == session->life)))
            return true;
    }
    return false;
}

int apply_raise_level(struct apply *a)
{
    struct membership *m = &a->s->membership;
    if (membership_is_empty(m) || a->c->level <= m->level)
        return EINVAL;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (m->members[i].node != 0 && !is_ready(a, &m->members[i]))
            return EINVAL;
    /* At another level, a buffered change could apply differently than it did in the buffer. */
    if (claims_want_all(a->s->claims))
        return EAGAIN;
    if (a->c->level > level_known())
        return -EPROTONOSUPPORT;
    struct inode root;
    old_rise_convert_membership(a->s, a->c->level);
    int rc = old_rise_date_root(a->s, a->c->level, a->time_ns, &root);
    if (rc > 0)
        rc = apply_put_modified(a, &root);
    if (rc)
        return rc;
    membership_raise_level(m, a->c->level);
    return members_put(a->s);
}

/* ---- the time ---- */

int apply_follow_clocks(struct apply *a)
{
    bool is_ahead = a->time_ns > a->c->clock_ns && a->time_ns - a->c->clock_ns >= TIME_AHEAD_NS;
    if (!is_ahead || !membership_follow_clocks(&a->s->membership, a->slot, a->c->clock_ns))
        return EALREADY;
    return members_put(a->s);
}

/* Invitations keep their expiry by the wall clock, however long the command was delayed. */
static int go_back(struct store *s, uint64_t proposed_ns)
{
    struct membership *m = &s->membership;
    uint64_t now_ns = proposed_ns > m->clock_ns ? proposed_ns : m->clock_ns;
    if (now_ns < s->meta.time_ns)
        membership_shift_time(m, s->meta.time_ns - now_ns);
    s->meta.time_ns = m->clock_ns;
    return members_put(s);
}

/* Every founder creates the root directory without a time, so that the replicas are equal. */
static int date_new_root(struct store *s)
{
    struct inode root;
    int rc = inode_get(s, FS_ROOT_INO, &root);
    if (rc)
        return rc;
    root.attr.atime_ns = root.attr.mtime_ns = root.attr.ctime_ns = s->meta.time_ns;
    root.attr.btime_ns = s->meta.time_ns;
    return inode_put(s, &root);
}

int apply_time(struct store *s, uint64_t slot, uint64_t proposed_ns)
{
    const struct membership *m = &s->membership;
    bool goes_back = slot == m->clock_from && m->clock_ns < s->meta.time_ns;
    int rc = goes_back ? go_back(s, proposed_ns) : 0;
    /* A slot adopted from a previous leader may have an earlier time than the slot before it. */
    s->meta.time_ns = proposed_ns > s->meta.time_ns ? proposed_ns : s->meta.time_ns + 1;
    bool dates_root = slot == 1 && old_format_has(m->level, PART_FOUNDING_LEVEL);
    return rc == 0 && dates_root ? date_new_root(s) : rc;
}
