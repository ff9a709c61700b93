#include <errno.h>
#include <linux/fs.h>

#include "base/assert.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_quota.h"
#include "fs/apply/apply_space.h"
#include "fs/store/space.h"
#include "migrate/old_rules.h"

/* One end of a rename: a name, and what it stands for. */
struct end {
    struct dirent_name name;
    struct dirent dirent;
    struct inode inode;
    bool exists;
};

struct rename {
    struct end old, new;
    bool is_exchange;
    bool leaves_whiteout; /* a character device 0/0 in the old place: overlayfs shows no file there
                           */
    uint64_t whiteout_quota;
};

static int find_end(struct apply *a, struct end *e, uint64_t parent, const char *name,
                    uint32_t size)
{
    struct inode dir;
    int rc = apply_name(&e->name, parent, name, size);
    if (rc == 0)
        rc = apply_dir(a, parent, &dir);
    if (rc == 0)
        rc = apply_find(a, &e->name, &e->dirent);
    e->exists = rc == 0;
    if (rc == 0)
        rc = apply_inode(a, e->dirent.ino, &e->inode);
    return rc ? rc : apply_may_take(a, &dir, &e->inode);
}

/* EBUSY: @ino is @dir or above it. The tree has no more directories than inodes: the walk ends. */
static int check_not_above(struct apply *a, uint64_t ino, uint64_t dir)
{
    for (uint64_t depth = 0; depth <= a->s->meta.inodes; depth++) {
        if (dir == ino)
            return EBUSY;
        if (dir == FS_ROOT_INO)
            return 0;
        struct inode inode;
        int rc = apply_inode(a, dir, &inode);
        if (rc)
            return rc;
        dir = inode.parent;
    }
    return -EIO; /* a cycle: the store contradicts itself */
}

/* As Linux does: neither end may lie above the other's directory. */
static int check_tree(struct apply *a, const struct rename *r)
{
    if (r->old.name.parent == r->new.name.parent)
        return 0;
    if (inode_is_dir(&r->old.inode)) {
        int rc = check_not_above(a, r->old.dirent.ino, r->new.name.parent);
        if (rc)
            return rc == EBUSY ? EINVAL : rc;
    }
    if (r->new.exists && inode_is_dir(&r->new.inode)) {
        int rc = check_not_above(a, r->new.dirent.ino, r->old.name.parent);
        if (rc == EBUSY)
            return r->is_exchange ? EINVAL : ENOTEMPTY;
        return rc;
    }
    return 0;
}

static int check_target(struct apply *a, const struct rename *r)
{
    if (!r->new.exists || r->is_exchange)
        return 0;
    bool old_is_dir = inode_is_dir(&r->old.inode), new_is_dir = inode_is_dir(&r->new.inode);
    if (old_is_dir && !new_is_dir)
        return ENOTDIR;
    if (!old_is_dir && new_is_dir)
        return EISDIR;
    if (!new_is_dir)
        return 0;
    int rc = dirent_check_empty(a->s, a->s->txn, r->new.dirent.ino);
    return rc == -ENOTEMPTY ? ENOTEMPTY : rc;
}

/* A new name that is longer than the old one takes more, and a snapshot may keep both. */
static int check_room(const struct apply *a, const struct rename *r)
{
    bool keeps_old = r->leaves_whiteout || r->is_exchange;
    uint64_t before = keeps_old ? 0 : space_of_name(r->old.name.size);
    uint64_t after = r->new.exists ? 0 : space_of_name(r->new.name.size);
    after += r->leaves_whiteout ? SPACE_INODE : 0;
    int rc = dirent_add_growth(a->s, &r->old.name, &after);
    if (rc == 0)
        rc = dirent_add_growth(a->s, &r->new.name, &after);
    return rc ? rc : apply_check_space(a, after > before ? after - before : 0);
}

/* Also sets the quotas of the moved inode and of the whiteout. */
static int check_quota(struct apply *a, struct rename *r)
{
    struct inode dir, whiteout = {.quota = 0};
    int rc = apply_quota_check_move(a, &r->old.inode, r->old.name.parent, r->new.name.parent,
                                    !r->is_exchange && !r->leaves_whiteout);
    if (rc || !r->leaves_whiteout)
        return rc;
    rc = inode_get(a->s, r->old.name.parent, &dir);
    if (rc == 0)
        rc = apply_quota_check_new(a, &dir, &whiteout, 0);
    r->whiteout_quota = whiteout.quota;
    return rc;
}

/* Both ends, checked in the order in which Linux does. */
static int prepare(struct apply *a, struct rename *r)
{
    uint32_t flags = a->c->flags;
    bool may_leave_whiteout = !old_rule_applies(a->s->membership.level, OLD_NO_WHITEOUT);
    if (flags & ~(uint32_t)(RENAME_NOREPLACE | RENAME_EXCHANGE |
                            (may_leave_whiteout ? RENAME_WHITEOUT : 0)))
        return EINVAL;
    if ((flags & RENAME_EXCHANGE) && (flags & (RENAME_NOREPLACE | RENAME_WHITEOUT)))
        return EINVAL;
    r->is_exchange = flags & RENAME_EXCHANGE;
    r->leaves_whiteout = flags & RENAME_WHITEOUT;

    int rc = find_end(a, &r->old, a->c->parent, a->c->name, a->c->name_size);
    if (rc)
        return rc;
    rc = find_end(a, &r->new, a->c->new_parent, a->c->new_name, a->c->new_name_size);
    if (rc == ENOENT && !r->new.exists && !r->is_exchange) {
        struct inode dir;
        rc = apply_dir(a, a->c->new_parent, &dir); /* ENOENT may have meant a removed directory */
    }
    if (rc)
        return rc;
    if (r->new.exists && (flags & RENAME_NOREPLACE))
        return EEXIST;
    return check_tree(a, r);
}

/* A directory's ".." counts as a name of its parent. */
static int move_parent_link(struct apply *a, uint64_t from, uint64_t to)
{
    struct inode inode;
    int rc = inode_get(a->s, from, &inode);
    if (rc)
        return rc;
    inode.attr.nlink--;
    rc = inode_put(a->s, &inode);
    if (rc)
        return rc;
    if (to == 0)
        return 0;
    rc = inode_get(a->s, to, &inode);
    if (rc)
        return rc;
    inode.attr.nlink++;
    return inode_put(a->s, &inode);
}

/* @e's object now lies in @parent. */
static int move_object(struct apply *a, struct end *e, uint64_t parent)
{
    int rc = 0;
    if (inode_is_dir(&e->inode) && e->name.parent != parent) {
        e->inode.parent = parent;
        rc = move_parent_link(a, e->name.parent, parent);
    }
    if (!inode_is_dir(&e->inode))
        apply_named_in(a, &e->inode, parent, e->inode.attr.nlink == 1);
    if (rc == 0)
        rc = apply_put_changed(a, &e->inode);
    return rc ? rc : apply_quota_adopt(a, e->inode.attr.ino, parent);
}

static int touch_dir(struct apply *a, uint64_t ino)
{
    struct inode inode;
    int rc = inode_get(a->s, ino, &inode);
    return rc ? rc : apply_put_modified(a, &inode);
}

static int exchange(struct apply *a, struct rename *r)
{
    int rc =
        dirent_replace(a->s, &r->old.name, &r->old.dirent, r->new.dirent.ino, r->new.dirent.mode);
    if (rc == 0)
        rc = dirent_replace(a->s, &r->new.name, &r->new.dirent, r->old.dirent.ino,
                            r->old.dirent.mode);
    if (rc == 0)
        rc = move_object(a, &r->old, r->new.name.parent);
    if (rc == 0)
        rc = move_object(a, &r->new, r->old.name.parent);
    return rc;
}

/* In the place of @e, which is being moved. */
static int put_whiteout(struct apply *a, const struct end *e, uint64_t quota)
{
    struct inode parent;
    int rc = inode_get(a->s, e->name.parent, &parent);
    if (rc)
        return rc;
    struct inode whiteout = apply_new_inode(a, &parent, S_IFCHR);
    whiteout.data = a->s->meta.next_ino;
    whiteout.quota = quota;
    apply_named_in(a, &whiteout, e->name.parent, true);
    rc = inode_add(a->s, &whiteout);
    return rc ? rc
              : dirent_replace(a->s, &e->name, &e->dirent, whiteout.attr.ino, whiteout.attr.mode);
}

/* An entry that readdir has given must not come again, or a loop of readdir and rename never ends.
 * Within one directory the entry keeps its place. If it replaces another, it takes that one's
 * place, which was there all the time (each such rename leaves one entry fewer). */
static int move_name(struct apply *a, const struct rename *r)
{
    if (!r->new.exists && !r->leaves_whiteout && r->new.name.parent == r->old.name.parent)
        return dirent_rename(a->s, &r->old.name, &r->old.dirent, &r->new.name);
    int rc = r->leaves_whiteout ? put_whiteout(a, &r->old, r->whiteout_quota)
                                : dirent_remove(a->s, &r->old.name, &r->old.dirent);
    if (rc)
        return rc;
    if (!r->new.exists)
        return dirent_add(a->s, &r->new.name, r->old.dirent.ino, r->old.dirent.mode);
    return dirent_replace(a->s, &r->new.name, &r->new.dirent, r->old.dirent.ino,
                          r->old.dirent.mode);
}

static int replace(struct apply *a, struct rename *r)
{
    int rc = move_name(a, r);
    if (rc == 0 && r->new.exists && inode_is_dir(&r->new.inode))
        rc = move_parent_link(a, r->new.name.parent, 0);
    return rc ? rc : move_object(a, &r->old, r->new.name.parent);
}

static int touch_dirs(struct apply *a, const struct rename *r)
{
    int rc = touch_dir(a, r->old.name.parent);
    if (rc == 0 && r->new.name.parent != r->old.name.parent)
        rc = touch_dir(a, r->new.name.parent);
    return rc;
}

int apply_rename(struct apply *a)
{
    struct rename r = {.is_exchange = false};
    int rc = prepare(a, &r);
    if (rc)
        return rc;
    a->outcome->attr = r.old.inode.attr;
    if (r.new.exists && r.new.dirent.ino == r.old.dirent.ino)
        return 0; /* two names of one file: POSIX wants nothing done */
    rc = check_target(a, &r);
    if (rc == 0)
        rc = check_room(a, &r);
    if (rc == 0)
        rc = check_quota(a, &r);
    if (rc)
        return rc;

    rc = r.is_exchange ? exchange(a, &r) : replace(a, &r);
    if (rc == 0)
        rc = touch_dirs(a, &r);
    if (rc)
        return rc;
    a->outcome->attr = r.old.inode.attr;
    apply_event_rename(a, &r.old.dirent, r.new.exists ? &r.new.dirent : NULL);
    apply_emit_moved(a, &r.old.name, &r.old.inode, r.new.name.parent);
    if (r.is_exchange)
        apply_emit_moved(a, &r.new.name, &r.new.inode, r.old.name.parent);
    else if (r.new.exists)
        apply_emit_gone(a, &r.new.name, r.new.dirent.ino, false);
    return r.new.exists && !r.is_exchange ? apply_unlinked(a, &r.new.inode) : 0;
}
