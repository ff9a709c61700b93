#include "node/report/metrics.h"

#include <inttypes.h>
#include <string.h>

#include "base/limits.h"
#include "rpc/admin.h"

/* A metric, and where its number is in an answer: "a.b" is key b of the map at key a. */
struct number {
    const char *name, *type, *path, *help;
    double unit; /* factor from the answer's unit to this one; 0: 1 */
};

#define COUNTER "counter"
#define GAUGE   "gauge"

static const struct number of_status[] = {
    {"paxfs_slots_decided_total", COUNTER, "slot_decided",
     "Log slots that this host knows to be decided.", 0},
    {"paxfs_slots_applied_total", COUNTER, "slot_applied",
     "Log slots applied to this host's store.", 0},
    {"paxfs_serving", GAUGE, "serving",
     "1 if this host is the leader and is ready to serve requests.", 0},
    {"paxfs_voters", GAUGE, "membership.voters", "Number of voting members.", 0},
    {"paxfs_voters_connected", GAUGE, "membership.voters_up",
     "Number of voters connected to this host, including itself.", 0},
    {"paxfs_voters_spare", GAUGE, "membership.can_lose",
     "Number of additional voters that can fail without loss of the quorum.", 0},
    {"paxfs_light", GAUGE, "node.light", "1 if this host is a light member.", 0},
    {"paxfs_arbiter", GAUGE, "node.arbiter", "1 if this host is an arbiter.", 0},
    {"paxfs_arbiter_voting", GAUGE, "arbiter.voting",
     "1 if the arbiter votes, because a host that stores the files does not.", 0},
    {"paxfs_arbiter_log_ratio", GAUGE, "arbiter.log_percent",
     "Used fraction of the limit of the arbiter's log.", 1e-2},
    {"paxfs_one_copy", GAUGE, "one_copy",
     "1 if the cluster has an arbiter, and new data has only one copy.", 0},
    {"paxfs_mounted", GAUGE, "mount", "1 if the filesystem is mounted on this host.", 0},
    {"paxfs_mount_lost", GAUGE, "mount_lost",
     "1 if this host's mount is dead, or is listed in /etc/fstab but not mounted.", 0},
    {"paxfs_mount_fallback", GAUGE, "mount.fallback",
     "1 if this host's mount is read-only and may be outdated because it has no quorum.", 0},
    {"paxfs_calls_waiting", GAUGE, "mount.waiting",
     "Number of calls on the mount that are waiting for a reply.", 0},
    {"paxfs_calls_oldest_seconds", GAUGE, "mount.oldest_wait_ms",
     "Age of the oldest call on the mount that is waiting for a reply.", 1e-3},
    {"paxfs_log_size_bytes", GAUGE, "log.bytes", "Size of the write-ahead log on disk.", 0},
    {"paxfs_held_slots", GAUGE, "memory.slots_held",
     "Number of log slots held in memory that are not yet applied.", 0},
    {"paxfs_held_slots_max", GAUGE, "memory.slots_held_max",
     "Maximum number of log slots that can be held in memory.", 0},
    {"paxfs_held_bytes", GAUGE, "memory.bytes_held",
     "Size of the log slots held in memory that are not yet applied.", 0},
    {"paxfs_held_bytes_max", GAUGE, "memory.bytes_held_max",
     "Maximum size of the log slots that can be held in memory.", 0},
    {"paxfs_changes_bytes", GAUGE, "memory.bytes_clients",
     "Size of the changes submitted by this host that have not completed.", 0},
    {"paxfs_memory_bound_bytes", GAUGE, "memory.bound_bytes",
     "Upper bound on the total size of the daemon's queues and buffers.", 0},
    {"process_resident_memory_bytes", GAUGE, "memory.resident_bytes",
     "Resident memory of the daemon, including mapped pages of the store.", 0},
    {"paxfs_snapshots_installed_total", COUNTER, "snapshot.installed",
     "State transfers from other hosts that have replaced this host's store.", 0},
    {"paxfs_quarantined", GAUGE, "integrity.quarantined", "1 if this host's store is quarantined.",
     0},
    {"paxfs_damaged_records_total", COUNTER, "integrity.damaged_total",
     "Corrupt records detected in this host's store; a record can count repeatedly.", 0},
    {"paxfs_unacknowledged_repairs", GAUGE, "incidents.repairs",
     "Repairs of corrupt data on this host since `paxfs incidents acknowledge`.", 0},
    {"paxfs_unacknowledged_quarantines", GAUGE, "incidents.quarantines",
     "Quarantines of this host's store since `paxfs incidents acknowledge`.", 0},
    {"paxfs_unacknowledged_lost_logs", GAUGE, "incidents.lost_logs",
     "Losses of this host's log since `paxfs incidents acknowledge`.", 0},
    {"paxfs_unacknowledged_exits", GAUGE, "incidents.unplanned_exits",
     "Unplanned exits of this host's daemon since `paxfs incidents acknowledge`.", 0},
    {"paxfs_scrub_passes_total", COUNTER, "integrity.scrub_passes",
     "Completed passes of the scrubber, which verifies the checksums of all stored records.", 0},
    {"paxfs_scrub_end_timestamp_seconds", GAUGE, "integrity.scrub_end_time_s",
     "Unix time at which the scrubber's last pass ended; 0 if none has since the daemon started.",
     0},
    {"paxfs_space_capacity_bytes", GAUGE, "space.capacity", "Capacity of the filesystem.", 0},
    {"paxfs_space_used_bytes", GAUGE, "space.used", "Space used in the filesystem.", 0},
    {"paxfs_quotas", GAUGE, "quotas.count", "Number of directory quotas.", 0},
    {"paxfs_quotas_nearly_full", GAUGE, "quotas.nearly_full",
     "Number of quotas that have used at least 90 % of a limit.", 0},
    {"paxfs_quota_fullest_ratio", GAUGE, "quotas.fullest_ratio",
     "Used fraction of the fullest limit of any quota.", 0},
    {"paxfs_inodes", GAUGE, "space.inodes", "Number of inodes in the filesystem.", 0},
    {"paxfs_tree_snapshots", GAUGE, "snapshots.count", "Number of snapshots.", 0},
    {"paxfs_tree_snapshot_newest_timestamp_seconds", GAUGE, "snapshots.newest_time_s",
     "Unix time of the newest snapshot; 0 if there is none.", 0},
    {"paxfs_tree_snapshot_schedule_failing", GAUGE, "snapshots.schedule_failing",
     "1 if a scheduled snapshot cannot be created.", 0},
    {"paxfs_tree_snapshot_held_bytes", GAUGE, "snapshots.held_bytes",
     "Space of the overwritten and deleted data that snapshots keep.", 0},
    {"paxfs_tree_snapshot_reserved_bytes", GAUGE, "snapshots.reserved_bytes",
     "Space that snapshots reserve so that files can always be deleted.", 0},
    {"paxfs_backup_timestamp_seconds", GAUGE, "last_backup.time_s",
     "Unix time of the snapshot in the last good backup; 0 if none is recorded.", 0},
    {"paxfs_backup_age_seconds", GAUGE, "last_backup.age_s",
     "Age of the snapshot in the last good backup.", 0},
    {"paxfs_backup_directories_failed", GAUGE, "jobs.backup_failed",
     "Number of backup directories whose last run failed or was interrupted.", 0},
    {"paxfs_backup_directories_damaged", GAUGE, "jobs.backup_lost",
     "Number of backup directories whose last run found kept backups that cannot be restored.", 0},
    {"paxfs_backup_directories_overdue", GAUGE, "jobs.backup_overdue",
     "Number of backup directories that have received no backup within their time limit.", 0},
    {"paxfs_restores_incomplete", GAUGE, "jobs.restore_incomplete",
     "Number of restores in place that have changed files and then failed or were interrupted.", 0},
    {"paxfs_store_size_bytes", GAUGE, "space.store_bytes", "Size of the store on disk.", 0},
    {"paxfs_store_free_bytes", GAUGE, "space.store_free_bytes",
     "Free space inside the store; `paxfs compact` returns it to the disk.", 0},
    {"paxfs_disk_size_bytes", GAUGE, "space.disk_total",
     "Size of the disk that contains the state directory.", 0},
    {"paxfs_disk_free_bytes", GAUGE, "space.disk_free",
     "Free space on the disk that contains the state directory.", 0},
    {"paxfs_disk_short", GAUGE, "space.disk_short",
     "1 if this host is suspended because its disk has too little free space.", 0},
    {"paxfs_ahead_allowed", GAUGE, "ahead.allowed_here",
     "1 if this host may use write-behind: reply once a majority has a change in memory.", 0},
    {"paxfs_ahead_changes", GAUGE, "ahead.changes",
     "Changes in this host's write-behind buffer, which are not yet applied to its store.", 0},
    {"paxfs_ahead_bytes", GAUGE, "ahead.bytes",
     "Size of the changes in this host's write-behind buffer.", 0},
    {"paxfs_ahead_oldest_seconds", GAUGE, "ahead.oldest_ms",
     "Age of the oldest change in this host's write-behind buffer.", 1e-3},
    {"paxfs_ahead_changes_total", COUNTER, "ahead.changes_made",
     "Changes that this host has made with write-behind.", 0},
    {"paxfs_ahead_bytes_total", COUNTER, "ahead.bytes_made",
     "Size of the changes that this host has made with write-behind.", 0},
    {"paxfs_buffered_writes_total", COUNTER, "ahead.buffered_writes",
     "Writes that returned before a majority had them: with the mount option `buffered`, or in a "
     "core dump.",
     0},
    {"paxfs_buffered_bytes", GAUGE, "ahead.buffered_bytes",
     "Size of the returned writes that a majority has not confirmed yet.", 0},
    {"paxfs_buffered_refused_files", GAUGE, "ahead.refused_files",
     "Files that lack their end because buffered writes of this host were refused.", 0},
    {"paxfs_claims_yielded_total", COUNTER, "ahead.yields",
     "Times that this host has given up its claims.", 0},
    {"paxfs_terms_ended_total", COUNTER, "ahead.terms_ended",
     "Times that this host has revoked the claims of an unresponsive host.", 0},
    {"paxfs_changes_lost_total", COUNTER, "ahead.lost_changes",
     "Changes that this host lost after their calls had returned; survives restarts.", 0},
    {"paxfs_losses_unacknowledged", GAUGE, "ahead.unacknowledged_losses",
     "Losses of returned changes, on any host, that await `paxfs ahead acknowledge`.", 0},
    {"paxfs_mount_stopped", GAUGE, "ahead.mount_stopped",
     "1 if this host's mount fails every call with EIO because it has lost changes.", 0},
    {"paxfs_host_fenced", GAUGE, "fencing.host_fenced",
     "1 if `paxfs fence` has fenced this host, or has stopped its current mount.", 0},
    {"paxfs_fenced_services", GAUGE, "fencing.fenced_services",
     "Number of services on this host whose changes fail because a lock was revoked.", 0},
    {"paxfs_barred_volumes", GAUGE, "quotas.barred",
     "Number of volumes in which this host's changes fail because it is barred.", 0},
    {"paxfs_fence_refusals_total", COUNTER, "fencing.refused_calls_total",
     "Changes and lock requests on this host that a fence has refused.", 0},
    {"paxfs_lock_timeout_seconds", GAUGE, "fencing.lock_timeout_s",
     "Time for which a host must be silent before other hosts can take its locks.", 0},
};

static const struct number of_stats[] = {
    {"paxfs_cache_size_bytes", GAUGE, "cache.size",
     "Maximum size of a light member's cache.", 0},
    {"paxfs_cache_used_bytes", GAUGE, "cache.used",
     "Size of the occupied cells of the cache.", 0},
    {"paxfs_cache_hits_total", COUNTER, "cache.hits",
     "Chunks that were read from the cache.", 0},
    {"paxfs_cache_misses_total", COUNTER, "cache.misses",
     "Chunks that were needed and not cached.", 0},
    {"paxfs_cache_errors_total", COUNTER, "cache.errors",
     "Corrupt cache entries, and failed reads and writes of the cache.", 0},
    {"paxfs_cache_calls_waiting", GAUGE, "cache.waiting",
     "Number of calls that wait for file data from another host.", 0},
    {"paxfs_cache_fetched_bytes_total", COUNTER, "cache.fetched_bytes",
     "File data received from other hosts.", 0},
    {"paxfs_cache_direct_reads_total", COUNTER, "cache.direct_reads",
     "Reads that were passed to another host after a second miss.", 0},
    {"paxfs_cache_fetch_failures_total", COUNTER, "cache.fetch_failures",
     "Requests for file data that a host refused or did not answer in time.", 0},
    {"paxfs_uptime_seconds", GAUGE, "uptime_ms", "Time since the daemon started.", 1e-3},
    {"paxfs_read_bytes_total", COUNTER, "bytes_read", "Bytes read by programs through the mount.",
     0},
    {"paxfs_written_bytes_total", COUNTER, "bytes_written",
     "Bytes written by programs through the mount.", 0},
    {"paxfs_elections_total", COUNTER, "elections", "Leader changes that this host has observed.",
     0},
    {"paxfs_send_queue_bytes", GAUGE, "queues.send_bytes",
     "Bytes queued for sending to other members.", 0},
    {"paxfs_log_batches_total", COUNTER, "log.batches",
     "Batches written to the write-ahead log; each batch is synced once.", 0},
    {"paxfs_log_records_total", COUNTER, "log.records", "Records written to the write-ahead log.",
     0},
    {"paxfs_log_written_bytes_total", COUNTER, "log.bytes", "Bytes written to the write-ahead log.",
     0},
    {"paxfs_store_transactions_total", COUNTER, "store.transactions",
     "Store transactions that applied log slots.", 0},
    {"paxfs_store_slots_total", COUNTER, "store.slots",
     "Log slots applied by store transactions; one slot can hold many changes.", 0},
};

static const struct number of_member[] = {
    {"paxfs_member_connected", GAUGE, "connected", "1 if the member is connected to this host.", 0},
    {"paxfs_member_lag_slots", GAUGE, "lag_slots",
     "Number of log slots that the member has not yet applied.", 0},
    {"paxfs_member_last_heard_seconds", GAUGE, "last_heard_ms",
     "Time since this host last received the member's status.", 1e-3},
    {"paxfs_member_lease_seconds", GAUGE, "lease_ms",
     "Remaining time of the member's read lease; only the leader knows the leases of all members.",
     1e-3},
    {"paxfs_member_clock_off_seconds", GAUGE, "clock_off_ms",
     "Offset of the member's clock from the median of all clocks; negative if it is behind.", 1e-3},
    {"paxfs_member_mounted", GAUGE, "mounted", "1 if the member has the filesystem mounted.", 0},
    {"paxfs_member_fenced", GAUGE, "fenced", "1 if `paxfs fence` has fenced the member.", 0},
    {"paxfs_member_diverged", GAUGE, "diverged",
     "1 if the member's state differs from this host's state.", 0},
};

/* ---- text ---- */

static void print_head(FILE *out, const char *name, const char *type, const char *help)
{
    fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

/* Prints the text at @key as a label's value, escaped. */
static void print_label(FILE *out, const msgpack_object *map, const char *key)
{
    char text[256];
    admin_get_text(map, key, text, sizeof text, "");
    for (const char *at = text; *at; at++) {
        if (*at == '\\' || *at == '"')
            fputc('\\', out);
        fputc(*at == '\n' ? ' ' : *at, out);
    }
}

static const msgpack_object *find(const msgpack_object *map, const char *path)
{
    char key[64];
    const char *dot;
    while (map && (dot = strchr(path, '.'))) {
        snprintf(key, sizeof key, "%.*s", (int)(dot - path), path);
        map = map->type == MSGPACK_OBJECT_MAP ? admin_get(map, key) : NULL;
        path = dot + 1;
    }
    return map && map->type == MSGPACK_OBJECT_MAP ? admin_get(map, path) : NULL;
}

/* Reads the number of a metric. False: it is not known, or not there. */
static bool value_of(const msgpack_object *map, const struct number *n, double *value)
{
    const msgpack_object *o = find(map, n->path);
    if (!o || o->type == MSGPACK_OBJECT_NIL)
        return false;
    *value = 1; /* for a map, which is there */
    if (o->type == MSGPACK_OBJECT_BOOLEAN)
        *value = o->via.boolean;
    else if (o->type == MSGPACK_OBJECT_POSITIVE_INTEGER)
        *value = (double)o->via.u64 * (n->unit != 0 ? n->unit : 1);
    else if (o->type == MSGPACK_OBJECT_FLOAT64)
        *value = o->via.f64 * (n->unit != 0 ? n->unit : 1);
    return true;
}

static void print_numbers(FILE *out, const msgpack_object *map, const struct number *numbers,
                          size_t count)
{
    double value;
    for (size_t i = 0; i < count; i++) {
        if (!value_of(map, &numbers[i], &value))
            continue;
        print_head(out, numbers[i].name, numbers[i].type, numbers[i].help);
        fprintf(out, "%s %.15g\n", numbers[i].name, value);
    }
}

static void print_members(FILE *out, const msgpack_object *members)
{
    double value;
    for (size_t i = 0; i < ARRAY_COUNT(of_member); i++) {
        const struct number *n = &of_member[i];
        print_head(out, n->name, n->type, n->help);
        for (uint32_t k = 0; k < members->via.array.size; k++) {
            const msgpack_object *member = &members->via.array.ptr[k];
            if (!value_of(member, n, &value))
                continue;
            fprintf(out, "%s{member=\"", n->name);
            print_label(out, member, "name");
            fprintf(out, "\"} %.15g\n", value);
        }
    }
}

/* ---- metrics with labels ---- */

/* Prints the counter @key of each map in @list, with the map's name as the label. */
static void print_counts(FILE *out, const msgpack_object *list, const char *key, const char *label,
                         const char *name, const char *help)
{
    print_head(out, name, COUNTER, help);
    for (uint32_t i = 0; i < list->via.array.size; i++) {
        const msgpack_object *one = &list->via.array.ptr[i];
        fprintf(out, "%s{%s=\"", name, label);
        print_label(out, one, "name");
        fprintf(out, "\"} %" PRIu64 "\n", admin_get_u64(one, key, 0));
    }
}

/* Tells only bounds that are a power of two: Prometheus keeps a series for each. */
static bool is_told(uint64_t bound_us)
{
    return bound_us >= 32 && (bound_us & (bound_us - 1)) == 0 && bound_us <= 1 << 25;
}

/* @label: "" or `name="value",`. */
static void print_histogram(FILE *out, const char *name, const char *label,
                            const msgpack_object *bounds, const msgpack_object *one)
{
    const msgpack_object *buckets = admin_get(one, "buckets");
    uint64_t below = 0;
    for (uint32_t i = 0; i < bounds->via.array.size; i++) {
        uint64_t bound = bounds->via.array.ptr[i].via.u64;
        if (i < buckets->via.array.size)
            below += buckets->via.array.ptr[i].via.u64;
        if (is_told(bound))
            fprintf(out, "%s_bucket{%sle=\"%.10g\"} %" PRIu64 "\n", name, label,
                    (double)bound / 1e6, below);
    }
    uint64_t count = admin_get_u64(one, "count", 0);
    int size = (int)strlen(label);
    const char *open = size ? "{" : "", *close = size ? "}" : "";
    size -= size > 0; /* the comma */
    fprintf(out, "%s_bucket{%sle=\"+Inf\"} %" PRIu64 "\n", name, label, count);
    fprintf(out, "%s_sum%s%.*s%s %.15g\n", name, open, size, label, close,
            (double)admin_get_u64(one, "sum_us", 0) / 1e6);
    fprintf(out, "%s_count%s%.*s%s %" PRIu64 "\n", name, open, size, label, close, count);
}

static void print_operations(FILE *out, const msgpack_object *stats)
{
    static const char name[] = "paxfs_operation_duration_seconds";
    const msgpack_object *list = admin_get(stats, "operations");
    print_head(out, name, "histogram", "Duration of calls on the mount, from request to reply.");
    for (uint32_t i = 0; i < list->via.array.size; i++) {
        const msgpack_object *one = &list->via.array.ptr[i];
        char operation[32], label[64];
        snprintf(label, sizeof label, "operation=\"%s\",",
                 admin_get_text(one, "name", operation, sizeof operation, ""));
        print_histogram(out, name, label, admin_get(stats, "bucket_us"), one);
    }
    print_counts(out, list, "errors", "operation", "paxfs_operation_errors_total",
                 "Calls on the mount that returned an errno, including ENOENT, by operation.");
    print_counts(out, admin_get(stats, "errnos"), "count", "errno", "paxfs_errors_total",
                 "Calls on the mount that returned an errno, by errno.");
}

static void print_stages(FILE *out, const msgpack_object *stats)
{
    static const struct {
        const char *stage, *name, *help;
    } stages[] = {
        {"queue", "paxfs_change_queue_seconds",
         "Time from the submission of a change on this host until it is proposed."},
        {"decide", "paxfs_change_decide_seconds",
         "Time from the proposal of a change until it is decided."},
        {"apply", "paxfs_change_apply_seconds",
         "Time from the decision of a change until it is committed to this host's store."},
        {"answer", "paxfs_change_answer_seconds",
         "Time from the local commit of a change until its call receives the reply."},
        {"sync", "paxfs_log_sync_seconds",
         "Duration of one write and fdatasync of the write-ahead log."},
        {"recall", "paxfs_recall_seconds",
         "Time that calls on this host waited for other hosts to yield their claims."},
    };
    const msgpack_object *list = admin_get(stats, "stages");
    for (uint32_t i = 0; i < list->via.array.size; i++) {
        const msgpack_object *one = &list->via.array.ptr[i];
        char name[32];
        admin_get_text(one, "name", name, sizeof name, "");
        for (size_t k = 0; k < ARRAY_COUNT(stages); k++) {
            if (strcmp(stages[k].stage, name) != 0)
                continue;
            print_head(out, stages[k].name, "histogram", stages[k].help);
            print_histogram(out, stages[k].name, "", admin_get(stats, "bucket_us"), one);
        }
    }
}

static void print_queues(FILE *out, const msgpack_object *stats)
{
    static const char name[] = "paxfs_queue_length";
    const msgpack_object *queues = admin_get(stats, "queues");
    print_head(out, name, GAUGE, "Number of items waiting in each queue of the daemon.");
    for (uint32_t i = 0; i < queues->via.map.size; i++) {
        const msgpack_object_kv *pair = &queues->via.map.ptr[i];
        if (strncmp(pair->key.via.str.ptr, "send_bytes", pair->key.via.str.size) == 0)
            continue; /* no length */
        fprintf(out, "%s{queue=\"%.*s\"} %" PRIu64 "\n", name, (int)pair->key.via.str.size,
                pair->key.via.str.ptr, pair->val.via.u64);
    }
}

/* Prints the number of reasons with each code. */
static void print_codes(FILE *out, const char *name, const msgpack_object *reasons,
                        bool only_degrading)
{
    for (uint32_t i = 0; i < reasons->via.array.size; i++) {
        if (only_degrading && !admin_get_bool(&reasons->via.array.ptr[i], "degrades", false))
            continue;
        char code[32], other[32];
        uint32_t same = 0;
        bool is_first = true;
        admin_get_text(&reasons->via.array.ptr[i], "code", code, sizeof code, "");
        for (uint32_t k = 0; k < reasons->via.array.size; k++) {
            admin_get_text(&reasons->via.array.ptr[k], "code", other, sizeof other, "");
            bool is_same = strcmp(code, other) == 0;
            is_first = is_first && !(is_same && k < i);
            same += is_same;
        }
        if (is_first)
            fprintf(out, "%s{code=\"%s\"} %u\n", name, code, same);
    }
}

static void print_health(FILE *out, const msgpack_object *status)
{
    char health[32], role[32];
    const msgpack_object *reasons = admin_get(status, "reasons");
    admin_get_text(status, "health", health, sizeof health, "");
    admin_get_text(status, "role", role, sizeof role, "");
    print_head(out, "paxfs_info", GAUGE, "Always 1; the labels identify the host and its version.");
    fputs("paxfs_info{node=\"", out);
    print_label(out, admin_get(status, "node"), "name");
    fputs("\",version=\"", out);
    print_label(out, admin_get(status, "node"), "version");
    fputs("\",cluster=\"", out);
    print_label(out, status, "cluster_id");
    fputs("\"} 1\n", out);
    print_head(out, "paxfs_working", GAUGE,
               "0 while calls on this host's mount fail or wait, or this arbiter cannot vote.");
    fprintf(out, "paxfs_working %d\n", strcmp(health, "not working") != 0);
    print_head(out, "paxfs_leader", GAUGE, "1 if this host is the leader.");
    fprintf(out, "paxfs_leader %d\n", strcmp(role, "leader") == 0);
    print_head(out, "paxfs_problem", GAUGE,
               "Number of problems with this code that `paxfs status` reports.");
    print_codes(out, "paxfs_problem", reasons, false);
    print_head(out, "paxfs_degraded", GAUGE,
               "Number of problems with this code that keep the status from being `fine`; 0, with "
               "an empty code, if there is none.");
    print_codes(out, "paxfs_degraded", reasons, true);
    if (strcmp(health, "fine") == 0)
        fputs("paxfs_degraded{code=\"\"} 0\n", out);
}

void metrics_print(FILE *out, const msgpack_object *status, const msgpack_object *stats)
{
    print_health(out, status);
    print_numbers(out, status, of_status, ARRAY_COUNT(of_status));
    print_members(out, admin_get(status, "members"));
    print_numbers(out, stats, of_stats, ARRAY_COUNT(of_stats));
    print_operations(out, stats);
    print_stages(out, stats);
    print_queues(out, stats);
}
