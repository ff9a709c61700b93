/* volumes/guard.c: guarded volumes, whose new writers first bar the writers on silent hosts.
 * node/quota/README.md has the rules of bars. */
#include "volumes/volume_internal.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text/advice.h"

enum { POLL_US = 50000 };
/* Shorter than the timeout of a call, so that the error can name the other host. */
#define WAIT_NS ((VOLUME_TIMEOUT_MS - 2000) * NS_PER_MS)

enum progress { FAILED = -1, DONE, WAITING };

/* Bars the host of @other if it is silent. Without @other, ends the bar of this host. WAITING also
 * sets the job's error, for a caller that gives up. */
static enum progress request(struct volume_job *j, uint64_t ino, const struct volume_user *other)
{
    struct admin_response response;
    struct buffer params = {0};
    char result[16];
    size_t map = pack_begin(&params, NULL);
    pack_key_u64(&params, "inode", ino);
    pack_key_text(&params, "action", other ? "bar" : "unbar");
    if (other) {
        pack_key_text(&params, "host", other->host);
        pack_key_u64(&params, "epoch", other->flags & USER_OWNS ? 0 : other->generation);
        pack_key_u64(&params, "age_ns", clock_now_ns() - j->began_ns);
    }
    pack_end_map(&params, map);
    if (requests_call(j, "quota_owner", &params, &response) < 0)
        return FAILED;
    admin_get_text(&response.result, "result", result, sizeof result, "");
    admin_response_deinit(&response);
    if (strcmp(result, "done") == 0)
        return DONE;
    if (strcmp(result, "missing") == 0)
        return job_fail(j, VOLUME_UNAVAILABLE, "its quota has just been removed; try again");
    if (strcmp(result, "fenced") == 0)
        return job_fail(j, VOLUME_UNAVAILABLE,
                        "this host is fenced, or has just been barred from it; see %s",
                        COMMAND("status"));
    if (!other)
        job_fail(j, VOLUME_UNAVAILABLE, "earlier calls of this host are still waiting; try again");
    else if (strcmp(result, "busy") == 0)
        job_fail(j, VOLUME_IN_USE,
                 "host %s has just returned from an outage, and may still run a container that was "
                 "replaced; stop that container, or try again in 30 s",
                 other->host);
    else
        job_fail(j, VOLUME_IN_USE,
                 "host %s writes to it and does not respond; try again when that host has been "
                 "unreachable for lock-timeout",
                 other->host);
    return WAITING;
}

static bool pause_for_retry(struct volume_job *j, uint64_t began_ns)
{
    usleep(POLL_US);
    return clock_now_ns() - began_ns < WAIT_NS && job_check_wanted(j) == 0;
}

/* ---- the bar of this host ---- */

int guard_unbar(struct volume_job *j, uint64_t ino, const struct volume_quota *quota)
{
    if (!volume_hosts_contain(&quota->barred, j->host.name))
        return 0;
    uint64_t began_ns = clock_now_ns();
    enum progress progress;
    do
        progress = request(j, ino, NULL);
    while (progress == WAITING && pause_for_retry(j, began_ns));
    return progress == DONE ? 0 : -1;
}

static bool has_local_writer(const struct volume_users *users)
{
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *u = &users->items[i];
        if (u->is_local && !u->is_pending && !(u->flags & VOLUME_READ_ONLY))
            return true;
    }
    return false;
}

int guard_unbar_if_unused(struct volume_job *j, const struct volume_entry *e,
                          const struct volume_users *users)
{
    struct volume_quota quota;
    if (has_local_writer(users))
        return 0;
    return requests_get_quota(j, e->data_ino, &quota) < 0 ? -1
                                                          : guard_unbar(j, e->data_ino, &quota);
}

/* ---- a new writer ---- */

/* Pending and released users count, because their containers may be running. */
static enum progress bar_silent(struct volume_job *j, uint64_t ino,
                                const struct volume_users *users, unsigned flags)
{
    struct volume_quota quota;
    enum progress all = DONE;
    for (size_t i = 0; i < users->count; i++) {
        const struct volume_user *u = &users->items[i];
        if (u->is_local || u->flags & VOLUME_READ_ONLY || u->flags & flags & USER_OWNS)
            continue;
        if (requests_get_quota(j, ino, &quota) < 0 || job_check_wanted(j) < 0)
            return FAILED;
        enum progress one =
            volume_hosts_contain(&quota.barred, u->host) ? DONE : request(j, ino, u);
        if (one == FAILED)
            return FAILED;
        if (one == WAITING)
            all = WAITING;
    }
    return all;
}

int guard_admit(struct volume_job *j, const struct volume_entry *e, struct volume_users *users,
                const struct volume_quota *quota, unsigned flags)
{
    if (flags & VOLUME_READ_ONLY)
        return 0;
    if (volume_hosts_contain(&quota->barred, j->host.name) && has_local_writer(users))
        return job_fail(j, VOLUME_IN_USE,
                        "this host is barred from it, because another host began to write during "
                        "an outage; first stop all containers that write to it on this host");
    if (guard_unbar(j, e->data_ino, quota) < 0)
        return -1;
    if (volume_access_of(&e->info.options) != VOLUME_ACCESS_GUARDED)
        return 0;
    enum progress progress;
    while ((progress = bar_silent(j, e->data_ino, users, flags)) == WAITING)
        if (!pause_for_retry(j, j->began_ns) || users_reload(j, users) < 0)
            return -1;
    return progress == DONE ? job_check_wanted(j) : -1;
}

/* ---- changing the access ---- */

static int set_shared(struct volume_job *j, struct volume_entry *e)
{
    if (e->info.options.is_exclusive)
        return job_fail(j, VOLUME_INVALID,
                        "an exclusive volume cannot change its access; copy it with %s",
                        COMMAND("volume create NEW --shared --from %s", j->name));
    e->info.options.has_shared = true;
    e->info.options.is_shared = j->options.is_shared;
    return job_check_wanted(j) < 0 || entry_save(j, e) < 0 ? -1 : entry_describe(j, e);
}

int guard_run_set_shared(struct volume_job *j)
{
    return entry_with_volume(j, set_shared);
}
