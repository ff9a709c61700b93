#include "state/positions.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/note.h"

#define NOTE "positions"

enum { LINE_SIZE = 5 * 17 + 4 + MEMBER_NAME_MAX + 1, TEXT_SIZE = (MEMBERS_MAX + 1) * LINE_SIZE };
enum { KIND_ARBITER = 1, KIND_LIGHT = 2 };

static char *parse_member(char *at, struct member_position *m)
{
    m->last.node_id = strtoull(at, &at, 16);
    m->last.life = strtoull(at, &at, 16);
    m->last.slot = strtoull(at, &at, 16);
    m->last.time_ns = strtoull(at, &at, 16);
    m->last.base = strtoull(at, &at, 16);
    unsigned long kind = strtoul(at, &at, 16);
    m->is_arbiter = kind == KIND_ARBITER;
    m->is_light = kind == KIND_LIGHT;
    m->is_voter = strtoul(at, &at, 16) != 0;
    at += strspn(at, " ");
    size_t size = strcspn(at, "\n");
    (void)snprintf(m->name, sizeof m->name, "%.*s", (int)size, at);
    return at + size;
}

void positions_read(const char *state_dir, uint64_t cluster_id, struct positions *p)
{
    char text[TEXT_SIZE], *at = text;
    *p = (struct positions){.cluster_id = cluster_id};
    if (note_read(state_dir, NOTE, text, sizeof text) < 0 || strtoull(at, &at, 16) != cluster_id)
        return;
    p->lowest_mark = strtoull(at, &at, 16);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        at = parse_member(at, &p->at[i]);
}

int positions_write(const char *state_dir, const struct positions *p)
{
    char text[TEXT_SIZE];
    size_t size = (size_t)snprintf(text, sizeof text, "%" PRIx64 " %" PRIx64 "\n", p->cluster_id,
                                   p->lowest_mark);
    for (const struct member_position *m = p->at; m < p->at + MEMBERS_MAX; m++)
        size += (size_t)snprintf(
            text + size, sizeof text - size,
            "%" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %d %d %s\n",
            m->last.node_id, m->last.life, m->last.slot, m->last.time_ns, m->last.base,
            m->is_arbiter * KIND_ARBITER + m->is_light * KIND_LIGHT, m->is_voter, m->name);
    return note_exchange(state_dir, NOTE, text);
}

/* A later incarnation can have a lower slot, because a member can lose its store. */
static bool is_newer(const struct peer_position *a, const struct peer_position *b)
{
    return a->life != b->life ? a->life > b->life : a->slot > b->slot;
}

bool positions_merge(struct positions *p, uint64_t sender, const struct peer_position *report)
{
    for (struct member_position *m = p->at; m < p->at + MEMBERS_MAX; m++) {
        if (!m->name[0] || m->last.node_id != report->node_id)
            continue;
        bool is_news = sender == report->node_id ? memcmp(report, &m->last, sizeof *report) != 0
                                                 : is_newer(report, &m->last);
        if (is_news)
            m->last = *report;
        return is_news;
    }
    return false;
}

uint64_t positions_decided(const struct positions *p)
{
    uint64_t slot = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (p->at[i].last.slot > slot)
            slot = p->at[i].last.slot;
    return slot;
}

uint64_t positions_latest_ns(const struct positions *p, uint64_t slot, uint64_t time_ns)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (p->at[i].last.slot > slot && p->at[i].last.time_ns > time_ns)
            time_ns = p->at[i].last.time_ns;
    return time_ns;
}

uint32_t positions_arbiter(const struct positions *p)
{
    uint32_t i = 0;
    while (i < MEMBERS_MAX && !(p->at[i].is_arbiter && p->at[i].is_voter))
        i++;
    return i;
}

uint64_t positions_base(const struct positions *p)
{
    uint32_t arbiter = positions_arbiter(p);
    return arbiter < MEMBERS_MAX ? p->at[arbiter].last.base : 0;
}

uint32_t positions_newest(const struct positions *p, uint32_t members)
{
    uint32_t newest = MEMBERS_MAX;
    uint64_t slot = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        bool has_files = !p->at[i].is_arbiter && !p->at[i].is_light;
        if ((members >> i & 1) && has_files && p->at[i].last.slot > slot) {
            newest = i;
            slot = p->at[i].last.slot;
        }
    }
    return newest;
}

uint32_t positions_outdated(const struct positions *p)
{
    uint32_t mask = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        mask |= (uint32_t)(p->at[i].last.slot < p->at[i].last.base) << i;
    return mask;
}

void positions_credit_current_voter(struct positions *p, uint32_t outdated)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        voters |= (uint32_t)(p->at[i].is_voter && !p->at[i].is_arbiter) << i;
    if (!(voters & outdated) || __builtin_popcount(voters & ~outdated) != 1)
        return;
    struct peer_position *current = &p->at[__builtin_ctz(voters & ~outdated)].last;
    bool has_lost_store = position_is_known(current) && current->slot == 0;
    if (!has_lost_store)
        current->slot = positions_decided(p);
}

const char *position_time(uint64_t time_ns, char out[POSITION_TIME_SIZE])
{
    struct tm utc;
    time_t seconds = (time_t)(time_ns / NS_PER_S);
    if (time_ns == 0 || !gmtime_r(&seconds, &utc) ||
        strftime(out, POSITION_TIME_SIZE, "%F %T UTC", &utc) == 0)
        return "an unknown time";
    return out;
}
