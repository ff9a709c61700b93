/* rpc/render/members.c: prints the members, their roles and their versions. */
#include "rpc/render/internal.h"

#include <inttypes.h>
#include <string.h>

#include "base/text/advice.h"
#include "base/text/units.h"

/* Returns "-" if @key is missing. */
static const char *number_text(const msgpack_object *map, const char *key, char *out)
{
    uint64_t value = admin_get_u64(map, key, UINT64_MAX);
    if (value == UINT64_MAX)
        return "-";
    snprintf(out, TEXT_ROOM, "%" PRIu64, value);
    return out;
}

/* ---- the status ---- */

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

/* Prints why a member is not connected, and which member relays its messages. */
static void render_member_notes(FILE *out, const msgpack_object *m)
{
    char text[TEXT_ROOM], line[2 * TEXT_ROOM];
    admin_get_text(m, "last_error", text, sizeof text, "");
    if (!admin_get_bool(m, "connected", false) && text[0]) {
        fputs("      ", out);
        render_wrapped(out, 6, text);
    }
    admin_get_text(m, "no_lease", text, sizeof text, "");
    if (admin_get_bool(m, "connected", false) && text[0] && strcmp(text, "arbiter") != 0)
        fprintf(out, "      no read lease: %s\n",
                strcmp(text, "distant") == 0
                    ? "it is much further away; see the setting distant-reads"
                : strcmp(text, "behind") == 0 ? "it is behind"
                                              : "it has recently delayed a change");
    admin_get_text(m, "relayed_by", text, sizeof text, "");
    if (text[0]) {
        snprintf(line, sizeof line, "relayed through %s", text);
        fputs("      ", out);
        render_wrapped(out, 6, line);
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

void render_arbiter(FILE *out, const msgpack_object *status)
{
    const msgpack_object *arbiter = admin_get(status, "arbiter");
    char name[TEXT_ROOM], line[2 * TEXT_ROOM];
    if (!is_map(arbiter))
        return;
    snprintf(line, sizeof line, "%s: %s, log %" PRIu64 " %% full", text_of(arbiter, "name", name),
             admin_get_bool(arbiter, "voting", false) ? "voting"
             : admin_get_bool(arbiter, "up", false)   ? "standby"
                                                      : "down",
             admin_get_u64(arbiter, "log_percent", 0));
    if (strcmp(text_of(status, "leader", name), "-") == 0) /* the figures come from heartbeats */
        snprintf(line, sizeof line, "%s: %s, log usage unknown", text_of(arbiter, "name", name),
                 admin_get_bool(arbiter, "up", false) ? "up" : "down");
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
            render_elapsed(m, "last_heard_ms", heard), lag_text(m, lag),
            number_text(m, "lease_ms", lease), round_trip_text(m, round_trip), free_text(m, disk),
            admin_get_bool(m, "mounted", false) ? "yes" : "no", text_of(m, "version", version));
    render_member_notes(out, m);
}

void render_members(FILE *out, const msgpack_object *status)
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

void render_hosts(FILE *out, const msgpack_object *status)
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

/* ---- the member list ---- */

/* The role of a member, including any pending promotion. */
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

/* Prints the members that run @version. @first is the index of the first of them. */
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
            admin_get_u64(admin_get(status, "membership"), "level", 0));
}

static void render_invited(FILE *out, const msgpack_object *status)
{
    char name[TEXT_ROOM];
    const msgpack_object_array *invited = array_of(admin_get(status, "membership"), "invited");
    for (uint32_t i = 0; invited && i < invited->size; i++) {
        uint64_t left_s = admin_get_u64(&invited->ptr[i], "open_for_s", 0);
        advice_print(out, "%-10s is invited, %s; to cancel: %s",
                     text_of(&invited->ptr[i], "name", name),
                     left_s ? FORMATTED("expires in %" PRIu64 " min", left_s / 60)
                            : "but its token has expired",
                     STORE_COMMAND("member remove %s", text_of(&invited->ptr[i], "name", name)));
    }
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
