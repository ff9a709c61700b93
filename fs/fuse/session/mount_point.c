#include "fs/fuse/session/mount_point.h"

#include "fs/fuse/frontend_call.h"

#define WAIT_NS (3 * NS_PER_S)

static bool is_due(const struct call *c, uint64_t now_ns)
{
    return c->awaits_cluster && c->u.read.examines_mount && now_ns >= c->since_ns + WAIT_NS;
}

void mount_point_tick(struct frontend *f, uint64_t now_ns)
{
    calls_restart_reads(f, is_due, now_ns, read_op_serve_overdue);
}
