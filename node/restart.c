#include "node/restart.h"
#include "node/writebehind/writebehind.h"

#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/log_sink.h"
#include "base/text/advice.h"
#include "mount-helper/holder/holder.h"
#include "mount-helper/holder/holding.h"
#include "node/host/roster.h"
#include "node/host/succession.h"

/* Each time counts from the beginning of its phase. */
#define PAUSING_YIELD_NS_MAX (NS_PER_S / 2)
#define PAUSING_DRAIN_NS_MAX (2500 * NS_PER_MS) /* without a majority, calls never finish */
#define DEPARTING_NS_MIN     (15 * NS_PER_MS)   /* for a handover to this host that is on its way */
#define DEPARTING_NS_MAX     (NS_PER_S / 2)

#define SYNCING_S_MAX 2

#define WOULD_END_MOUNT                                                                            \
    "calls are waiting for a lock or a majority, and this kernel (before Linux 6.9) cannot "       \
    "resend them"

static void enter(struct restart *s, enum restart_phase phase, uint64_t since_ns)
{
    s->phase = phase;
    s->since_ns = since_ns;
}

static void begin(struct restart *s)
{
    log_event(LOG_INFO, "event=restarting");
    enter(s, RESTART_DEFERRED, clock_now_ns());
}

void restart_on_signal(struct restart *s)
{
    if (s->host->stop_phase != STOP_NOT)
        return;
    if (s->request)
        admin_reply_error(s->request, "restart: the service is already being restarted");
    s->request = NULL;
    s->can_refuse = false;
    if (s->phase == RESTART_NONE)
        begin(s);
}

void restart_on_adoption(struct restart *s)
{
    restart_on_signal(s);
    s->can_refuse = true;
}

void restart_on_request(void *restart, struct admin_request *r, const msgpack_object *)
{
    struct restart *s = restart;
    if (s->phase != RESTART_NONE || s->host->stop_phase != STOP_NOT) {
        admin_reply_error(r, "restart: the daemon is already stopping");
        return;
    }
    holding_report_healthy(); /* the send detects a holder that was killed */
    if (!holding_is_there()) {
        admin_reply_error(r, FORMATTED("restart: this daemon has no paxfs-holder, so a restart "
                                       "would end its mount; run %s, then %s",
                                       COMMAND("stop"), COMMAND("start")));
        return;
    }
    s->request = r;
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
    s->phase = RESTART_NONE;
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
    incidents_plan_exit(&h->incidents);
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

static void refuse(struct restart *s)
{
    cancel(s);
    if (s->request) {
        reply(s, FORMATTED("restart: " WOULD_END_MOUNT "; see %s", COMMAND("ps")));
        return;
    }
    log_event(LOG_WARN,
              "event=not_restarted why=\"" WOULD_END_MOUNT
              "\" what_to_do=\"when %s lists no call, run %s\"",
              ESCAPED_IN_QUOTES(COMMAND("ps")), ESCAPED_IN_QUOTES(COMMAND("restart")));
    holding_notify("READY=1\nSTATUS=paxfsd was not restarted: " WOULD_END_MOUNT);
}

static void depart(struct restart *s)
{
    enter(s, RESTART_DEPARTING, clock_now_ns());
    host_depart(s->host);
}

static void tick_pausing(struct restart *s, uint64_t passed_ns)
{
    struct frontend *f = s->host->mount.frontend;
    struct writebehind *w = s->host->writebehind;
    enum frontend_pause pause = f ? frontend_pause(f, true) : FRONTEND_QUIET;
    writebehind_allow(w, false); /* permit_tick() allows it again if the restart is cancelled */
    if (!writebehind_has_left(w) && passed_ns < PAUSING_YIELD_NS_MAX)
        return;
    /* Drain the write-behind buffer: the next daemon may be a version that cannot read it. */
    bool has_to_wait = pause == FRONTEND_ANSWERS || !writebehind_is_sent(w);
    if (has_to_wait && passed_ns < PAUSING_DRAIN_NS_MAX)
        return;
    bool would_end_mount = pause != FRONTEND_QUIET && !frontend_can_repeat(f);
    if (would_end_mount && (s->request || s->can_refuse)) {
        refuse(s);
        return;
    }
    if (cancel_if_holder_is_gone(s))
        return;
    depart(s);
}

static void tick_departing(struct restart *s, uint64_t passed_ns)
{
    bool needs_leader = !is_led(s->host) && has_other_voter(s->host);
    bool has_to_wait = needs_leader || s->host->incidents.is_writing;
    if (passed_ns < (has_to_wait ? DEPARTING_NS_MAX : DEPARTING_NS_MIN))
        return;
    if (cancel_if_holder_is_gone(s))
        return;
    reply(s, NULL);
    exit_for_restart(s->host);
}

void restart_tick(void *restart)
{
    struct restart *s = restart;
    if (s->phase != RESTART_NONE && s->host->stop_phase != STOP_NOT) {
        cancel(s);
        reply(s, FORMATTED("restart: the daemon is stopping instead; run %s afterwards",
                           COMMAND("start")));
        return;
    }
    uint64_t now_ns = clock_now_ns();
    if (s->phase == RESTART_DEFERRED && !succession_must_wait(s->host, s->since_ns))
        enter(s, RESTART_PAUSING, now_ns);

    if (s->phase == RESTART_PAUSING)
        tick_pausing(s, now_ns - s->since_ns);
    else if (s->phase == RESTART_DEPARTING)
        tick_departing(s, now_ns - s->since_ns);
}
