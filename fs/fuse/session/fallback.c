#include "fs/fuse/session/fallback.h"

#include "base/escape.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/session/outage.h"
#include "fs/fuse/stale_read.h"

/* An fsync that needs no other host has this long to succeed. */
#define GRACE_NS (100 * NS_PER_MS)

/* A quarantined store cannot be read. */
static bool has_usable_store(const struct frontend *f)
{
    struct store_reader *reader;
    if (!stale_read_is_monotonic(f) || store_look(f->config.store, &reader) < 0)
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
                  "outdated until this host has a quorum; see %s\"",
                  store_applied(f->config.store), ESCAPED_IN_QUOTES(COMMAND("status")));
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
    set_active(f, kept && kept->is_active && has_usable_store(f));
}

void fallback_tick(struct frontend *f, uint64_t now_ns)
{
    if (f->config.fallback_ns == 0)
        return;
    bool has_lease = outage_probe(f, now_ns);
    bool is_confirmed = outage_take_reply(f) || has_lease;
    bool is_due = has_fallen_back(f) || has_outage_of(f, f->config.fallback_ns, now_ns);
    set_active(f, !is_confirmed && is_due && has_usable_store(f));
    if (!has_fallen_back(f))
        return;
    calls_restart_reads(f, awaits_cluster, now_ns, read_op_serve_later);
    calls_fail_changes(&f->calls, now_ns, GRACE_NS);
}
