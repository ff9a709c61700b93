#include "fs/fuse/session/fallback.h"

#include "base/log.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/stale_read.h"

/* An fsync that needs no other host has this long to succeed. */
#define GRACE_NS (100 * NS_PER_MS)

static void on_probe(struct request *request, int error, struct store_reader *reader)
{
    (void)reader;
    struct frontend *f = container_of(request, struct frontend, fallback.probe);
    if (error == 0)
        atomic_store(&f->fallback.has_reply, true);
    atomic_store(&f->fallback.is_probing, false);
    frontend_unref(f);
}

/* Returns true if the store has been current since the previous call. */
static bool probe(struct frontend *f)
{
    const struct frontend_backend *backend = &f->config.backend;
    struct fallback *s = &f->fallback;
    bool has_lease = backend->read_may_begin(backend->context);
    if (!has_lease && !atomic_exchange(&s->is_probing, true)) {
        s->probe = (struct request){.run = on_probe};
        frontend_ref(f);
        backend->wait(backend->context, &s->probe, WAIT_READ_INDEX);
    }
    return atomic_exchange(&s->has_reply, false) || has_lease;
}

/* A quarantined store cannot be read. */
static bool has_usable_store(const struct frontend *f)
{
    const struct takeover_fallback *kept = f->config.kept_fallback;
    struct store_reader *reader;
    if (kept && store_applied(f->config.store) < kept->min_slot)
        return false;
    if (!stale_read_is_possible(f) || store_look(f->config.store, &reader) < 0)
        return false;
    store_look_end(reader);
    return true;
}

static void set_active(struct frontend *f, bool is_active)
{
    if (f->config.kept_fallback)
        f->config.kept_fallback->is_active = is_active;
    if (atomic_exchange(&f->fallback.is_active, is_active) == is_active)
        return;
    if (is_active)
        log_event(LOG_WARN,
                  "event=fallback_began slot=%lu what_to_do=\"the mount is read-only and may be "
                  "outdated until this host has a quorum; see paxfs status\"",
                  store_applied(f->config.store));
    else
        log_event(LOG_INFO, "event=fallback_ended slot=%lu", store_applied(f->config.store));
}

static bool awaits_cluster(const struct call *c, uint64_t now_ns)
{
    (void)now_ns;
    return c->awaits_cluster;
}

void fallback_begin(struct frontend *f)
{
    const struct takeover_fallback *kept = f->config.kept_fallback;
    f->fallback.confirmed_ns = clock_now_ns();
    set_active(f, kept && kept->is_active && has_usable_store(f));
}

void fallback_stop(struct frontend *f)
{
    if (atomic_load(&f->fallback.is_probing))
        f->config.backend.cancel(f->config.backend.context, &f->fallback.probe);
}

void fallback_tick(struct frontend *f, uint64_t now_ns)
{
    struct fallback *s = &f->fallback;
    if (f->config.fallback_ns == 0)
        return;
    /* The time counts from the start of a probe, so a pause of this host alone is not an outage. */
    if (!atomic_load(&s->is_probing))
        s->confirmed_ns = now_ns;
    bool is_confirmed = probe(f);
    if (is_confirmed)
        s->confirmed_ns = now_ns;
    bool is_due = has_fallen_back(f) || now_ns >= s->confirmed_ns + f->config.fallback_ns;
    set_active(f, !is_confirmed && is_due && has_usable_store(f));
    if (!has_fallen_back(f))
        return;
    calls_restart_reads(f, awaits_cluster, now_ns, read_op_serve_later);
    calls_fail_changes(&f->calls, now_ns, GRACE_NS);
}
