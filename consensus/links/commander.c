#include "consensus/links/commander.h"

#include <string.h>

#define MISSED_NS   (20 * NS_PER_MS)  /* tolerance for reordered messages */
#define WAIT_NS_MIN (250 * NS_PER_MS) /* the first resend interval */
#define WAIT_NS_MAX (2 * NS_PER_S)    /* the resend interval stops doubling here */
#define LONG_NS     (400 * NS_PER_MS) /* exceeds the delay of a healthy link */

static struct commander *at(struct commanders *c, uint64_t slot)
{
    return &c->at[slot % WINDOW];
}

void commanders_reset(struct commanders *c)
{
    memset(c, 0, sizeof *c);
    commanders_forget(c, (UINT32_C(1) << MEMBERS_MAX) - 1);
}

void commanders_begin(struct commanders *c, uint64_t slot, uint64_t size)
{
    c->bytes += size;
    *at(c, slot) = (struct commander){.bytes = c->bytes};
}

bool commanders_is_long_ago(const struct commanders *c, uint64_t slot, uint64_t now_ns)
{
    const struct commander *s = &c->at[slot % WINDOW];
    return s->tries > 0 && c->bytes - s->bytes > MESSAGE_BYTES && now_ns - s->first.at_ns > LONG_NS;
}

static void back_off(struct commanders *c, uint32_t members)
{
    for (; members != 0; members &= members - 1) {
        uint64_t *wait_ns = &c->members[__builtin_ctz(members)].wait_ns;
        if (*wait_ns < WAIT_NS_MAX)
            *wait_ns *= 2;
    }
}

/* Only the first range of slots that a member lacks is resent, so one record per member
 * suffices. */
static void note_resend(struct commanders *c, uint64_t first, uint64_t end, uint32_t to,
                        struct p2a_sent sent)
{
    for (; to != 0; to &= to - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(to);
        c->members[i].resent_first = first;
        c->members[i].resent_end = end;
        c->members[i].resent = sent;
    }
}

void commanders_sent(struct commanders *c, uint64_t first, uint64_t end, uint32_t to,
                     uint64_t now_ns)
{
    struct p2a_sent sent = {.number = ++c->messages, .at_ns = now_ns};
    if (at(c, first)->tries > 0) {
        back_off(c, to);
        note_resend(c, first, end, to, sent);
    }
    for (uint64_t slot = first; slot < end; slot++) {
        struct commander *s = at(c, slot);
        if (s->tries++ == 0)
            s->first = sent;
    }
}

/* The last p2a that carried @slot to @member. */
static struct p2a_sent sent_to(const struct commanders *c, uint64_t slot, uint32_t member)
{
    struct p2a_sent first = c->at[slot % WINDOW].first;
    bool was_resent =
        c->members[member].resent_first <= slot && slot < c->members[member].resent_end;
    return was_resent && c->members[member].resent.number > first.number ? c->members[member].resent
                                                                         : first;
}

static void set_wait(struct commanders *c, uint32_t member, uint64_t took_ns)
{
    c->members[member].wait_ns = 2 * took_ns > WAIT_NS_MIN ? 2 * took_ns : WAIT_NS_MIN;
}

void commanders_on_vote(struct commanders *c, uint64_t slot, uint32_t from, uint64_t now_ns)
{
    struct commander *s = at(c, slot);
    if (s->votes >> from & 1)
        return; /* a duplicate */
    s->votes |= UINT32_C(1) << from;
    c->members[from].latency_ns = now_ns - s->first.at_ns;
    c->members[from].voted_ns = now_ns;

    /* If the slot was resent, the vote probably belongs to the first copy. Later messages may still
     * be in flight, and the round-trip time is ambiguous (Karn and Partridge 1987). */
    struct p2a_sent first = s->first;
    if (sent_to(c, slot, from).number == first.number)
        set_wait(c, from, now_ns - first.at_ns);
    if (first.number > c->members[from].acked)
        c->members[from].acked = first.number;
}

void commanders_on_p2b(struct commanders *c, uint32_t from, uint64_t first, uint64_t last,
                       uint64_t now_ns)
{
    struct p2a_sent resent = c->members[from].resent;
    if (first > c->members[from].resent_first || last + 1 < c->members[from].resent_end ||
        resent.number <= c->members[from].acked)
        return;
    c->members[from].acked = resent.number;
    set_wait(c, from, now_ns - resent.at_ns);
}

void commanders_forget(struct commanders *c, uint32_t changed)
{
    for (uint32_t i = 0; changed != 0 && i < WINDOW; i++)
        c->at[i].votes &= ~changed;
    for (uint32_t left = changed; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left);
        memset(&c->members[i], 0, sizeof c->members[i]);
        c->members[i].wait_ns = WAIT_NS_MIN;
    }
}

static bool is_overdue(const struct commanders *c, uint64_t slot, uint32_t member, uint64_t now_ns)
{
    struct p2a_sent sent = sent_to(c, slot, member);
    uint64_t voted_ns = c->members[member].voted_ns;
    if (sent.number <= c->members[member].acked && voted_ns >= sent.at_ns)
        return now_ns >= sent.at_ns + MISSED_NS;
    /* A member that is still voting is working through earlier proposals. */
    uint64_t since_ns = voted_ns > sent.at_ns ? voted_ns : sent.at_ns;
    if (c->members[member].carried_ns > since_ns)
        since_ns = c->members[member].carried_ns;
    return now_ns >= since_ns + c->members[member].wait_ns;
}

/* A vote overtakes its member's data, except for what has been passed to the socket. */
#define VOTE_NS_MAX (2 * NS_PER_S)

void commanders_on_transit(struct commanders *c, uint64_t slot, uint32_t lacking,
                           const struct transit *transit, uint64_t now_ns)
{
    for (; lacking != 0; lacking &= lacking - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(lacking);
        if (transit_is_sending(transit, i, sent_to(c, slot, i).at_ns))
            c->members[i].carried_ns = c->members[i].sending_ns = now_ns;
        else if (transit_is_delayed(transit, i) && now_ns < c->members[i].sending_ns + VOTE_NS_MAX)
            c->members[i].carried_ns = now_ns;
    }
}

uint32_t commanders_overdue(const struct commanders *c, uint64_t slot, uint32_t lacking,
                            uint64_t now_ns)
{
    uint32_t overdue = 0;
    for (; lacking != 0; lacking &= lacking - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(lacking);
        overdue |= (uint32_t)is_overdue(c, slot, i, now_ns) << i;
    }
    return overdue;
}

uint64_t commanders_latency_ns(const struct commanders *c, uint32_t member, uint64_t first,
                               uint64_t end, uint64_t now_ns)
{
    uint64_t ns = c->members[member].latency_ns;
    for (uint64_t slot = first; slot < end; slot++) {
        const struct commander *s = &c->at[slot % WINDOW];
        if (s->tries == 0 || (s->votes >> member & 1))
            continue;
        uint64_t owed_ns = now_ns - s->first.at_ns;
        return owed_ns > ns ? owed_ns : ns;
    }
    return ns;
}
