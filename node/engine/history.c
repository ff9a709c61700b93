#include "node/engine/history.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "fs/command.h"
#include "fs/stripped.h"

#define VOTED_LATE UINT32_MAX /* after 4 s: nobody knows when */

/* The loop's record of a slot. */
struct seen {
    uint64_t slot;
    struct ballot ballot;
    uint64_t node, epoch, sequence; /* of the command */
    uint64_t proposed_ns, received_ns, accepted_ns, decided_ns;
    uint32_t voted_ns[MEMBERS_MAX]; /* after the proposal, by seat; 0: not yet */
    bool is_decider;                /* decided here before a leader announced it */
};

/* The store thread's record of a slot. */
struct applied {
    uint64_t slot, asked_ns, submitted_ns, applied_ns, answered_ns;
    uint64_t time_ns, node, ino;
    uint32_t op, size;
};

struct history {
    struct seen seen[HISTORY_SLOTS]; /* at slot % HISTORY_SLOTS */
    uint64_t announced;              /* the highest slot that a message has named as decided */
    pthread_mutex_t lock;            /* of what follows; waited for only while somebody asks */
    struct applied applied[HISTORY_SLOTS];
};

struct history *history_new(void)
{
    struct history *h = calloc(1, sizeof *h);
    if (h)
        pthread_mutex_init(&h->lock, NULL);
    return h;
}

void history_free(struct history *h)
{
    if (h)
        pthread_mutex_destroy(&h->lock);
    free(h);
}

size_t history_size(void)
{
    return sizeof(struct history);
}

/* ---- loop ---- */

/* Where @slot is kept, at @ballot. NULL: what is kept there is newer. */
static struct seen *place(struct history *h, uint64_t slot, struct ballot ballot)
{
    struct seen *s = &h->seen[slot % HISTORY_SLOTS];
    int order = ballot_cmp(ballot, s->ballot);
    if (s->slot == slot && order == 0)
        return s;
    if (s->slot > slot || (s->slot == slot && (order < 0 || s->decided_ns)))
        return NULL;
    *s = (struct seen){.slot = slot, .ballot = ballot};
    return s;
}

static void note(uint64_t *at, uint64_t now_ns)
{
    if (*at == 0) /* what is sent again, or comes again, is no news */
        *at = now_ns;
}

static void name_command(struct seen *s, const struct command *c)
{
    s->node = c->node;
    s->epoch = c->epoch;
    s->sequence = c->sequence;
}

static void on_vote(struct seen *s, uint32_t from, uint64_t now_ns)
{
    uint64_t ns = now_ns - s->proposed_ns;
    if (s->proposed_ns && s->voted_ns[from] == 0)
        s->voted_ns[from] = ns == 0 ? 1 : ns < VOTED_LATE ? (uint32_t)ns : VOTED_LATE;
}

static uint64_t announced_by(const struct message *m)
{
    if (m->kind == MESSAGE_DECISIONS && m->decisions.count > 0)
        return m->decisions.pvalues[m->decisions.count - 1].slot;
    return m->kind == MESSAGE_DECIDED     ? m->decided.through
           : m->kind == MESSAGE_P2A       ? m->p2a.decided_through
           : m->kind == MESSAGE_HEARTBEAT ? m->heartbeat.decided_through
                                          : 0;
}

void history_on_message(struct history *h, uint32_t from, const struct message *m, uint64_t now_ns)
{
    struct seen *s;
    if (announced_by(m) > h->announced)
        h->announced = announced_by(m);
    if (m->kind == MESSAGE_P2A) {
        for (uint32_t i = 0; i < m->p2a.count; i++) {
            if (!(s = place(h, m->p2a.pvalues[i].slot, m->p2a.ballot)))
                continue;
            note(&s->received_ns, now_ns);
            name_command(s, m->p2a.pvalues[i].command);
        }
    } else if (m->kind == MESSAGE_P2B && from < MEMBERS_MAX) {
        for (uint32_t i = 0; i < m->p2b.count; i++)
            if ((s = place(h, m->p2b.slots[i], m->p2b.asked)))
                on_vote(s, from, now_ns);
    }
}

void history_on_send(struct history *h, const struct message *m, uint64_t now_ns)
{
    struct seen *s;
    if (m->kind == MESSAGE_P2A) {
        for (uint32_t i = 0; i < m->p2a.count; i++) {
            if (!(s = place(h, m->p2a.pvalues[i].slot, m->p2a.ballot)))
                continue;
            note(&s->proposed_ns, now_ns);
            name_command(s, m->p2a.pvalues[i].command);
        }
    } else if (m->kind == MESSAGE_P2B) {
        for (uint32_t i = 0; i < m->p2b.count; i++)
            if ((s = place(h, m->p2b.slots[i], m->p2b.asked)))
                note(&s->accepted_ns, now_ns);
    }
}

void history_on_decided(struct history *h, const struct pvalue *decided, uint64_t now_ns)
{
    struct seen *s = &h->seen[decided->slot % HISTORY_SLOTS];
    if (s->slot > decided->slot)
        return;
    if (s->slot < decided->slot) /* it was fetched: nobody proposed it here */
        *s = (struct seen){.slot = decided->slot};
    name_command(s, decided->command);
    s->is_decider = decided->slot > h->announced;
    note(&s->decided_ns, now_ns);
}

uint64_t history_find(struct history *h, uint64_t applied, const struct command *command,
                      uint32_t *voted, bool *is_decided)
{
    for (uint64_t slot = applied + 1; slot <= applied + SLOTS_HELD_MAX; slot++) {
        const struct seen *s = &h->seen[slot % HISTORY_SLOTS];
        if (s->slot != slot || s->node != command->node || s->epoch != command->epoch ||
            s->sequence != command->sequence)
            continue;
        *voted = 0;
        for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++)
            *voted |= (uint32_t)(s->voted_ns[seat] != 0) << seat;
        *is_decided = s->decided_ns != 0;
        return slot;
    }
    return 0;
}

/* ---- store thread ---- */

void history_describe(const struct command *command, struct peer_trace *out)
{
    struct fs_command c = {0};
    out->author = command->node;
    out->size = command->size + (uint32_t)stripped_bytes(command);
    if (!command_is_noop(command) && fs_command_decode(command->bytes, command->size, &c) == 0) {
        out->op = (uint32_t)c.op;
        out->ino = fs_command_inode(&c);
    }
}

void history_on_applied(struct history *h, uint64_t slot, uint64_t time_ns,
                        const struct command *command)
{
    struct peer_trace what = {0};
    history_describe(command, &what);
    struct applied a = {.slot = slot,
                        .applied_ns = clock_now_ns(),
                        .time_ns = time_ns,
                        .node = what.author,
                        .ino = what.ino,
                        .op = what.op,
                        .size = what.size};
    pthread_mutex_lock(&h->lock);
    h->applied[slot % HISTORY_SLOTS] = a;
    pthread_mutex_unlock(&h->lock);
}

void history_on_answered(struct history *h, uint64_t slot, uint64_t asked_ns, uint64_t submitted_ns)
{
    uint64_t now_ns = clock_now_ns();
    pthread_mutex_lock(&h->lock);
    struct applied *a = &h->applied[slot % HISTORY_SLOTS];
    if (a->slot == slot) {
        a->asked_ns = asked_ns;
        a->submitted_ns = submitted_ns;
        a->answered_ns = now_ns;
    }
    pthread_mutex_unlock(&h->lock);
}

/* ---- asked ---- */

static void get_votes(const struct seen *s, const uint64_t node_of[MEMBERS_MAX],
                      struct peer_trace *out)
{
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++) {
        if (s->voted_ns[seat] == 0 || s->voted_ns[seat] == VOTED_LATE || node_of[seat] == 0)
            continue;
        out->votes[out->vote_count].node = node_of[seat];
        out->votes[out->vote_count++].at_ns = s->proposed_ns + s->voted_ns[seat];
    }
}

bool history_get(struct history *h, uint64_t slot, const uint64_t node_of[MEMBERS_MAX],
                 struct peer_trace *out)
{
    *out = (struct peer_trace){.number = out->number, .now_ns = out->now_ns, .slot = slot};
    const struct seen *s = &h->seen[slot % HISTORY_SLOTS];
    if (slot && s->slot == slot) {
        out->is_known = true;
        out->ballot = s->ballot;
        out->author = s->node;
        out->at_ns[TRACE_PROPOSED] = s->proposed_ns;
        out->at_ns[TRACE_RECEIVED] = s->received_ns;
        out->at_ns[TRACE_ACCEPTED] = s->accepted_ns;
        out->at_ns[TRACE_DECIDED] = s->decided_ns;
        out->is_decider = s->is_decider;
        get_votes(s, node_of, out);
    }
    pthread_mutex_lock(&h->lock);
    const struct applied *a = &h->applied[slot % HISTORY_SLOTS];
    if (slot && a->slot == slot) {
        out->is_known = out->is_applied = true;
        out->author = a->node;
        out->op = a->op;
        out->ino = a->ino;
        out->size = a->size;
        out->time_ns = a->time_ns;
        out->at_ns[TRACE_ASKED] = a->asked_ns;
        out->at_ns[TRACE_SUBMITTED] = a->submitted_ns;
        out->at_ns[TRACE_APPLIED] = a->applied_ns;
        out->at_ns[TRACE_ANSWERED] = a->answered_ns;
    }
    pthread_mutex_unlock(&h->lock);
    return out->is_known;
}
