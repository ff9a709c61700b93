#include "fs/fuse/stale_read.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/frontend_reply.h"

#define READERS_NS (600 * NS_PER_S)

bool stale_read_is_possible(const struct frontend *f)
{
    struct membership m;
    store_membership(f->config.store, &m);
    if (m.version == 0 || store_applied(f->config.store) == 0)
        return false;
    uint32_t index = membership_seat(&m, f->config.node_id);
    if (index >= MEMBERS_MAX)
        return true;
    const struct fences *own = &m.members[index].fences;
    return !own->is_host_fenced && (!own->needs_mount || atomic_load(&f->fencing.is_new_mount));
}

bool stale_read_is_monotonic(const struct frontend *f)
{
    const struct takeover_fallback *kept = f->config.kept_fallback;
    return stale_read_is_possible(f) && !(kept && store_applied(f->config.store) < kept->min_slot);
}

void stale_read_note(struct frontend *f)
{
    atomic_store(&f->stale_readers_until_ns, clock_now_ns() + READERS_NS);
}

bool frontend_has_stale_readers(const struct frontend *f)
{
    return clock_now_ns() < atomic_load(&f->stale_readers_until_ns);
}

/* Another host may have taken the descriptor's lock. O_RSYNC includes O_DSYNC. */
static bool needs_current_data(const struct frontend *f, const struct read_op *op)
{
    if (op->needs_quorum || (op->open_flags & O_DSYNC))
        return true;
    return op->through && (handle_is_synced(op->through) ||
                           locked_look(f->locked, op->ino, op->through).is_locked);
}

/* Returns zeros if the file does not exist. */
static struct fs_attr target_of(const struct read_op *op, struct store_reader *reader)
{
    struct fs_attr attr;
    int rc = read_op_is_lookup(op) ? store_lookup(reader, op->ino, op->name, op->name_size, &attr)
                                   : store_getattr(reader, op->ino, &attr);
    return rc < 0 ? (struct fs_attr){0} : attr;
}

/* A program that read the state before its own completed write could later write that state back.
 * The attributes of a directory are exempt, because paths to unchanged files lead through it. */
static bool may_miss_own_change(const struct read_op *op, const struct look *view)
{
    if (!write_buffer_read_has_confirmed(view->both))
        return false;
    struct fs_attr stored = target_of(op, view->store), buffered = target_of(op, view->both);
    if (stored.ino != buffered.ino)
        return true;
    return stored.slot != buffered.slot && (!S_ISDIR(stored.mode) || op->through);
}

bool stale_read_refuses(const struct read_op *op, struct store_reader *store)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    struct look view;
    if (needs_current_data(f, op) || look_from(&view, store, f->config.layer) < 0)
        return true;
    bool refuses = !op->node && may_miss_own_change(op, &view);
    look_from_end(&view);
    return refuses;
}

bool stale_read_would_spread(const struct read_op *op, struct store_reader *store)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    if (!op->has_attributes || op->node)
        return false;
    const struct fs_attr attr = target_of(op, store);
    if (!S_ISREG(attr.mode))
        return false;
    LOCK_UNTIL_RETURN(&f->calls);
    for (const struct call *c = f->calls.waiting; c; c = c->next)
        if (c->awaits_cluster && c->u.read.is_for_read && c->u.read.ino == attr.ino)
            return true;
    return false;
}
