#include "fs/apply/apply_orphan.h"

#include "fs/store/orphans/orphan.h"
#include "fs/store/orphans/holder_events.h"
#include "fs/store/orphans/holds.h"

int apply_hold(struct apply *a)
{
    struct cursor inos = cursor_of(a->c->inos, a->c->ino_count * sizeof(uint64_t));
    int rc = 0;
    while (rc == 0 && inos.left > 0)
        rc = hold_resume(a->s, cursor_u64(&inos), a->author);
    return rc;
}

static bool is_staying(const struct membership *m, uint64_t node)
{
    uint32_t seat = membership_seat(m, node);
    return seat < MEMBERS_MAX && m->members[seat].role != MEMBER_LEAVING;
}

int apply_orphans_session_ended(struct apply *a, uint64_t node)
{
    struct store *s = a->s;
    if (!holder_table_is_used(s))
        return orphan_forget_all(s, node);
    if (holder_is_present(s, node))
        return holder_on_restart(s, node);
    return (is_staying(&s->membership, node) ? holder_on_absence : holder_on_removal)(s, node);
}

int apply_orphans_author_restarted(struct apply *a)
{
    return holder_table_is_used(a->s) ? holder_on_restart(a->s, a->author) : 0;
}

int apply_orphans_member_left(struct apply *a, uint64_t node)
{
    return holder_table_is_used(a->s) ? holder_on_removal(a->s, node) : 0;
}

int apply_orphans_member_rejoined(struct apply *a, uint64_t former, uint64_t node, bool has_expired)
{
    if (!holder_table_is_used(a->s))
        return has_expired ? orphan_forget_all(a->s, former) : 0;
    int rc = has_expired ? holder_on_absence(a->s, former) : 0;
    return rc ? rc : holder_on_rejoin(a->s, former, node);
}
