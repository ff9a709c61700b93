/* The promises of the manual. A result is right if the file had it at some time during the call.
 * A wrong one is a FAULT, unless the history meets the condition of a documented exception. */
#include <string.h>

#include "tests/model/page_cache/model_internal.h"

enum { NO_BYTE = 0xff };
/* The daemon cannot see that the kernel has discarded a reply, so the effect of a race can outlast
 * the call that lost it. */
enum { EXCUSED_CALLS = 2 };

static void find(struct world *w, enum finding finding)
{
    w->findings |= (uint8_t)BIT(finding);
}

/* ---- results ---- */

static bool had_byte(const struct world *w, unsigned first, unsigned at, uint8_t byte)
{
    for (const struct version *v = w->versions + first; v <= w->versions + w->now; v++)
        if (byte == (at < v->size ? v->bytes[at] : NO_BYTE))
            return true;
    return false;
}

static bool is_read_right(const struct world *w, const struct thread *t)
{
    unsigned from = t->call == READ_SECOND ? PAGE_BYTES : 0;
    for (unsigned at = from; at < from + PAGE_BYTES; at++)
        if (!had_byte(w, t->first, at, at < w->kernel.size ? t->page[at - from] : NO_BYTE))
            return false;
    return true;
}

/* A mapping shows zeros beyond the end of the file. */
static bool are_pages_right(const struct world *w, unsigned first)
{
    for (unsigned at = 0; at < BYTES; at++) {
        uint8_t byte = w->kernel.bytes[at];
        if (w->pages[at / PAGE_BYTES] == UPTODATE && !had_byte(w, first, at, byte) &&
            !(byte == 0 && had_byte(w, first, at, NO_BYTE)))
            return false;
    }
    return true;
}

static bool is_size_too_small(const struct world *w, unsigned first)
{
    return !had_byte(w, first, w->kernel.size, NO_BYTE);
}

static bool had_size(const struct world *w, unsigned first, uint8_t least)
{
    for (const struct version *v = w->versions + first; v <= w->versions + w->now; v++)
        if (v->size >= least)
            return true;
    return false;
}

static bool is_size_right(const struct world *w, unsigned first)
{
    return had_size(w, first, w->kernel.size) && !is_size_too_small(w, first);
}

/* ---- races ---- */

static bool is_busy(const struct world *w)
{
    return count_calls(w) > 0 || w->job || memchr(w->pages, LOCKED, PAGES);
}

static void note_race(struct news *n)
{
    if (n->is_pending)
        n->excused_calls = EXCUSED_CALLS;
}

void check_change(struct world *w, const struct version *next)
{
    w->truncation.is_pending |= next->size < w->versions[w->now].size;
    w->permissions.is_pending |= next->mode != w->versions[w->now].mode;
    if (next->size < w->versions[w->now].size) {
        w->truncated = w->now + 1;
        w->is_written = false;
    }
    for (const struct thread *t = w->threads; t < w->threads + THREADS; t++)
        if ((t->call == OWN_CHMOD || t->call == OWN_TRUNCATE) && t->request.stage > SENT)
            w->setattr.is_pending |= next->size > w->versions[w->now].size;
    for (struct thread *t = w->threads; t < w->threads + THREADS; t++)
        t->is_contested |= t->call && w->sweeps > 0;
    if (is_busy(w)) {
        note_race(&w->truncation);
        note_race(&w->permissions);
    }
}

void check_outage(struct world *w, enum event e)
{
    w->lacks_record |= e != TAKEOVER;
    for (struct thread *t = w->threads; t < w->threads + THREADS; t++) {
        t->is_preempted |= t->request.stage > SENT;
        t->is_contested |= t->call == FSTAT && t->request.is_void;
    }
}

/* The read-ahead of an earlier call is still running. */
static bool meets_read_ahead(const struct world *w)
{
    return w->threads[0].request.stage == SENT && memchr(w->pages, LOCKED, PAGES);
}

/* A read follows the rule if a sweep or a drop can void its reply, and no truncation is known. */
static bool hides_truncation(const struct world *w)
{
    return w->sweep == SWEPT || ((w->sweep != SETTLED || w->is_polled) && w->lacks_record);
}

static void note_races(struct world *w)
{
    unsigned calls = count_calls(w);
    if (calls == 0)
        return;
    bool meets_call = calls > 1 || meets_read_ahead(w);
    bool meets_sweep = is_notifying(&w->sweeper), meets_drop = w->job == IN_BACKGROUND;
    /* After a truncation, a drop runs only for a writable mapping, or if it had already begun. */
    bool may_drop = scenario->is_writable || w->is_inherited || w->truncation.excused_calls;
    for (struct thread *t = w->threads; t < w->threads + THREADS; t++) {
        unsigned self = (unsigned)(t - w->threads);
        if (t->call && t->call <= SEEK_TO_END && (scenario->events & BIT(CHMOD)))
            w->readers |= (uint8_t)BIT(self);
        if (t->call == FSTAT && (w->readers & ~BIT(self)))
            note_race(&w->permissions);
        t->is_early |= t->call && t->first < w->now && w->threads[!self].is_early;
        t->is_contested |= t->call && meets_call && w->sweeps > 0;
        t->is_contested |= t->call == FSTAT && meets_sweep;
        bool needs_reply = t->call == FSTAT || (t->call && w->lacks_record);
        t->is_contested |= needs_reply && meets_drop && w->sweeps > 0 && t->request.stage < HELD;
        t->meets_drop |= t->call == REOPEN && meets_drop;
    }
    if (meets_call)
        note_race(&w->setattr);
    if (meets_call || meets_sweep || (meets_drop && may_drop) || hides_truncation(w))
        note_race(&w->truncation);
    if (meets_call || meets_sweep || meets_drop)
        note_race(&w->permissions);
}

/* ---- checks ---- */

/* Classifies a wrong result of @t. @in_race applies to a truncation or new permissions. */
static enum finding cause_of(const struct world *w, const struct thread *t, enum finding in_race)
{
    if (w->truncation.excused_calls || (w->permissions.excused_calls && t->call == FSTAT))
        return in_race;
    if (t->is_early && t->is_contested)
        return FIRST_CALL_AFTER_OUTAGE;
    return w->setattr.excused_calls ? LATE_SETATTR : FAULT;
}

/* No race excuses a lock, but it need not show a change whose call is still running. */
static void check_lock(struct world *w, const struct thread *t)
{
    unsigned first = t->first;
    for (const struct thread *other = w->threads; other < w->threads + THREADS; other++)
        if (is_own_change(other->call) && other->first < first)
            first = other->first;
    bool is_being_truncated = w->truncated > first;
    if (!are_pages_right(w, first))
        find(w, FAULT);
    if (is_size_too_small(w, first))
        find(w, is_being_truncated      ? OLD_SIZE_DURING_RACE
                : w->setattr.is_pending ? LATE_SETATTR
                                        : FAULT);
}

static void use_excuse(struct news *n)
{
    if (n->excused_calls > 0)
        n->excused_calls--;
}

void check_call(struct world *w, const struct thread *t)
{
    if ((t->call == READ_FIRST || t->call == READ_SECOND) && !is_read_right(w, t))
        find(w, scenario->preempts || t->is_preempted ? PREEMPTED_READ
                                                      : cause_of(w, t, READ_DURING_TRUNCATION));
    if ((t->call == SEEK_TO_END || t->call == FSTAT) && !is_size_right(w, t->first))
        find(w, cause_of(w, t, OLD_SIZE_DURING_RACE));
    if ((t->call == FSTAT || t->call == REOPEN) && !are_pages_right(w, t->first))
        find(w, cause_of(w, t, OLD_MAPPING));
    if (t->call == FSTAT && w->kernel.mode < w->versions[t->first].mode)
        find(w, w->permissions.excused_calls ? OLD_PERMISSIONS : FAULT);
    if (t->call == LOCK)
        check_lock(w, t);
    if (t->call == LOAD && !are_pages_right(w, t->first))
        find(w, OLD_MAPPING);

    if (t->call <= REOPEN && t->first >= w->truncated && !w->truncation.excused_calls)
        w->truncated = 0;
    if (t->call <= FSTAT && count_calls(w) == 1) {
        use_excuse(&w->setattr);
        use_excuse(&w->truncation);
        use_excuse(&w->permissions);
    }
}

/* A drop voids the reply to a path walk, so it must also raise the size of a closed file. */
void check_walk(struct world *w, const struct thread *t)
{
    if ((scenario->events & BIT(STAT_AND_REOPEN)) && t->call == REOPEN &&
        is_size_too_small(w, t->first))
        find(w, t->meets_drop ? OLD_SIZE_DURING_RACE : FAULT);
}

/* Only a notification that is already on its way may undo a truncation of this host. */
void check_extension(struct world *w, uint8_t size)
{
    if (!had_size(w, w->own_truncation, size))
        find(w, FAULT);
}

/* Writes alone never leave old pages for PAGES_LATE_NS. */
void check_late_drop(struct world *w)
{
    for (const struct version *v = w->versions; v < w->versions + w->now; v++)
        if (v[1].size < v->size || v[1].mode != v->mode)
            return;
    if (w->sweeps == 0 && w->announcement == ANNOUNCED && !are_pages_right(w, w->now))
        find(w, FAULT);
}

void check_state(struct world *w)
{
    const struct version *v = &w->versions[w->now];
    note_races(w);
    if (is_busy(w) || w->announcement != ANNOUNCED || w->is_polled || w->sweep != SETTLED)
        return;
    /* The host is idle, so old pages would stay. */
    bool is_right = are_pages_right(w, w->now);
    bool may_stay = w->truncated && !(scenario->is_writable && w->is_written);
    if (!is_right)
        find(w, may_stay ? OLD_MAPPING : FAULT);
    if (is_right && w->kernel.size == v->size && !w->truncated)
        w->truncation = w->setattr = (struct news){0};
    if (w->kernel.mode == v->mode && !w->permissions.excused_calls)
        w->permissions = (struct news){0};
}
