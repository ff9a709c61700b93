#include "fs/apply/apply_bar.h"

#include <errno.h>

#include "fs/lost_locks.h"

/* Returns -ENOENT unless @ino is a regular file with a name. */
static int get_named_file(const struct apply *a, uint64_t ino, struct inode *inode)
{
    int rc = inode_get(a->s, ino, inode);
    return rc == 0 && (!inode_is_file(inode) || inode->attr.nlink == 0) ? -ENOENT : rc;
}

/* FS_CREATE is checked only with O_TRUNC. */
static bool changes_data(const struct fs_command *c, uint64_t size)
{
    if (c->op == FS_SETATTR)
        return (c->set & FS_SET_SIZE) && (c->size > 0 || size > 0);
    if (c->op == FS_CREATE)
        return size > 0;
    return c->op == FS_WRITE || c->op == FS_FALLOCATE || c->op == FS_COPY ||
           c->op == FS_SNAPSHOT_COPY;
}

static bool refuses(enum lock_bar bar, const struct fs_command *c, uint64_t size, bool removes_name)
{
    switch (bar) {
    case LOCK_BAR_UNRELEASED:
        return size > 0 || removes_name || changes_data(c, size);
    case LOCK_BAR_SUCCESSOR:
        return removes_name || changes_data(c, size);
    case LOCK_BAR_IDLE:
        return c->through && changes_data(c, size);
    case LOCK_BAR_NONE:
        break;
    }
    return false;
}

int apply_check_bar(const struct apply *a, uint64_t ino, const struct lock_table *t,
                    bool removes_name)
{
    const struct fs_command *c = a->c;
    struct inode inode;
    enum lock_bar bar = lost_locks_find_bar(t, a->author, c->has_service ? &c->service : nullptr);
    if (bar == LOCK_BAR_NONE)
        return 0;
    int rc = get_named_file(a, ino, &inode);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (!refuses(bar, c, inode.attr.size, removes_name))
        return 0;
    if (c->has_service && !a->s->over) {
        a->outcome->verdict = APPLY_BARRED;
        a->outcome->from = ino;
    }
    return EIO;
}

int apply_prune_bars(const struct apply *a, uint64_t ino, struct lock_table *t)
{
    struct inode inode;
    int rc = lost_locks_have_bar(t) ? get_named_file(a, ino, &inode) : 0;
    if (rc == -ENOENT)
        lost_locks_lift_bars(t, 0);
    return rc == -ENOENT ? 0 : rc;
}
