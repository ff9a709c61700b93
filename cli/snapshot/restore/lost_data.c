#include "cli/snapshot/restore/lost_data.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text/complain.h"
#include "fs/mirror/attributes.h"
#include "fs/mirror/mirror.h"
#include "mount-helper/daemon.h"

bool lost_data_is_suspected(const char *state_dir)
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return true;
    const bool has_found = admin_get_u64(admin_get(&status.result, "integrity"), "damaged", 0) > 0;
    admin_response_deinit(&status);
    return has_found;
}

/* ---- a restore that builds a copy ---- */

int lost_data_find(struct mirror_lost_files *l, int from, const char *name, const char *path)
{
    const int rc = mirror_lost_files_find(l, from, name);
    if (rc == -EACCES) /* the copy fails too, and names the directory */
        return 0;
    if (rc < 0) {
        complain("cannot read %s in the snapshot: %s; nothing was restored", path, strerror(-rc));
        return -1;
    }
    for (size_t i = 0; i < l->tree.count; i++) {
        const struct mirror_entry *e = l->tree.entries[i];
        if (e->file->data != MIRROR_LOST)
            continue;
        char *full = l->is_directory ? mirror_entry_path(e, path) : nullptr;
        complain("cannot restore %.1500s: %s", full ? full : path, mirror_strerror(EBADMSG));
        free(full);
    }
    if (l->is_directory || l->count == 0)
        return 0;
    complain("nothing was restored; " LOST_DATA_REMEDY);
    return -1;
}

/* Opens the directory of the lost file @e in the tree @name of @parent, without following a
 * symbolic link. Returns a descriptor or -errno. */
static int open_parent_in(int parent, const char *name, const struct mirror_entry *e)
{
    constexpr int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    char *path = mirror_entry_path(e->parent, "");
    if (!path)
        return -ENOMEM;
    char *rest = nullptr;
    int dir = openat(parent, name, flags);
    int error = errno;
    for (const char *next = strtok_r(path, "/", &rest); dir >= 0 && next;
         next = strtok_r(nullptr, "/", &rest)) {
        const int above = dir;
        dir = openat(above, next, flags);
        error = errno;
        close(above);
    }
    free(path);
    return dir < 0 ? -error : dir;
}

static int copy_current(const struct mirror_entry *e, int parent, const char *name, int to)
{
    char message[MIRROR_MESSAGE_SIZE];
    struct stat st;
    const int from = open_parent_in(parent, name, e);
    int rc = from < 0 ? from : 0;
    if (rc == 0 && fstatat(from, e->name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        rc = -errno;
    if (rc == 0)
        rc = mirror_copy(from, e->name, to, e->name, false, message);
    else if (rc == -ENOENT || rc == -ENOTDIR)
        rc = 0;
    if (from >= 0)
        close(from);
    return rc;
}

/* The directory keeps the mode and the times that it has in the snapshot. */
static int replace(const struct mirror_entry *e, const struct staging *s,
                   const struct place *current)
{
    struct stat st;
    const int dir = open_parent_in(s->fd, s->name, e);
    if (dir < 0)
        return dir;
    const struct mirror_link link = mirror_link_of(dir);
    int rc = 0;
    if (fstat(dir, &st) < 0 || chmod(link.path, (st.st_mode & ALLPERMS) | S_IRWXU) < 0 ||
        (unlinkat(dir, e->name, 0) < 0 && errno != ENOENT))
        rc = -errno;
    if (rc == 0 && current)
        rc = copy_current(e, s->parent, place_name(current), dir);
    if (rc == 0 &&
        (chmod(link.path, st.st_mode & ALLPERMS) < 0 ||
         utimensat(AT_FDCWD, link.path, (struct timespec[]){st.st_atim, st.st_mtim}, 0) < 0))
        rc = -errno;
    close(dir);
    return rc;
}

int lost_data_keep_current(const struct mirror_lost_files *l, const struct staging *s,
                           const struct place *current)
{
    for (size_t i = 0; i < l->tree.count; i++) {
        const struct mirror_entry *e = l->tree.entries[i];
        const int rc = e->file->data == MIRROR_LOST ? replace(e, s, current) : 0;
        if (rc < 0) {
            complain("cannot keep the current version of %s: %s; nothing was restored. Restore "
                     "with --to, or as root with --in-place",
                     e->name, mirror_strerror(-rc));
            return -1;
        }
    }
    return 0;
}

/* ---- a restore in place ---- */

static bool replaces_by_directory(const struct mirror_plan *p)
{
    for (size_t i = 0; i < p->source.count; i++) {
        const struct mirror_entry *e = p->source.entries[i];
        /* Below a new directory, the renamed one has no occupant of its own. */
        for (const struct mirror_entry *up = e; mirror_entry_is_dir(e) && e->is_moved && up;
             up = up->parent)
            if (up->occupant && up->occupant != up->partner)
                return true;
    }
    return false;
}

int lost_data_check_unlisted(const char *state_dir, const struct mirror_plan *p, const char *only)
{
    if (!p->checks_data || !(replaces_by_directory(p) || lost_data_is_suspected(state_dir)))
        return 0;
    struct mirror_lost_files lost = {};
    const int rc = mirror_lost_files_find(&lost, p->source.root, only[0] ? only : ".");
    const bool may_have_lost = rc < 0 || lost.count > 0;
    mirror_lost_files_deinit(&lost);
    return may_have_lost ? -EXDEV : 0;
}
