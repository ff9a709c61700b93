#include "node/members/root_owner.h"

#include <unistd.h>

static bool is_as_made(struct host *h)
{
    struct store_reader *reader;
    struct fs_attr root;
    if (store_look(h->store, &reader) < 0)
        return false;
    bool is_new = store_getattr(reader, FS_ROOT_INO, &root) == 0 && root.ctime_ns == root.btime_ns;
    store_look_end(reader);
    return is_new;
}

static void look(struct root_owner *r)
{
    struct host *h = r->host;
    bool was_due = atomic_load(&r->is_due);
    atomic_store(&r->is_due, geteuid() != 0 && !h->config.has_joined && is_as_made(h));
    if (was_due && !atomic_load(&r->is_due))
        host_wake(h); /* for the reads that waited */
}

static void on_given(void *context, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* after a failure it is due again */
    struct root_owner *r = context;
    r->is_giving = false;
    look(r);
}

void root_owner_tick(void *root_owner)
{
    struct root_owner *r = root_owner;
    struct host *h = r->host;
    look(r);
    if (!atomic_load(&r->is_due) || r->is_giving || !h->driver || h->stop_phase != STOP_NOT)
        return;
    r->is_giving = true;
    struct fs_command c = {.op = FS_SETATTR,
                           .ino = FS_ROOT_INO,
                           .set = FS_SET_UID | FS_SET_GID,
                           .set_uid = geteuid(),
                           .set_gid = getegid()};
    host_submit(h, &c, on_given, r);
}
