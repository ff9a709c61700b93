#include "node/settling/settling.h"

#include <errno.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/fuse/frontend.h"
#include "node/host/room.h"
#include "node/host/roster.h"

/* After a longer pause, other hosts may regard this one as silent. */
constexpr uint64_t PAUSE_NS = EXCHANGE_LEASE_NS - 2 * EXCHANGE_REPORT_NS;

int settling_init(struct settling *s, struct host *h)
{
    *s = (struct settling){.host = h,
                           .was_excused = true,
                           .exchange = exchange_new(h->life, clock_now_ns(), host_wake, h)};
    return s->exchange ? 0 : -ENOMEM;
}

void settling_stop(struct settling *s)
{
    exchange_tick(s->exchange, &(struct exchange_members){}, clock_now_ns());
}

static void tell_members(struct settling *s, uint32_t heard_by_others, uint64_t now_ns)
{
    const struct host *h = s->host;
    struct exchange_members members = {.self = h->config.node_id,
                                       .heard_by_others = heard_by_others};
    s->is_begun |= h->membership.level >= LEVEL_SETTLING;
    uint32_t seats = s->is_begun ? roster_applying(h) : 0;
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++)
        if ((seats >> seat & 1) && seat != h->self)
            members.nodes[seat] = roster_node_at(h, seat);
    exchange_tick(s->exchange, &members, now_ns);
}

void settling_on_mount(struct settling *s)
{
    tell_members(s, UINT32_MAX, clock_now_ns());
}

static bool is_excused(const struct settling *s)
{
    const struct host *h = s->host;
    return !h->mount.frontend || !h->driver || h->is_quarantined || room_is_paused(h) ||
           s->is_cut_off || s->is_behind || s->is_stuck;
}

/* ---- reports ---- */

static struct used_file describe(void *host, uint64_t ino)
{
    struct frontend *f = ((struct host *)host)->mount.frontend;
    return f ? frontend_describe_file(f, ino) : (struct used_file){};
}

static size_t list_open(void *host, uint64_t *inos, size_t room)
{
    struct frontend *f = ((struct host *)host)->mount.frontend;
    return f ? frontend_list_open(f, inos, room) : 0;
}

static void send_report(void *host, uint32_t member, const struct file_report *report)
{
    const struct peer_message m = {.kind = PEER_FILES, .files = *report};
    transport_send(((struct host *)host)->transport, UINT32_C(1) << member, &m);
}

/* The leader refuses a lease to a host that would delay every change. A question would too. */
static bool is_slow_to_ask(const struct host *h)
{
    return !h->driver || h->self >= MEMBERS_MAX ||
           lease_refusal_of(driver_view(h->driver)->lease_refusals, h->self) != LEASE_NOT_REFUSED;
}

static void send_reports(struct settling *s)
{
    struct host *h = s->host;
    const struct exchange_host host = {.context = h,
                                       .is_excused = is_excused(s),
                                       .volunteers = !h->mount.frontend || is_slow_to_ask(h),
                                       .describe = describe,
                                       .list_open = list_open,
                                       .send = send_report};
    exchange_send(s->exchange, &host, clock_now_ns());
    uint64_t owed = exchange_owed_slot(s->exchange);
    if (owed != 0 && h->driver && !room_is_paused(h))
        driver_on_report(h->driver, owed);
}

/* A host serves no read until the others wait for it again. Otherwise their next change could
 * return while this kernel has the page that the read has filled. */
void settling_drain(struct settling *s)
{
    uint64_t now_ns = clock_now_ns();
    if (now_ns - s->drained_ns >= PAUSE_NS)
        exchange_on_return(s->exchange, now_ns);
    s->drained_ns = now_ns;
    if (exchange_is_due(s->exchange))
        send_reports(s);
    reads_withhold(&s->host->reads, exchange_is_returning(s->exchange, now_ns));
}

/* Nobody waits for an excused host, so it drops the pages of the files that others change. */
void settling_on_message(void *settling, uint32_t seat, const struct peer_message *m)
{
    struct settling *s = settling;
    struct frontend *f = s->host->mount.frontend;
    if (!s->is_begun) {
        s->is_begun = true; /* the sender has applied the rise before this host */
        tell_members(s, UINT32_MAX, clock_now_ns());
    }
    if (!exchange_receive(s->exchange, seat, &m->files, clock_now_ns()))
        return;
    for (uint32_t i = 0; f && is_excused(s) && i < m->files.changed_count; i++)
        frontend_drop_pages(f, m->files.changed[i].ino);
    settling_drain(s);
}

/* ---- whether this host can settle ---- */

/* While a majority hears this host, every writer knows a member that does, and waits. */
static void watch_links(struct settling *s, uint32_t mutual, uint64_t now_ns)
{
    const struct host *h = s->host;
    uint32_t voters = roster_voters(h);
    mutual |= h->self < MEMBERS_MAX ? UINT32_C(1) << h->self : 0;
    bool is_connected = 2 * __builtin_popcount(mutual & voters) >= __builtin_popcount(voters);
    s->has_dialled |= is_connected || now_ns >= h->started_ns + EXCHANGE_LEASE_NS;
    s->is_cut_off = !is_connected && s->has_dialled;
}

static void watch_store(struct settling *s, uint64_t now_ns)
{
    struct host *h = s->host;
    uint64_t announced = frontend_announced(h->mount.frontend);
    uint64_t owed = exchange_owed_slot(s->exchange);
    bool has_moved = announced != s->announced;
    if (has_moved || (owed == 0 && !s->is_stuck) || pending_count(h->pending) == 0)
        s->announced_ns = now_ns;
    s->announced = announced;
    if (announced >= s->debt_slot) {
        s->debt_slot = owed > announced ? owed : 0;
        s->debt_ns = now_ns;
    }
    s->is_behind = now_ns - s->debt_ns >= EXCHANGE_LEASE_NS;
    s->is_stuck = now_ns - s->announced_ns >= EXCHANGE_LEASE_NS;
    if (owed != 0 && h->driver && !room_is_paused(h))
        driver_end_batch(h->driver); /* a drop may wait for a writeback */
}

void settling_tick(void *settling)
{
    struct settling *s = settling;
    struct host *h = s->host;
    uint32_t heard_by_others;
    uint64_t now_ns = clock_now_ns();
    bool was_excused = s->was_excused;
    watch_links(s, transport_mutual(h->transport, now_ns, &heard_by_others), now_ns);
    if (h->mount.frontend)
        watch_store(s, now_ns);
    s->was_excused = is_excused(s);
    if (h->mount.frontend && s->was_excused && !was_excused) {
        log_event(LOG_INFO, "event=pages_dropped why=%s", s->is_cut_off ? "cut_off" : "store");
        frontend_drop_all_pages(h->mount.frontend);
    }
    tell_members(s, heard_by_others, now_ns);
    if ((was_excused && !s->was_excused) || (s->is_cut_off && !host_has_leader(h)))
        exchange_on_return(s->exchange, now_ns);
    if (s->was_excused != was_excused)
        send_reports(s);
    settling_drain(s);
}
