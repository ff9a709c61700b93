#include <errno.h>
#include <linux/xattr.h>

#include "base/cursor.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_space.h"
#include "fs/store/records/record.h"
#include "fs/store/space.h"
#include "fs/store/xattr.h"
#include "migrate/old_rules.h"

static const char capability[] = "security.capability";

static bool is_in_group(const struct fs_command *c, uint32_t gid)
{
    struct cursor groups = cursor_of(c->groups, (size_t)c->group_count * 4);
    for (uint32_t i = 0; i < c->group_count; i++) {
        uint32_t group = cursor_u32(&groups);
        if (group == gid || group == FS_GROUP_ANY)
            return true;
    }
    return c->gid == gid;
}

/* Without group execute, sgid marks mandatory locking, and stays if the caller is in the group. */
static bool loses_sgid(const struct apply *a, const struct inode *inode)
{
    bool checks_group = !old_rule_applies(a->s->membership.level, OLD_SETGID_NEEDS_EXECUTE);
    return (inode->attr.mode & S_IXGRP) || (checks_group && !is_in_group(a->c, inode->attr.gid));
}

int apply_drop_privileges(struct apply *a, struct inode *inode, bool kill_priv)
{
    uint32_t mode = inode->attr.mode;
    if (kill_priv) {
        inode->attr.mode &= ~(uint32_t)S_ISUID;
        if (loses_sgid(a, inode))
            inode->attr.mode &= ~(uint32_t)S_ISGID;
    }
    if (inode->attr.mode != mode)
        apply_emit(a, (struct fs_change){.kind = FS_RIGHTS_SET, .ino = inode->attr.ino});
    if (inode->xattr_count == 0)
        return 0;
    int rc = xattr_remove(a->s, inode, capability, sizeof capability - 1);
    return rc == -ENOENT ? 0 : rc;
}

/* The sizes include the name. @old_size is 0 if the attribute is new. */
static int check_xattr_room(const struct inode *inode, size_t old_size, size_t new_size)
{
    uint64_t bytes = inode->xattr_bytes - old_size + new_size;
    bool is_full = old_size == 0 && inode->xattr_count >= XATTR_COUNT_MAX;
    return is_full || bytes > XATTR_TOTAL_MAX_BYTES ? ENOSPC : 0;
}

int apply_put_xattr(struct apply *a, struct inode *inode, const char *name, size_t name_size,
                    const void *value, size_t size)
{
    MDB_val old;
    int rc = xattr_get(a->s, a->s->txn, inode->attr.ino, name, name_size, &old);
    if (rc && rc != -ENOENT)
        return rc;
    bool exists = rc == 0;
    rc = check_xattr_room(inode, exists ? name_size + old.mv_size : 0, name_size + size);
    if (rc)
        return rc;
    uint64_t before = exists ? space_of_xattr(name_size, old.mv_size) : 0;
    uint64_t after = space_of_xattr(name_size, size);
    rc = xattr_add_growth(a->s, inode->attr.ino, name, name_size, &after);
    if (rc == 0)
        rc = apply_check_space(a, after > before ? after - before : 0);
    return rc ? rc : xattr_set(a->s, inode, name, name_size, record_val(value, size));
}

int apply_setxattr(struct apply *a)
{
    const struct fs_command *c = a->c;
    int rc = xattr_check_name(c->name, c->name_size);
    if (rc)
        return rc;
    if (c->flags & ~(uint32_t)(XATTR_CREATE | XATTR_REPLACE))
        return EINVAL;
    if (c->data_size > XATTR_VALUE_SIZE_MAX)
        return E2BIG;
    struct inode inode;
    rc = apply_inode(a, c->ino, &inode);
    if (rc)
        return rc;
    MDB_val old;
    rc = xattr_get(a->s, a->s->txn, c->ino, c->name, c->name_size, &old);
    if (rc && rc != -ENOENT)
        return rc;
    bool exists = rc == 0;
    if (exists && (c->flags & XATTR_CREATE))
        return EEXIST;
    if (!exists && (c->flags & XATTR_REPLACE))
        return ENODATA;
    rc = apply_put_xattr(a, &inode, c->name, c->name_size, c->data, c->data_size);
    if (rc == 0)
        rc = apply_put_changed(a, &inode);
    a->outcome->attr = inode.attr;
    return rc;
}

int apply_removexattr(struct apply *a)
{
    int rc = xattr_check_name(a->c->name, a->c->name_size);
    if (rc)
        return rc;
    struct inode inode;
    rc = apply_inode(a, a->c->ino, &inode);
    if (rc)
        return rc;
    rc = xattr_remove(a->s, &inode, a->c->name, a->c->name_size);
    if (rc)
        return rc == -ENOENT ? ENODATA : rc;
    rc = apply_put_changed(a, &inode);
    a->outcome->attr = inode.attr;
    return rc;
}
