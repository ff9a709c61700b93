#include "node/locks/expiry.h"

#include "base/clock.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "node/members/members.h"

#define PAUSE_NS (2 * NS_PER_S) /* a longer gap between two ticks is a pause */

static bool is_same(const struct store_session *a, const struct store_session *b)
{
    return a->node == b->node && a->epoch == b->epoch && a->sequence == b->sequence;
}

static bool has_ended(const struct expiry *e, const struct store_session *s)
{
    for (uint32_t i = 0; i < SESSIONS_MAX && i < e->count; i++)
        if (is_same(&e->ended[i], s))
            return true;
    return false;
}

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct expiry *e = context;
    e->is_pending = false;
    if (error)
        return;
    e->ended[e->count++ % SESSIONS_MAX] = e->asked;
    log_event(LOG_INFO, "event=session_expired node=%016llx epoch=%llu",
              (unsigned long long)e->asked.node, (unsigned long long)e->asked.epoch);
}

static void expire(struct expiry *e, const struct store_session *s)
{
    e->is_pending = true;
    e->asked = *s;
    struct fs_command c = {
        .op = FS_SESSION_EXPIRE, .node = s->node, .epoch = s->epoch, .sequence = s->sequence};
    host_submit(e->host, &c, on_decided, e);
}

/* Lists the store's sessions, and returns how many; 0 also if the store cannot be read now. */
static int read_sessions(struct host *h, struct store_session list[SESSIONS_MAX])
{
    struct store_reader *reader;
    if (store_look(h->store, &reader) < 0)
        return 0;
    int count = store_sessions(reader, list);
    store_look_end(reader);
    return count > 0 ? count : 0;
}

/* A member whose disk hangs still answers messages, but its programs cannot continue. */
static bool is_stalled(const struct expiry *e, uint32_t seat, uint64_t timeout_ns)
{
    uint64_t limit_ns = timeout_ns > EXPIRY_STALL_NS ? timeout_ns : EXPIRY_STALL_NS;
    return e->host->peers[seat].stalled_ns > limit_ns &&
           clock_now_ns() - e->own_stall_ns > limit_ns;
}

static bool is_silent(const struct expiry *e, uint64_t node)
{
    const struct host *h = e->host;
    const struct paxos_view *view = driver_view(h->driver);
    uint32_t seat = membership_seat(&h->membership, node);
    if (seat == MEMBERS_MAX)
        return true;
    if (seat == h->self)
        return false;
    uint64_t heard = view->members[seat].heard_ns;
    if (heard < e->leads_since_ns)
        heard = e->leads_since_ns;
    uint64_t timeout_ns = membership_lock_timeout_s(&h->membership) * NS_PER_S;
    return clock_now_ns() - heard > timeout_ns || is_stalled(e, seat, timeout_ns);
}

void expiry_tick(void *expiry)
{
    struct store_session list[SESSIONS_MAX];
    struct expiry *e = expiry;
    struct host *h = e->host;
    uint64_t now_ns = clock_now_ns();
    bool has_paused = now_ns - e->looked_ns > PAUSE_NS;
    e->looked_ns = now_ns;
    bool leads = h->driver && h->stop_phase == STOP_NOT && !h->has_left && host_is_serving(h);
    if (!leads) {
        e->leads_since_ns = 0;
        return;
    }
    if (e->leads_since_ns == 0 || has_paused)
        e->leads_since_ns = now_ns;
    if (h->peers[h->self].stalled_ns > PAUSE_NS)
        e->own_stall_ns = now_ns;
    if (e->is_pending)
        return;
    /* The sessions first: members_follow() then knows each member that has one. */
    int count = read_sessions(h, list);
    members_follow(h);
    for (int i = 0; i < count && !e->is_pending; i++)
        if (!has_ended(e, &list[i]) && is_silent(e, list[i].node))
            expire(e, &list[i]);
}
