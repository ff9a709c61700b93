#include "node/report/clocks.h"

#include "base/clock.h"
#include "base/level.h"
#include "node/host/roster.h"

#define ASK_EVERY_NS      (60 * NS_PER_S)
#define ASK_AGAIN_NS      (2 * NS_PER_S)     /* retry interval after a missing or late reply */
#define FOLLOW_NS         (5 * NS_PER_S)     /* the clocks may still be being adjusted */
#define ROUND_TRIP_NS_MAX (WALL_NEAR_NS / 2) /* a slower reply is too imprecise */

static bool is_due(const struct clocks *c, uint32_t seat, uint64_t now_ns)
{
    bool is_known = c->wall.known >> seat & 1;
    return c->asked_ns[seat] == 0 ||
           now_ns - c->asked_ns[seat] >= (is_known ? ASK_EVERY_NS : ASK_AGAIN_NS);
}

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* retried if the lag persists */
    struct clocks *c = context;
    c->is_asking = false;
    c->lagging_ns = 0;
}

static void follow_clocks(struct clocks *c, uint64_t now_ns)
{
    struct host *h = c->host;
    bool may = h->driver && h->membership.level >= LEVEL_FLOOR && h->stop_phase == STOP_NOT;
    uint64_t lag_ns = may ? driver_lag_ns(h->driver) : 0;
    if (lag_ns < TIME_AHEAD_NS) {
        c->lagging_ns = 0;
        return;
    }
    if (c->lagging_ns == 0)
        c->lagging_ns = now_ns;
    if (c->is_asking || now_ns - c->lagging_ns < FOLLOW_NS)
        return;
    c->is_asking = true;
    struct fs_command command = {.op = FS_FOLLOW_CLOCKS,
                                 .clock_ns = store_time_ns(h->store) - lag_ns};
    host_submit(h, &command, on_decided, c);
}

/* Asks one member at a time. */
void clocks_tick(void *clocks)
{
    struct clocks *c = clocks;
    const struct host *h = c->host;
    uint64_t now_ns = clock_now_ns();
    uint32_t next = MEMBERS_MAX;
    follow_clocks(c, now_ns);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (!h->membership.members[i].name[0] || !roster_may_ask(h, i)) {
            wall_forget(&c->wall, i);
            c->asked_ns[i] = 0;
        } else if (is_due(c, i, now_ns) &&
                   (next == MEMBERS_MAX || c->asked_ns[i] < c->asked_ns[next])) {
            next = i;
        }
    }
    if (next == MEMBERS_MAX)
        return;
    c->asked_ns[next] = now_ns;
    struct peer_message m = {.kind = PEER_EXAMINE, .examine = {.number = now_ns}};
    transport_send(h->transport, UINT32_C(1) << next, &m);
}

void clocks_on_message(void *clocks, uint32_t seat, const struct peer_message *m)
{
    struct clocks *c = clocks;
    const struct peer_examined *e = &m->examined;
    uint64_t now_ns = clock_now_ns();
    if (c->asked_ns[seat] == 0 || e->number != c->asked_ns[seat] || e->is_whole)
        return; /* a reply for `paxfs doctor`, or the delayed second reply */
    uint64_t round_trip_ns = now_ns - c->asked_ns[seat];
    if (round_trip_ns <= ROUND_TRIP_NS_MAX)
        wall_heard(&c->wall, seat, e->wall_ns + round_trip_ns / 2, now_ns);
}

bool clocks_ahead(const struct clocks *c, uint32_t seat, int64_t *ahead_ns)
{
    struct wall all = c->wall;
    uint64_t wall_ns = clock_wall_ns(), now_ns = clock_now_ns();
    wall_heard(&all, c->host->self, wall_ns, now_ns);
    if (!(all.known >> seat & 1))
        return false;
    *ahead_ns = wall_ahead_ns(&all, seat, wall_ns, now_ns);
    return true;
}
