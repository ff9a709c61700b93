#include "fs/mirror/steps.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "base/hash.h"
#include "base/libc.h"
#include "fs/mirror/attributes.h"

static int result_of(int rc)
{
    return rc < 0 ? -errno : rc;
}

/* Closes @fd if it is open, and returns @rc. Errors of writes are reported by the final sync. */
static int closing(int fd, int rc)
{
    if (fd >= 0)
        close(fd);
    return rc;
}

static void add_work(struct mirror_worker *w, uint64_t changes, uint64_t bytes)
{
    pthread_mutex_lock(&w->plan->lock);
    w->plan->done.changes = MIN(w->plan->done.changes + changes, w->plan->total.changes);
    w->plan->done.bytes = MIN(w->plan->done.bytes + bytes, w->plan->total.bytes);
    if (w->plan->on_progress)
        w->plan->on_progress(w->plan->context);
    pthread_mutex_unlock(&w->plan->lock);
}

/* Enters a directory of the target in order to change its entries. */
static int enter_to_change(struct mirror_worker *w, struct mirror_entry *dir)
{
    struct stat st;
    int fd = mirror_cursor_enter(&w->target, dir);
    dir->is_touched = true;
    if (fd >= 0 && geteuid() != 0 && (dir->parent || !w->plan->skips_root) && fstat(fd, &st) == 0 &&
        (st.st_mode & S_IRWXU) != S_IRWXU)
        (void)chmod(mirror_link_of(fd).path, (st.st_mode & ALLPERMS) | S_IRWXU);
    return fd;
}

/* Enters the directory of @old, after checking that the name still refers to its file. */
static int enter_parent(struct mirror_worker *w, struct mirror_entry *old)
{
    int dir = enter_to_change(w, old->parent);
    int fd = dir < 0 ? dir : mirror_cursor_open(&w->target, old, O_PATH);
    return closing(fd, fd < 0 ? fd : dir);
}

/* ---- names ---- */

int mirror_step_remove(struct mirror_worker *w, struct mirror_entry *old)
{
    int rc = enter_parent(w, old);
    if (rc >= 0)
        rc = result_of(unlinkat(rc, old->name, mirror_entry_is_dir(old) ? AT_REMOVEDIR : 0));
    if (rc < 0 && rc != -ENOENT)
        return rc;
    old->has_left = old->is_gone = true;
    add_work(w, 1, 0);
    return 0;
}

struct mirror_temporary mirror_temporary_of(const char *name, uint32_t number)
{
    struct mirror_temporary t;
    snprintf(t.name, sizeof t.name, ".paxfs-moving-%08" PRIx32 "%08" PRIx32,
             (uint32_t)XXH3_64bits(name, strlen(name)), number);
    return t;
}

static void set_place(struct mirror_entry *old, struct mirror_entry *dir, const char *name)
{
    old->parent = dir;
    old->name = name;
    old->has_left = true;
}

int mirror_step_move(struct mirror_worker *w, struct mirror_entry *e)
{
    struct mirror_entry *moved = e->partner;
    struct mirror_entry *old = e->occupant && !e->occupant->has_left ? e->occupant : NULL;
    unsigned flags = RENAME_NOREPLACE;
    if (old)
        flags = mirror_entry_is_dir(old) || mirror_entry_is_dir(e) ? RENAME_EXCHANGE : 0;
    int to = old ? enter_parent(w, old) : enter_to_change(w, e->parent->partner);
    if (to >= 0)
        to = result_of(fcntl(to, F_DUPFD_CLOEXEC, 0));
    int rc = to < 0 ? to : enter_parent(w, moved);
    if (rc >= 0)
        rc = result_of(renameat2(rc, moved->name, to, e->name, flags));
    if (rc < 0)
        return closing(to, rc);
    if (flags == RENAME_EXCHANGE)
        set_place(old, moved->parent, moved->name);
    else if (old)
        old->has_left = old->is_gone = true;
    set_place(moved, e->parent->partner, e->name);
    e->is_moved = false;
    add_work(w, flags ? 1 : 2, 0);
    return closing(to, 0);
}

/* ---- data and attributes ---- */

static int copy_ranges(struct mirror_worker *w, int source, int target,
                       const struct mirror_ranges *r)
{
    int rc = 0;
    for (size_t i = 0; i < r->count; i++) {
        for (struct mirror_range left = r->list[i];
             rc == 0 && !left.is_hole && left.start < left.end;) {
            uint64_t start = left.start;
            rc = mirror_contents_copy(source, target, &left);
            add_work(w, 0, left.start - start);
        }
    }
    return rc;
}

/* A partly restored file must not be setuid, nor show the data to users who could not read it. */
static int restrict_mode(struct mirror_worker *w, const struct mirror_entry *e)
{
    struct stat from, to;
    int source = mirror_cursor_open(&w->source, e, O_PATH);
    int target = source < 0 ? source : mirror_cursor_open(&w->target, e->partner, O_PATH);
    if (target < 0 || fstat(source, &from) < 0 || fstat(target, &to) < 0)
        return closing(source, closing(target, target < 0 ? target : -errno));
    mode_t mode = to.st_mode & from.st_mode & (S_IRWXU | S_IRWXG | S_IRWXO);
    if (from.st_gid != to.st_gid)
        mode &= S_IRWXU;
    if (geteuid() != 0)
        mode |= S_IWUSR;
    int rc = 0;
    if (mode != (to.st_mode & ALLPERMS))
        rc = result_of(chmod(mirror_link_of(target).path, mode));
    return closing(source, closing(target, rc));
}

/* The size comes last, so that a partial file does not look complete. */
static int fill(struct mirror_worker *w, const struct mirror_file *f, int source, int target)
{
    struct stat st;
    int rc = copy_ranges(w, source, target, &f->ranges);
    if (rc < 0 || fstat(target, &st) < 0)
        return rc < 0 ? rc : -errno;
    return st.st_size == (off_t)f->size ? 0 : result_of(ftruncate(target, (off_t)f->size));
}

int mirror_step_copy_data(struct mirror_worker *w, const struct mirror_entry *e)
{
    const struct mirror_file *f = e->file;
    struct mirror_range span = mirror_ranges_span(&f->ranges);
    int rc = restrict_mode(w, e);
    int source = rc < 0 ? rc : mirror_cursor_open(&w->source, e, O_RDONLY);
    int target = source < 0 ? source : mirror_cursor_open(&w->target, e->partner, O_WRONLY);
    if (target < 0)
        return closing(source, target);
    if (f->ranges.count == 0 || f->partner->size > f->size)
        rc = result_of(ftruncate(target, (off_t)f->size));
    if (rc == 0)
        rc = copy_ranges(w, source, target, &(struct mirror_ranges){&span, 1, 1});
    return closing(source, closing(target, rc));
}

int mirror_step_copy_attributes(struct mirror_worker *w, const struct mirror_entry *e)
{
    int source = mirror_cursor_open(&w->source, e, O_PATH);
    int target = source < 0 ? source : mirror_cursor_open(&w->target, e->partner, O_PATH);
    int rc = target < 0 ? target : mirror_attributes_copy(source, target);
    add_work(w, rc == 0 && (e->file->has_other_data || e->file->has_other_attributes), 0);
    return closing(source, closing(target, rc));
}

/* ---- creating ---- */

static bool is_empty(int dir)
{
    DIR *stream = opendir(mirror_link_of(dir).path);
    int count = 0;
    if (!stream)
        return false;
    while (count <= 2 && readdir(stream))
        count++;
    closedir(stream);
    return count <= 2;
}

/* Another user can exchange a new entry for a valuable one before it is opened. */
static int open_created(int dir, const struct mirror_entry *e, const char *name)
{
    struct stat st;
    int fd = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) < 0)
        return closing(fd, -errno);
    bool is_new = !((st.st_mode ^ e->file->mode) & S_IFMT) && st.st_uid == geteuid() &&
                  (S_ISLNK(st.st_mode) || !(st.st_mode & (S_IRWXG | S_IRWXO))) &&
                  (S_ISDIR(st.st_mode) ? is_empty(fd) : st.st_nlink == 1);
    return is_new ? fd : closing(fd, -EAGAIN);
}

/* Returns a descriptor of a new, private file of the same type as @source. */
static int create_like(int source, int dir, const struct mirror_entry *e, const char *name)
{
    char text[PATH_MAX + 1] = "";
    struct stat st;
    int rc;
    if (fstat(source, &st) < 0)
        return -errno;
    if (S_ISREG(st.st_mode))
        return result_of(openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (S_ISDIR(st.st_mode))
        rc = mkdirat(dir, name, 0700);
    else if (S_ISLNK(st.st_mode))
        rc = readlinkat(source, "", text, PATH_MAX) < 0 ? -1 : symlinkat(text, dir, name);
    else
        rc = mknodat(dir, name, (st.st_mode & S_IFMT) | 0600, st.st_rdev);
    return rc < 0 ? -errno : open_created(dir, e, name);
}

/* Records that @fd is now the partner of @e. */
static int adopt(struct mirror_worker *w, struct mirror_entry *e, const char *name, int fd)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return -errno;
    pthread_mutex_lock(&w->plan->lock);
    e->partner = mirror_tree_add(&w->plan->target, e->parent->partner, name, &st);
    pthread_mutex_unlock(&w->plan->lock);
    if (!e->partner)
        return -ENOMEM;
    e->partner->partner = e;
    e->partner->is_touched = true;
    e->file->partner = e->partner->file;
    e->file->partner->mode = st.st_mode; /* the inode number of a removed file may be reused */
    return 0;
}

int mirror_step_create_copy(struct mirror_worker *w, struct mirror_entry *e, const char *name)
{
    struct mirror_file *f = e->file;
    int source = mirror_cursor_open(&w->source, e, S_ISREG(f->mode) ? O_RDONLY : O_PATH);
    int dir = source < 0 ? source : enter_to_change(w, e->parent->partner);
    int target = dir < 0 ? dir : create_like(source, dir, e, name), rc = 0;
    if (target < 0)
        return closing(source, target);
    if (S_ISREG(f->mode)) {
        f->ranges.count = 0;
        rc = mirror_contents_compare(source, -1, f->size, &f->ranges);
        if (rc == 0)
            rc = fill(w, f, source, target);
    }
    if (rc == 0 && !S_ISDIR(f->mode))
        rc = mirror_attributes_copy(source, target);
    if (rc == 0)
        rc = adopt(w, e, name, target);
    if (rc < 0)
        (void)unlinkat(dir, name, S_ISDIR(f->mode) ? AT_REMOVEDIR : 0);
    return closing(source, closing(target, rc));
}

static int create_link(struct mirror_worker *w, struct mirror_entry *e, const char *name)
{
    const struct mirror_entry *existing = e->file->partner->names;
    while (existing && existing->is_gone)
        existing = existing->next_name;
    if (!existing)
        return mirror_step_create_copy(w, e, name);
    int fd = mirror_cursor_open(&w->target, existing, O_PATH);
    int rc = fd < 0 ? fd : enter_to_change(w, e->parent->partner);
    if (rc >= 0)
        rc = result_of(linkat(AT_FDCWD, mirror_link_of(fd).path, rc, name, AT_SYMLINK_FOLLOW));
    rc = closing(fd, rc < 0 ? rc : adopt(w, e, name, fd));
    if (rc != -EXDEV && rc != -EMLINK)
        return rc;
    rc = mirror_step_create_copy(w, e, name);
    return rc < 0 || e->file->name_count == 1 ? rc : -EMLINK;
}

/* Programs may use the target of a listing, and must not find a partial file even at a new path. */
int mirror_step_create(struct mirror_worker *w, struct mirror_entry *e)
{
    bool is_staged =
        e->occupant || (w->plan->is_listing && e->file->size > 0 && S_ISREG(e->file->mode));
    uint32_t number = 0;
    if (is_staged && getrandom(&number, sizeof number, 0) < 0)
        return -errno;
    const struct mirror_temporary temporary = mirror_temporary_of(e->name, number);
    const char *name = is_staged ? temporary.name : e->name;
    int rc = e->file->partner ? create_link(w, e, name) : mirror_step_create_copy(w, e, name);
    e->is_moved = e->partner && is_staged;
    if (e->partner && !is_staged)
        add_work(w, 1, 0);
    return rc;
}
