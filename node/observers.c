#include "node/observers.h"

#include <errno.h>

#include "base/cursor.h"
#include "fs/touched.h"
#include "node/host/room.h"
#include "node/node.h"
#include "node/writebehind/writebehind.h"

enum { SMALL_FILE_BYTES = 64 * KIB };

static bool is_watched(void *node)
{
    const struct node *n = node;
    const struct frontend *f = n->host.mount.frontend;
    return watchers_are_active(&n->watchers) ||
           (f && (n->notifier.is_on || frontend_has_stale_readers(f)));
}

static bool is_cached(void *node, const struct fs_command *change)
{
    struct frontend *f = ((struct node *)node)->host.mount.frontend;
    return f && frontend_is_affected(f, change);
}

static bool is_answered(void *node, uint64_t slot, const struct fs_command *own)
{
    return writebehind_on_decided(((struct node *)node)->host.writebehind, slot, own);
}

static bool is_small(const struct fs_attr *attr)
{
    return attr->size <= SMALL_FILE_BYTES && attr->blocks <= SMALL_FILE_BYTES / 512;
}

/* A file that the store lacks was created by the latest slots. */
static bool is_small_inode(struct store_reader *reader, uint64_t ino)
{
    struct fs_attr attr;
    int rc = store_getattr(reader, ino, &attr);
    return rc == 0 ? is_small(&attr) : rc == -ESTALE;
}

static bool are_small_orphans(struct store_reader *reader, const struct fs_command *forget)
{
    struct cursor inos = cursor_of(forget->inos, forget->ino_count * sizeof(uint64_t));
    for (uint32_t i = 0; i < forget->ino_count; i++) {
        if (!is_small_inode(reader, cursor_u64(&inos)))
            return false;
    }
    return true;
}

static bool may_defer_name(const struct host *h, struct store_reader *reader,
                           const struct touched_name *name, bool is_own)
{
    struct fs_attr attr;
    if (!name->is_hidden)
        return true;
    int rc = store_lookup(reader, name->parent, name->name, name->size, &attr);
    if (rc)
        return rc == -ENOENT || rc == -ESTALE;
    return is_small(&attr) && (is_own || !inode_refs_holds(h->mount.inodes, attr.ino));
}

static bool may_defer(void *node, const struct fs_command *removal, bool is_own)
{
    const struct host *h = &((struct node *)node)->host;
    const struct touched touched = touched_by(removal);
    struct store_reader *reader;
    bool may_wait;
    if (store_look(h->store, &reader) < 0)
        return false;
    if (removal->op == FS_FORGET)
        may_wait = are_small_orphans(reader, removal);
    else if (touched.names[0].is_hidden)
        may_wait = may_defer_name(h, reader, &touched.names[0], is_own) &&
                   may_defer_name(h, reader, &touched.names[1], is_own);
    else
        may_wait = removal->op == FS_SETATTR && is_small_inode(reader, removal->ino);
    store_look_end(reader);
    return may_wait;
}

struct gathering_host observers_of(struct node *n)
{
    return (struct gathering_host){n, is_watched, is_cached, is_answered, may_defer};
}

/* Without a leader, the store serves stale reads, and may become the base of a recovery. */
static bool is_working(const struct host *h)
{
    const struct paxos_view *view = driver_view(h->driver);
    return view->leader != 0 && !view->needs_snapshot && h->stop_phase == STOP_NOT &&
           !room_is_paused(h);
}

void observers_tick(void *node)
{
    struct node *n = node;
    struct host *h = &n->host;
    if (!h->driver || !driver_is_gathering(h->driver))
        return;
    if (!is_working(h) || is_watched(n) || reads_need_store(&h->reads) ||
        writebehind_needs_store(h->writebehind) || clients_want_space(&h->clients) ||
        atomic_load(&n->chunk_server.awaits_store))
        driver_end_batch(h->driver);
}
