#include "cli/snapshot/restore/rights_forecast.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/privileges.h"
#include "fs/mirror/attributes.h"

#define ACCESS_ACL  "system.posix_acl_access"
#define DEFAULT_ACL "system.posix_acl_default"

/* ---- devices and trusted attributes ---- */

/* Errors are left for the restore to report. */
static bool lists_trusted_xattr(struct mirror_cursor *c, const struct mirror_file *f)
{
    char names[XATTR_LIST_MAX];
    int fd = mirror_cursor_open(c, f->names, O_PATH);
    if (fd < 0)
        return false;
    ssize_t size = mirror_list_xattrs(fd, names, sizeof names);
    close(fd);
    for (ssize_t i = 0; i < size; i += (ssize_t)strlen(names + i) + 1)
        if (strncmp(names + i, "trusted.", strlen("trusted.")) == 0)
            return true;
    return false;
}

/* Any user can create a whiteout, which is the character device 0. */
static bool is_device(struct mirror_cursor *c, const struct mirror_file *f)
{
    struct stat st;
    int fd = S_ISCHR(f->mode) ? mirror_cursor_open(c, f->names, O_PATH) : -1;
    if (fd < 0)
        return S_ISBLK(f->mode);
    bool has_number = fstat(fd, &st) == 0 && st.st_rdev != 0;
    close(fd);
    return has_number;
}

static bool has_privileges(struct mirror_worker *w, const struct mirror_file *f,
                           uint64_t privileges)
{
    if (!(privileges & PRIVILEGE(CAP_MKNOD)) && !f->partner && is_device(&w->source, f))
        return false;
    return privileges & PRIVILEGE(CAP_SYS_ADMIN) ||
           !(lists_trusted_xattr(&w->source, f) ||
             (f->partner && lists_trusted_xattr(&w->target, f->partner)));
}

/* ---- IDs that the user namespace does not map ---- */

static bool is_id_error(int rc)
{
    return rc < 0 && (errno == EINVAL || errno == EPERM || errno == EOVERFLOW);
}

/* stat() shows such an ID as 65534, which may also be a real owner. The kernel refuses a chown() of
 * the file before paxfs does so with EROFS, as for any file in a snapshot. Setting one ID makes the
 * kernel check the other. */
static bool has_unmapped_owner(int source, const struct stat *st)
{
    return is_id_error(fchownat(source, "", st->st_uid, (gid_t)-1, AT_EMPTY_PATH)) ||
           is_id_error(fchownat(source, "", (uid_t)-1, st->st_gid, AT_EMPTY_PATH));
}

struct acl {
    struct posix_acl_xattr_header header;
    struct posix_acl_xattr_entry entries[XATTR_SIZE_MAX / sizeof(struct posix_acl_xattr_entry) - 1];
};

/* Returns true if the ACL @name of @source has such an ID, and @target (-1: none) lacks that ACL.
 */
static bool needs_unmapped_acl(int source, int target, const char *name)
{
    struct acl from, to;
    ssize_t size = getxattr(mirror_link_of(source).path, name, &from, sizeof from);
    if (size < (ssize_t)sizeof from.header)
        return size < 0 && errno == EINVAL;
    if (target >= 0 && getxattr(mirror_link_of(target).path, name, &to, sizeof to) == size &&
        memcmp(&from, &to, (size_t)size) == 0)
        return false;
    for (size_t i = 0; i < ((size_t)size - sizeof from.header) / sizeof *from.entries; i++)
        if (le16toh(from.entries[i].e_tag) & (ACL_USER | ACL_GROUP) &&
            from.entries[i].e_id == (uint32_t)ACL_UNDEFINED_ID)
            return true;
    return false;
}

static bool can_update_ids(int source, int target)
{
    struct stat from, to;
    if (fstat(source, &from) < 0 || fstat(target, &to) < 0)
        return true;
    bool is_same = from.st_uid == to.st_uid && from.st_gid == to.st_gid;
    return (is_same || !has_unmapped_owner(source, &from)) &&
           !needs_unmapped_acl(source, target, ACCESS_ACL) &&
           !needs_unmapped_acl(source, target, DEFAULT_ACL);
}

/* A new file can inherit its group and ACLs from @dir. It is created with a private mode. */
static bool can_create_ids(int source, int dir)
{
    struct stat st, parent;
    if (fstat(source, &st) < 0 || fstat(dir, &parent) < 0)
        return true;
    bool inherits_owner =
        st.st_uid == geteuid() && parent.st_mode & S_ISGID && st.st_gid == parent.st_gid;
    bool inherits_acl =
        !(st.st_mode & (S_IRWXG | S_IRWXO)) && needs_unmapped_acl(dir, -1, DEFAULT_ACL);
    return (inherits_owner || !has_unmapped_owner(source, &st)) &&
           (inherits_acl || !needs_unmapped_acl(source, -1, ACCESS_ACL)) &&
           !needs_unmapped_acl(source, dir, DEFAULT_ACL);
}

static bool can_set_ids(struct mirror_worker *w, const struct mirror_file *f)
{
    const struct mirror_entry *existing = f->names;
    while (!existing->file->partner && existing->parent)
        existing = existing->parent;
    int source = mirror_cursor_open(&w->source, f->names, O_PATH);
    if (source < 0)
        return true;
    int other = f->partner ? mirror_cursor_open(&w->target, f->partner->names, O_PATH)
                           : mirror_cursor_open(&w->source, existing, O_PATH);
    bool can = other < 0 || (f->partner ? can_update_ids : can_create_ids)(source, other);
    if (other >= 0)
        close(other);
    close(source);
    return can;
}

/* Both capabilities count only in the initial user namespace. */
int rights_forecast_check(struct mirror_plan *p)
{
    struct mirror_worker w = mirror_worker_of(p);
    bool is_nested = privileges_are_nested(0);
    uint64_t privileges = is_nested ? 0 : privileges_raise(0);
    int rc = 0;
    for (const struct mirror_file *f = p->source.files; f; f = f->hh.next) {
        if (f->partner && !f->has_other_data && !f->has_other_attributes)
            continue;
        if (has_privileges(&w, f, privileges) && (!is_nested || can_set_ids(&w, f)))
            continue;
        p->on_error(p->context, "restore", f->names, EPERM);
        rc = -1;
    }
    mirror_worker_close(&w);
    return rc;
}
