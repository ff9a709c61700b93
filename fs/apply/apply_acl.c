/* POSIX ACLs: kept as extended attributes, and always of one mind with the mode. The kernels check
 * permissions by both. */
#include <errno.h>
#include <string.h>

#include "fs/store/acl.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_overtaking.h"
#include "fs/store/records/record.h"
#include "fs/store/space.h"
#include "fs/store/xattr.h"

static const char access_name[] = ACL_ACCESS_NAME, default_name[] = ACL_DEFAULT_NAME;
enum { ACCESS_NAME_SIZE = sizeof access_name - 1, DEFAULT_NAME_SIZE = sizeof default_name - 1 };

/* Copy an ACL of @inode into @acl; *@size 0: it has none. */
static int get_acl(const struct apply *a, const struct inode *inode, const char *name,
                   size_t name_size, uint8_t acl[ACL_SIZE_MAX], size_t *size)
{
    *size = 0;
    if (inode->xattr_count == 0)
        return 0;
    MDB_val value;
    int rc = xattr_get(a->s, a->s->txn, inode->attr.ino, name, name_size, &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (!acl_is_valid(value.mv_data, value.mv_size))
        return -EBADMSG;
    memcpy(acl, value.mv_data, value.mv_size);
    *size = value.mv_size;
    return 0;
}

static int drop_acl(struct apply *a, struct inode *inode, const char *name, size_t name_size)
{
    int rc = inode->xattr_count ? xattr_remove(a->s, inode, name, name_size) : 0;
    return rc == -ENOENT ? 0 : rc;
}

static int set_access(struct apply *a, struct inode *inode)
{
    const struct fs_command *c = a->c;
    bool says_more = false;
    if (c->data_size > 0) {
        uint32_t mode = acl_mode(c->data, c->data_size, &says_more);
        inode->attr.mode = (inode->attr.mode & ~(uint32_t)0777) | mode;
        if (c->flags & FS_ACL_KILL_SGID)
            inode->attr.mode &= ~(uint32_t)S_ISGID;
    }
    if (!says_more)
        return drop_acl(a, inode, access_name, ACCESS_NAME_SIZE);
    return apply_put_xattr(a, inode, access_name, ACCESS_NAME_SIZE, c->data, c->data_size);
}

static int set_default(struct apply *a, struct inode *inode)
{
    const struct fs_command *c = a->c;
    if (!inode_is_dir(inode))
        return c->data_size ? EACCES : 0;
    if (c->data_size == 0)
        return drop_acl(a, inode, default_name, DEFAULT_NAME_SIZE);
    return apply_put_xattr(a, inode, default_name, DEFAULT_NAME_SIZE, c->data, c->data_size);
}

int apply_set_acl(struct apply *a)
{
    const struct fs_command *c = a->c;
    struct inode inode;
    if (c->flags & ~(uint32_t)(FS_ACL_DEFAULT | FS_ACL_KILL_SGID | FS_ACL_AS_OWNER))
        return EINVAL;
    if (c->data_size > 0 && !acl_is_valid(c->data, c->data_size))
        return EINVAL;
    int rc = apply_inode(a, c->ino, &inode);
    if (rc)
        return rc;
    if (S_ISLNK(inode.attr.mode))
        return EOPNOTSUPP;
    if ((c->flags & FS_ACL_AS_OWNER) && c->uid != inode.attr.uid)
        return EPERM;
    rc = c->flags & FS_ACL_DEFAULT ? set_default(a, &inode) : set_access(a, &inode);
    apply_note_attributes(a, &inode);
    if (rc == 0)
        rc = apply_put_changed(a, &inode);
    if (rc == 0)
        apply_emit(a, (struct fs_change){.kind = FS_RIGHTS_SET, .ino = c->ino});
    a->outcome->attr = inode.attr;
    return rc;
}

int apply_acl_chmod(struct apply *a, struct inode *inode)
{
    uint8_t acl[ACL_SIZE_MAX];
    size_t size;
    int rc = get_acl(a, inode, access_name, ACCESS_NAME_SIZE, acl, &size);
    if (rc || size == 0)
        return rc;
    acl_set_mode(acl, size, inode->attr.mode);
    return xattr_set(a->s, inode, access_name, ACCESS_NAME_SIZE, record_val(acl, size));
}

int apply_acl_chmod_growth(struct apply *a, const struct inode *inode, uint64_t *growth)
{
    bool has_acl;
    int rc = apply_has_acl(a, inode, &has_acl);
    if (rc || !has_acl)
        return rc;
    return xattr_add_growth(a->s, inode->attr.ino, access_name, ACCESS_NAME_SIZE, growth);
}

int apply_has_acl(const struct apply *a, const struct inode *inode, bool *has)
{
    uint8_t acl[ACL_SIZE_MAX];
    size_t size;
    int rc = get_acl(a, inode, access_name, ACCESS_NAME_SIZE, acl, &size);
    *has = size > 0;
    return rc;
}

int apply_acl_inherit(const struct apply *a, const struct inode *parent, struct inode *inode,
                      struct inherited_acl *acl)
{
    uint32_t umask = a->c->mode >> FS_UMASK_SHIFT & 0777;
    int rc = get_acl(a, parent, default_name, DEFAULT_NAME_SIZE, acl->of_dir, &acl->size);
    acl->space = 0;
    acl->is_own = false;
    if (rc)
        return rc;
    if (acl->size == 0) {
        inode->attr.mode &= ~umask;
        return 0;
    }
    memcpy(acl->own, acl->of_dir, acl->size);
    uint32_t mode = acl_restrict(acl->own, acl->size, inode->attr.mode & 0777);
    inode->attr.mode = (inode->attr.mode & ~(uint32_t)0777) | mode;
    acl_mode(acl->own, acl->size, &acl->is_own);
    if (acl->is_own)
        acl->space += space_of_xattr(ACCESS_NAME_SIZE, acl->size);
    if (inode_is_dir(inode))
        acl->space += space_of_xattr(DEFAULT_NAME_SIZE, acl->size);
    return 0;
}

int apply_acl_give(struct apply *a, struct inode *inode, const struct inherited_acl *acl)
{
    if (acl->size == 0)
        return 0;
    int rc = 0;
    if (acl->is_own)
        rc = xattr_set(a->s, inode, access_name, ACCESS_NAME_SIZE, record_val(acl->own, acl->size));
    if (rc == 0 && inode_is_dir(inode))
        rc = xattr_set(a->s, inode, default_name, DEFAULT_NAME_SIZE,
                       record_val(acl->of_dir, acl->size));
    return rc ? rc : inode_put(a->s, inode);
}
