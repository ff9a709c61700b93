/* volumes/room.c: purges removed volumes early when the cluster has no quota or no space left.
 * "Making room" in volumes/README.md has the rules. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"

enum {
    FULL_BYTES = 8 * 1024 * 1024, /* with less free space, the filesystem counts as full */
    FULL_FRACTION = 16,           /* of a small filesystem, or of a quota around all volumes */
    GAIN_MIN = 64 * 1024,
    PURGE_S = 60, /* a bin that has been empty for longer was left by a killed job */
    POLL_US = 200000,
    SETTLE_POLLS = 10,
    REPEATS_MAX = 128,
};

/* Logs first, because the process may be killed during the deletion. */
static int purge(struct volume_job *j, struct volume_bin *bin, const char *reason)
{
    const struct volume_info *info = &bin->entry.info;
    if (job_check_wanted(j) < 0)
        return -1;
    log_event(LOG_WARN, "event=volume_purged_early volume=%s id=%s removed_s=%" PRIu64 " reason=%s",
              info->name, info->id, info->removed_s, reason);
    j->early_purges++;
    return bins_purge(j, bin) < 0 ? -1 : 1;
}

/* ---- quotas ---- */

static int purge_for_quota(struct volume_job *j, struct volume_bin *bin, void *context)
{
    (void)context;
    struct volume_quota quota;
    if (bin->is_empty || bin->entry.info.problem[0])
        return 0;
    if (requests_get_quota(j, bin->entry.data_ino, &quota) < 0)
        return -1;
    return quota.exists ? purge(j, bin, "quotas") : 0;
}

int room_add_quota(struct volume_job *j, uint64_t ino, uint64_t limit_bytes)
{
    for (bool is_first = true; requests_set_quota(j, ino, limit_bytes) < 0; is_first = false) {
        struct volume_error error = j->error;
        if (error.code != VOLUME_NO_SPACE)
            return -1;
        if (is_first) {
            (void)work_collect(j);
        } else if (bins_for_each(j, "", purge_for_quota, NULL) <= 0) {
            j->error = error;
            return -1;
        }
    }
    return 0;
}

/* ---- space ---- */

struct shortage {
    uint64_t wanted; /* the free space at which it ends */
    uint64_t excess; /* the usage above the capacity, which can have shrunk */
    uint64_t gain;   /* of the bins that add_gain() has visited */
    bool is_held;    /* deleted files are kept for a silent host, and may suffice */
};

static bool is_full(struct volume_job *j, struct shortage *s)
{
    struct volume_error error = j->error;
    struct volume_space space = {0};
    (void)entry_measure(j, j->root, &space);
    j->error = error;
    uint64_t part = space.total_bytes / FULL_FRACTION;
    *s = (struct shortage){.wanted = part < FULL_BYTES ? part : FULL_BYTES};
    if (j->missing_bytes)
        s->wanted = MAX(s->wanted, j->available_bytes + j->missing_bytes);
    return space.available_bytes < s->wanted;
}

/* Sets @freed to 0 unless a purge would end the shortage, or free most of the volume's data. */
static int predict(struct volume_job *j, const struct volume_bin *bin, const struct shortage *s,
                   uint64_t *freed)
{
    struct volume_gain gain = {.enough = s->excess + s->wanted};
    if (!bin->is_empty && !bin->entry.info.problem[0] && gain_of_bin(j, bin, &gain) < 0)
        return -1;
    bool helps =
        gain.freed >= gain.enough || (gain.freed >= GAIN_MIN && gain.freed >= gain.examined / 2);
    *freed = helps ? gain.freed : 0;
    return 0;
}

static int add_gain(struct volume_job *j, struct volume_bin *bin, void *shortage)
{
    struct shortage *s = shortage;
    uint64_t freed;
    if (predict(j, bin, s, &freed) < 0)
        return -1;
    s->gain += freed;
    return s->gain > s->excess + j->missing_bytes;
}

static bool is_being_purged(const struct volume_bin *bin)
{
    struct stat st;
    if (fstatat(bin->dir, bin->entry.info.name, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return false;
    return fstat(bin->dir, &st) == 0 &&
           llabs((long long)(clock_wall_ns() / NS_PER_S) - st.st_mtime) < PURGE_S;
}

/* Unlike statvfs(), fallocate() waits for the space of files that any host has just deleted. It
 * asks for more than any filesystem has, so that it takes nothing. Returns 0 or an errno. */
static int await_space(const struct volume_bin *bin)
{
    constexpr off_t bytes = INT64_C(1) << 62;
    int fd = directory_open_to_write(bin->entry.dir, SETTINGS);
    int error = fd < 0 || fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, bytes) ? errno : 0;
    directory_close(fd);
    return error == ENOSPC || error == EDQUOT ? 0 : error;
}

static int pause_briefly(struct volume_job *j)
{
    usleep(POLL_US);
    return job_check_wanted(j) < 0 ? -1 : 1;
}

/* All jobs select the same bin. Those that lose it start again instead of taking the next one. */
static int purge_for_space(struct volume_job *j, struct volume_bin *bin, void *shortage)
{
    const struct shortage *s = shortage;
    uint64_t freed, excess;
    bool is_held;
    if (predict(j, bin, s, &freed) < 0)
        return -1;
    if (is_being_purged(bin))
        return pause_briefly(j);
    if (freed == 0)
        return 0;
    if (s->is_held)
        return pause_briefly(j);
    errno = await_space(bin);
    if (errno && !directory_is_gone())
        return job_fail_errno(j, "check the free space");
    if (errno || !is_full(j, &(struct shortage){}))
        return pause_briefly(j);
    if (gain_needed(j, &excess, &is_held) < 0)
        return -1;
    if (is_held || excess != s->excess || is_being_purged(bin))
        return pause_briefly(j);
    return purge(j, bin, "space") < 0 && j->error.code != VOLUME_NOT_FOUND ? -1 : 1;
}

/* Returns 1 if there is a shortage that purging can end. */
static int can_purging_help(struct volume_job *j, struct shortage *s)
{
    if (!is_full(j, s))
        return 0;
    (void)work_collect(j);
    requests_catch_up(j);
    if (gain_needed(j, &s->excess, &s->is_held) < 0)
        return -1;
    return s->excess || j->missing_bytes ? bins_for_each(j, "", add_gain, s) : 1;
}

/* Purges at most one volume. Returns 1 if there may be more space now. */
static int make_space(struct volume_job *j)
{
    struct shortage s;
    int can_help = can_purging_help(j, &s);
    return can_help <= 0 ? can_help : bins_for_each(j, "", purge_for_space, &s);
}

int room_maintain(struct volume_job *j)
{
    struct shortage s;
    int rc = is_full(j, &s) && !gain_is_left_to_daemon(j, s.wanted);
    if (rc && job_begin_long(j) < 0)
        return -1;
    for (int i = 0; i < REPEATS_MAX && rc == 1; i++)
        rc = make_space(j);
    if (rc == 0)
        reserve_fill(j);
    return rc < 0 ? -1 : 0;
}

/* A failed copy fills the filesystem until its own files are freed, which gains it nothing. */
static bool purge_if_still_full(struct volume_job *j)
{
    unsigned before = j->early_purges;
    for (int i = 0; i < REPEATS_MAX && make_space(j) == 1; i++)
        if (j->early_purges != before)
            return true;
    return false;
}

int room_run_yield(struct volume_job *j)
{
    struct volume_space space;
    struct shortage s;
    if (j->work < 0 || j->trash < 0)
        return 0;
    if (job_begin_long(j) < 0 || entry_measure(j, j->root, &space) < 0)
        return -1;
    j->available_bytes = space.available_bytes;
    j->missing_bytes = j->wanted_bytes - MIN(j->wanted_bytes, space.available_bytes);
    int rc = 1;
    const unsigned before = j->early_purges;
    for (int i = 0; i < REPEATS_MAX && rc == 1 && j->early_purges == before; i++)
        rc = make_space(j);
    j->has_room = rc == 1 || !is_full(j, &s);
    return rc < 0 ? -1 : 0;
}

/* A restore begins with a filesystem snapshot, which does not wait for the space of a purge. */
static void await_growth(struct volume_job *j)
{
    struct volume_space space = {0};
    struct shortage s;
    for (int polls = 0; polls < SETTLE_POLLS && is_full(j, &s) && pause_briefly(j) > 0; polls++) {
        uint64_t before = space.available_bytes;
        if (entry_measure(j, j->root, &space) == 0 && space.available_bytes > before)
            polls = 0;
    }
}

/* @had_room: the failed attempt is known to have begun while the filesystem was not full. */
static bool make_room(struct volume_job *j, bool had_room)
{
    struct volume_error error = j->error;
    struct shortage s;
    bool adds_data =
        j->run == create_run || j->run == snapshots_run_create || j->run == snapshots_run_restore;
    if (j->is_estimate) { /* the restore may fit, so it purges only when it runs out of space */
        j->ignores_estimate = can_purging_help(j, &s) == 1;
        j->error = error;
        return j->ignores_estimate;
    }
    if (!adds_data && is_full(j, &s) && reserve_shorten(j))
        return true;
    bool has_room = adds_data && had_room
                        ? purge_if_still_full(j)
                        : (adds_data || j->run == attach_run) && make_space(j) == 1;
    if (has_room && j->ignores_estimate)
        await_growth(j);
    j->error = error;
    return has_room;
}

static bool lacks_space(const struct volume_job *j, int rc)
{
    return rc < 0 && j->error.code == VOLUME_NO_SPACE;
}

int room_run(struct volume_job *j, int (*run)(struct volume_job *j))
{
    struct shortage s;
    bool had_room = false;
    int rc = run(j);
    for (int i = 0; i < REPEATS_MAX && lacks_space(j, rc) && make_room(j, had_room); i++) {
        had_room = !is_full(j, &s);
        rc = run(j);
    }
    return lacks_space(j, rc) && j->frees_space && reserve_delete(j) ? run(j) : rc;
}
