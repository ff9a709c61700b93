/* volumes/snapshots.c: the snapshots of volumes, and restoring from them.
 *
 * A snapshot is a copy in .snapshots/VOLUME@SNAPSHOT that shares its data with the volume. Keeping
 * a filesystem snapshot instead would also hold the old data of every other volume. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"

enum { CLAIMS_MAX = 10, BACKOFF_US = 2000 };

typedef char full_name[VOLUME_SOURCE_MAX + 1];

static const char *join(const struct volume_job *j, const char *snapshot, full_name out)
{
    snprintf(out, sizeof(full_name), "%s@%.*s", j->name, VOLUME_SNAPSHOT_NAME_MAX, snapshot);
    return out;
}

/* ---- storing a finished copy; see "Snapshot names" in volumes/README.md ---- */

static int fail_exists(struct volume_job *j, const char *name)
{
    return job_fail(j, VOLUME_EXISTS,
                    "snapshot '%s' already exists; choose another name, or remove it first", name);
}

static int fail_to_store(struct volume_job *j, const char *name)
{
    return errno == EEXIST ? fail_exists(j, name) : job_fail_errno(j, "store its snapshot");
}

/* Calls @action for each entry of @dir that ends with the job's snapshot name, except for @own. */
static int for_each_rival(struct volume_job *j, int dir, const char *own,
                          int (*action)(struct volume_job *j, const char *name))
{
    struct directory_names list;
    if (directory_list(dir, &list) < 0)
        return job_fail_errno(j, "list a directory");
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < list.count; i++) {
        const char *at = strchr(list.names[i], '@');
        if (at && strcmp(at + 1, j->snapshot) == 0 && strcmp(list.names[i], own) != 0)
            rc = action(j, list.names[i]);
    }
    free(list.names);
    return rc;
}

static int revoke_claim(struct volume_job *j, const char *claim)
{
    char name[NAME_MAX + 1];
    TEXT_COPY(name, claim);
    name[strcspn(name, "@")] = '\0';
    /* EEXIST: another host has made the same move between the kernel's two lookups. */
    if (directory_move(j->work, claim, j->work, name) < 0 && errno != EEXIST &&
        !directory_is_gone())
        return job_fail_errno(j, "move a directory");
    return 0;
}

/* Returns 1 if another job has revoked the claim. */
static int store_claimed(struct volume_job *j, const char *claim, const char *name)
{
    if (for_each_rival(j, j->work, claim, revoke_claim) < 0 ||
        for_each_rival(j, j->snapshots, "", fail_exists) < 0)
        return -1;
    if (directory_move(j->work, claim, j->snapshots, name) == 0)
        return 0;
    return directory_is_gone() ? 1 : fail_to_store(j, name);
}

static int store_unique(struct volume_job *j, const struct volume_work *w, const char *name)
{
    char claim[sizeof w->name + sizeof j->snapshot];
    snprintf(claim, sizeof claim, "%s@%s", w->name, j->snapshot);
    for (unsigned i = 0; i < CLAIMS_MAX; i++) {
        if (directory_move(j->work, w->name, j->work, claim) < 0)
            return job_fail_errno(j, "move a directory");
        int rc = store_claimed(j, claim, name);
        if (rc < 0) /* for work_end() */
            (void)directory_move(j->work, claim, j->work, w->name);
        if (rc <= 0)
            return rc;
        usleep((useconds_t)(clock_now_ns() % ((uint64_t)BACKOFF_US << i)));
    }
    return job_fail(j, VOLUME_IN_PROGRESS, "another call is creating snapshot '%s'; try again",
                    j->snapshot);
}

static int store(struct volume_job *j, const struct volume_work *w, const char *name)
{
    if (j->is_unique)
        return store_unique(j, w, name);
    return directory_move(j->work, w->name, j->snapshots, name) < 0 ? fail_to_store(j, name) : 0;
}

/* ---- create, list, delete ---- */

static int fill(struct volume_job *j, const struct volume_entry *volume,
                const struct volume_entry *frozen, struct volume_entry *e)
{
    struct volume_quota quota;
    if (strcmp(volume->info.id, frozen->info.id) != 0)
        return entry_fail_missing(j, j->name);
    if (entry_require_quota(j, volume, &quota) < 0)
        return -1;
    e->info.options = frozen->info.options;
    e->info.options.size_bytes = quota.limit_bytes;
    e->info.space.used_bytes = quota.used_bytes;
    e->info.space.used_inodes = quota.used_inodes;
    return create_copy(j, frozen, e) < 0 ? -1 : entry_save(j, e);
}

static int build(struct volume_job *j, struct volume_work *w, const struct volume_entry *volume,
                 const char *name)
{
    struct volume_entry frozen, e;
    if (work_freeze(j, w, j->name, &frozen) < 0)
        return -1;
    int rc = create_entry(j, w, &e);
    entry_set_name(j, &e.info, name);
    if (rc == 0)
        rc = fill(j, volume, &frozen, &e);
    if (rc == 0)
        rc = store(j, w, name);
    j->info = e.info;
    entry_close(&e);
    entry_close(&frozen);
    return rc;
}

static int take(struct volume_job *j, const struct volume_entry *volume, const char *snapshot)
{
    struct volume_work w;
    full_name name;
    int existing = directory_open(j->snapshots, join(j, snapshot, name));
    directory_close(existing);
    if (existing >= 0)
        return fail_exists(j, name);
    if (work_begin(j, &w) < 0)
        return -1;
    int rc = build(j, &w, volume, name);
    work_end(j, &w);
    return rc;
}

static int create(struct volume_job *j, struct volume_entry *volume)
{
    return take(j, volume, j->snapshot);
}

int snapshots_run_create(struct volume_job *j)
{
    return entry_with_volume(j, create);
}

static int append(struct volume_job *j, struct volume_entry *e)
{
    return entry_append(j, &e->info);
}

int snapshots_run_list(struct volume_job *j)
{
    return entry_list(j, j->snapshots, append);
}

int snapshots_run_delete(struct volume_job *j)
{
    full_name name;
    return job_begin_long(j) < 0 ? -1 : work_discard(j, j->snapshots, join(j, j->snapshot, name));
}

/* ---- restore ---- */

int volume_restore_save(struct volume_restore *r)
{
    struct volume_job *j = r->job;
    struct tm tm;
    for (time_t now = time(NULL);; now++) {
        strftime(j->new_name, sizeof j->new_name, "before-restore-%Y%m%dT%H%M%SZ",
                 gmtime_r(&now, &tm));
        if (take(j, r->volume, j->new_name) == 0) {
            j->error = (struct volume_error){.code = VOLUME_OK};
            return 0;
        }
        if (j->error.code != VOLUME_EXISTS) {
            j->new_name[0] = '\0';
            return -1;
        }
    }
}

void volume_restore_discard(struct volume_restore *r)
{
    struct volume_job *j = r->job;
    const struct volume_error error = j->error;
    full_name name;
    (void)work_discard(j, j->snapshots, join(j, j->new_name, name));
    j->new_name[0] = '\0';
    j->error = error;
}

int volume_restore_begin(struct volume_restore *r)
{
    if (directory_write(r->volume->dir, RESTORING, r->snapshot) < 0)
        return job_fail_errno(r->job, "begin the restore");
    return 0;
}

int volume_restore_finish(struct volume_restore *r)
{
    if (unlinkat(r->volume->dir, RESTORING, 0) < 0)
        return job_fail_errno(r->job, "finish the restore");
    return 0;
}

int volume_restore_fail(struct volume_restore *r, enum volume_code code, const char *message)
{
    return r->job->error.code == VOLUME_OK ? job_fail(r->job, code, "%s", message) : -1;
}

static int overwrite(struct volume_job *j, const struct volume_entry *frozen,
                     const char *frozen_name, const struct volume_entry *volume)
{
    struct volume_quota quota;
    int was_interrupted = entry_is_restoring(j, volume);
    if (was_interrupted < 0 || requests_get_quota(j, volume->data_ino, &quota) < 0 ||
        entry_check_fits(j, frozen->info.space.used_bytes, quota.limit_bytes) < 0)
        return -1;
    char previous[sizeof j->snapshot] = "";
    if (was_interrupted) /* after an error, the quotas are checked again */
        (void)directory_read(volume->dir, RESTORING, previous, sizeof previous);
    struct volume_restore r = {.host = &j->host,
                               .path = volume->info.path,
                               .snapshot = j->snapshot,
                               .frozen_name = frozen_name,
                               .undo = j->new_name,
                               .source = frozen->data,
                               .target = volume->data,
                               .keeps_previous = j->keeps_previous && !was_interrupted,
                               .was_interrupted = was_interrupted,
                               .is_repeat = strcmp(previous, j->snapshot) == 0,
                               .ignores_estimate = j->ignores_estimate,
                               .job = j,
                               .volume = volume};
    j->error = (struct volume_error){.code = VOLUME_OK};
    int rc = j->restorer(&r);
    j->missing_bytes = r.missing_bytes;
    j->is_estimate = r.is_estimate;
    return rc;
}

/* An earlier attempt may have changed files before this one failed to begin. */
static void mention_interruption(struct volume_job *j, const struct volume_entry *volume)
{
    const struct volume_error cause = j->error;
    if (entry_is_restoring(j, volume) == 1)
        (void)job_fail(
            j, cause.code, "%s. The volume is not completely restored; run the command again%s%s",
            cause.message, j->new_name[0] ? "; the previous files are in its snapshot " : "",
            j->new_name);
    else
        j->error = cause;
}

/* The snapshot is read through a frozen view, because another host may delete it meanwhile. */
static int restore_admitted(struct volume_job *j, const struct volume_entry *volume)
{
    struct volume_work w;
    struct volume_entry frozen;
    struct volume_space space;
    full_name name;
    if (entry_measure(j, j->root, &space) < 0 || work_begin(j, &w) < 0)
        return -1;
    j->available_bytes = space.available_bytes;
    int rc = work_freeze(j, &w, join(j, j->snapshot, name), &frozen);
    if (rc == 0) {
        rc = overwrite(j, &frozen, w.snapshot, volume);
        entry_close(&frozen);
    } else {
        mention_interruption(j, volume);
    }
    work_end(j, &w);
    return rc;
}

static int restore_locked(struct volume_job *j, const struct volume_entry *volume,
                          struct volume_users *users)
{
    unsigned flags = USER_RESTORES | (volume->info.options.is_exclusive ? USER_OWNS : 0U);
    uint64_t generation = 0;
    struct ownership o;
    if (users_prune(j, j->name, users) < 0)
        return -1;
    int rc = attach_admit(j, volume, users, flags, &generation);
    if (rc == 0) {
        rc = restore_admitted(j, volume);
        if (flags & USER_OWNS) /* after a failure, the next user evicts this host */
            (void)ownership_release(j->host.state_dir, volume->data_ino, generation, &o);
    }
    users_withdraw(j, users);
    return rc;
}

static int restore(struct volume_job *j, struct volume_entry *volume)
{
    struct volume_users users;
    int rc = users_open(j, volume, LOCK_EX, &users) < 0 ? -1 : restore_locked(j, volume, &users);
    users_close(&users);
    if (rc < 0 || entry_describe(j, volume) < 0)
        return -1;
    TEXT_COPY(j->info.snapshot, j->new_name);
    return 0;
}

int snapshots_run_restore(struct volume_job *j)
{
    j->missing_bytes = 0;
    j->is_estimate = false;
    return entry_with_volume(j, restore);
}
