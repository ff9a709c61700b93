#include "node/locks/absence.h"

#include <sys/param.h>

#include "base/clock.h"
#include "consensus/read_lease.h"
#include "node/engine/clock_pause.h"
#include "node/locks/expiry.h"

#define PROBE_NS NS_PER_S         /* between the read indexes of an idle host without a lease */
#define REST_NS  (300 * NS_PER_S) /* between the barriers that no read waits for */

/* The margin allows for the rates of the clocks. */
static bool reaches_timeout(uint64_t silence_ns, uint64_t timeout_s)
{
    return silence_ns > timeout_s * NS_PER_S / 10 * 9;
}

bool absence_risks_expiry(struct absence *a, uint64_t slot)
{
    uint64_t stalled_slot = atomic_load(&a->stalled_slot);
    if (stalled_slot && slot > stalled_slot)
        return true;
    uint64_t heard_ns = atomic_load(&a->heard_ns); /* first, because note_heard() writes it last */
    uint64_t past_ns = atomic_load(&a->silence_ns), current_ns = clock_now_ns() - heard_ns;
    uint64_t silence_ns = MAX(past_ns, current_ns);
    if (!reaches_timeout(silence_ns, LOCK_TIMEOUT_S_MIN))
        return false;
    struct membership m; /* the timeout may have changed during the absence */
    store_membership(a->host->store, &m);
    return reaches_timeout(silence_ns, membership_lock_timeout_s(&m));
}

/* The leader has heard this host at some time between @since_ns and now. */
static void note_heard(struct absence *a, uint64_t since_ns)
{
    uint64_t silence_ns = clock_now_ns() - a->heard_ns;
    a->barrier.silence_ns = MAX(a->barrier.silence_ns, silence_ns);
    a->silence_ns = MAX(a->silence_ns, silence_ns);
    a->heard_ns = MAX(a->heard_ns, since_ns);
}

/* ---- the barrier ---- */

static bool serves_mount(const struct host *h)
{
    return h->mount.frontend && h->stop_phase == STOP_NOT && !h->has_left;
}

/* This ends only with the status that tells the leader of the progress. */
static bool is_stalled(const struct host *h)
{
    return h->peers[h->self].stalled_ns > EXPIRY_STALL_NS / 2;
}

/* The host may have been absent again between the decision and this result. */
static void on_applied(void *absence, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct absence *a = absence;
    uint64_t elapsed_ns = clock_now_ns() - a->barrier.sent_ns;
    a->barrier.is_pending = false;
    if (error || a->barrier.is_outdated)
        return;
    note_heard(a, a->barrier.sent_ns);
    a->silence_ns = MIN(a->barrier.silence_ns, elapsed_ns);
    a->stalled_slot = 0;
    atomic_store(&a->host->has_progressed, true);
    host_wake(a->host);
}

static void submit_barrier(struct absence *a)
{
    struct host *h = a->host;
    uint64_t now_ns = clock_now_ns();
    if (a->barrier.is_pending || is_stalled(h) || clock_pause_is_doubted(now_ns))
        return;
    a->barrier.is_pending = true;
    a->barrier.is_outdated = false;
    a->barrier.sent_ns = now_ns;
    a->barrier.silence_ns = 0;
    host_submit(h, &FS_BARRIER, on_applied, a);
}

bool absence_await_barrier(struct absence *a, uint64_t slot)
{
    if (!serves_mount(a->host) || !absence_risks_expiry(a, slot))
        return false;
    submit_barrier(a);
    return true;
}

/* ---- proof that the leader hears this host ---- */

static void request_index(struct absence *a, uint64_t read, bool is_probe)
{
    if (a->probe.read == 0) {
        a->probe.read = read;
        a->probe.sent_ns = clock_now_ns();
    }
    struct event event = {.kind = EVENT_READ, .read = read, .is_probe = is_probe};
    driver_step(a->host->driver, &event);
}

void absence_request_index(struct absence *a, uint64_t read)
{
    request_index(a, read, false);
}

void absence_on_read_index(struct absence *a, uint64_t read)
{
    if (a->probe.read == 0 || read < a->probe.read)
        return;
    a->probe.read = 0;
    note_heard(a, a->probe.sent_ns);
}

static void observe(struct absence *a, uint64_t now_ns)
{
    struct host *h = a->host;
    if (a->heard_ns == 0 && h->clients.life == h->life) /* the session is not inherited */
        a->heard_ns = h->started_ns;
    if (clock_pause_is_doubted(now_ns)) {
        a->silence_ns = UINT64_MAX;
        a->barrier.is_outdated = true;
    }
    if (is_stalled(h)) {
        if (a->stalled_slot == 0)
            a->stalled_slot = h->peers[h->self].stalled_at;
        a->barrier.is_outdated = true;
    }
    if (now_ns > READ_LEASE_NS && reads_may_begin(&h->reads))
        note_heard(a, now_ns - READ_LEASE_NS);
}

void absence_tick(void *absence)
{
    struct absence *a = absence;
    uint64_t now_ns = clock_now_ns();
    observe(a, now_ns);
    if (!serves_mount(a->host) || !host_has_leader(a->host))
        return;
    if (a->probe.read == 0 && now_ns - a->heard_ns > PROBE_NS)
        request_index(a, ++a->host->reads.number, true);
    bool is_rested = a->barrier.sent_ns == 0 || now_ns - a->barrier.sent_ns > REST_NS;
    if (a->stalled_slot || (is_rested && reaches_timeout(a->silence_ns, LOCK_TIMEOUT_S_MIN)))
        submit_barrier(a);
}
