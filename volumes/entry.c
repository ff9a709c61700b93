/* volumes/entry.c: the settings, size and usage of one volume or snapshot. */
#include "volumes/volume_internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/text/advice.h"
#include "base/text/units.h"

enum { SETTINGS_SIZE = 2048 };

/* ---- the settings file: key=value lines ---- */

/* Ignores unknown keys, which a later version may have added. */
static void parse_settings(char *text, struct volume_info *info)
{
    struct volume_error ignored;
    for (char *value; (value = strsep(&text, "\n"));) {
        const char *key = strsep(&value, "=");
        if (!value)
            continue;
        if (strcmp(key, "id") == 0)
            TEXT_COPY(info->id, value);
        else if (strcmp(key, "created") == 0)
            info->created_s = strtoull(value, NULL, 10);
        else if (strcmp(key, "used_bytes") == 0)
            info->space.used_bytes = strtoull(value, NULL, 10);
        else if (strcmp(key, "used_inodes") == 0)
            info->space.used_inodes = strtoull(value, NULL, 10);
        else
            volume_options_set(&info->options, key, value, &ignored);
    }
}

int entry_save(struct volume_job *j, const struct volume_entry *e)
{
    const struct volume_info *i = &e->info;
    const struct volume_options *o = &i->options;
    char text[SETTINGS_SIZE], usage[128] = "";
    if (i->snapshot[0])
        snprintf(usage, sizeof usage, "used_bytes=%" PRIu64 "\nused_inodes=%" PRIu64 "\n",
                 i->space.used_bytes, i->space.used_inodes);
    snprintf(text, sizeof text,
             "id=%s\ncreated=%" PRIu64 "\nsize=%" PRIu64 "\nowner=%u:%u\nmode=%04o\nexclusive=%s\n"
             "shared=%s\nfrom=%s\n%s",
             i->id, i->created_s, o->size_bytes, o->uid, o->gid, o->mode,
             o->is_exclusive ? "true" : "false",
             volume_access_of(o) == VOLUME_ACCESS_SHARED ? "true" : "false", o->from, usage);
    return directory_write(e->dir, SETTINGS, text) < 0 ? job_fail_errno(j, "write its settings")
                                                       : 0;
}

/* A volume of podman or Kubernetes has mode 0777, and relies on the directories above it. paxfs
 * creates `volumes` with mode 0700, but an existing one may be open to all users. */
int entry_protect(struct volume_job *j, struct volume_entry *e)
{
    struct stat root, dir, data;
    if (fstat(j->root, &root) < 0 || fstat(e->dir, &dir) < 0 || fstat(e->data, &data) < 0)
        return job_fail_errno(j, "examine its directory");
    if (root.st_mode & dir.st_mode & S_IXOTH && data.st_mode & S_IWOTH && fchmod(e->dir, 0700) < 0)
        return job_fail_errno(j, "close its directory to other users");
    return 0;
}

/* ---- opening ---- */

void entry_set_name(const struct volume_job *j, struct volume_info *info, const char *name)
{
    const char *at = strchr(name, '@');
    char path[2 * PATH_MAX];
    snprintf(path, sizeof path, "%s/" VOLUMES_DIR "/%s%s/" DATA_DIR, j->host.mount,
             at ? SNAPSHOTS_DIR "/" : "", name);
    TEXT_COPY(info->path, path);
    TEXT_COPY(info->snapshot, at ? at + 1 : "");
    TEXT_COPY(info->name, name);
    info->name[strcspn(info->name, "@")] = '\0';
}

int entry_fail_missing(struct volume_job *j, const char *name)
{
    bool is_snapshot = strchr(name, '@') != NULL;
    volume_error_set(&j->error, VOLUME_NOT_FOUND, "%s '%s' does not exist; see %s",
                     is_snapshot ? "snapshot" : "volume", name,
                     COMMAND("volume list%s", is_snapshot ? " --snapshots" : ""));
    return -1;
}

/* Reports @cause, unless @e is incomplete only because another job is deleting it. */
static int set_problem(struct volume_job *j, int parent, const char *name, struct volume_entry *e,
                       const char *cause)
{
    char link[32], path[PATH_MAX] = "";
    struct stat opened, named;
    struct volume_error error;
    if (fstat(e->dir, &opened) < 0 || fstatat(parent, name, &named, AT_SYMLINK_NOFOLLOW) < 0)
        return directory_is_gone() ? entry_fail_missing(j, name)
                                   : job_fail_errno(j, "examine its directory");
    if (opened.st_ino != named.st_ino)
        return entry_fail_missing(j, name);
    snprintf(link, sizeof link, "/proc/self/fd/%d", e->dir);
    if (readlink(link, path, sizeof path - 1) < 0)
        TEXT_COPY(path, name);
    volume_error_set(&error, VOLUME_FAILED, "%s '%s' is damaged: %s %s",
                     e->info.snapshot[0] ? "snapshot" : "volume", name, ESCAPED(path), cause);
    TEXT_COPY(e->info.problem, error.message);
    return 0;
}

/* EIO comes from a corrupt record if the directory itself is readable, and otherwise from an
 * outage. */
static bool is_damage(const struct volume_entry *e)
{
    if (errno != EIO)
        return directory_is_absent();
    int dir = directory_open(e->dir, ".");
    directory_close(dir);
    return dir >= 0;
}

static int open_parts(struct volume_job *j, int parent, const char *name, struct volume_entry *e)
{
    char text[SETTINGS_SIZE] = "";
    struct stat st;
    if ((e->dir = directory_open(parent, name)) < 0)
        return directory_is_absent() ? entry_fail_missing(j, name)
                                     : job_fail_errno(j, "open its directory");
    if (directory_read(e->dir, SETTINGS, text, sizeof text) < 0 && !is_damage(e))
        return job_fail_errno(j, "read its settings");
    parse_settings(text, &e->info);
    if ((e->data = directory_open(e->dir, DATA_DIR)) >= 0 && fstat(e->data, &st) == 0)
        e->data_ino = st.st_ino;
    else if (!is_damage(e))
        return job_fail_errno(j, "open its directory");
    if (!volume_is_name(e->info.id)) {
        e->info.id[0] = '\0';
        e->info.options.is_unknown = true;
        if (!e->data_ino ||
            (!e->info.snapshot[0] && fstatat(e->dir, USERS_DIR, &st, AT_SYMLINK_NOFOLLOW) < 0))
            return entry_fail_missing(j, name); /* an unrelated directory */
        return set_problem(j, parent, name, e,
                           "has no valid file '" SETTINGS "'; copy that file from a filesystem "
                           "snapshot or a backup, or move the directory away");
    }
    if (!e->data_ino)
        return set_problem(j, parent, name, e,
                           e->info.snapshot[0]
                               ? "has no directory '" DATA_DIR "'; remove the snapshot"
                               : FORMATTED("has no directory '" DATA_DIR
                                           "'; create it with mkdir, and then "
                                           "run %s if the volume has a snapshot",
                                           COMMAND("volume restore NAME@SNAPSHOT")));
    if (fstat(e->dir, &st) == 0 && layout_is_trusted(j, &st))
        return 0;
    return set_problem(j, parent, name, e,
                       st.st_dev != j->device ? "is a mount point; unmount it"
                                              : "can be changed by a user other than root; apply "
                                                "chown root and chmod go-w to it, without -R");
}

int entry_open_any(struct volume_job *j, int parent, const char *name, struct volume_entry *e)
{
    *e = (struct volume_entry){.dir = -1, .data = -1};
    entry_set_name(j, &e->info, name);
    int rc = open_parts(j, parent, name, e);
    if (rc < 0)
        entry_close(e);
    return rc;
}

int entry_open(struct volume_job *j, int parent, const char *name, struct volume_entry *e)
{
    int rc = entry_open_any(j, parent, name, e);
    if (rc < 0 || !e->info.problem[0])
        return rc;
    entry_close(e);
    volume_error_set(&j->error, VOLUME_FAILED, "%s", e->info.problem);
    return -1;
}

void entry_close(struct volume_entry *e)
{
    directory_close(e->dir);
    directory_close(e->data);
    e->dir = e->data = -1;
}

int entry_with_volume(struct volume_job *j, entry_action *action)
{
    struct volume_entry e;
    int rc = entry_open(j, j->root, j->name, &e) < 0 ? -1 : action(j, &e);
    entry_close(&e);
    return rc;
}

static bool is_selected(const struct volume_job *j, const char *file)
{
    char name[NAME_MAX + 1], *snapshot = name;
    TEXT_COPY(name, file);
    strsep(&snapshot, "@");
    if (!volume_is_name(name) || (j->name[0] && strcmp(j->name, name) != 0))
        return false;
    return !snapshot || (volume_is_snapshot_name(snapshot) &&
                         (!j->snapshot[0] || strcmp(j->snapshot, snapshot) == 0));
}

typedef int entry_opener(struct volume_job *j, int parent, const char *name,
                         struct volume_entry *e);

static int visit(struct volume_job *j, int parent, const char *name, entry_opener *opener,
                 entry_action *action)
{
    struct volume_entry e;
    int rc = opener(j, parent, name, &e) < 0 ? -1 : action(j, &e);
    entry_close(&e);
    return rc < 0 && j->error.code != VOLUME_NOT_FOUND ? -1 : 0;
}

static int visit_all(struct volume_job *j, int parent, entry_opener *opener, entry_action *action)
{
    struct directory_names list;
    struct volume_error error = {.code = VOLUME_OK};
    if (directory_list(parent, &list) < 0)
        return job_fail_errno(j, "list a directory");
    for (size_t i = 0; i < list.count && error.code != VOLUME_UNAVAILABLE; i++)
        if (is_selected(j, list.names[i]) && visit(j, parent, list.names[i], opener, action) < 0)
            error = j->error;
    free(list.names);
    j->error = error;
    return error.code == VOLUME_OK ? 0 : -1;
}

int entry_for_each(struct volume_job *j, int parent, entry_action *action)
{
    return visit_all(j, parent, entry_open, action);
}

int entry_list(struct volume_job *j, int parent, entry_action *action)
{
    char name[VOLUME_SOURCE_MAX + 1];
    if (!j->name[0] || !j->snapshot[0])
        return visit_all(j, parent, entry_open_any, action);
    snprintf(name, sizeof name, "%s@%s", j->name, j->snapshot);
    return visit(j, parent, name, entry_open_any, action);
}

/* ---- state ---- */

int entry_is_restoring(struct volume_job *j, const struct volume_entry *e)
{
    struct stat st;
    if (fstatat(e->dir, RESTORING, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return 1;
    return directory_is_gone() ? 0 : job_fail_errno(j, "examine its directory");
}

int entry_check_complete(struct volume_job *j, const struct volume_entry *e)
{
    int rc = entry_is_restoring(j, e);
    if (rc <= 0)
        return rc;
    return job_fail(j, VOLUME_IN_USE,
                    "a restore of '%s' is running or was interrupted; wait for it, or run %s again",
                    e->info.name, COMMAND("volume restore %s@SNAPSHOT", e->info.name));
}

int entry_require_quota(struct volume_job *j, const struct volume_entry *e,
                        struct volume_quota *quota)
{
    requests_catch_up(j);
    if (requests_get_quota(j, e->data_ino, quota) < 0)
        return -1;
    if (quota->exists)
        return 0;
    if (room_add_quota(j, e->data_ino, e->info.options.size_bytes) < 0)
        return -1;
    return requests_get_quota(j, e->data_ino, quota);
}

int entry_measure(struct volume_job *j, int dir, struct volume_space *space)
{
    struct statvfs st;
    if (fstatvfs(dir, &st) < 0)
        return job_fail_errno(j, "read the free space");
    *space = (struct volume_space){.total_bytes = st.f_blocks * st.f_frsize,
                                   .used_bytes = (st.f_blocks - st.f_bfree) * st.f_frsize,
                                   .available_bytes = st.f_bavail * st.f_frsize,
                                   .total_inodes = st.f_files,
                                   .used_inodes = st.f_files - st.f_ffree,
                                   .available_inodes = st.f_ffree};
    return 0;
}

int entry_describe(struct volume_job *j, struct volume_entry *e)
{
    struct volume_info *info = &j->info;
    struct volume_quota quota;
    struct volume_users users;
    *info = e->info;
    int restoring = entry_is_restoring(j, e);
    if (restoring < 0 || entry_measure(j, e->data, &info->space) < 0 ||
        requests_get_quota(j, e->data_ino, &quota) < 0)
        return -1;
    info->is_restoring = restoring;
    if (quota.exists)
        info->options.size_bytes = quota.limit_bytes;
    info->space.used_bytes = quota.used_bytes;
    info->space.used_inodes = quota.used_inodes;
    TEXT_COPY(info->writer, quota.owner);
    info->barred = quota.barred;
    int rc = users_open(j, e, 0, &users);
    users_summarize(&users, info);
    users_close(&users);
    return rc;
}

int entry_append(struct volume_job *j, const struct volume_info *info)
{
    size_t count = j->list.count;
    if ((count & (count - 1)) == 0) { /* the array doubles at each power of two */
        void *grown = realloc(j->list.items, (count ? 2 * count : 1) * sizeof *info);
        if (!grown)
            return job_fail_errno(j, "build the list");
        j->list.items = grown;
    }
    j->list.items[j->list.count++] = *info;
    return 0;
}

int entry_check_fits(struct volume_job *j, uint64_t used_bytes, uint64_t size_bytes)
{
    char used[UNITS_TEXT_SIZE], size[UNITS_TEXT_SIZE];
    if (size_bytes == 0 || used_bytes <= size_bytes)
        return 0;
    return job_fail(j, VOLUME_TOO_SMALL,
                    "%s of data does not fit a size of %s; give the volume a larger size",
                    units_bytes(used_bytes, used), units_bytes(size_bytes, size));
}

/* ---- jobs ---- */

int entry_run_get(struct volume_job *j)
{
    requests_catch_up(j);
    return entry_with_volume(j, entry_describe);
}

int entry_append_volume(struct volume_job *j, struct volume_entry *e)
{
    struct volume_users users;
    if (!e->info.problem[0]) {
        if (entry_describe(j, e) == 0)
            return entry_append(j, &j->info);
        if (j->error.code != VOLUME_FAILED)
            return -1;
        volume_error_set(&j->error, VOLUME_FAILED, "volume '%s'%s", e->info.name,
                         j->error.message + strcspn(j->error.message, ":"));
        TEXT_COPY(e->info.problem, j->error.message);
    }
    e->info.has_unknown_users = users_open(j, e, 0, &users) < 0;
    users_summarize(&users, &e->info);
    users_close(&users);
    return entry_append(j, &e->info);
}

int entry_run_find_stored(struct volume_job *j)
{
    char path[2 * PATH_MAX];
    struct stat st;
    snprintf(path, sizeof path, "%s/.paxfs/stale/" VOLUMES_DIR "/%s", j->host.mount, j->name);
    return lstat(path, &st) == 0 && S_ISDIR(st.st_mode) ? 0 : entry_fail_missing(j, j->name);
}

/* Returns 1 if the directory @name has @entry, 0 if not, or -1. */
static int has_entry(int root, const char *name, const char *entry)
{
    char path[2 * NAME_MAX + 2];
    struct stat st;
    snprintf(path, sizeof path, "%s/%s", name, entry);
    if (fstatat(root, path, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return 1;
    return errno == ENOENT || errno == ENOTDIR ? 0 : -1;
}

/* A volume keeps at least one of these two entries unless it is damaged twice. Returns 1, 0 or -1.
 */
static int is_stored_volume(int root, const char *name)
{
    if (!volume_is_name(name))
        return 0;
    int rc = has_entry(root, name, SETTINGS);
    return rc == 0 ? has_entry(root, name, USERS_DIR) : rc;
}

/* Without O_RSYNC, which asks for current data. */
int entry_run_list_stored(struct volume_job *j)
{
    char path[2 * PATH_MAX];
    struct stat st;
    snprintf(path, sizeof path, "%s/.paxfs/stale/" VOLUMES_DIR, j->host.mount);
    if (lstat(path, &st) < 0)
        return errno == ENOENT ? 0 : job_fail_errno(j, "examine the volumes directory");
    uint64_t changed_ns = (uint64_t)st.st_ctim.tv_sec * NS_PER_S + (uint64_t)st.st_ctim.tv_nsec;
    if (changed_ns == j->listed_ns || !S_ISDIR(st.st_mode))
        return 0;
    DIR *root = opendir(path);
    if (!root)
        return job_fail_errno(j, "open the volumes directory");
    int rc = 0;
    bool is_complete = true; /* one unreadable volume must not hide the others */
    while (rc == 0) {
        errno = 0;
        const struct dirent *d = readdir(root);
        if (!d)
            break;
        int is_volume = is_stored_volume(dirfd(root), d->d_name);
        is_complete &= is_volume >= 0;
        TEXT_COPY(j->info.name, d->d_name);
        if (is_volume > 0)
            rc = entry_append(j, &j->info);
    }
    if (rc == 0 && errno == 0 && is_complete)
        j->listed_ns = changed_ns;
    closedir(root);
    return rc;
}

int entry_run_list(struct volume_job *j)
{
    requests_catch_up(j);
    return entry_list(j, j->root, entry_append_volume);
}

/* The quota decides the size. The settings only have a copy, for when the quota is lost. */
static int resize(struct volume_job *j, struct volume_entry *e)
{
    struct volume_quota quota;
    uint64_t size = j->options.size_bytes;
    if (entry_require_quota(j, e, &quota) < 0)
        return -1;
    bool shrinks = size && (quota.limit_bytes == 0 || size < quota.limit_bytes);
    if (shrinks && j->only_grows)
        return entry_describe(j, e);
    e->info.options.size_bytes = size;
    if ((shrinks && entry_check_fits(j, quota.used_bytes, size) < 0) ||
        requests_set_quota(j, e->data_ino, size) < 0 || entry_save(j, e) < 0)
        return -1;
    return entry_describe(j, e);
}

int entry_run_resize(struct volume_job *j)
{
    return entry_with_volume(j, resize);
}

int entry_run_capacity(struct volume_job *j)
{
    return entry_measure(j, j->root >= 0 ? j->root : j->mount, &j->info.space);
}
