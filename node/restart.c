#include "node/restart.h"
#include "node/writebehind/writebehind.h"

#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/log_sink.h"
#include "node/holder/holder.h"
#include "node/holder/holding.h"
#include "node/host/roster.h"
#include "node/host/succession.h"

#define DEPARTING_NS_MIN (15 * NS_PER_MS) /* for a handover to this host that is on its way */
#define DEPARTING_NS_MAX (NS_PER_S / 2)
#define YIELDING_NS_MAX  (NS_PER_S / 2)
#define PAUSING_NS_MAX   (2500 * NS_PER_MS) /* without a majority, calls never finish */
#define AWAITING_NS_MAX  (5 * NS_PER_S)     /* for the signal, after the last reply */
#define POSTPONED_NS     (NS_PER_S / 4)
#define SYNCING_S_MAX    2

static void begin(struct restart *s)
{
    log_event(LOG_INFO, "event=restarting");
    s->since_ns = clock_now_ns();
    s->is_deferred = true;
}

void restart_on_signal(struct restart *s)
{
    if (s->host->stop_phase != STOP_NOT)
        return;
    if (s->request)
        admin_reply_error(s->request, "restart: the service is already being restarted");
    s->request = NULL;
    s->awaits_signal = false;
    s->can_wait = false;
    if (!s->since_ns)
        begin(s);
}

void restart_on_adoption(struct restart *s)
{
    restart_on_signal(s);
    s->can_wait = true;
}

void restart_on_request(void *restart, struct admin_request *r, const msgpack_object *params)
{
    struct restart *s = restart;
    if (s->since_ns || s->host->stop_phase != STOP_NOT) {
        admin_reply_error(r, "restart: the daemon is already stopping");
        return;
    }
    holding_report_healthy(); /* the send detects a holder that was killed */
    if (!holding_is_there()) {
        admin_reply_error(r, "restart: this daemon has no paxfs-holder, so a restart would end its "
                             "mount; run paxfs stop, then paxfs start");
        return;
    }
    s->request = r;
    s->awaits_signal = admin_get_bool(params, "awaits_signal", false);
    if (s->awaits_signal) /* the unit of an older version is installed */
        holding_deposit();
    begin(s);
}

/* Returns true if another member is the leader, as far as this host knows. */
static bool is_led(const struct host *h)
{
    const struct paxos_view *v = h->driver ? driver_view(h->driver) : NULL;
    return !v || (v->role != ROLE_LEADER && v->leader != 0);
}

static bool has_other_voter(const struct host *h)
{
    return (roster_voters(h) & roster_data(h) & ~(UINT32_C(1) << h->self)) != 0;
}

static void cancel(struct restart *s)
{
    if (s->host->mount.frontend)
        frontend_pause(s->host->mount.frontend, false);
    s->since_ns = s->departed_ns = 0;
    s->awaits_signal = s->is_deferred = false;
}

/* The service is running again in the meantime. */
static void postpone(struct restart *s)
{
    frontend_pause(s->host->mount.frontend, false);
    s->since_ns = clock_now_ns() + POSTPONED_NS;
    holding_notify("READY=1");
}

static void reply(struct restart *s, const char *error)
{
    if (s->request && error)
        admin_reply_error(s->request, error);
    else if (s->request)
        admin_reply(s->request, NULL);
    s->request = NULL;
}

/* This host may have reported votes that it has not synced (consensus/witness.h). If the disk
 * hangs, SIGALRM ends the daemon, and the holder starts the next daemon as after a crash. */
static void exit_for_restart(struct host *h)
{
    log_event(LOG_INFO, "event=ends_for_the_next");
    transport_send_delayed(h->transport);
    (void)transport_flush(h->transport);
    alarm(SYNCING_S_MAX);
    wal_thread_stop(h->wal_thread);
    if (!atomic_load(&h->failure)) {
        synced_votes_on_durable(&h->votes, UINT64_MAX);
        wal_mirror_on_durable(&h->mirror, UINT64_MAX);
    }
    log_flush();
    _exit(HOLDER_EXIT_RESTART);
}

/* Without its holder, the mount would end with this process. */
static bool cancel_if_holder_is_gone(struct restart *s)
{
    if (!holding_had_holder() || holding_is_there())
        return false;
    log_event(LOG_WARN, "event=not_restarted why=\"paxfs-holder has exited\"");
    cancel(s);
    reply(s, "restart: paxfs-holder has exited; try again");
    return true;
}

/* Returns true once this daemon can exit. It may instead cancel or postpone the restart. */
static bool tick_pausing(struct restart *s, uint64_t passed_ns)
{
    struct frontend *f = s->host->mount.frontend;
    struct writebehind *w = s->host->writebehind;
    enum frontend_pause pause = f ? frontend_pause(f, true) : FRONTEND_QUIET;
    writebehind_allow(w, false); /* permit_tick() allows it again if the restart is cancelled */
    if (!writebehind_has_left(w) && passed_ns < YIELDING_NS_MAX)
        return false;
    /* Drain the write-behind buffer: the next daemon may be a version that cannot read it. */
    bool has_to_wait = pause == FRONTEND_ANSWERS || !writebehind_is_sent(w);
    if (has_to_wait && passed_ns < PAUSING_NS_MAX)
        return false;
    bool would_end_mount = pause != FRONTEND_QUIET && !frontend_can_repeat(f);
    if (would_end_mount && s->can_wait && !s->request) {
        postpone(s);
        return false;
    }
    if (would_end_mount && s->request) {
        cancel(s);
        reply(s, "restart: calls are waiting for a lock or a majority, and this kernel (before "
                 "Linux 6.9) cannot resend them; see paxfs ps");
        return false;
    }
    return !cancel_if_holder_is_gone(s);
}

static void tick_awaiting(struct restart *s, uint64_t passed_ns)
{
    reply(s, NULL);
    if (passed_ns > PAUSING_NS_MAX + AWAITING_NS_MAX) {
        log_event(LOG_WARN, "event=not_restarted why=\"the restart signal did not arrive\"");
        cancel(s);
    }
}

static void depart(struct restart *s)
{
    s->departed_ns = clock_now_ns();
    host_depart(s->host);
}

static void tick_departing(struct restart *s)
{
    uint64_t passed_ns = clock_now_ns() - s->departed_ns;
    bool needs_leader = !is_led(s->host) && has_other_voter(s->host);
    if (passed_ns < (needs_leader ? DEPARTING_NS_MAX : DEPARTING_NS_MIN))
        return;
    if (cancel_if_holder_is_gone(s))
        return;
    reply(s, NULL);
    exit_for_restart(s->host);
}

void restart_tick(void *restart)
{
    struct restart *s = restart;
    if (s->since_ns && s->host->stop_phase != STOP_NOT) {
        cancel(s);
        reply(s, "restart: the daemon is stopping instead; run paxfs start afterwards");
        return;
    }
    if (s->departed_ns) {
        tick_departing(s);
        return;
    }
    uint64_t now_ns = clock_now_ns();
    if (s->is_deferred) {
        if (succession_must_wait(s->host, s->since_ns))
            return;
        s->is_deferred = false;
        s->since_ns = now_ns;
    }
    if (!s->since_ns || now_ns < s->since_ns || !tick_pausing(s, now_ns - s->since_ns))
        return;
    if (s->awaits_signal)
        tick_awaiting(s, now_ns - s->since_ns);
    else
        depart(s);
}
