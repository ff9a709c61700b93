#include "fs/writebehind/recall.h"

#include <stddef.h>

#include "base/assert.h"

static struct recall_entry *find(struct recall *r, uint64_t term)
{
    for (uint32_t i = 0; i < SESSIONS_MAX; i++)
        if (r->entries[i].term == term)
            return &r->entries[i];
    return NULL;
}

/* Replaces the entry with the oldest progress. */
static struct recall_entry *begin(struct recall *r, const struct recalled *t, uint64_t now_ns)
{
    struct recall_entry *oldest = &r->entries[0];
    for (uint32_t i = 0; i < SESSIONS_MAX; i++)
        if (r->entries[i].progress_ns < oldest->progress_ns)
            oldest = &r->entries[i];
    *oldest = (struct recall_entry){
        .term = t->term, .ahead = t->ahead, .progress_ns = now_ns, .submitted_ns = now_ns};
    return oldest;
}

static enum recall_step submit(struct recall_entry *entry, enum recall_step step, uint64_t now_ns)
{
    entry->is_in_flight = true;
    entry->submitted_ns = now_ns;
    if (step == RECALL_END && entry->due_ns == 0)
        entry->due_ns = now_ns;
    return step;
}

/* Whether the log has worked recently, and since the host counts as silent. Otherwise the leader
 * may have failed too, and FS_END would reach its successor before the resent changes. */
static bool has_fresh_result(const struct recall_entry *entry, const struct recalled *t,
                             uint64_t now_ns)
{
    uint64_t age_ns = now_ns - entry->answered_ns;
    return age_ns < RECALL_AGAIN_NS && age_ns <= t->silent_ns - RECALL_SILENCE_NS;
}

enum recall_step recall_next(struct recall *r, const struct recalled *t, uint64_t now_ns)
{
    struct recall_entry *entry = find(r, t->term);
    if (!entry)
        entry = begin(r, t, now_ns);
    if (entry->ahead != t->ahead) {
        entry->ahead = t->ahead;
        entry->progress_ns = now_ns;
    }
    if (entry->was_disconnected && t->away_ns == 0 && !entry->has_reconnected) {
        entry->has_reconnected = true;
        entry->progress_ns = now_ns;
    }
    entry->was_disconnected |= t->away_ns > 0;
    if (entry->is_in_flight) /* the log may be stalled */
        return RECALL_WAIT;
    /* A host that only this one cannot reach still receives FS_WANT through the log. */
    uint64_t patience_ns =
        t->silent_ns >= RECALL_PATIENCE_NS ? RECALL_LITTLE_NS : RECALL_PATIENCE_NS;
    if (!t->is_wanted)
        return submit(entry, RECALL_WANT, now_ns);
    bool may_restart = t->away_ns > 0 && t->away_ns < RECALL_RESTART_NS && !entry->has_reconnected;
    if (now_ns - entry->progress_ns >= patience_ns && !may_restart)
        return submit(entry, RECALL_END, now_ns);
    if (t->is_after_election && t->silent_ns >= RECALL_SILENCE_NS)
        return submit(entry, has_fresh_result(entry, t, now_ns) ? RECALL_END : RECALL_WANT, now_ns);
    bool is_due = now_ns - entry->submitted_ns >= RECALL_AGAIN_NS;
    return is_due ? submit(entry, RECALL_WANT, now_ns) : RECALL_WAIT;
}

uint64_t recall_due_ns(struct recall *r, uint64_t term)
{
    const struct recall_entry *entry = find(r, term);
    ASSERT(entry);
    return entry->due_ns;
}

enum recall_step recall_postpone(struct recall *r, uint64_t term, uint64_t now_ns)
{
    struct recall_entry *entry = find(r, term);
    ASSERT(entry);
    entry->is_in_flight = now_ns - entry->answered_ns >= RECALL_AGAIN_NS;
    return entry->is_in_flight ? RECALL_WANT : RECALL_WAIT;
}

void recall_on_answer(struct recall *r, uint64_t term, uint64_t now_ns)
{
    struct recall_entry *entry = find(r, term);
    if (!entry || !entry->is_in_flight)
        return;
    uint64_t took_ns = now_ns - entry->submitted_ns;
    /* If every result takes long, the log is slow but not stalled. */
    if (took_ns >= RECALL_STALL_NS && took_ns > 2 * entry->took_ns)
        entry->progress_ns = now_ns;
    entry->took_ns = took_ns;
    entry->answered_ns = now_ns;
    entry->is_in_flight = false;
}
