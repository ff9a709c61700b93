#include "mount-helper/cli/snapshot/rights_forecast.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/privileges.h"
#include "fs/mirror/attributes.h"

#define INITIAL_USER_NAMESPACE                                                                     \
    0xEFFFFFFDU /* its inode number: PROC_USER_INIT_INO in the kernel                              \
                 */

/* Both capabilities count only in the initial user namespace. */
static uint64_t find_privileges(void)
{
    struct stat st;
    bool is_nested = stat("/proc/self/ns/user", &st) == 0 && st.st_ino != INITIAL_USER_NAMESPACE;
    return is_nested ? 0 : privileges_raise(0);
}

/* Errors are left for the restore to report. */
static bool lists_trusted_xattr(struct mirror_cursor *c, const struct mirror_file *f)
{
    char names[XATTR_LIST_MAX];
    int fd = mirror_cursor_open(c, f->names, O_PATH);
    if (fd < 0)
        return false;
    ssize_t size = listxattr(mirror_link_of(fd).path, names, sizeof names);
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

static bool is_permitted(struct mirror_worker *w, const struct mirror_file *f, uint64_t privileges)
{
    if (f->partner && !f->has_other_data && !f->has_other_attributes)
        return true;
    if (!(privileges & PRIVILEGE(CAP_MKNOD)) && !f->partner && is_device(&w->source, f))
        return false;
    return privileges & PRIVILEGE(CAP_SYS_ADMIN) ||
           !(lists_trusted_xattr(&w->source, f) ||
             (f->partner && lists_trusted_xattr(&w->target, f->partner)));
}

int rights_forecast_check(struct mirror_plan *p)
{
    struct mirror_worker w = mirror_worker_of(p);
    uint64_t privileges = find_privileges();
    int rc = 0;
    for (const struct mirror_file *f = p->source.files; f; f = f->hh.next) {
        if (is_permitted(&w, f, privileges))
            continue;
        p->on_error(p->context, "restore", f->names, EPERM);
        rc = -1;
    }
    mirror_worker_close(&w);
    return rc;
}
