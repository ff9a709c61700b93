#include <errno.h>

#include "base/cursor.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_overtaking.h"
#include "fs/apply/apply_space.h"

enum { SETATTR_KNOWN = (FS_SET_UNOPENED << 1) - 1 };

/* True when the mtime may be one that the file had before, with other data. */
static bool set_times(const struct apply *a, struct fs_attr *attr)
{
    uint32_t set = a->c->set;
    uint64_t before_ns = attr->mtime_ns;
    if (set & FS_SET_ATIME)
        attr->atime_ns = a->c->atime_ns;
    if (set & FS_SET_ATIME_NOW)
        attr->atime_ns = a->time_ns;
    if (set & (FS_SET_MTIME_NOW | FS_SET_SIZE))
        attr->mtime_ns = a->time_ns;
    bool is_chosen = (set & FS_SET_MTIME) && !(set & FS_SET_MTIME_NOW);
    if (is_chosen)
        attr->mtime_ns = a->c->mtime_ns;
    bool is_set_back = (set & (FS_SET_MTIME_NOW | FS_SET_SIZE)) && attr->mtime_ns <= before_ns;
    return is_chosen || is_set_back;
}

/* The kernel clears suid and sgid with a chmod of its own, for any user who writes to the file. */
static bool only_clears_set_ids(const struct fs_command *c, uint32_t mode)
{
    uint32_t clearable = mode & (S_ISUID | S_ISGID);
    return c->set == (FS_SET_MODE | FS_SET_AS_OWNER) && !((c->mode ^ mode) & 07777 & ~clearable);
}

int apply_setattr(struct apply *a)
{
    uint32_t set = a->c->set;
    struct inode inode;
    if (set & ~(uint32_t)SETATTR_KNOWN)
        return EINVAL;
    int rc = apply_inode(a, a->c->ino, &inode);
    if (rc)
        return rc;
    const struct fs_attr before = inode.attr;
    if ((set & FS_SET_AS_OWNER) && a->c->uid != before.uid &&
        !only_clears_set_ids(a->c, before.mode))
        return EPERM;
    uint64_t growth = 0;
    rc = set & FS_SET_MODE ? apply_acl_chmod_growth(a, &inode, &growth) : 0;
    if (rc == 0)
        rc = set & FS_SET_SIZE ? apply_size(a, &inode, a->c->size, growth)
                               : apply_check_space(a, growth);
    if (rc)
        return rc;
    if (set & FS_SET_MODE) {
        inode.attr.mode = (inode.attr.mode & S_IFMT) | (a->c->mode & 07777);
        rc = apply_acl_chmod(a, &inode);
        if (rc)
            return rc;
    }
    bool kill_priv = set & (FS_SET_UID | FS_SET_GID | FS_SET_KILL_PRIV);
    if (!inode_is_dir(&inode) && (kill_priv || (set & FS_SET_SIZE))) {
        rc = apply_drop_privileges(a, &inode, kill_priv);
        if (rc)
            return rc;
    }
    if (set & FS_SET_UID)
        inode.attr.uid = a->c->set_uid;
    if (set & FS_SET_GID)
        inode.attr.gid = a->c->set_gid;
    if (((inode.attr.mode ^ before.mode) & ALLPERMS) || inode.attr.uid != before.uid ||
        inode.attr.gid != before.gid)
        apply_emit(a, (struct fs_change){.kind = FS_RIGHTS_SET, .ino = before.ino});
    if (set_times(a, &inode.attr))
        apply_emit_mtime(a, &inode.attr);
    if (set & FS_SET_SIZE)
        apply_note_data(a, &inode);
    apply_note_attributes(a, &inode);
    /* Also when nothing is set: chown(-1, -1) changes the ctime. */
    rc = apply_put_changed(a, &inode);
    a->outcome->attr = inode.attr;
    return rc;
}

/* A read is no change, as on a local disk: the ctime stays, and so does the author. A file that was
 * written since the read keeps its atime: one after that mtime would say that the new bytes were
 * read, too ("no new mail"). */
int apply_read(struct apply *a)
{
    struct cursor reads = cursor_of(a->c->inos, (size_t)a->c->ino_count * 8);
    for (uint32_t i = 0; i < a->c->ino_count / 2; i++) {
        struct inode inode;
        uint64_t ino = cursor_u64(&reads), mtime_ns = cursor_u64(&reads);
        int rc = inode_get(a->s, ino, &inode);
        if (rc == -ENOENT)
            continue;
        struct host_term *term = NULL; /* another host's is not disturbed for a time */
        uint64_t dir;
        if (rc == 0)
            rc = claims_of(a->s, &inode, &term, &dir);
        if (term && term->node != a->author)
            continue;
        if (rc == 0 && inode.attr.mtime_ns == mtime_ns &&
            fs_attr_atime_is_due(&inode.attr, a->time_ns)) {
            inode.attr.atime_ns = a->time_ns;
            rc = inode_put(a->s, &inode);
        }
        if (rc)
            return rc;
    }
    return 0;
}
