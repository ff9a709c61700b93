/* volumes/trash.c: removes volumes, and keeps them for the retention time.
 *
 * A removal creates a bin, the directory .trash/NAME@RANDOM, checks that the volume has no users,
 * and renames it into the bin. A new user deletes the empty bins of its volume. Only one of the
 * rename and the rmdir can succeed, however long either is delayed. The bin's mtime is the time of
 * the removal. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"

#define RETENTION ".retention"
enum { RETENTION_DEFAULT_S = 7 * 24 * 3600, EMPTY_BIN_S = 3600 };

struct bin {
    const char *file;
    int dir;
    uint64_t removed_ns;
    struct volume_entry entry;
};

typedef int bin_action(struct volume_job *j, struct bin *bin, void *context);

/* ---- removing ---- */

int trash_cancel(struct volume_job *j, const char *name)
{
    struct directory_names list;
    size_t size = strlen(name);
    if (directory_list(j->trash, &list) < 0)
        return job_fail_errno(j, "list the removed volumes");
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < list.count; i++)
        if (strncmp(list.names[i], name, size) == 0 && list.names[i][size] == '@' &&
            unlinkat(j->trash, list.names[i], AT_REMOVEDIR) < 0 && errno != ENOTEMPTY &&
            !directory_is_gone())
            rc = job_fail_errno(j, "cancel a removal");
    free(list.names);
    return rc;
}

static int check_unused(struct volume_job *j, struct volume_entry *e)
{
    struct volume_users users;
    int rc = users_open(j, e, LOCK_EX, &users);
    if (rc == 0)
        rc = users_prune(j, j->name, &users);
    for (size_t i = 0; rc == 0 && i < users.count; i++)
        if (!users.items[i].is_released)
            rc = users_fail_in_use(j, &users.items[i]);
    users_close(&users);
    return rc;
}

/* Returns 1 if the removal was cancelled or overtaken. */
static int try_remove(struct volume_job *j)
{
    char id[VOLUME_ID_MAX + 1], bin[NAME_MAX + 1], target[PATH_MAX];
    text_random_id(id);
    snprintf(bin, sizeof bin, "%s@%s", j->name, id);
    snprintf(target, sizeof target, "%s/%s", bin, j->name);
    if (mkdirat(j->trash, bin, 0700) < 0)
        return job_fail_errno(j, "remove it");
    int rc = entry_with_volume(j, check_unused) < 0 ? -1 : job_check_wanted(j);
    if (rc == 0 && directory_move(j->root, j->name, j->trash, target) < 0)
        rc = directory_is_gone() ? 1 : job_fail_errno(j, "remove it");
    if (rc != 0)
        unlinkat(j->trash, bin, AT_REMOVEDIR);
    return rc;
}

int trash_run_remove(struct volume_job *j)
{
    int rc = j->root < 0 ? entry_fail_missing(j, j->name) : 1;
    while (rc == 1)
        rc = try_remove(j);
    return rc;
}

/* ---- removed volumes ---- */

static int visit(struct volume_job *j, struct bin *bin, bin_action *action, void *context)
{
    char name[NAME_MAX + 1];
    struct stat st;
    TEXT_COPY(name, bin->file);
    name[strcspn(name, "@")] = '\0';
    if (!volume_is_name(name))
        return 0;
    int rc = entry_open(j, bin->dir, name, &bin->entry);
    const struct volume_info *info = &bin->entry.info;
    if (fstat(bin->dir, &st) < 0) {
        rc = directory_is_gone() ? 0 : job_fail_errno(j, "examine a removed volume");
    } else if (rc < 0) {
        if (j->is_change && (time_t)(clock_wall_ns() / NS_PER_S) > st.st_mtime + EMPTY_BIN_S)
            unlinkat(j->trash, bin->file, AT_REMOVEDIR);
    } else if (!j->name[0] || strcmp(j->name, name) == 0 || strcmp(j->name, info->id) == 0) {
        bin->removed_ns = (uint64_t)st.st_mtime * NS_PER_S + (uint64_t)st.st_mtim.tv_nsec;
        rc = action(j, bin, context);
    }
    entry_close(&bin->entry);
    return rc < 0 && j->error.code != VOLUME_NOT_FOUND ? -1 : 0;
}

/* Calls @action for each removed volume whose name or ID is the job's name, or for all. */
static int for_each_bin(struct volume_job *j, bin_action *action, void *context)
{
    struct directory_names list;
    if (directory_list(j->trash, &list) < 0)
        return job_fail_errno(j, "list the removed volumes");
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < list.count; i++) {
        struct bin bin = {.file = list.names[i], .dir = directory_open(j->trash, list.names[i])};
        if (bin.dir >= 0)
            rc = visit(j, &bin, action, context);
        else if (!directory_is_gone() && errno != ENOTDIR)
            rc = job_fail_errno(j, "open a removed volume");
        directory_close(bin.dir);
    }
    free(list.names);
    return rc;
}

static int fail_not_removed(struct volume_job *j)
{
    return job_fail(j, VOLUME_NOT_FOUND,
                    "no removed volume has this name or ID; see paxfs volume list --removed");
}

static int append(struct volume_job *j, struct bin *bin, void *context)
{
    (void)context;
    char path[2 * PATH_MAX];
    if (entry_describe(j, &bin->entry) < 0)
        return -1;
    snprintf(path, sizeof path, "%s/" VOLUMES_DIR "/" TRASH_DIR "/%s/%s/" DATA_DIR, j->host.mount,
             bin->file, j->info.name);
    TEXT_COPY(j->info.path, path);
    j->info.removed_s = bin->removed_ns / NS_PER_S;
    return entry_append(j, &j->info);
}

int trash_run_list(struct volume_job *j)
{
    return for_each_bin(j, append, NULL);
}

struct latest {
    uint64_t removed_ns;
    char file[NAME_MAX + 1], name[VOLUME_NAME_MAX + 1];
};

static int keep_latest(struct volume_job *j, struct bin *bin, void *context)
{
    (void)j;
    struct latest *latest = context;
    if (bin->removed_ns >= latest->removed_ns) {
        latest->removed_ns = bin->removed_ns;
        TEXT_COPY(latest->file, bin->file);
        TEXT_COPY(latest->name, bin->entry.info.name);
    }
    return 0;
}

int trash_run_undelete(struct volume_job *j)
{
    struct latest latest = {0};
    struct volume_entry e;
    char source[PATH_MAX];
    if (for_each_bin(j, keep_latest, &latest) < 0)
        return -1;
    if (!latest.file[0])
        return fail_not_removed(j);
    const char *name = j->new_name[0] ? j->new_name : latest.name;
    snprintf(source, sizeof source, "%s/%s", latest.file, latest.name);
    if (trash_cancel(j, name) < 0 || job_check_wanted(j) < 0)
        return -1;
    if (directory_move(j->trash, source, j->root, name) < 0) {
        if (errno == EEXIST)
            return job_fail(j, VOLUME_EXISTS, "the name '%s' is taken; choose another with --as",
                            name);
        return directory_is_gone() ? fail_not_removed(j) : job_fail_errno(j, "undelete it");
    }
    unlinkat(j->trash, latest.file, AT_REMOVEDIR);
    int rc = entry_open(j, j->root, name, &e) < 0 ? -1 : entry_describe(j, &e);
    entry_close(&e);
    return rc;
}

static int purge(struct volume_job *j, struct bin *bin, void *is_found)
{
    entry_close(&bin->entry);
    if (work_discard(j, bin->dir, bin->entry.info.name) < 0)
        return -1;
    unlinkat(j->trash, bin->file, AT_REMOVEDIR);
    *(bool *)is_found = true;
    return 0;
}

int trash_run_purge(struct volume_job *j)
{
    bool is_found = false;
    if (for_each_bin(j, purge, &is_found) < 0)
        return -1;
    return is_found || !j->name[0] ? 0 : fail_not_removed(j);
}

/* ---- retention ---- */

static int read_retention(struct volume_job *j)
{
    char text[32], *end;
    j->retention_s = RETENTION_DEFAULT_S;
    if (directory_read(j->root, RETENTION, text, sizeof text) < 0)
        return errno == ENOENT ? 0 : job_fail_errno(j, "read the retention time");
    j->retention_s = strtoull(text, &end, 10);
    if (end != text && *end == '\n')
        return 0;
    return job_fail(j, VOLUME_FAILED,
                    "the stored retention time is invalid; set it with paxfs volume retention");
}

int trash_run_retention(struct volume_job *j)
{
    char text[32];
    if (!j->is_change)
        return read_retention(j);
    snprintf(text, sizeof text, "%" PRIu64 "\n", j->retention_s);
    if (directory_write(j->root, RETENTION, text) < 0)
        return job_fail_errno(j, "store the retention time");
    return 0;
}

static bool is_expired(const struct volume_job *j, const struct bin *bin, uint64_t now_ns)
{
    return j->retention_s == 0 ||
           (now_ns > bin->removed_ns && (now_ns - bin->removed_ns) / NS_PER_S >= j->retention_s);
}

/* The cluster's clock must agree, so that one wrong host clock purges nothing early. */
static int expire(struct volume_job *j, struct bin *bin, void *is_found)
{
    struct stat st;
    if (!is_expired(j, bin, clock_wall_ns()))
        return 0;
    if (futimens(j->trash, NULL) < 0 || fstat(j->trash, &st) < 0)
        return job_fail_errno(j, "read the cluster's clock");
    if (read_retention(j) < 0) /* it may have been raised during an earlier purge */
        return -1;
    return is_expired(j, bin, (uint64_t)st.st_ctime * NS_PER_S) ? purge(j, bin, is_found) : 0;
}

int trash_expire(struct volume_job *j)
{
    bool is_found;
    return read_retention(j) < 0 ? -1 : for_each_bin(j, expire, &is_found);
}
