#include <errno.h>

#include "base/assert.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_overtaking.h"
#include "fs/store/orphans/orphan.h"
#include "fs/store/orphans/holds.h"
#include "migrate/old_rules.h"

/* A host may have write-behind changes to its claimed inodes that are not in the log yet. */
static int check_claim(struct apply *a, struct inode *inode)
{
    struct host_term *term;
    uint64_t dir;
    int rc = claims_of(a->s, inode, &term, &dir);
    if (rc)
        return rc;
    if (!term && inode_is_dir(inode))
        inode->claim = 0; /* its generation has ended */
    if (a->term)
        return term && term->number == a->term ? 0 : ERESTART;
    if (!term || term->node == a->author)
        return 0;
    claims_want(a->s->claims, term, dir);
    a->outcome->from = term->number;
    return ERESTART;
}

int apply_inode(struct apply *a, uint64_t ino, struct inode *inode)
{
    int rc = inode_get(a->s, ino, inode);
    if (rc)
        return rc == -ENOENT ? ESTALE : rc;
    return check_claim(a, inode);
}

int apply_dir(struct apply *a, uint64_t ino, struct inode *inode)
{
    int rc = apply_inode(a, ino, inode);
    if (rc)
        return rc;
    if (!inode_is_dir(inode))
        return ENOTDIR;
    return inode->attr.nlink == 0 ? ENOENT : 0;
}

int apply_name(struct dirent_name *n, uint64_t parent, const char *name, uint32_t size)
{
    *n = (struct dirent_name){.parent = parent, .name = name, .size = size};
    if (size > FILE_NAME_MAX)
        return ENAMETOOLONG;
    bool is_dot = size == 1 && name[0] == '.';
    bool is_dot_dot = size == 2 && name[0] == '.' && name[1] == '.';
    return is_dot || is_dot_dot ? EINVAL : 0;
}

int apply_find(struct apply *a, const struct dirent_name *n, struct dirent *d)
{
    int rc = dirent_get(a->s, a->s->txn, n, d);
    return rc == -ENOENT ? ENOENT : rc;
}

int apply_may_take(const struct apply *a, const struct inode *dir, const struct inode *inode)
{
    uint32_t uid = a->c->uid;
    bool is_kept = (dir->attr.mode & S_ISVTX) && uid != 0;
    return is_kept && uid != dir->attr.uid && uid != inode->attr.uid ? ESTALE : 0;
}

void apply_named_in(const struct apply *a, struct inode *inode, uint64_t dir, bool is_only)
{
    if (!old_rule_applies(a->s->membership.level, OLD_NO_FILE_PARENT))
        inode->parent = is_only || inode->parent == dir ? dir : 0;
    if (inode->parent == 0) /* the claimer must know where the file can lose a name */
        inode->claim = 0;
}

int apply_absent(struct apply *a, const struct dirent_name *n)
{
    struct dirent d;
    int rc = dirent_get(a->s, a->s->txn, n, &d);
    if (rc == -ENOENT)
        return 0;
    return rc ? rc : EEXIST;
}

int apply_put_changed(struct apply *a, struct inode *inode)
{
    inode->attr.ctime_ns = a->time_ns;
    inode->slot = a->slot;
    inode->author = a->author;
    (void)claims_rejoin(a->s->claims, inode);
    int rc = inode_put(a->s, inode);
    return rc || inode->attr.nlink > 0 ? rc : hold_on_changed(a->s, inode);
}

int apply_put_modified(struct apply *a, struct inode *inode)
{
    /* The clock went back, or a later mtime was set, so the file may have had this mtime before. */
    if (a->time_ns <= inode->attr.mtime_ns)
        apply_emit_mtime(a, &inode->attr);
    inode->attr.mtime_ns = a->time_ns;
    apply_note_data(a, inode);
    return apply_put_changed(a, inode);
}

void apply_emit(struct apply *a, struct fs_change change)
{
    if (!a->on_change)
        return;
    change.slot = a->slot;
    change.author = a->author;
    a->on_change(a->context, &change);
}

static struct fs_change gone(const struct dirent_name *n, uint64_t ino)
{
    return (struct fs_change){.kind = FS_ENTRY_GONE,
                              .ino = ino,
                              .parent = n->parent,
                              .name = n->name,
                              .name_size = (uint32_t)n->size};
}

void apply_emit_orphaned(struct apply *a, uint64_t ino, bool is_adopted)
{
    apply_emit(a, (struct fs_change){.kind = is_adopted ? FS_ADOPTED : FS_ORPHANED, .ino = ino});
}

void apply_emit_gone(struct apply *a, const struct dirent_name *n, uint64_t ino, bool is_deleted)
{
    struct fs_change change = gone(n, ino);
    change.is_deleted = is_deleted;
    apply_emit(a, change);
}

void apply_emit_moved(struct apply *a, const struct dirent_name *n, const struct inode *inode,
                      uint64_t new_parent)
{
    struct fs_change change = gone(n, inode->attr.ino);
    change.is_renamed_dir = inode_is_dir(inode);
    change.is_moved_dir = change.is_renamed_dir && new_parent != n->parent;
    apply_emit(a, change);
}

void apply_emit_mtime(struct apply *a, const struct fs_attr *attr)
{
    apply_emit(a, (struct fs_change){.kind = FS_MTIME_SET, .ino = attr->ino, .attr = *attr});
}

void apply_emit_data(struct apply *a, const struct fs_attr *attr, uint64_t offset, uint64_t size)
{
    struct fs_change change = {
        .kind = FS_DATA, .ino = attr->ino, .offset = offset, .size = size, .attr = *attr};
    change.is_shrink = a->c->op != FS_FALLOCATE && offset + size > attr->size;
    if (size)
        apply_emit(a, change);
}

int apply_unlinked(struct apply *a, struct inode *inode)
{
    /* A directory loses its name and its own "." together. */
    ASSERT(inode->attr.nlink > 0);
    inode->attr.nlink = inode_is_dir(inode) ? 0 : inode->attr.nlink - 1;
    int rc = apply_put_changed(a, inode);
    if (rc || inode->attr.nlink > 0)
        return rc;
    rc = orphan_add(a->s, inode);
    if (rc == 0)
        apply_emit_orphaned(a, inode->attr.ino, false);
    return rc;
}
