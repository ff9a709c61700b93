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

static bool is_size_right(const struct world *w, unsigned first)
{
    for (const struct version *v = w->versions + first; v <= w->versions + w->now; v++)
        if (w->kernel.size <= v->size)
            return !is_size_too_small(w, first);
    return false;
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
    if (is_busy(w)) {
        note_race(&w->truncation);
        note_race(&w->permissions);
    }
}

void check_outage(struct world *w, enum event e)
{
    w->has_installed |= e != TAKEOVER;
    for (struct thread *t = w->threads; t < w->threads + THREADS; t++) {
        t->is_preempted |= t->request.stage > SENT;
        t->meets_sweep |= t->call == FSTAT && t->request.is_void;
    }
}

/* The read-ahead of an earlier call is still running. */
static bool meets_read_ahead(const struct world *w)
{
    return w->threads[0].request.stage == SENT && memchr(w->pages, LOCKED, PAGES);
}

/* A state transfer announces no truncation, and a probe makes the daemon forget it. */
static bool hides_truncation(const struct world *w)
{
    return w->sweep == SWEPT || (w->sweep != SETTLED && w->has_installed);
}

static void note_races(struct world *w)
{
    unsigned calls = count_calls(w);
    bool may_be_mapped = scenario->is_writable || w->is_inherited;
    bool has_race = calls > 1 || meets_read_ahead(w) || (calls > 0 && is_notifying(&w->sweeper));
    bool meets_drop = calls > 0 && w->job == IN_BACKGROUND;
    for (struct thread *t = w->threads; t < w->threads + THREADS; t++)
        t->meets_sweep |=
            t->call == FSTAT && (is_notifying(&w->sweeper) || (calls > 1 && w->sweeps > 0));
    if (calls > 1)
        note_race(&w->setattr);
    if (has_race || (meets_drop && may_be_mapped) || (calls > 0 && hides_truncation(w)))
        note_race(&w->truncation);
    if (has_race || meets_drop)
        note_race(&w->permissions);
}

/* ---- checks ---- */

void check_call(struct world *w, const struct thread *t)
{
    bool races_truncation = w->truncation.excused_calls > 0;
    bool races_chmod = w->permissions.excused_calls > 0;
    bool has_race = races_truncation || (races_chmod && t->call == FSTAT);
    bool races_setattr = w->setattr.excused_calls > 0;
    enum finding otherwise = races_setattr ? LATE_SETATTR : FAULT;
    if ((t->call == READ_FIRST || t->call == READ_SECOND) && !is_read_right(w, t))
        find(w, scenario->preempts || t->is_preempted ? PREEMPTED_READ
                : races_truncation                    ? READ_DURING_TRUNCATION
                                                      : otherwise);
    if ((t->call == SEEK_TO_END || t->call == FSTAT) && !is_size_right(w, t->first))
        find(w, has_race                                                      ? OLD_SIZE_DURING_RACE
                : t->meets_sweep && (w->is_inherited || !scenario->is_serial) ? FSTAT_DURING_SWEEP
                                                                              : otherwise);
    if ((t->call == FSTAT || t->call == REOPEN) && !are_pages_right(w, t->first))
        find(w, has_race ? OLD_MAPPING : t->meets_sweep ? FSTAT_DURING_SWEEP : FAULT);
    if (t->call == FSTAT && w->kernel.mode < w->versions[t->first].mode)
        find(w, races_chmod ? OLD_PERMISSIONS : FAULT);
    if ((t->call == LOAD || t->call == LOCK) && !are_pages_right(w, t->first))
        find(w, OLD_MAPPING);
    if (t->call <= REOPEN && t->first >= w->truncated && !races_truncation)
        w->truncated = 0;
    if (t->call <= FSTAT && count_calls(w) == 1) {
        w->setattr.excused_calls -= races_setattr;
        w->truncation.excused_calls -= races_truncation;
        w->permissions.excused_calls -= races_chmod;
    }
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
    if (is_right && w->kernel.size == v->size)
        w->truncation = w->setattr = (struct news){0};
    if (w->kernel.mode == v->mode)
        w->permissions = (struct news){0};
}
