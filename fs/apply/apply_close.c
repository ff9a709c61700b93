/* Maintains the records of fs/store/read/writers.h. */
#include <errno.h>

#include "base/level.h"
#include "fs/apply/apply.h"
#include "fs/store/read/writers.h"

int apply_add_writer(const struct apply *a, uint64_t ino)
{
    struct store *s = a->s;
    struct node_set audience, writers;
    if (s->over) /* no outcome depends on the record */
        return 0;
    int rc = writers_get(s, s->txn, WRITERS_AUDIENCE, &audience);
    if (rc || audience.count == 0)
        return rc;
    rc = writers_get(s, s->txn, ino, &writers);
    return rc == 0 && node_set_add(&writers, a->author) ? writers_put(s, ino, &writers) : rc;
}

int apply_move_writer(const struct apply *a, uint64_t former, uint64_t node)
{
    struct node_set set;
    int rc = 0;
    for (uint64_t ino = WRITERS_AUDIENCE; rc == 0; ino++) {
        rc = writers_seek(a->s, a->s->txn, &ino, &set);
        if (rc == 0 && node_set_remove(&set, former)) {
            (void)node_set_add(&set, node);
            rc = writers_put(a->s, ino, &set);
        }
    }
    return rc == -ENOENT ? 0 : rc;
}

static int update_audience(const struct apply *a)
{
    struct node_set set;
    int rc = writers_get(a->s, a->s->txn, WRITERS_AUDIENCE, &set);
    if (rc)
        return rc;
    bool has_changed = false;
    for (uint32_t i = set.count; i-- > 0;)
        if (membership_seat(&a->s->membership, set.nodes[i]) == MEMBERS_MAX)
            has_changed |= node_set_remove(&set, set.nodes[i]);
    has_changed |= a->c->flags & FS_CLOSE_WANTED ? node_set_add(&set, a->author)
                                                 : node_set_remove(&set, a->author);
    return has_changed ? writers_put(a->s, WRITERS_AUDIENCE, &set) : 0;
}

/* The programs of an absent host may still be writing, so only that host can report their closes.
 */
static bool has_closed(const struct apply *a, uint64_t node)
{
    const struct membership *m = &a->s->membership;
    const struct session *session = session_find(a->s->sessions, node);
    return node == a->author || membership_seat(m, node) == MEMBERS_MAX ||
           (m->level < LEVEL_ABSENT_FILES && session && session->is_expired);
}

/* A file that has changed since the author examined it may be open again. The inode is only read,
 * so another host's claim is no obstacle. */
static int close_file(const struct apply *a, uint64_t ino)
{
    struct node_set set;
    struct inode inode;
    int rc = inode_get(a->s, ino, &inode);
    if (rc == -ENOENT)
        inode = (struct inode){0};
    else if (rc || inode.slot > a->c->slot)
        return rc;
    rc = writers_get(a->s, a->s->txn, ino, &set);
    uint32_t count = set.count;
    for (uint32_t i = count; i-- > 0;) {
        uint64_t node = set.nodes[i];
        if (has_closed(a, node) && node_set_remove(&set, node) && inode.attr.nlink > 0)
            apply_event_close(a, &inode.attr, node);
    }
    return set.count < count ? writers_put(a->s, ino, &set) : rc;
}

int apply_close(struct apply *a)
{
    struct cursor inos = cursor_of(a->c->inos, a->c->ino_count * sizeof(uint64_t));
    int rc = update_audience(a);
    while (rc == 0 && inos.left > 0) {
        uint64_t ino = cursor_u64(&inos);
        rc = ino == WRITERS_AUDIENCE ? 0 : close_file(a, ino);
    }
    return rc;
}
