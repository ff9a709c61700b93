#include "fs/touched.h"

#include <fcntl.h>

#include "base/limits.h"
#include "migrate/old_formats.h"

/* A name that is too long is omitted, because apply rejects the command. */
static void add_name(struct touched *t, int index, uint64_t parent, const char *name, uint32_t size,
                     bool is_hidden)
{
    t->inos[index] = parent;
    if (size <= FILE_NAME_MAX)
        t->names[index] = (struct touched_name){parent, name, size, is_hidden};
}

struct touched touched_by(const struct fs_command *c)
{
    struct touched t = {.makes = false};
    switch (c->op) {
    case FS_CREATE: /* an existing file is opened, and may be truncated */
        add_name(&t, 0, c->parent, c->name, c->name_size, c->flags & O_TRUNC);
        t.makes = true;
        return t;
    case FS_MKDIR:
    case FS_MKNOD:
    case FS_SYMLINK:
        add_name(&t, 0, c->parent, c->name, c->name_size, false);
        t.makes = true;
        return t;
    case FS_TMPFILE:
        t.makes = true;
        return t;
    case FS_LINK:
        add_name(&t, 0, c->parent, c->name, c->name_size, false);
        t.inos[2] = c->ino;
        return t;
    case FS_UNLINK:
    case FS_RMDIR:
        add_name(&t, 0, c->parent, c->name, c->name_size, true);
        return t;
    case FS_RENAME: /* ".." of a moved directory is part of that directory's inode */
        add_name(&t, 0, c->parent, c->name, c->name_size, true);
        add_name(&t, 1, c->new_parent, c->new_name, c->new_name_size, true);
        return t;
    case FS_SETATTR:
        t.inos[0] = c->ino;
        t.given = c->set & (FS_SET_UID | FS_SET_GID) ? c->ino : 0;
        t.masked = c->set & FS_SET_MODE ? c->ino : 0;
        t.mode = c->mode;
        t.drops_setuid = c->set & FS_SET_KILL_PRIV;
        return t;
    case FS_SET_ACL:
        t.inos[0] = t.given = c->ino;
        return t;
    case FS_WRITE:
    case FS_FALLOCATE:
    case FS_COPY:
    case FS_SNAPSHOT_COPY:
        t.inos[0] = c->ino;
        t.drops_setuid = c->op == FS_FALLOCATE ? c->uid != 0 : c->flags & FS_WRITE_KILL_PRIV;
        return t;
    case FS_SETXATTR:
    case FS_REMOVEXATTR:
        t.inos[0] = c->ino;
        return t;
    case FS_CLAIM: /* from this slot on, write-behind changes there precede their slots */
        t.inos[0] = t.claimed = c->ino;
        return t;
    case FS_RAISE_LEVEL: /* may date the root directory (migrate/store/old_rise.h) */
        t.inos[0] = old_format_has(c->level, PART_ROOT_TIMES) ? FS_ROOT_INO : 0;
        return t;
    case FS_FORGET: /* affects only inodes that no kernel references */
        t.is_barrier = c->ino_count == 0 && !fs_command_asks_sync(c);
        return t;
    case FS_READ: /* changes only atimes, which may be stale anyway */
    case FS_REAP:
    case FS_HOLD:
    case FS_SESSION_OPEN:
    case FS_SET_CAPACITY:
    case FS_VERIFY:
    case FS_INVITE:
    case FS_REINVITE:
    case FS_UNINVITE:
    case FS_ADD_TOKEN:
    case FS_SET_KEYS:
    case FS_JOIN:
    case FS_PROMOTE:
    case FS_REPLACE:
    case FS_REMOVE:
    case FS_SET_ADDRESS:
    case FS_LOCK: /* lock queries always use a read index */
    case FS_UNLOCK:
    case FS_LOCK_LEAVE:
    case FS_LOCK_DROP:
    case FS_LOCK_CANCEL:
    case FS_LOCK_BREAK:
    case FS_LOCK_STANDS:
    case FS_QUOTA_SET: /* usage is read after a read index */
    case FS_QUOTA_REMOVE:
    case FS_QUOTA_SCAN:
    case FS_QUOTA_OWNER:
    case FS_QUOTA_BAR:
    case FS_QUOTA_UNBAR:
    case FS_CLOSE:
    case FS_FOLLOW_CLOCKS:
    case FS_AHEAD: /* only the claimer may read these files, and it has the change */
    case FS_YIELD:
    case FS_SKIP:
    case FS_WORK_AHEAD:
    case FS_RECORD_LOSS:
    case FS_ACKNOWLEDGE_LOSSES:
    case FS_SNAPSHOT_KEEP:
    case FS_SNAPSHOT_BACKED_UP:
    case FS_SNAPSHOT_PIN:
    case FS_JOB:
    case FS_SNAPSHOT_SCHEDULE:
    case FS_UNFENCE:
    case FS_FENCE_END:
    case FS_MOUNTED:
    case FS_SET_LOCK_TIMEOUT:
    case FS_SET_STALE_ACCESS:
        return t;
    case FS_RECLAIM: /* no host with a session holds the files that it frees */
    case FS_SNAPSHOT:
    case FS_SNAPSHOT_DELETE:
    case FS_SNAPSHOT_EXPIRE:
    case FS_SNAPSHOT_ACCESS:
        t.inos[0] = TOUCHED_SNAPSHOTS;
        return t;
    case FS_SESSION_EXPIRE:
    case FS_FENCE:
    case FS_RETURN:
        t.expired = fs_command_expires(c);
        return t;
    case FS_WANT:
        t.recalled = c->term;
        t.wanted = c->parent;
        return t;
    case FS_END:
        t.ended = c->term;
        return t;
    }
    return t;
}
