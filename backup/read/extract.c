/* A file gets its name, and a directory its mode, only when its contents are complete. Attributes
 * are set through a descriptor, so a symbolic link that appears under its name is not followed. */
#include "backup/read/extract.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "backup/read/scratch.h"
#include "backup/read/walk.h"
#include "base/descriptor.h"
#include "base/libc.h"
#include "base/limits.h"
#include "fs/store/acl.h"

enum { FD_PATH_SIZE = 32 };

struct extractor {
    struct store_reader *reader;
    struct extraction *out;
    int to;
    bool is_new;          /* `to` was created for this extraction */
    bool has_default_acl; /* of `to`; new files inherit it */
    /* A temporary directory with each file that does not have all its names, by inode number. */
    int links;
    char xattr_names[XATTR_LIST_MAX];
    uint8_t data[WRITE_SIZE_MAX]; /* successive chunks, which share one write */
};

static void report(struct extractor *x, const struct walk_entry *e, const char *action, int error)
{
    x->out->errors++;
    x->out->on_error(e->path[0] ? e->path : "/", action, error);
}

/* Most calls reject an O_PATH descriptor, but accept this path, even for a symbolic link. */
static const char *path_of(int fd, char path[FD_PATH_SIZE])
{
    snprintf(path, FD_PATH_SIZE, "/proc/self/fd/%d", fd);
    return path;
}

/* ---- attributes ---- */

struct timespec extract_time(uint64_t ns)
{
    const int64_t second = (int64_t)NS_PER_S;
    int64_t rest = ((int64_t)ns % second + second) % second;
    return (struct timespec){(int64_t)ns / second - ((int64_t)ns % second < 0), rest};
}

/* Returns the mode bits that must not be set, because they would apply to another owner. */
static uint32_t set_owner(struct extractor *x, const struct walk_entry *e, const char *path)
{
    if (chown(path, e->attr.uid, e->attr.gid) == 0)
        return 0;
    if (geteuid() == 0)
        report(x, e, "set the owner of", errno);
    else
        x->out->other_owners++;
    return chown(path, (uid_t)-1, e->attr.gid) == 0 ? S_ISUID : S_ISUID | S_ISGID;
}

/* Sets either the ACLs or the other extended attributes. */
static void set_xattrs(struct extractor *x, const struct walk_entry *e, const char *path, bool acls)
{
    int64_t size = store_listxattr(x->reader, e->attr.ino, x->xattr_names, sizeof x->xattr_names);
    if (size < 0)
        report(x, e, "read the extended attributes of", (int)-size);
    for (int64_t at = 0; at < size; at += (int64_t)strlen(x->xattr_names + at) + 1) {
        const char *name = x->xattr_names + at;
        const void *value;
        size_t value_size;
        char action[XATTR_NAME_MAX + 32];
        if (acl_is_name(name) != acls)
            continue;
        int rc = store_getxattr(x->reader, e->attr.ino, name, &value, &value_size);
        if (rc == 0 && setxattr(path, name, value, value_size, 0) < 0)
            rc = -errno;
        snprintf(action, sizeof action, "set the attribute %.255s of", name);
        if (rc < 0)
            report(x, e, action, -rc);
    }
}

/* The order matters: chown clears setuid and security.capability, and an ACL or a mode can remove
 * the write permission that setting user.* attributes needs. */
static void set_attributes(struct extractor *x, const struct walk_entry *e)
{
    char path[FD_PATH_SIZE];
    const struct timespec times[2] = {extract_time(e->attr.atime_ns),
                                      extract_time(e->attr.mtime_ns)};
    uint32_t forbidden = set_owner(x, e, path_of(e->fd, path));
    if (x->has_default_acl) {
        (void)removexattr(path, ACL_ACCESS_NAME);
        (void)removexattr(path, ACL_DEFAULT_NAME);
    }
    set_xattrs(x, e, path, false);
    set_xattrs(x, e, path, true);
    if (!S_ISLNK(e->attr.mode) && chmod(path, e->attr.mode & ALLPERMS & ~forbidden) < 0)
        report(x, e, "set the mode of", errno);
    if (utimensat(AT_FDCWD, path, times, 0) < 0)
        report(x, e, "set the times of", errno);
}

/* ---- contents ---- */

static int write_data(struct extractor *x, const struct walk_entry *e, uint64_t at, size_t size)
{
    for (size_t done = 0; done < size;) {
        ssize_t written = pwrite(e->fd, x->data + done, size - done, (off_t)(at + done));
        if (written <= 0)
            return written < 0 ? -errno : -ENOSPC;
        done += (size_t)written;
        x->out->bytes += (uint64_t)written;
        x->out->on_progress("extracting", x->out->bytes, 0);
    }
    return 0;
}

static int copy_data(struct extractor *x, const struct walk_entry *e)
{
    uint64_t start = 0; /* the offset of x->data in the file */
    size_t held = 0, size;
    int rc;
    for (uint64_t index = 0;; index++) {
        uint8_t *next = x->data + held;
        rc = outline_read_next(x->out->outline, x->reader, e->attr.ino, &index, next, &size);
        if (rc)
            break;
        if (index * CHUNK_SIZE + size > e->attr.size)
            return -EBADMSG;
        if (index * CHUNK_SIZE != start + held) {
            rc = write_data(x, e, start, held);
            memmove(x->data, next, size);
            start = index * CHUNK_SIZE;
            held = 0;
        }
        held += size;
        if (rc == 0 && held > sizeof x->data - CHUNK_SIZE) {
            rc = write_data(x, e, start, held);
            start += held;
            held = 0;
        }
        if (rc)
            return rc;
    }
    if (rc == -ENOENT)
        rc = write_data(x, e, start, held);
    return rc || ftruncate(e->fd, (off_t)e->attr.size) == 0 ? rc : -errno;
}

static int create_symlink(struct extractor *x, const struct walk_entry *e, int dir,
                          const char *name)
{
    char *target = (char *)x->data;
    int rc = outline_read_link(x->out->outline, x->reader, &e->attr, target);
    return rc || symlinkat(target, dir, name) == 0 ? rc : -errno;
}

/* Creates a file of any type but a directory, and sets e->fd. */
static int create_file(struct extractor *x, struct walk_entry *e, int dir, const char *name)
{
    int rc;
    if (S_ISREG(e->attr.mode)) {
        e->fd = openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        return e->fd < 0 ? -errno : copy_data(x, e);
    }
    if (S_ISLNK(e->attr.mode))
        rc = create_symlink(x, e, dir, name);
    else
        rc = mknodat(dir, name, (e->attr.mode & S_IFMT) | 0600, e->attr.rdev) < 0 ? -errno : 0;
    if (rc < 0)
        return rc;
    e->fd = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    return e->fd < 0 ? -errno : 0;
}

/* An incomplete file is removed. */
static int write_file(struct extractor *x, struct walk_entry *e, int dir, const char *name)
{
    int rc = create_file(x, e, dir, name);
    if (e->fd < 0)
        return rc;
    if (rc == 0)
        set_attributes(x, e);
    if (close(e->fd) < 0 && rc == 0)
        rc = -errno;
    if (rc < 0)
        (void)unlinkat(dir, name, 0);
    return rc;
}

/* Creates the file in the private directory x->links, unless it is there, and links it into @dir.
 */
static int link_file(struct extractor *x, struct walk_entry *e, int dir)
{
    char number[24];
    struct stat st;
    snprintf(number, sizeof number, "%" PRIu64, e->attr.ino);
    if (fstatat(dir, e->name, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return -EEXIST;
    bool exists = fstatat(x->links, number, &st, AT_SYMLINK_NOFOLLOW) == 0;
    int rc = exists ? 0 : write_file(x, e, x->links, number);
    if (rc < 0)
        return rc;
    /* The last name replaces the temporary one, which could exceed the limit on links. */
    if ((exists ? st.st_nlink : 1) == e->attr.nlink &&
        renameat2(x->links, number, dir, e->name, RENAME_NOREPLACE) == 0)
        return 0;
    return linkat(x->links, number, dir, e->name, 0) < 0 ? -errno : 0;
}

/* Sets e->fd. */
static int create_directory(struct walk_entry *e, int dir)
{
    if (mkdirat(dir, e->name, 0700) < 0)
        return -errno;
    e->fd = openat(dir, e->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return e->fd < 0 ? -errno : 0;
}

static bool enter(void *extractor, struct walk_entry *e)
{
    struct extractor *x = extractor;
    const int dir = e->depth > 0 ? e->parent_fd : x->to;
    if (!e->name[0]) {
        e->fd = x->to;
        return true;
    }
    if (lost_chunks_has_file(x->out->lost, e->attr.ino))
        return false;
    const int rc = S_ISDIR(e->attr.mode) ? create_directory(e, dir) : link_file(x, e, dir);
    if (rc < 0)
        report(x, e, "extract", -rc);
    x->out->files += rc == 0;
    return rc == 0 && S_ISDIR(e->attr.mode);
}

static void leave(void *extractor, struct walk_entry *e)
{
    if (!e->name[0])
        return; /* the root still contains the temporary directory */
    set_attributes(extractor, e);
    close(e->fd);
}

/* ---- the whole tree ---- */

static int extract_into(struct extractor *x, const struct fs_attr *attr, const char *found)
{
    char path[FD_PATH_SIZE];
    struct scratch links;
    const struct walk_visitor visitor = {x, enter, leave};
    x->has_default_acl = fgetxattr(x->to, ACL_DEFAULT_NAME, NULL, 0) > 0;
    int rc = scratch_create(&links, path_of(x->to, path));
    if (rc < 0)
        return rc;
    x->links = open(links.path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    rc = x->links < 0 ? -errno : walk_tree(x->reader, attr, found, &visitor);
    if (x->links >= 0)
        close(x->links);
    scratch_release(&links);
    if (rc == 0 && !found[0] && x->is_new)
        set_attributes(x, &(struct walk_entry){.attr = *attr, .path = found, .fd = x->to});
    return rc;
}

int extract_tree(struct store_reader *r, const struct fs_attr *attr, const char *found,
                 const char *to, struct extraction *out)
{
    struct extractor *x = calloc(1, sizeof *x);
    if (!x)
        return -ENOMEM;
    x->reader = r;
    x->out = out;
    descriptor_raise_limit(); /* each level of the tree keeps a descriptor open */
    /* A new directory is private, because the permissions of the original parents are missing. */
    x->is_new = mkdir(to, 0700) == 0;
    x->to = x->is_new || errno == EEXIST ? open(to, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    int rc = x->to < 0 ? -errno : extract_into(x, attr, found);
    if (x->to >= 0)
        close(x->to);
    free(x);
    return rc;
}
