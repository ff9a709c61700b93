#include "node/engine/takeover_commands.h"

#include <string.h>

#include "base/debug_assert.h"

/* ---- recording for the next daemon ---- */

void takeover_session_begin(struct takeover_session *k, uint64_t epoch)
{
    if (!k)
        return;
    atomic_store(&k->at[epoch % 2].next, 1);
    atomic_store(&k->at[epoch % 2].epoch, epoch);
}

void takeover_session_record(struct takeover_session *k, uint64_t epoch, uint64_t sequence,
                             uint64_t call)
{
    if (!k)
        return;
    DEBUG_ASSERT(k->at[epoch % 2].epoch == epoch); /* or the next daemon would ignore the entry */
    uint64_t i = sequence % SESSION_OPEN_MAX;
    atomic_store(&k->open[i].sequence, 0);
    atomic_store(&k->open[i].epoch, epoch);
    k->open[i].call = call;
    atomic_store(&k->open[i].sequence, sequence);
    if (sequence >= atomic_load(&k->at[epoch % 2].next))
        atomic_store(&k->at[epoch % 2].next, sequence + 1);
}

void takeover_session_end(struct takeover_session *k, uint64_t epoch, uint64_t sequence)
{
    uint64_t i = sequence % SESSION_OPEN_MAX;
    if (k && k->open[i].epoch == epoch && k->open[i].sequence == sequence)
        atomic_store(&k->open[i].sequence, 0);
}

/* ---- inheriting from the previous daemon ---- */

uint64_t inherited_load(struct inherited_commands *h, const struct takeover_session *k,
                        uint64_t *next)
{
    int latest = k->at[1].epoch > k->at[0].epoch;
    uint64_t epoch = k->at[latest].epoch;
    *next = k->at[latest].next;
    *h = (struct inherited_commands){0};
    for (uint64_t i = 0; i < SESSION_OPEN_MAX; i++) {
        if (k->open[i].sequence == 0 || k->open[i].epoch != epoch)
            continue;
        h->of[i] =
            (struct inherited_command){.sequence = k->open[i].sequence, .call = k->open[i].call};
        h->count++;
        if (h->of[i].sequence >= *next) /* the daemon exited before it updated `next` */
            *next = h->of[i].sequence + 1;
    }
    h->waiting = h->count;
    return epoch;
}

uint64_t inherited_find(const struct inherited_commands *h, uint64_t call)
{
    for (uint64_t i = 0; h->waiting && call && i < SESSION_OPEN_MAX; i++)
        if (h->of[i].sequence && !h->of[i].is_sent && h->of[i].call == call)
            return h->of[i].sequence;
    return 0;
}

uint64_t inherited_unclaimed(const struct inherited_commands *h)
{
    for (uint64_t i = 0; h->waiting && h->is_complete && i < SESSION_OPEN_MAX; i++)
        if (h->of[i].sequence && !h->of[i].is_sent)
            return h->of[i].sequence;
    return 0;
}

void inherited_mark_sent(struct inherited_commands *h, uint64_t sequence)
{
    struct inherited_command *command = &h->of[sequence % SESSION_OPEN_MAX];
    if (command->sequence != sequence || command->is_sent)
        return;
    command->is_sent = true;
    h->waiting--;
}

bool inherited_has(const struct inherited_commands *h, uint64_t sequence)
{
    return h->count && h->of[sequence % SESSION_OPEN_MAX].sequence == sequence;
}

void inherited_end(struct inherited_commands *h, uint64_t sequence)
{
    if (!inherited_has(h, sequence))
        return;
    h->of[sequence % SESSION_OPEN_MAX].sequence = 0;
    h->count--;
}
