#include "cli/offline/recover_loss.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void print_member(FILE *out, const struct member_position *m, uint64_t kept)
{
    char when[POSITION_TIME_SIZE];
    uint64_t slot = m->last.slot;
    fprintf(out, "        %s%s%s: ", m->name, m->is_arbiter ? " (arbiter, no files)" : "",
            m->is_light ? " (light, no file data)" : "");
    if (slot == 0) {
        fputs(position_is_known(&m->last) ? "no data\n" : "unknown\n", out);
        return;
    }
    fprintf(out, "slot %" PRIu64, slot);
    if (slot != kept)
        fprintf(out, ", %" PRIu64 " %s this host", slot > kept ? slot - kept : kept - slot,
                slot > kept ? "ahead of" : "behind");
    if (m->last.time_ns)
        fprintf(out, ", last known change at %s", position_time(m->last.time_ns, when));
    fputc('\n', out);
}

static void print_losses(FILE *out, uint64_t decided, const struct survivor *s, bool is_sole_voter)
{
    char when[POSITION_TIME_SIZE];
    if (decided > s->kept)
        fprintf(out,
                "lost:   certainly slots %" PRIu64 " to %" PRIu64
                ", which the cluster had decided:\n"
                "        every change after %s, even if it was synced\n",
                s->kept + 1, decided, position_time(s->time_ns, when));
    if (!is_sole_voter)
        fprintf(out,
                "lost:   possibly %s: it is unknown whether changes were decided without this host "
                "after slot %" PRIu64 "\n",
                decided > s->kept ? "more" : "later changes",
                decided > s->kept ? decided : s->kept);
}

static void print_choices(FILE *out, const struct positions *p, uint32_t others, uint64_t kept)
{
    uint32_t newest = positions_newest(p, others);
    if (newest < MEMBERS_MAX && p->at[newest].last.slot > kept)
        fprintf(out,
                "choice: %s has the newest known data; if its state directory survives, use that "
                "one\n",
                p->at[newest].name);
    if (kept >= positions_base(p))
        fputs(
            "choice: first start all surviving hosts, including an arbiter. If they can continue, "
            "they\n        need no recovery; otherwise paxfs status shows how far each is behind\n",
            out);
}

const char *recover_loss_text(const struct positions *known, const struct survivor *s,
                              char out[RECOVER_LOSS_SIZE])
{
    struct positions p = *known;
    uint32_t others = 0;
    bool is_sole_voter = s->is_sole_voter;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct member_position *m = &p.at[i];
        if (m->name[0] && strcmp(m->name, s->name) != 0) {
            others |= UINT32_C(1) << i;
            is_sole_voter &= !m->is_voter;
        }
    }
    positions_credit_current_voter(&p, positions_outdated(&p));

    out[0] = '\0';
    FILE *text = fmemopen(out, RECOVER_LOSS_SIZE, "w");
    if (!text)
        return "lost:   unknown, because there is no memory to compare the hosts\n";
    print_losses(text, positions_decided(&p), s, is_sole_voter);
    if (others)
        fputs("others: as last reported to this host; they may have advanced since\n", text);
    else if (!is_sole_voter)
        fputs("others: unknown; this host has no record of their progress\n", text);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (others >> i & 1)
            print_member(text, &p.at[i], s->kept);
    if (!s->is_recovered && (others || !is_sole_voter))
        print_choices(text, &p, others, s->kept);
    (void)fclose(text);
    return out;
}
