#include "fs/fuse/session/overdue.h"

#include "fs/fuse/frontend_call.h"
#include "fs/fuse/session/outage.h"

static bool is_candidate(const struct call *c)
{
    return c->awaits_cluster && c->u.read.overdue != OVERDUE_WAITS;
}

/* While there is a quorum, a long wait for file data is not interrupted to examine its caller. */
static bool is_due(const struct call *c, uint64_t now_ns)
{
    return is_candidate(c) &&
           (has_outage_of(c->frontend, OVERDUE_NS, now_ns) ||
            (c->u.read.overdue != OVERDUE_STALE_FOR_INIT && now_ns >= c->since_ns + OVERDUE_NS));
}

static bool has_candidate(struct call_lists *l)
{
    LOCK_UNTIL_RETURN(l);
    for (const struct call *c = l->waiting; c; c = c->next)
        if (is_candidate(c))
            return true;
    return false;
}

void overdue_tick(struct frontend *f, uint64_t now_ns)
{
    if (!has_candidate(&f->calls))
        return;
    (void)outage_probe(f, now_ns);
    calls_restart_reads(f, is_due, now_ns, read_op_serve_overdue);
}
