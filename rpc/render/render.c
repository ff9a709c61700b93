#include "rpc/render/render.h"

#include <inttypes.h>
#include <stdbool.h>
#include <string.h>

#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/level.h"
#include "base/limits.h"
#include "base/text/units.h"
#include "fs/job.h"
#include "fs/tree_snapshot.h"
#include "rpc/render/internal.h"
#include "rpc/render/tree_snapshot_summary.h"
#include "base/text/advice.h"
#include "rpc/admin.h"

#define PATH_ROOM 4096

/* ---- values as text ---- */

static const char *duration_text(uint64_t seconds, char *out)
{
    if (seconds < 120)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " s", seconds);
    else if (seconds < 7200)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " min", seconds / 60);
    else if (seconds < 172800)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " h %" PRIu64 " min", seconds / 3600,
                 seconds / 60 % 60);
    else
        snprintf(out, TEXT_ROOM, "%" PRIu64 " days", seconds / 86400);
    return out;
}

const char *render_progress(uint64_t bytes, uint64_t total, uint64_t elapsed_ms,
                            char out[RENDER_PROGRESS_SIZE])
{
    char a[TEXT_ROOM], of[48] = "", rate[48] = "", left[48] = "";
    double per_s = elapsed_ms ? 1000 * (double)bytes / (double)elapsed_ms : 0;
    if (total && total < bytes)
        total = bytes;
    if (total)
        snprintf(of, sizeof of, " of %.16s (%d %%)", units_bytes(total, a),
                 (int)(100 * (double)bytes / (double)total));
    if (per_s >= 1)
        snprintf(rate, sizeof rate, ", %.16s/s", units_bytes((uint64_t)per_s, a));
    if (per_s >= 1 && total > bytes)
        snprintf(left, sizeof left, ", %.24s left",
                 duration_text((uint64_t)((double)(total - bytes - 1) / per_s) + 1, a));
    snprintf(out, RENDER_PROGRESS_SIZE, "%.16s%s%s%s", units_bytes(bytes, a), of, rate, left);
    return out;
}

static const char *transfer_text(const msgpack_object *transfer, char out[RENDER_PROGRESS_SIZE])
{
    return render_progress(admin_get_u64(transfer, "bytes", 0),
                           admin_get_u64(transfer, "total_bytes", 0),
                           admin_get_u64(transfer, "elapsed_ms", 0), out);
}

/* A digest, or "-" before the first was taken. */
static const char *digest_text(const msgpack_object *map, char *out)
{
    if (admin_get_u64(map, "digest_slot", 0) == 0)
        return "-";
    return text_of(map, "digest", out);
}

/* ---- status: a screen of 80 columns ---- */

/* Whether the hosts encrypt, and which of them lack the newest key. */
static const char *link_text(const msgpack_object *status, char *out)
{
    char missing[TEXT_ROOM];
    const msgpack_object *keys = admin_get(status, "keys");
    if (!admin_get_bool(status, "encrypted", false) || !is_map(keys))
        return "PLAIN TEXT";
    admin_get_text(keys, "missing", missing, sizeof missing, "");
    snprintf(out, TEXT_ROOM, "encrypted%s%.200s", missing[0] ? "; still without the new key: " : "",
             missing);
    return out;
}

static void render_cluster(FILE *out, const msgpack_object *status)
{
    char id[TEXT_ROOM], link[TEXT_ROOM], line[3 * TEXT_ROOM];
    const msgpack_object *m = admin_get(status, "membership");
    uint64_t voters = admin_get_u64(m, "voters", 0), up = admin_get_u64(m, "voters_up", 0);
    int size = snprintf(line, sizeof line, "%s, %s; %" PRIu64 " of %" PRIu64 " voters are up",
                        text_of(status, "cluster_id", id), link_text(status, link), up, voters);
    if (admin_get_bool(m, "has_quorum", false))
        snprintf(line + size, sizeof line - (size_t)size, ", %" PRIu64 " may fail",
                 admin_get_u64(m, "can_lose", 0));
    else
        snprintf(line + size, sizeof line - (size_t)size, ": no quorum");
    render_line(out, "cluster", line);
}

static void render_leader(FILE *out, const msgpack_object *status)
{
    char leader[TEXT_ROOM], role[TEXT_ROOM], ballot[TEXT_ROOM], line[3 * TEXT_ROOM];
    text_of(status, "leader", leader);
    text_of(status, "role", role);
    text_of(status, "ballot", ballot);
    if (strcmp(leader, "-") == 0)
        snprintf(line, sizeof line, "unknown; this host is a %s, ballot %s", role, ballot);
    else if (strcmp(role, "leader") == 0)
        snprintf(line, sizeof line, "%s, this host%s, ballot %s", leader,
                 admin_get_bool(status, "serving", false) ? "" : ", not serving yet", ballot);
    else
        snprintf(line, sizeof line, "%s, ballot %s", leader, ballot);
    render_line(out, "leader", line);
}

static void render_reads(FILE *out, const msgpack_object *status)
{
    char reads[TEXT_ROOM];
    if (strcmp(text_of(status, "reads", reads), "majority") == 0)
        render_line(out, "reads", "each read is confirmed by a majority");
}

static void render_slots(FILE *out, const msgpack_object *status)
{
    char digest[TEXT_ROOM], line[2 * TEXT_ROOM];
    uint64_t applied = admin_get_u64(status, "slot_applied", 0);
    uint64_t decided = admin_get_u64(status, "slot_decided", 0);
    bool is_light = admin_get_bool(admin_get(status, "node"), "light", false);
    int size = snprintf(line, sizeof line, "%" PRIu64 ", %sdigest %s", applied,
                        is_light ? "light " : "", digest_text(status, digest));
    if (decided > applied)
        snprintf(line + size, sizeof line - (size_t)size,
                 "; %" PRIu64 " more decided but not applied", decided - applied);
    render_line(out, "slot", line);
}

static void render_head(FILE *out, const msgpack_object *status)
{
    char name[TEXT_ROOM], health[TEXT_ROOM], version[TEXT_ROOM], up[TEXT_ROOM];
    const msgpack_object *node = admin_get(status, "node");
    fprintf(out, "%s: %s   (paxfsd %s, feature level %" PRIu64 ", pid %" PRIu64 ", up %s)\n",
            text_of(node, "name", name), text_of(status, "health", health),
            text_of(node, "version", version),
            admin_get_u64(admin_get(status, "membership"), "level", 0),
            admin_get_u64(node, "pid", 0), duration_text(admin_get_u64(node, "uptime_s", 0), up));
}

/* Prints each problem, then what to do about it. A remedy is not wrapped, so that its commands can
 * be pasted. */
static void render_problems(FILE *out, const msgpack_object_array *reasons, const char *no_code)
{
    char code[TEXT_ROOM], text[2 * TEXT_ROOM], todo[ADVICE_SIZE], line[4 * TEXT_ROOM];
    for (uint32_t i = 0; reasons && i < reasons->size; i++) {
        const msgpack_object *reason = &reasons->ptr[i];
        snprintf(line, sizeof line, "%s: %s",
                 admin_get_text(reason, "code", code, sizeof code, no_code),
                 admin_get_text(reason, "text", text, sizeof text, "-"));
        fputs("  ! ", out);
        render_wrapped(out, 4, line);
        advice_print(out, "    -> %s",
                     admin_get_text(reason, "what_to_do", todo, sizeof todo, "-"));
    }
    if (reasons && reasons->size)
        fputc('\n', out);
}

void render_reasons(FILE *out, const msgpack_object *status)
{
    render_problems(out, array_of(status, "reasons"), "-");
}

void render_incidents(FILE *out, const msgpack_object *status)
{
    render_problems(out, admin_get_array(admin_get(status, "incidents"), "hosts"), "incidents");
}

/* ---- this host ---- */

static void render_mount(FILE *out, const msgpack_object *status)
{
    char dir[PATH_ROOM], line[PATH_ROOM + TEXT_ROOM], for_ms[TEXT_ROOM];
    const msgpack_object *mount = admin_get(status, "mount");
    if (!is_map(mount)) {
        admin_get_text(admin_get(status, "node"), "state_dir", dir, sizeof dir, "STATE");
        admin_get_text(admin_get(status, "node"), "last_mount_dir", line, sizeof line, "DIR");
        render_whole_line(out, "mount",
                          FORMATTED("not mounted; run paxfs mount %s %s --keep-options",
                                    SHELL_WORD(dir), SHELL_WORD(line)));
        return;
    }
    uint64_t waiting = admin_get_u64(mount, "waiting", 0);
    int size =
        snprintf(line, sizeof line, "%s%s%s%s%s%s",
                 admin_get_text(mount, "dir", dir, sizeof dir, "-"),
                 admin_get_bool(mount, "relaxed", false) ? ", relaxed" : "",
                 admin_get_bool(mount, "buffered", false) ? ", buffered" : "",
                 admin_get_bool(mount, "parallel", false) ? ", parallel" : "",
                 admin_get_bool(mount, "read_only", false) ? ", read-only" : "",
                 admin_get_bool(mount, "detached", false) ? ", unmounted but still in use" : "");
    if (waiting)
        snprintf(line + size, sizeof line - (size_t)size,
                 "; waiting calls: %" PRIu64 ", the oldest for %s", waiting,
                 render_elapsed(mount, "oldest_wait_ms", for_ms));
    render_whole_line(out, "mount", line);
}

static void render_space(FILE *out, const msgpack_object *status)
{
    char a[TEXT_ROOM], b[TEXT_ROOM], c[TEXT_ROOM], line[4 * TEXT_ROOM];
    const msgpack_object *space = admin_get(status, "space");
    if (!is_map(space))
        return;
    uint64_t held = admin_get_u64(space, "held_bytes", 0);
    uint64_t capacity = admin_get_u64(space, "capacity", 0); /* 0: not settled yet */
    snprintf(line, sizeof line, "%s%s%s used; inodes: %" PRIu64,
             units_bytes(admin_get_u64(space, "used", 0), a), capacity ? " of " : "",
             capacity ? units_bytes(capacity, b) : "", admin_get_u64(space, "inodes", 0));
    render_line(out, "space", line);
    if (held) {
        uint64_t level = admin_get_u64(admin_get(status, "membership"), "level", 0);
        snprintf(line, sizeof line,
                 level >= LEVEL_ABSENT_FILES
                     ? "%s of deleted files are kept for %s until their space is needed"
                     : "%s of deleted files will be freed within 10 s, unless %s reconnects",
                 units_bytes(held, a), text_of(space, "held_by", b));
        render_line(out, "", line);
    }
    if (tree_snapshot_summary(admin_get(status, "snapshots"), line, sizeof line))
        render_line(out, "", line);
    uint64_t unused = admin_get_u64(space, "store_free_bytes", 0);
    int size = snprintf(line, sizeof line, "%s free of %s; the store uses %s",
                        units_bytes(admin_get_u64(space, "disk_free", 0), a),
                        units_bytes(admin_get_u64(space, "disk_total", 0), b),
                        units_bytes(admin_get_u64(space, "store_bytes", 0), c));
    if (unused >= GIB)
        snprintf(line + size, sizeof line - (size_t)size, ", of which %s can free %s",
                 COMMAND("compact"), units_bytes(unused, a));
    render_whole_line(out, "disk", line);
}

static void render_backup(FILE *out, const msgpack_object *backup)
{
    char time[UNITS_TEXT_SIZE], age[TEXT_ROOM], line[2 * TEXT_ROOM];
    uint64_t age_s = admin_get_u64(backup, "age_s", UINT64_MAX);
    if (admin_get_u64(backup, "slot", 0) == 0)
        return;
    snprintf(line, sizeof line, "the last good one is from %s, %s%s",
             units_time(admin_get_u64(backup, "time_s", 0), time),
             age_s == UINT64_MAX ? "in the future; check the clocks" : duration_text(age_s, age),
             age_s == UINT64_MAX ? "" : " ago");
    render_line(out, "backup", line);
}

bool render_lacks_undo(const msgpack_object *status)
{
    const msgpack_object *snapshots = admin_get(status, "snapshots");
    if (!is_map(snapshots) || admin_get_u64(admin_get(status, "membership"), "version", 0) == 0 ||
        admin_get_bool(admin_get(status, "node"), "arbiter", false))
        return false;
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        if (admin_get_u64(admin_get(snapshots, "schedule"), tree_snapshot_rule_name(rule), 0) > 0)
            return false;
    return admin_get_u64(snapshots, "count", 0) == 0 &&
           admin_get_u64(admin_get(status, "last_backup"), "slot", 0) == 0;
}

static void render_undo(FILE *out, const msgpack_object *status)
{
    char line[4 * TEXT_ROOM];
    if (render_lacks_undo(status))
        render_whole_line(out, "undo", FORMATTED(ADVICE_NO_UNDO "; run %s", ADVICE_SCHEDULE));
    else if (tree_snapshot_undo(admin_get(status, "snapshots"), line, sizeof line))
        render_line(out, "undo", line);
}

static void render_scrub(FILE *out, const msgpack_object *integrity)
{
    char time[UNITS_TEXT_SIZE], age[TEXT_ROOM], line[2 * TEXT_ROOM];
    uint64_t time_s = admin_get_u64(integrity, "scrub_end_time_s", 0);
    snprintf(line, sizeof line, "the last pass ended at %s, %s ago", units_time(time_s, time),
             duration_text(admin_get_u64(integrity, "scrub_end_age_s", 0), age));
    render_line(out, "scrub", time_s ? line : "no pass has ended since the daemon started");
}

/* Formats one entry of `jobs.restores`. @mount is the mount point. */
static const char *restore_line(const msgpack_object *restore, const char *mount, char *out,
                                size_t room)
{
    char host[MEMBER_NAME_MAX + 1], path[4 * JOB_PATH_MAX + 1];
    char source[SNAPSHOT_NAME_SIZE], undo[SNAPSHOT_NAME_SIZE];
    admin_get_text(restore, "path", path, sizeof path, "");
    admin_get_text(restore, "snapshot", source, sizeof source, "");
    admin_get_text(restore, "undo_snapshot", undo, sizeof undo, "");
    snprintf(out, room, "%s on %s%s%s%s%s%s%s%s",
             admin_get_bool(restore, "running", false) ? "running" : "interrupted",
             admin_get_text(restore, "host", host, sizeof host, "?"), path[0] ? ": " : "",
             path[0] ? mount : "", path, source[0] ? " from snapshot " : "", source,
             undo[0] ? "; the previous state is in snapshot " : "", undo);
    return out;
}

static void render_restores(FILE *out, const msgpack_object *status)
{
    char mount[PATH_ROOM], line[2 * PATH_ROOM];
    const msgpack_object_array *all = admin_get_array(admin_get(status, "jobs"), "restores");
    admin_get_text(admin_get(status, "mount"), "dir", mount, sizeof mount, "MNT");
    for (uint32_t i = 0; i < all->size; i++)
        render_whole_line(out, "restore", restore_line(&all->ptr[i], mount, line, sizeof line));
}

/* Prints how far the snapshot is that comes from another member. */
static void render_snapshot(FILE *out, const msgpack_object *status)
{
    char phase[TEXT_ROOM], from[TEXT_ROOM], bytes[TEXT_ROOM], line[4 * TEXT_ROOM];
    const msgpack_object *snapshot = admin_get(status, "snapshot");
    admin_get_text(snapshot, "phase", phase, sizeof phase, "none");
    if (strcmp(phase, "none") == 0)
        return;
    snprintf(line, sizeof line, "the store from %s (%s): %s", text_of(snapshot, "from", from),
             phase, transfer_text(snapshot, bytes));
    render_line(out, "fetches", line);
}

static void render_compaction(FILE *out, const msgpack_object *status)
{
    char line[RENDER_PROGRESS_SIZE];
    const msgpack_object *compaction = admin_get(status, "compaction");
    if (is_map(compaction))
        render_line(out, "compact", transfer_text(compaction, line));
}

static void render_http(FILE *out, const msgpack_object *status)
{
    char address[TEXT_ROOM], line[2 * TEXT_ROOM];
    admin_get_text(status, "http", address, sizeof address, "");
    snprintf(line, sizeof line, "status page and metrics at http://%s/", address);
    if (address[0])
        render_line(out, "http", line);
}

static void render_cache(FILE *out, const msgpack_object *cache)
{
    char used[TEXT_ROOM], size[TEXT_ROOM], fetched[TEXT_ROOM], line[4 * TEXT_ROOM];
    if (!is_map(cache))
        return;
    snprintf(line, sizeof line,
             "%s of %s used; hits: %" PRIu64 ", misses: %" PRIu64 ", errors: %" PRIu64
             ", waiting calls: %" PRIu64 ", fetched: %s",
             units_bytes(admin_get_u64(cache, "used", 0), used),
             units_bytes(admin_get_u64(cache, "size", 0), size), admin_get_u64(cache, "hits", 0),
             admin_get_u64(cache, "misses", 0), admin_get_u64(cache, "errors", 0),
             admin_get_u64(cache, "waiting", 0),
             units_bytes(admin_get_u64(cache, "fetched_bytes", 0), fetched));
    render_line(out, "cache", line);
}

void render_status(FILE *out, const msgpack_object *status)
{
    render_head(out, status);
    render_reasons(out, status);
    render_incidents(out, status);
    render_cluster(out, status);
    render_hosts(out, status);
    render_arbiter(out, status);
    bool has_store = !admin_get_bool(admin_get(status, "node"), "arbiter", false);
    if (has_store) {
        render_mount(out, status);
        render_space(out, status);
        render_cache(out, admin_get(status, "cache"));
        render_backup(out, admin_get(status, "last_backup"));
        render_undo(out, status);
        render_scrub(out, admin_get(status, "integrity"));
        render_restores(out, status);
    }
    render_snapshot(out, status);
    render_compaction(out, status);
    render_http(out, status);
    render_leader(out, status);
    if (has_store) {
        render_reads(out, status);
        render_slots(out, status);
        render_writebehind(out, status);
    }
    render_members(out, status);
}

int render_status_exit(const msgpack_object *status)
{
    char health[TEXT_ROOM];
    text_of(status, "health", health);
    if (strcmp(health, "fine") == 0)
        return STATUS_FINE;
    return strcmp(health, "degraded") == 0 ? STATUS_DEGRADED : STATUS_NOT_WORKING;
}
