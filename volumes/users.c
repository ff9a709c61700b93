/* volumes/users.c: the records of the users of a volume.
 *
 *   HOST.HASH           an attached user; HASH is that of its ID
 *   HOST.HASH.released  a user that an administrator has detached, but that may still be running
 *   HOST.pending        an attach or restore in progress, which holds the host's lock
 *
 * Each file contains "BOOT_ID FLAGS GENERATION SECONDS", and the user's ID on a second line. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/disk.h"
#include "base/hash.h"
#include "base/text/advice.h"
#include "volumes/mount_query.h"

#define PENDING  ".pending"
#define RELEASED ".released"
#define HASHED   "sha256-"
enum { EXPIRY_S = 120, FILE_NAME_SIZE = 80, HEAD_SIZE = 128 };

static int read_boot_id(struct volume_job *j, char id[USER_BOOT_ID_SIZE + 1])
{
    char text[64] = "";
    size_t size;
    errno = -disk_read_all("/proc/sys/kernel/random/boot_id", text, sizeof text - 1, &size);
    text[strcspn(text, " \n")] = '\0';
    text_copy(id, USER_BOOT_ID_SIZE + 1, text);
    return errno ? job_fail_errno(j, "read the boot ID") : 0;
}

static void name_record(const struct volume_job *j, char file[FILE_NAME_SIZE])
{
    XXH128_hash_t hash = XXH3_128bits(j->user, strlen(j->user));
    snprintf(file, FILE_NAME_SIZE, "%s.%016" PRIx64 "%016" PRIx64, j->host.name,
             (uint64_t)hash.high64, (uint64_t)hash.low64);
}

/* ---- reading ---- */

static bool names_target(const char *id)
{
    return *id == '/' || strncmp(id, HASHED, strlen(HASHED)) == 0;
}

/* Returns 0, or -1 with errno. */
static int read_record(const struct volume_job *j, int dir, const char *file, struct volume_user *u)
{
    char text[HEAD_SIZE], *rest = text;
    if (directory_read(dir, file, text, sizeof text) < 0)
        return -1;
    *u = (struct volume_user){.is_pending = strstr(file, PENDING) != NULL,
                              .is_released = strstr(file, RELEASED) != NULL};
    TEXT_COPY(u->file, file);
    TEXT_COPY(u->host, file);
    u->host[strcspn(u->host, ".")] = '\0';
    u->is_local = strcmp(u->host, j->host.name) == 0;
    TEXT_COPY(u->boot_id, strsep(&rest, " "));
    if (rest) {
        u->flags = (unsigned)strtoul(rest, &rest, 10);
        u->generation = strtoull(rest, &rest, 10);
        u->since_s = strtoull(rest, &rest, 10);
        u->writes_at_target = *rest && names_target(rest + 1) && !(u->flags & VOLUME_READ_ONLY);
    }
    return 0;
}

/* Returns 0 or an errno. */
static int read_records(const struct volume_job *j, struct volume_users *users)
{
    struct directory_names list;
    users->count = 0;
    if (directory_list(users->dir, &list) < 0)
        return errno;
    free(users->items);
    users->items = calloc(list.count + 1, sizeof *users->items);
    int error = users->items ? 0 : ENOMEM;
    for (size_t i = 0; error == 0 && i < list.count; i++) {
        if (list.names[i][0] == '.' || strstr(list.names[i], WAIVER))
            continue;
        if (read_record(j, users->dir, list.names[i], &users->items[users->count]) < 0)
            error = errno;
        else
            users->count++;
    }
    free(list.names);
    return error;
}

/* A record that disappears may have a successor that the listing missed, so this starts again. */
int users_reload(struct volume_job *j, struct volume_users *users)
{
    while ((errno = read_records(j, users)) != 0) {
        if (!directory_is_gone())
            return job_fail_errno(j, "read its users");
        if (job_check_wanted(j) < 0)
            return -1;
    }
    /* A fenced host's records are not deleted, because a delayed unlink could hit a new one. */
    for (size_t i = 0; i < users->count; i++) {
        struct volume_user *u = &users->items[i];
        u->is_released = u->is_released || (!u->is_local && requests_is_fenced(j, u->host));
    }
    return 0;
}

/* A lock on a directory is local to the host, so it neither expires nor causes a fence. */
static int take_lock(struct volume_job *j, int lock, struct volume_users *users)
{
    if (flock(users->dir, lock | LOCK_NB) == 0)
        return 0;
    if (users_reload(j, users) < 0)
        return -1;
    for (size_t i = 0; i < users->count; i++) /* a restore takes too long to wait for */
        if (users->items[i].is_local && users->items[i].flags & USER_RESTORES && !j->must_finish)
            return users_fail_in_use(j, &users->items[i]);
    if (flock(users->dir, lock) == 0)
        return 0;
    return job_fail(j, VOLUME_IN_USE, "another command on this host is using it; try again");
}

int users_open(struct volume_job *j, const struct volume_entry *e, int lock,
               struct volume_users *users)
{
    *users = (struct volume_users){.dir = lock ? directory_make(e->dir, USERS_DIR, 0700)
                                               : directory_open(e->dir, USERS_DIR)};
    if (users->dir < 0 && directory_is_gone())
        return lock ? entry_fail_missing(j, e->info.name) : 0;
    if (users->dir < 0)
        return job_fail_errno(j, "read its users");
    return lock && take_lock(j, lock, users) < 0 ? -1 : users_reload(j, users);
}

void users_close(struct volume_users *users)
{
    directory_close(users->dir);
    free(users->items);
}

const struct volume_user *users_find(const struct volume_job *j, const struct volume_users *users)
{
    char file[FILE_NAME_SIZE];
    const struct volume_user *found = NULL;
    name_record(j, file);
    for (size_t i = 0; i < users->count; i++)
        if (strncmp(users->items[i].file, file, strlen(file)) == 0 &&
            (!found || found->is_released))
            found = &users->items[i];
    return found;
}

static int compare_hosts(const void *a, const void *b)
{
    return strcmp(a, b);
}

void users_summarize(const struct volume_users *users, struct volume_info *info)
{
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *u = &users->items[i];
        if (u->is_released)
            continue;
        info->user_count++;
        if (info->host_count == MEMBERS_MAX ||
            bsearch(u->host, info->hosts, info->host_count, sizeof *info->hosts, compare_hosts))
            continue;
        TEXT_COPY(info->hosts[info->host_count], u->host);
        qsort(info->hosts, ++info->host_count, sizeof *info->hosts, compare_hosts);
    }
}

int users_fail_in_use(struct volume_job *j, const struct volume_user *user)
{
    return job_fail(j, VOLUME_IN_USE,
                    "it is in use on host %s; %s, or if that host has failed, run %s", user->host,
                    user->flags & USER_RESTORES
                        ? "wait for the restore, repeat it there if it was interrupted"
                        : "stop its containers",
                    COMMAND("volume release %s %s", j->name, user->host));
}

/* ---- changing ---- */

static int write_record(struct volume_job *j, int dir, const char *file, unsigned flags,
                        uint64_t generation)
{
    char boot_id[USER_BOOT_ID_SIZE + 1], text[HEAD_SIZE + VOLUME_USER_MAX];
    if (read_boot_id(j, boot_id) < 0)
        return -1;
    snprintf(text, sizeof text, "%s %u %" PRIu64 " %" PRIu64 "\n%s\n", boot_id, flags, generation,
             (uint64_t)(clock_now_ns() / NS_PER_S), j->user);
    if (directory_write(dir, file, text) == 0)
        return 0;
    return directory_is_gone() ? entry_fail_missing(j, j->name)
                               : job_fail_errno(j, "record its user");
}

int users_announce(struct volume_job *j, const struct volume_users *users, unsigned flags)
{
    char file[FILE_NAME_SIZE];
    snprintf(file, sizeof file, "%s" PENDING, j->host.name);
    return write_record(j, users->dir, file, flags, 0);
}

void users_withdraw(const struct volume_job *j, const struct volume_users *users)
{
    char file[FILE_NAME_SIZE];
    snprintf(file, sizeof file, "%s" PENDING, j->host.name);
    unlinkat(users->dir, file, 0); /* after a failure, users_prune() deletes it */
}

int users_record(struct volume_job *j, const struct volume_users *users, unsigned flags,
                 uint64_t generation)
{
    char file[FILE_NAME_SIZE];
    name_record(j, file);
    return write_record(j, users->dir, file, flags, generation);
}

int users_delete(struct volume_job *j, const struct volume_users *users,
                 const struct volume_user *user)
{
    if (unlinkat(users->dir, user->file, 0) == 0 || directory_is_gone())
        return 0;
    return job_fail_errno(j, "delete the record of a user");
}

/* Whether the user's ID names a bind mount, which is not known to exist. */
static bool may_have_lost_target(const struct volume_job *j, int dir, const struct volume_user *u)
{
    char text[HEAD_SIZE + VOLUME_USER_MAX], *id = text;
    struct mount_identity target;
    if (directory_read(dir, u->file, text, sizeof text) < 0)
        return false;
    strsep(&id, "\n");
    if (!id || *id != '/')
        return id && names_target(id);
    id[strlen(id) - 1] = '\0';
    return mount_query_identity(id, &target) < 0 || target.device != j->device;
}

/* The age is checked before the mounts, so a user that has mounted in time is never stale. */
static bool is_stale_here(const struct volume_job *j, const char *name, const char *boot_id,
                          int dir, const struct volume_user *u)
{
    if (u->is_pending || strcmp(u->boot_id, boot_id) != 0)
        return true;
    uint64_t now_s = clock_now_ns() / NS_PER_S;
    bool needs_mount = u->is_released || u->flags & USER_LINGERS ||
                       (u->flags & VOLUME_EXPIRES && now_s > u->since_s + EXPIRY_S) ||
                       (now_s > u->since_s + VOLUME_BIND_S && may_have_lost_target(j, dir, u));
    return needs_mount && !layout_is_bound(j, name, u) && layout_sees_host(j);
}

int users_prune(struct volume_job *j, const char *name, struct volume_users *users)
{
    char boot_id[USER_BOOT_ID_SIZE + 1];
    if (read_boot_id(j, boot_id) < 0)
        return -1;
    for (size_t i = users->count; i-- > 0;) {
        struct volume_user *u = &users->items[i];
        if (u->is_local ? !is_stale_here(j, name, boot_id, users->dir, u)
                        : !requests_has_left(j, u->host))
            continue;
        if (users_delete(j, users, u) < 0)
            return -1;
        *u = users->items[--users->count];
    }
    return 0;
}

/* The records remain under another name, so that an exclusive volume cannot return to a container
 * that is still running. */
static int release(struct volume_job *j, struct volume_entry *e)
{
    struct volume_users users;
    struct volume_hosts on_record = {};
    int rc = users_open(j, e, 0, &users);
    if (rc == 0 && users.dir >= 0)
        rc = hosts_find(j, e, users.dir, &on_record);
    if (rc == 0)
        rc = job_check_wanted(j);
    bool is_found = false, is_on_record = volume_hosts_contain(&on_record, j->member);
    for (size_t i = 0; rc == 0 && i < users.count; i++) {
        const struct volume_user *u = &users.items[i];
        char file[sizeof u->file + sizeof RELEASED];
        if (strcmp(u->host, j->member) != 0)
            continue;
        is_found = true;
        snprintf(file, sizeof file, "%s" RELEASED, u->file);
        if (!strstr(u->file, RELEASED) && renameat(users.dir, u->file, users.dir, file) < 0 &&
            !directory_is_gone())
            rc = job_fail_errno(j, "release a user");
    }
    /* The record stops only an engine's removal, so a lack of space does not fail a release. */
    if (rc == 0 && is_on_record && hosts_release(j, e, users.dir, j->member) < 0 &&
        !(is_found && j->error.code == VOLUME_NO_SPACE))
        rc = -1;
    users_close(&users);
    if (rc == 0 && !is_found && !is_on_record)
        return job_fail(j, VOLUME_NOT_FOUND, "host %s does not use it; see %s", j->member,
                        COMMAND("volume list"));
    return rc;
}

int users_run_release(struct volume_job *j)
{
    return entry_with_volume(j, release);
}
