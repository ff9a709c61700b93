/* volumes/work.c: the directory .work, whose entries are being built or deleted.
 *
 * An entry is named HOST.RANDOM, and its job holds a local lock on it. It is garbage once that lock
 * is free or the host has left the cluster. A lock on .work covers the time between the creation of
 * an entry and its lock. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/text/advice.h"

#define SNAPSHOT_PREFIX "volume-copy:"

/* Adds a locked entry: the directory @name of @parent, or a new one if @name is NULL. Returns 0, or
 * -1 with errno. */
static int add(const struct volume_job *j, int parent, const char *name, struct volume_work *w)
{
    char id[VOLUME_ID_MAX + 1];
    *w = (struct volume_work){.dir = -1};
    text_random_id(id);
    snprintf(w->name, sizeof w->name, "%s.%s", j->host.name, id);
    int guard = directory_open(j->work, ".");
    int rc = guard < 0 ? -1 : flock(guard, LOCK_SH);
    if (rc == 0)
        rc =
            name ? directory_move(parent, name, j->work, w->name) : mkdirat(j->work, w->name, 0755);
    if (rc == 0 &&
        ((w->dir = directory_open(j->work, w->name)) < 0 || flock(w->dir, LOCK_SH) < 0)) {
        directory_close(w->dir);
        rc = -1;
    }
    directory_close(guard);
    return rc;
}

int work_begin(struct volume_job *j, struct volume_work *w)
{
    return add(j, -1, NULL, w) < 0 ? job_fail_errno(j, "create a directory") : 0;
}

int work_freeze(struct volume_job *j, struct volume_work *w, const char *source,
                struct volume_entry *frozen)
{
    char path[PATH_MAX];
    snprintf(w->snapshot, sizeof w->snapshot, SNAPSHOT_PREFIX "%s", w->name);
    if (job_begin_long(j) < 0 || requests_create_snapshot(j, w->snapshot, &w->snapshot_slot) < 0)
        return -1;
    snprintf(path, sizeof path, ".paxfs/" TREE_SNAPSHOT_DIR "/%s/" VOLUMES_DIR "%s", w->snapshot,
             strchr(source, '@') ? "/" SNAPSHOTS_DIR : "");
    int parent = directory_open(j->mount, path);
    if (parent < 0)
        return job_fail_errno(j, "open a temporary filesystem snapshot");
    int rc = entry_open(j, parent, source, frozen) < 0 ? -1 : entry_check_complete(j, frozen);
    directory_close(parent);
    if (rc < 0)
        entry_close(frozen);
    return rc;
}

static int delete_entry(struct volume_job *j, const char *name)
{
    char data[NAME_MAX + sizeof "/" DATA_DIR];
    struct stat st;
    struct volume_quota quota = {0};
    struct ownership o;
    snprintf(data, sizeof data, "%s/" DATA_DIR, name);
    if (fstatat(j->work, data, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
        requests_get_quota(j, st.st_ino, &quota) < 0)
        return -1;
    if (quota.exists && guard_unbar(j, st.st_ino, &quota) < 0)
        return -1;
    int rc = 0;
    if (quota.is_exclusive)
        rc = ownership_clear(j->host.state_dir, st.st_ino, OWNERSHIP_FORCE, &o);
    if (rc < 0)
        return requests_check_ownership(j, rc, &o);
    if (directory_delete(j->work, name) == 0 || directory_is_gone())
        return 0;
    if (errno != EBUSY)
        return job_fail_errno(j, "delete files in " VOLUMES_DIR "/" WORK_DIR);
    return job_fail(j, VOLUME_FAILED,
                    "cannot delete files in " VOLUMES_DIR "/" WORK_DIR ": %s, because a database "
                    "or a mount still uses them; stop or unmount it (%s names a database's host). "
                    "The next creation or removal of a volume on this host deletes the rest",
                    strerror(EBUSY), COMMAND("locks"));
}

/* Deletes the entry under a new name, so that a delayed rename cannot publish a part of it. */
static int discard(struct volume_job *j, int parent, const char *name)
{
    struct volume_work w;
    if (add(j, parent, name, &w) < 0)
        return directory_is_gone() ? entry_fail_missing(j, name)
                                   : job_fail_errno(j, "move a directory");
    int rc = delete_entry(j, w.name);
    directory_close(w.dir);
    return rc;
}

int work_discard(struct volume_job *j, int parent, const char *name)
{
    if (job_check_wanted(j) < 0)
        return -1;
    job_set_busy(j, true);
    int rc = discard(j, parent, name);
    job_set_busy(j, false);
    return rc;
}

/* After a failure here, work_collect() does the rest. */
void work_end(struct volume_job *j, struct volume_work *w)
{
    struct volume_error error = j->error;
    if (w->snapshot[0])
        (void)requests_delete_snapshot(j, w->snapshot, w->snapshot_slot);
    (void)discard(j, j->work, w->name);
    directory_close(w->dir);
    j->error = error;
}

static bool is_garbage(struct volume_job *j, const char *name)
{
    char host[MEMBER_NAME_MAX + 1];
    TEXT_COPY(host, name);
    host[strcspn(host, ".")] = '\0';
    if (strcmp(host, j->host.name) != 0)
        return requests_has_left(j, host);
    int guard = directory_open(j->work, "."), dir = directory_open(j->work, name);
    bool is_free =
        guard >= 0 && dir >= 0 && flock(guard, LOCK_EX) == 0 && flock(dir, LOCK_EX | LOCK_NB) == 0;
    directory_close(dir);
    directory_close(guard);
    return is_free;
}

/* Deletes the temporary snapshots whose entries are gone. */
static int collect_snapshots(struct volume_job *j)
{
    struct admin_response response;
    if (requests_list_snapshots(j, &response) < 0)
        return -1;
    const msgpack_object_array *list = admin_get_array(&response.result, "snapshots");
    const size_t prefix = strlen(SNAPSHOT_PREFIX);
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < list->size; i++) {
        char name[TREE_SNAPSHOT_NAME_MAX + 1];
        struct stat st;
        admin_get_text(&list->ptr[i], "name", name, sizeof name, "");
        if (strncmp(name, SNAPSHOT_PREFIX, prefix) == 0 &&
            fstatat(j->work, name + prefix, &st, AT_SYMLINK_NOFOLLOW) < 0 && errno == ENOENT)
            rc = requests_delete_snapshot(j, name, admin_get_u64(&list->ptr[i], "slot", 0));
    }
    admin_response_deinit(&response);
    return rc;
}

int work_collect(struct volume_job *j)
{
    struct directory_names list;
    struct volume_error error = {.code = VOLUME_OK};
    if (directory_list(j->work, &list) < 0)
        return job_fail_errno(j, "list a directory");
    for (size_t i = 0; i < list.count; i++)
        if (is_garbage(j, list.names[i]) && work_discard(j, j->work, list.names[i]) < 0 &&
            j->error.code != VOLUME_NOT_FOUND)
            error = j->error;
    free(list.names);
    if (collect_snapshots(j) < 0)
        return -1;
    j->error = error;
    return error.code == VOLUME_OK ? 0 : -1;
}
