#include "node/report/events.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "node/host/roster.h"

enum { CODES_EVERY_TICKS = 10 }; /* the health check may read the mount table and /etc/fstab */

__attribute__((format(printf, 3, 4))) static void add(struct events *e, bool is_warning,
                                                      const char *format, ...)
{
    struct cluster_event *event = &e->ring[e->total++ % EVENTS_MAX];
    event->time_ms = clock_wall_ns() / NS_PER_MS;
    event->is_warning = is_warning;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(event->text, sizeof event->text, format, arguments);
    va_end(arguments);
}

static bool has_code(const struct observed_codes *state, const char *code)
{
    for (uint32_t i = 0; i < state->count; i++)
        if (strcmp(state->codes[i], code) == 0)
            return true;
    return false;
}

static void observe_codes(const struct sources *s, struct observed_codes *now)
{
    struct health health;
    now->count = 0;
    health_judge(s, &health);
    for (uint32_t i = 0; i < health.reason_count; i++) {
        const char *code = health.reasons[i].code;
        bool has_own_event = !strcmp(code, "member_unreachable") || !strcmp(code, "no_leader");
        if (!has_own_event && !has_code(now, code))
            now->codes[now->count++] = code;
    }
}

static void observe(const struct sources *s, struct observed_state *now)
{
    const struct host *h = s->host;
    *now = (struct observed_state){.leader = h->driver ? driver_view(h->driver)->leader : 0,
                                   .level = h->membership.level,
                                   .is_mounted = h->mount.frontend != NULL};
    now->is_arbiter_used = h->driver && (roster_arbiters(h) & roster_voters(h)) &&
                           driver_view(h->driver)->standby.is_used;
    EACH_SEAT (h, seat) {
        struct observed_member *m = &now->members[seat];
        struct transport_peer_view peer;
        snprintf(m->name, sizeof m->name, "%s", h->membership.members[seat].name);
        m->is_voter = h->membership.members[seat].role == MEMBER_VOTER;
        m->is_connected = roster_connected(h, seat, &peer);
    }
}

static void compare_member(struct events *e, const struct observed_member *before,
                           const struct observed_member *now)
{
    if (strcmp(before->name, now->name) != 0) {
        if (before->name[0])
            add(e, false, "%s left the cluster", before->name);
        if (now->name[0])
            add(e, false, "%s joined the cluster", now->name);
        return;
    }
    if (now->is_connected != before->is_connected)
        add(e, !now->is_connected, "%s %s", now->name,
            now->is_connected ? "connected" : "disconnected");
    if (now->is_voter != before->is_voter)
        add(e, false, "%s %s", now->name, now->is_voter ? "became a voter" : "stopped voting");
}

static void compare_codes(struct events *e, const struct observed_codes *now)
{
    const struct observed_codes *before = &e->codes;
    for (uint32_t i = 0; i < before->count; i++)
        if (!has_code(now, before->codes[i]))
            add(e, false, "Resolved: %s", before->codes[i]);
    for (uint32_t i = 0; i < now->count; i++)
        if (!has_code(before, now->codes[i]))
            add(e, true, "Problem: %s", now->codes[i]);
}

void events_tick(void *events)
{
    struct events *e = events;
    const struct host *h = e->sources->host;
    struct observed_state now, *before = &e->previous;
    observe(e->sources, &now);
    if (e->total == 0) {
        add(e, false, "paxfsd %s started on this host", PAXFS_VERSION);
        memcpy(before->members, now.members, sizeof now.members);
        before->level = now.level;
    }
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        compare_member(e, &before->members[i], &now.members[i]);
    const char *leader = roster_name(h, now.leader);
    if (now.leader != before->leader && now.leader == 0)
        add(e, true, "No leader is known");
    else if (now.leader != before->leader)
        add(e, false, "%s is the leader", leader ? leader : "A new member");
    if (now.level != before->level)
        add(e, false, "The feature level is now %u", now.level);
    if (now.is_mounted != before->is_mounted)
        add(e, false, "%s on this host", now.is_mounted ? "Mounted" : "Unmounted");
    if (now.is_arbiter_used != before->is_arbiter_used) {
        add(e, now.is_arbiter_used, "The arbiter %s",
            now.is_arbiter_used ? "votes" : "is on standby");
        log_event(LOG_WARN, "event=arbiter voting=%d", now.is_arbiter_used);
    }
    *before = now;
    if (e->ticks++ % CODES_EVERY_TICKS == 0) {
        struct observed_codes codes;
        observe_codes(e->sources, &codes);
        compare_codes(e, &codes);
        e->codes = codes;
    }
}

void events_pack(const struct sources *s, struct buffer *b)
{
    const struct events *e = s->events;
    uint32_t count = e->total < EVENTS_MAX ? (uint32_t)e->total : EVENTS_MAX;
    pack_array(b, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct cluster_event *event = &e->ring[(e->total - 1 - i) % EVENTS_MAX];
        pack_map(b, 3);
        pack_key_u64(b, "time_ms", event->time_ms);
        pack_key_bool(b, "warning", event->is_warning);
        pack_key_text(b, "text", event->text);
    }
}
