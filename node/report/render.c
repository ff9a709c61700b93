#include "node/report/render.h"

#include <inttypes.h>
#include <stdbool.h>
#include <string.h>
#include <time.h>

#include "base/escape.h"
#include "base/exit_codes.h"
#include "base/limits.h"
#include "base/units.h"
#include "node/snapshots/job_report.h"
#include "node/snapshots/tree_snapshot_summary.h"
#include "node/state/advice.h"
#include "rpc/admin.h"

#define TEXT_ROOM 256
#define PATH_ROOM 4096

/* ---- values as text ---- */

static const char *text_of(const msgpack_object *map, const char *key, char *out)
{
    return admin_get_text(map, key, out, TEXT_ROOM, "-");
}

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

/* A number, or "-" where there is none. */
static const char *number_text(const msgpack_object *map, const char *key, char *out)
{
    uint64_t value = admin_get_u64(map, key, UINT64_MAX);
    if (value == UINT64_MAX)
        return "-";
    snprintf(out, TEXT_ROOM, "%" PRIu64, value);
    return out;
}

static bool is_map(const msgpack_object *value)
{
    return value && value->type == MSGPACK_OBJECT_MAP;
}

static const msgpack_object_array *array_of(const msgpack_object *map, const char *key)
{
    const msgpack_object *value = admin_get(map, key);
    return value && value->type == MSGPACK_OBJECT_ARRAY ? &value->via.array : NULL;
}

/* ---- status: a screen of 80 columns ---- */

enum { COLUMNS = 80 };

/* Prints @raw in lines of at most COLUMNS. The first line has begun, others start with @indent
 * spaces. A word longer than a line, as a path may be, gets one of its own. */
static void wrap(FILE *out, int indent, const char *raw)
{
    const char *text = ESCAPED(raw);
    int at = indent;
    bool is_first = true; /* the next word is the first of its line */
    while (*text) {
        int size = (int)strcspn(text, " ");
        if (!is_first && at + 1 + size > COLUMNS) {
            fprintf(out, "\n%*s", indent, "");
            at = indent;
            is_first = true;
        }
        at += fprintf(out, "%s%.*s", is_first ? "" : " ", size, text);
        is_first = false;
        text += size;
        text += strspn(text, " ");
    }
    fputc('\n', out);
}

static void render_line(FILE *out, const char *what, const char *text)
{
    fprintf(out, "  %-8s", what);
    wrap(out, 10, ADVISED(text));
}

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
    if (admin_get_bool(m, "has_quorum", 2 * up > voters))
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
            admin_get_u64(admin_get(status, "membership"), "level", 1),
            admin_get_u64(node, "pid", 0), duration_text(admin_get_u64(node, "uptime_s", 0), up));
}

/* Prints each problem, then what to do about it. */
void render_reasons(FILE *out, const msgpack_object *status)
{
    char code[TEXT_ROOM], text[2 * TEXT_ROOM], todo[ADVICE_SIZE], line[4 * TEXT_ROOM];
    const msgpack_object_array *reasons = array_of(status, "reasons");
    for (uint32_t i = 0; reasons && i < reasons->size; i++) {
        const msgpack_object *reason = &reasons->ptr[i];
        snprintf(line, sizeof line, "%s: %s", text_of(reason, "code", code),
                 admin_get_text(reason, "text", text, sizeof text, "-"));
        fputs("  ! ", out);
        wrap(out, 4, line);
        fputs("    -> ", out);
        wrap(out, 7, admin_get_text(reason, "what_to_do", todo, sizeof todo, "-"));
    }
    if (reasons && reasons->size)
        fputc('\n', out);
}

/* ---- members ---- */

/* A duration in 6 columns; "-": never, or not known. */
static const char *since_text(const msgpack_object *map, const char *key, char *out)
{
    uint64_t ms = admin_get_u64(map, key, UINT64_MAX), s = ms / 1000;
    if (ms == UINT64_MAX)
        return "-";
    if (s < 60)
        snprintf(out, TEXT_ROOM, "%" PRIu64 ".%" PRIu64 " s", s, ms / 100 % 10);
    else if (s < 3600)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " min", s / 60);
    else if (s < 172800)
        snprintf(out, TEXT_ROOM, "%" PRIu64 " h", s / 3600);
    else
        snprintf(out, TEXT_ROOM, "%" PRIu64 " d", s / 86400);
    return out;
}

static const char *round_trip_text(const msgpack_object *m, char *out)
{
    uint64_t us = admin_get_u64(m, "round_trip_us", 0);
    if (us == 0)
        return "-";
    if (us < 100)
        return "<0.1 ms";
    snprintf(out, TEXT_ROOM, us < 100000 ? "%.1f ms" : "%.0f ms", (double)us / 1000);
    return out;
}

static const char *free_text(const msgpack_object *m, char *out)
{
    uint64_t total = admin_get_u64(m, "disk_total", 0);
    return total ? units_bytes(admin_get_u64(m, "disk_free", 0), out) : "-";
}

/* Prints why a member is not connected, and through which other one it is reached. */
static void render_member_notes(FILE *out, const msgpack_object *m)
{
    char text[TEXT_ROOM], line[2 * TEXT_ROOM];
    admin_get_text(m, "last_error", text, sizeof text, "");
    if (!admin_get_bool(m, "connected", false) && text[0]) {
        fputs("      ", out);
        wrap(out, 6, text);
    }
    admin_get_text(m, "no_lease", text, sizeof text, "");
    if (admin_get_bool(m, "connected", false) && text[0] && strcmp(text, "arbiter") != 0)
        fprintf(out, "      no read lease: %s\n",
                strcmp(text, "distant") == 0  ? "it is much further away; see the setting distant-reads"
                : strcmp(text, "behind") == 0 ? "it is behind"
                                              : "it has recently delayed a change");
    admin_get_text(m, "relayed_by", text, sizeof text, "");
    if (text[0]) {
        snprintf(line, sizeof line, "relayed through %s", text);
        fputs("      ", out);
        wrap(out, 6, line);
    }
}

static const char *kind_text(const msgpack_object *m, char *out)
{
    if (admin_get_bool(m, "arbiter", false))
        return strcpy(out, "arbiter");
    if (admin_get_bool(m, "light", false))
        return strcpy(out, "light");
    return text_of(m, "role", out);
}

static void render_arbiter(FILE *out, const msgpack_object *status)
{
    const msgpack_object *arbiter = admin_get(status, "arbiter");
    char name[TEXT_ROOM], line[2 * TEXT_ROOM];
    if (!is_map(arbiter))
        return;
    snprintf(line, sizeof line, "%s: %s, log %" PRIu64 " %% full", text_of(arbiter, "name", name),
             admin_get_bool(arbiter, "voting", false) ? "voting"
             : admin_get_bool(arbiter, "up", true)    ? "standby"
                                                      : "down",
             admin_get_u64(arbiter, "log_percent", 0));
    if (strcmp(text_of(status, "leader", name), "-") == 0) /* the figures come from heartbeats */
        snprintf(line, sizeof line, "%s: %s, log usage unknown", text_of(arbiter, "name", name),
                 admin_get_bool(arbiter, "up", true) ? "up" : "down");
    render_line(out, "arbiter", line);
}

static const char *lag_text(const msgpack_object *m, char *out)
{
    const msgpack_object *slot = admin_get(m, "last_slot");
    return slot && slot->type == MSGPACK_OBJECT_NIL ? "unknown" : number_text(m, "lag_slots", out);
}

static void render_member(FILE *out, const msgpack_object *m, const char *leader, int width)
{
    char name[TEXT_ROOM], role[TEXT_ROOM], heard[TEXT_ROOM], lag[TEXT_ROOM], lease[TEXT_ROOM];
    char round_trip[TEXT_ROOM], disk[TEXT_ROOM], version[TEXT_ROOM];
    text_of(m, "name", name);
    fprintf(out, "  %-*s  %-7s  %-4s %6s %7s %5s %7s %9s  %-5s  %s\n", width, name,
            strcmp(name, leader) == 0 ? "leader" : kind_text(m, role),
            admin_get_bool(m, "connected", false) ? "up" : "DOWN",
            since_text(m, "last_heard_ms", heard), lag_text(m, lag),
            number_text(m, "lease_ms", lease), round_trip_text(m, round_trip), free_text(m, disk),
            admin_get_bool(m, "mounted", false) ? "yes" : "no", text_of(m, "version", version));
    render_member_notes(out, m);
}

static void render_members(FILE *out, const msgpack_object *status)
{
    char leader[TEXT_ROOM], name[TEXT_ROOM];
    const msgpack_object_array *members = array_of(status, "members");
    int width = 4;
    for (uint32_t i = 0; members && i < members->size; i++) {
        int size = (int)strlen(text_of(&members->ptr[i], "name", name));
        width = size > width ? size : width;
    }
    fprintf(out, "\n  %-*s  %-7s  %-4s %6s %7s %5s %7s %9s  %-5s  %s\n", width, "NAME", "ROLE",
            "LINK", "SEEN", "LAG", "LEASE", "TRIP", "DISK FREE", "MOUNT", "VERSION");
    for (uint32_t i = 0; members && i < members->size; i++)
        render_member(out, &members->ptr[i], text_of(status, "leader", leader), width);
}

/* The role of a member, and what it is to become. */
static const char *role_text(const msgpack_object *m, char *out)
{
    char role[TEXT_ROOM], replaces[TEXT_ROOM];
    kind_text(m, role);
    admin_get_text(m, "replaces", replaces, sizeof(replaces), "");
    if (replaces[0])
        snprintf(out, TEXT_ROOM, "%.32s, will replace %.32s", role, replaces);
    else if (admin_get_bool(m, "wants_vote", false))
        snprintf(out, TEXT_ROOM, "%.32s, will vote once caught up", role);
    else
        snprintf(out, TEXT_ROOM, "%s", role);
    return out;
}

bool render_has_member(const msgpack_object *status, const char *name)
{
    char text[TEXT_ROOM];
    const msgpack_object_array *members = array_of(status, "members");
    for (uint32_t i = 0; members && i < members->size; i++)
        if (strcmp(admin_get_text(&members->ptr[i], "name", text, sizeof text, ""), name) == 0)
            return true;
    return false;
}

/* The event after which a voter may fail, if more than a majority is already up. */
static const char *obstacle_text(const msgpack_object *status, char *out)
{
    char name[TEXT_ROOM];
    const msgpack_object *membership = admin_get(status, "membership");
    const msgpack_object_array *members = array_of(status, "members");
    for (uint32_t i = 0; members && i < members->size; i++) {
        if (!admin_get_bool(&members->ptr[i], "outdated", false))
            continue;
        snprintf(out, TEXT_ROOM, "%.32s has caught up", text_of(&members->ptr[i], "name", name));
        return out;
    }
    if (admin_get_bool(membership, "change_pending", false))
        return "the change of voters takes effect";
    if (admin_get_bool(membership, "is_proving", false))
        return "the links between the voters are tested";
    return "the problems in the status are solved";
}

/* The event after which a voter may fail, such as "n2 and n3 join". */
static const char *awaited_text(const msgpack_object *membership, char *out)
{
    char name[TEXT_ROOM];
    size_t size = 0;
    uint32_t count = 0, told = 0;
    uint64_t voters = admin_get_u64(membership, "voters", 0);
    uint64_t up = admin_get_u64(membership, "voters_up", 0);
    const msgpack_object_array *invited = array_of(membership, "invited");
    for (uint32_t i = 0; invited && i < invited->size; i++)
        count += admin_get_bool(&invited->ptr[i], "is_awaited", false);
    if (count == 0)
        return up < voters ? "another voter is up or joins" : "another voter joins";
    for (uint32_t i = 0; i < invited->size && size < TEXT_ROOM; i++) {
        const char *before = told == 0 ? "" : told + 1 < count ? ", " : " and ";
        if (!admin_get_bool(&invited->ptr[i], "is_awaited", false))
            continue;
        size += (size_t)snprintf(out + size, TEXT_ROOM - size, "%s%s", before,
                                 text_of(&invited->ptr[i], "name", name));
        told++;
    }
    if (size < TEXT_ROOM)
        snprintf(out + size, TEXT_ROOM - size, count == 1 ? " joins" : " join");
    return out;
}

/* Prints the members that run @version, which nobody before the one at @first does. */
static void render_version(FILE *out, const msgpack_object_array *members, uint32_t first,
                           const char *version)
{
    char name[TEXT_ROOM], other[TEXT_ROOM];
    const char *before = "";
    fprintf(out, "%s on ", strcmp(version, "-") == 0 ? "unknown" : version);
    for (uint32_t i = first; i < members->size; i++) {
        if (strcmp(text_of(&members->ptr[i], "version", other), version) != 0)
            continue;
        fprintf(out, "%s%s%s", before, text_of(&members->ptr[i], "name", name),
                admin_get_bool(&members->ptr[i], "connected", true) ? "" : " (down)");
        before = ", ";
    }
    fputs("; ", out);
}

void render_versions(FILE *out, const msgpack_object *status)
{
    char version[TEXT_ROOM], other[TEXT_ROOM];
    const msgpack_object_array *members = array_of(status, "members");
    fputs("paxfs ", out);
    for (uint32_t i = 0; members && i < members->size; i++) {
        bool is_new = true;
        text_of(&members->ptr[i], "version", version);
        for (uint32_t k = 0; k < i; k++)
            is_new &= strcmp(text_of(&members->ptr[k], "version", other), version) != 0;
        if (is_new)
            render_version(out, members, i, version);
    }
    fprintf(out, "feature level %" PRIu64 "\n",
            admin_get_u64(admin_get(status, "membership"), "level", 1));
}

void render_quorum(FILE *out, const msgpack_object *status)
{
    char awaited[TEXT_ROOM];
    const msgpack_object *membership = admin_get(status, "membership");
    if (!is_map(membership))
        return;
    uint64_t voters = admin_get_u64(membership, "voters", 0);
    uint64_t up = admin_get_u64(membership, "voters_up", 0);
    uint64_t can_lose = admin_get_u64(membership, "can_lose", 0);
    if (!admin_get_bool(membership, "has_quorum", 2 * up > voters))
        fprintf(out, "%" PRIu64 " of %" PRIu64 " voters are up: no quorum\n", up, voters);
    else if (can_lose > 0)
        fprintf(out, "%" PRIu64 " of %" PRIu64 " voters are up; %" PRIu64 " may fail\n", up, voters,
                can_lose);
    else
        fprintf(out, "%" PRIu64 " of %" PRIu64 " voters are up; 0 may fail until %s\n", up, voters,
                up > voters / 2 + 1 ? obstacle_text(status, awaited)
                                    : awaited_text(membership, awaited));
    if (admin_get_bool(membership, "change_pending", false))
        fprintf(out, "a change of voters is pending and takes effect at slot %" PRIu64 "\n",
                admin_get_u64(membership, "from", 0));
}

static void render_invited(FILE *out, const msgpack_object *status)
{
    char name[TEXT_ROOM];
    const msgpack_object_array *invited = array_of(admin_get(status, "membership"), "invited");
    for (uint32_t i = 0; invited && i < invited->size; i++)
        advice_print(
            out, "%-10s is invited, expires in %" PRIu64 " min; to cancel: paxfs member remove %s",
            text_of(&invited->ptr[i], "name", name),
            admin_get_u64(&invited->ptr[i], "open_for_s", 0) / 60, name);
}

void render_membership(FILE *out, const msgpack_object *status)
{
    char name[TEXT_ROOM], address[TEXT_ROOM], role[TEXT_ROOM];
    const msgpack_object_array *members = array_of(status, "members");
    if (!members)
        return;
    fprintf(out, "%-10s %-22s %-5s %8s %9s  %s\n", "NAME", "ADDRESS", "LINK", "LAG", "LEASE ms",
            "ROLE");
    for (uint32_t i = 0; i < members->size; i++) {
        const msgpack_object *m = &members->ptr[i];
        char lease[TEXT_ROOM];
        fprintf(out, "%-10s %-22s %-5s %8" PRIu64 " %9s  %s\n", text_of(m, "name", name),
                text_of(m, "address", address),
                admin_get_bool(m, "connected", false) ? "up" : "down",
                admin_get_u64(m, "lag_slots", 0), number_text(m, "lease_ms", lease),
                role_text(m, role));
    }
    render_invited(out, status);
    render_quorum(out, status);
    render_versions(out, status);
}

/* ---- this host ---- */

static void render_mount(FILE *out, const msgpack_object *status)
{
    char dir[PATH_ROOM], line[PATH_ROOM + TEXT_ROOM], for_ms[TEXT_ROOM];
    const msgpack_object *mount = admin_get(status, "mount");
    if (!is_map(mount)) {
        admin_get_text(admin_get(status, "node"), "state_dir", dir, sizeof dir, "STATE");
        snprintf(line, sizeof line, "not mounted; run paxfs mount %s DIR --keep-options", SHELL_WORD(dir));
        render_line(out, "mount", line);
        return;
    }
    uint64_t waiting = admin_get_u64(mount, "waiting", 0);
    int size =
        snprintf(line, sizeof line, "%s%s%s", admin_get_text(mount, "dir", dir, sizeof dir, "-"),
                 admin_get_bool(mount, "read_only", false) ? ", read-only" : "",
                 admin_get_bool(mount, "detached", false) ? ", unmounted but still in use" : "");
    if (waiting)
        snprintf(line + size, sizeof line - (size_t)size,
                 "; waiting calls: %" PRIu64 ", the oldest for %s", waiting,
                 since_text(mount, "oldest_wait_ms", for_ms));
    render_line(out, "mount", line);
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
        snprintf(line, sizeof line,
                 "%s of deleted files will be freed within 10 s, unless %s reconnects",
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
        snprintf(line + size, sizeof line - (size_t)size, ", of which paxfs compact can free %s",
                 units_bytes(unused, a));
    render_line(out, "disk", line);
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

static void render_restores(FILE *out, const msgpack_object *status)
{
    char mount[PATH_ROOM], line[2 * PATH_ROOM];
    const msgpack_object_array *all = admin_get_array(admin_get(status, "jobs"), "restores");
    admin_get_text(admin_get(status, "mount"), "dir", mount, sizeof mount, "MNT");
    for (uint32_t i = 0; i < all->size; i++)
        render_line(out, "restore",
                    job_report_restore_line(&all->ptr[i], mount, line, sizeof line));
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

/* Prints the address and the host name of each member. */
static void render_hosts(FILE *out, const msgpack_object *status)
{
    char name[TEXT_ROOM], address[TEXT_ROOM], host[TEXT_ROOM], line[4 * TEXT_ROOM];
    const msgpack_object_array *members = admin_get_array(status, "members");
    for (uint32_t i = 0; i < members->size; i++) {
        const msgpack_object *m = &members->ptr[i];
        admin_get_text(m, "host_name", host, sizeof host, "");
        snprintf(line, sizeof line, "%s at %s%s%s", text_of(m, "name", name),
                 text_of(m, "address", address), host[0] ? " on " : "", host);
        render_line(out, i == 0 ? "hosts" : "", line);
    }
}

/* ---- write-behind ---- */

/* Why write-behind is not in effect on this host although it is on, or NULL. */
static const char *why_not_ahead(const msgpack_object *ahead)
{
    char why[TEXT_ROOM];
    admin_get_text(ahead, "why_not", why, sizeof why, "");
    if (strcmp(why, "level") == 0)
        return "write-behind needs feature level 4; upgrade all hosts, then run paxfs "
               "upgrade finish";
    if (strcmp(why, "sync") == 0)
        return "the mount has the option sync";
    if (strcmp(why, "arbiter") == 0)
        return "the arbiter votes in place of a host that stores the files";
    if (strcmp(why, "holder") == 0)
        return "the daemon has no paxfs-holder, or an outdated one; run paxfs stop, then "
               "paxfs start";
    return strcmp(why, "space") == 0
               ? "the cluster or the local disk has too little free space, or the capacity is not "
                 "known yet"
               : NULL;
}

void render_ahead(FILE *out, const msgpack_object *ahead)
{
    bool is_on = admin_get_bool(ahead, "on", false);
    const char *why = is_on ? why_not_ahead(ahead) : NULL;
    fputs(is_on ? "on: write-behind is enabled. A returned change survives the failure of a "
                  "minority of\n"
                  "the voters; after fsync it also survives a power cut of all hosts.\n"
                : "off: every change is on the disks of a majority before its call returns\n",
          out);
    if (why)
        advice_print(out, "not in effect on this host, where every change is synchronous: %s", why);
    if (!is_on && !admin_get_bool(ahead, "decided", true))
        advice_print(
            out, "this is the default after an upgrade; to enable write-behind: paxfs ahead on");
}

static const char *loss_text(const msgpack_object *loss, char out[2 * TEXT_ROOM])
{
    char when[32], host[TEXT_ROOM], count[32] = "an unknown number of";
    time_t at = (time_t)(admin_get_u64(loss, "time_ms", 0) / 1000);
    uint64_t changes = admin_get_u64(loss, "changes", 0);
    struct tm utc;
    strftime(when, sizeof when, "%F %T UTC", gmtime_r(&at, &utc));
    if (changes)
        snprintf(count, sizeof count, "%" PRIu64, changes);
    snprintf(out, 2 * TEXT_ROOM, "%s: %s %s made on %s", when, count,
             changes == 1 ? "change" : "changes",
             admin_get_text(loss, "host", host, sizeof host, "this host"));
    return out;
}

void render_acknowledged(FILE *out, const msgpack_object *result)
{
    char line[2 * TEXT_ROOM];
    const msgpack_object_array *losses = array_of(result, "losses");
    if (!losses || losses->size == 0)
        fputs("this host knows of no unacknowledged loss\n", out);
    for (uint32_t i = 0; losses && i < losses->size; i++)
        fprintf(out, "acknowledged the loss of %s\n", loss_text(&losses->ptr[i], line));
}

static void render_claims(FILE *out, const msgpack_object *ahead)
{
    char names[MEMBERS_MAX * (MEMBER_NAME_MAX + 2)], line[sizeof names + TEXT_ROOM];
    if (!admin_get_text(ahead, "claimed_by", names, sizeof names, "")[0])
        return;
    snprintf(line, sizeof line, "held by %s; this host recalled %" PRIu64 " and yielded %" PRIu64,
             names, admin_get_u64(ahead, "recalls", 0), admin_get_u64(ahead, "yields", 0));
    render_line(out, "claims", line);
}

static void render_work_ahead(FILE *out, const msgpack_object *status)
{
    char line[2 * TEXT_ROOM], bytes[TEXT_ROOM];
    const msgpack_object *ahead = admin_get(status, "ahead");
    const msgpack_object_array *losses = is_map(ahead) ? array_of(ahead, "losses") : NULL;
    if (!is_map(ahead))
        return;
    uint64_t changes = admin_get_u64(ahead, "changes", 0);
    const char *why = why_not_ahead(ahead);
    if (changes)
        snprintf(line, sizeof line, "%" PRIu64 " changes (%s) are in the write-behind buffer",
                 changes, units_bytes(admin_get_u64(ahead, "bytes", 0), bytes));
    else if (why)
        snprintf(line, sizeof line, "not in effect: %s", why);
    else if (admin_get_bool(ahead, "on", false))
        snprintf(line, sizeof line, "on; the write-behind buffer is empty");
    else
        snprintf(line, sizeof line, "off%s",
                 admin_get_bool(ahead, "decided", true)
                     ? ""
                     : " by default; to enable write-behind: paxfs ahead on");
    render_line(out, "ahead", line);
    render_claims(out, ahead);
    for (uint32_t i = 0; losses && i < losses->size; i++)
        render_line(out, "LOST", loss_text(&losses->ptr[i], line));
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
    render_cluster(out, status);
    render_leader(out, status);
    render_arbiter(out, status);
    if (!admin_get_bool(admin_get(status, "node"), "arbiter", false)) {
        render_reads(out, status);
        render_slots(out, status);
        render_mount(out, status);
        render_space(out, status);
        render_cache(out, admin_get(status, "cache"));
        render_backup(out, admin_get(status, "last_backup"));
        render_restores(out, status);
        render_work_ahead(out, status);
    }
    render_snapshot(out, status);
    render_compaction(out, status);
    render_http(out, status);
    render_hosts(out, status);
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

/* ---- locks ---- */

static void render_lock(FILE *out, const msgpack_object *l)
{
    char state[TEXT_ROOM], kind[TEXT_ROOM], host[TEXT_ROOM], unit[TEXT_ROOM], end[24] = "end";
    uint64_t last = admin_get_u64(l, "end", UINT64_MAX);
    if (last != UINT64_MAX)
        snprintf(end, sizeof end, "%" PRIu64, last);
    fprintf(out,
            "%10" PRIu64 "  %-8s %-6s %-5s %12" PRIu64 " %12s  %-10s %8" PRIu64 " %8" PRIu64
            " s %10" PRIu64 "  %s\n",
            admin_get_u64(l, "inode", 0), text_of(l, "state", state), text_of(l, "kind", kind),
            admin_get_bool(l, "exclusive", false) ? "write" : "read", admin_get_u64(l, "start", 0),
            end, text_of(l, "host", host), admin_get_u64(l, "pid", 0),
            admin_get_u64(l, "since_s", 0), admin_get_u64(l, "slot", 0),
            admin_get_text(l, "unit", unit, sizeof unit, "-"));
}

void render_locks(FILE *out, const msgpack_object *result)
{
    const msgpack_object_array *locks = array_of(result, "locks");
    if (!locks || locks->size == 0) {
        fputs("no locks are held\n", out);
        return;
    }
    fprintf(out, "%10s  %-8s %-6s %-5s %12s %12s  %-10s %8s %10s %10s  %s\n", "INODE", "STATE",
            "KIND", "FOR", "FROM BYTE", "TO BYTE", "HOST", "PID", "SINCE", "SLOT", "UNIT");
    for (uint32_t i = 0; i < locks->size; i++)
        render_lock(out, &locks->ptr[i]);
    fputs("to find the path of an inode: find MNT -inum INODE\n", out);
}
