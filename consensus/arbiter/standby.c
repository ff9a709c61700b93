#include "consensus/arbiter/standby.h"

#include "base/assert.h"
#include "base/limits.h"

enum { DROP_DIVISOR = 4 }; /* a full log loses this fraction of its slots at a time */

void standby_forget(struct standby *s, uint32_t members, uint64_t now_ns)
{
    for (; members != 0; members &= members - 1)
        s->at[__builtin_ctz(members)] =
            (struct standby_member){.moved_ns = now_ns, .voting_ns = now_ns};
}

/* The newest report counts, not the highest, because a member can lose its store. */
void standby_on_mark(struct standby *s, uint32_t member, uint64_t mark, uint64_t sent_ns,
                     uint64_t decided, uint64_t now_ns)
{
    struct standby_member *m = &s->at[member];
    if (sent_ns <= m->sent_ns)
        return;
    if (mark > m->mark || mark >= decided)
        m->moved_ns = now_ns;
    m->mark = mark;
    m->sent_ns = sent_ns;
}

void standby_on_arbiter(struct standby *s, const struct standby_report *report, uint64_t decided)
{
    s->assumed_mark = u64_max(s->assumed_mark, report->mark);
    s->state.base = u64_max(s->state.base, report->base);
    s->state.log_percent = report->log_percent;
    if (!s->has_inherited)
        s->inherited = *report;
    s->has_inherited = true;
    if (report->log_percent >= STANDBY_NEARLY_FULL_PERCENT && decided > report->base)
        s->wanted_base = report->base + 1 + (decided - report->base) / DROP_DIVISOR;
}

/* Assumes nothing before the arbiter has reported, because the next heartbeat would replace the
 * arbiter's mark with this leader's, which can be older. */
static uint64_t mark_of(const struct standby *s, uint32_t member)
{
    return s->at[member].mark || !s->has_inherited ? s->at[member].mark : s->assumed_mark;
}

/* 0 if the mask @members is empty. */
static uint64_t lowest_mark(const struct standby *s, uint32_t members)
{
    uint64_t lowest = members ? UINT64_MAX : 0;
    for (; members != 0; members &= members - 1)
        lowest = u64_min(lowest, mark_of(s, (uint32_t)__builtin_ctz(members)));
    return lowest;
}

static uint32_t below_base(const struct standby *s)
{
    uint32_t mask = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        mask |= (uint32_t)(mark_of(s, i) < s->state.base) << i;
    return mask;
}

/* An assumed mark can be too low. It counts only if the base had passed it before this leader. */
static bool is_known_outdated(const struct standby *s, uint32_t member)
{
    if (s->at[member].mark != 0)
        return s->at[member].mark < s->state.base;
    return s->inherited.mark != 0 && s->assumed_mark < s->inherited.base;
}

static uint32_t failed(const struct standby *s, uint64_t now_ns)
{
    uint32_t mask = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        bool is_outdated = is_known_outdated(s, i);
        mask |= (uint32_t)(is_outdated || now_ns >= s->at[i].moved_ns + STANDBY_FAILED_NS) << i;
    }
    return mask;
}

void standby_update_base(struct standby *s, uint32_t data_voters, uint32_t self, uint64_t now_ns)
{
    /* The base never passes both voters. If it has passed this one, the other one has reached it.
     */
    if ((data_voters >> self & 1) && s->at[self].mark != 0 && s->at[self].mark < s->inherited.base)
        s->assumed_mark = u64_max(s->assumed_mark, s->inherited.base);
    uint32_t working = data_voters & (~failed(s, now_ns) | UINT32_C(1) << self);
    uint64_t drop_through = u64_min(s->wanted_base, lowest_mark(s, working));
    s->wanted_base = 0;
    uint64_t previous = s->state.base;
    s->state.lowest_mark = lowest_mark(s, data_voters);
    s->state.base = u64_max(s->state.base, u64_max(s->state.lowest_mark, drop_through));
    s->state.outdated = data_voters & below_base(s);
    /* The arbiter drops only slots that every working data voter has on disk. */
    ASSERT(s->state.base == previous || !(s->state.outdated & working));
}

bool standby_is_late(struct standby *s, uint32_t member, uint64_t voting_ns, uint64_t now_ns)
{
    s->at[member].voting_ns = u64_max(s->at[member].voting_ns, voting_ns);
    return now_ns >= s->at[member].voting_ns + STANDBY_LATE_NS;
}

bool standby_update_use(struct standby *s, bool is_needed, uint64_t now_ns)
{
    bool was_used = s->state.is_used;
    if (is_needed)
        s->used_until_ns = now_ns + STANDBY_LINGER_NS;
    s->state.is_used = now_ns < s->used_until_ns;
    return s->state.is_used && !was_used;
}
