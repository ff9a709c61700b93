#include "fs/fuse/browse/browse_access.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/privileges.h"
#include "fs/fuse/ops/rights.h"
#include "fs/fuse/system/caller.h"

/* On an unprivileged mount, the daemon's user takes the place of root. */
void browse_access_describe(const struct tree_snapshot_totals *totals, struct fs_attr *attr)
{
    attr->mode = S_IFDIR | (totals->access == TREE_SNAPSHOT_ALL     ? 0555
                            : totals->access == TREE_SNAPSHOT_GROUP ? 0550
                                                                    : 0500);
    attr->uid = geteuid();
    attr->gid = totals->access == TREE_SNAPSHOT_GROUP ? (uint32_t)totals->group : getegid();
}

/* Backup programs often have only a capability. It does not count in another user namespace, where
 * any user can have it. @group may be NULL. */
static bool is_root_or_member(fuse_req_t fuse, const uint64_t *group)
{
    const struct fuse_ctx *context = fuse_req_ctx(fuse);
    if (context->uid == geteuid() || (group && context->gid == *group))
        return true;
    struct caller caller = caller_credentials(context->pid);
    bool is_permitted =
        caller.user.uid == geteuid() || (group && acl_user_is_in(&caller.user, (uint32_t)*group)) ||
        ((caller.capabilities & (PRIVILEGE(CAP_DAC_OVERRIDE) | PRIVILEGE(CAP_DAC_READ_SEARCH))) &&
         caller_shares_uid_map(context->pid));
    free(caller.user.groups);
    return is_permitted;
}

bool browse_access_permits(fuse_req_t fuse, const struct tree_snapshot_totals *totals)
{
    return totals->access == TREE_SNAPSHOT_ALL || rights_are_unknown(fuse) ||
           is_root_or_member(fuse, totals->access == TREE_SNAPSHOT_GROUP ? &totals->group : NULL);
}

bool browse_access_permits_stale(fuse_req_t fuse)
{
    const struct frontend *f = fuse_req_userdata(fuse);
    struct membership m;
    store_membership(f->config.store, &m);
    return m.stale_access != STALE_ACCESS_ROOT || is_root_or_member(fuse, NULL);
}

/* Device 0:0 is a whiteout of overlayfs. */
bool browse_access_is_device(const struct fs_attr *attr)
{
    return (S_ISCHR(attr->mode) || S_ISBLK(attr->mode)) && attr->rdev != 0;
}

bool browse_access_is_root(fuse_req_t fuse)
{
    return is_root_or_member(fuse, NULL);
}

int browse_access_check_exec(struct store_reader *view, const struct fs_attr *attr)
{
    const void *value;
    size_t size;
    if ((attr->mode & S_ISUID) || ((attr->mode & S_ISGID) && (attr->mode & S_IXGRP)))
        return -EACCES;
    int rc = store_getxattr(view, attr->ino, "security.capability", &value, &size);
    return rc == -ENODATA ? 0 : rc == 0 ? -EACCES : rc;
}
