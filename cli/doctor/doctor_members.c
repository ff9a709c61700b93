#include "cli/doctor/doctor.h"

#include <errno.h>
#include <math.h>
#include <string.h>

#include "base/escape.h"
#include "cli/common/asking.h"
#include "base/text/advice.h"
#include "state/known.h"
#include "rpc/blocking.h"

#define EXAMINE_MS   5000
#define REACH_NS     NS_PER_S
#define FAR_MS       50  /* a change takes one or two round trips to the nearer hosts */
#define CLOCK_MS     500 /* file times are the leader's, and other programs' are not */

/* ---- the daemon ---- */

static void look_at_health(struct findings *f, const msgpack_object *status)
{
    char health[32], text[512], todo[ADVICE_SIZE];
    admin_get_text(status, "health", health, sizeof health, "?");
    const msgpack_object_array *reasons = admin_get_array(status, "reasons");
    bool is_fine = strcmp(health, "fine") == 0;
    enum finding_level level = is_fine                           ? FINDING_OK
                               : strcmp(health, "degraded") == 0 ? FINDING_WARN
                                                                 : FINDING_FAIL;
    findings_add(f, level, "daemon", is_fine ? NULL : "see the lines below",
                 "running; its status is %s", health);
    for (uint32_t i = 0; i < reasons->size; i++) {
        const msgpack_object *reason = &reasons->ptr[i];
        if (strcmp(admin_get_text(reason, "code", text, sizeof text, ""), "clock_off") == 0)
            continue; /* the clocks are looked at below, as they are now */
        if (strcmp(text, "stale_open") == 0)
            continue; /* a suggestion for every upgraded cluster, not a finding */
        const char *about = strcmp(text, "space_low") == 0 ? "space" : "daemon";
        const char *label =
            strcmp(text, "newest_data") == 0 ? "newest_data: " : ""; /* remedies refer to it */
        findings_add(f, level, about, admin_get_text(reason, "what_to_do", todo, sizeof todo, ""),
                     "%s%s", label, admin_get_text(reason, "text", text, sizeof text, "?"));
    }
    const msgpack_object_array *hosts = admin_get_array(admin_get(status, "incidents"), "hosts");
    for (uint32_t i = 0; i < hosts->size; i++) {
        admin_get_text(&hosts->ptr[i], "text", text, sizeof text, "?");
        findings_note(f, "incidents", FORMATTED("%s; see %s", text, COMMAND("status")));
    }
}

static void look_at_capacity(struct findings *f, const msgpack_object *status)
{
    const msgpack_object *space = admin_get(status, "space");
    uint64_t capacity = admin_get_u64(space, "capacity", 0), used = admin_get_u64(space, "used", 0);
    if (capacity > 1 && !asking_has_reason(status, "space_low"))
        findings_add(f, FINDING_OK, "space", NULL,
                     "files use %.0f %% of the capacity, which the smallest host determines",
                     (double)used * 100 / (double)capacity);
}

/* ---- the others ---- */

/* Tries to connect to a member that is not connected, or to any if no daemon runs here. */
void doctor_look_at_way(struct findings *f, const char *name, const char *address, const char *own)
{
    uint64_t ns;
    int rc = blocking_reach(address, own, REACH_NS, &ns);
    if (rc == 0)
        findings_add(f, FINDING_OK, name, NULL, "%s accepts connections (%.1f ms)", address,
                     (double)ns / NS_PER_MS);
    else
        findings_add(f, FINDING_WARN, name,
                     rc == -ECONNREFUSED ? "run paxfs start on that host"
                                         : "start that host, and open the port in its firewall",
                     "cannot connect to %s: %s", address, strerror(-rc));
}

static void judge_clock(struct findings *f, const char *name, const msgpack_object *member)
{
    const msgpack_object *ahead = admin_get(member, "clock_ahead_ms");
    double ms = ahead && ahead->type == MSGPACK_OBJECT_FLOAT64 ? ahead->via.f64 : 0;
    double trip_ms = (double)admin_get_u64(member, "round_trip_us", 0) / 1000;
    bool is_far = trip_ms > FAR_MS, is_off = fabs(ms) - trip_ms / 2 > CLOCK_MS;
    findings_add(f, is_far ? FINDING_WARN : FINDING_OK, name,
                 is_far ? "check the network and the load on that host, unless it is at another "
                          "site; changes wait for it whenever a majority needs it"
                        : NULL,
                 "round-trip time %.1f ms", trip_ms);
    if (is_off)
        findings_add(f, FINDING_WARN, name,
                     "synchronize the clocks of all hosts with chrony or systemd-timesyncd",
                     "its clock is %.0f ms %s this host's (+/- %.0f ms)", fabs(ms),
                     ms < 0 ? "behind" : "ahead of", trip_ms / 2);
    else
        findings_add(f, FINDING_OK, name, NULL, "its clock agrees within %.1f ms",
                     fabs(ms) + trip_ms / 2);
}

static void judge_rest(struct findings *f, const char *name, const msgpack_object *member)
{
    char text[256];
    if (admin_get_text(member, "unreached", text, sizeof text, "")[0])
        findings_add(f, FINDING_WARN, name,
                     FORMATTED("open this host's port in the firewall, or a broken connection may "
                               "not be reestablished. Behind address translation, forward the "
                               "port, and run on this host: %s",
                               COMMAND("member set-addr NAME --advertise ADDR")),
                     "it cannot connect to this host, although this host can connect to it: %s",
                     text);
    if (admin_get_text(member, "people", text, sizeof text, "")[0])
        findings_add(
            f, FINDING_WARN, name,
            "use the same IDs on all hosts (usermod -u, groupmod -g), or use a directory service",
            "user or group IDs differ, so files have different owners on the two hosts: %s", text);
    else
        findings_add(f, FINDING_OK, name, NULL, "its user and group IDs match");
    if (admin_get_text(member, "services", text, sizeof text, "")[0])
        findings_add(f, FINDING_OK, name, NULL,
                     "system accounts have different IDs, which matters only if they own files on "
                     "the mount: %s",
                     text);
}

void doctor_judge_members(struct findings *f, const msgpack_object *examined)
{
    const msgpack_object_array *members = admin_get_array(examined, "members");
    char name[MEMBER_NAME_MAX + 1];
    for (uint32_t i = 0; i < members->size; i++) {
        const msgpack_object *member = &members->ptr[i];
        admin_get_text(member, "name", name, sizeof name, "?");
        if (admin_get_bool(member, "has_clock", false))
            judge_clock(f, name, member);
        if (admin_get_bool(member, "connected", false) &&
            !admin_get_bool(member, "link_proved", true))
            findings_add(f, FINDING_WARN, name,
                         "check the MTU of both hosts and of every switch and tunnel between them",
                         "it is connected, but large test messages do not arrive");
        if (admin_get_bool(member, "is_whole", false))
            judge_rest(f, name, member);
        else if (admin_get_bool(member, "connected", false))
            findings_add(f, FINDING_WARN, name, "check its load and its disk, then try again",
                         "it is connected, but did not send a complete report in time");
    }
}

static void look_at_unconnected(struct doctor *d, const msgpack_object *examined)
{
    const msgpack_object_array *members = admin_get_array(examined, "members");
    char name[MEMBER_NAME_MAX + 1], address[ADDRESS_MAX + 1];
    for (uint32_t i = 0; i < members->size; i++) {
        const msgpack_object *member = &members->ptr[i];
        if (!admin_get_bool(member, "connected", true))
            doctor_look_at_way(&d->findings, admin_get_text(member, "name", name, sizeof name, "?"),
                               admin_get_text(member, "address", address, sizeof address, ""),
                               config_local(&d->config));
    }
}

/* Until the cluster has formed, only `config` lists its members. */
static void look_at_known_members(struct doctor *d)
{
    const struct config *c = &d->config;
    struct membership known;
    known_read(d->state_dir, &known);
    bool is_member = membership_seat(&known, c->node_id) < MEMBERS_MAX;
    for (const struct member *m = known.members; is_member && m < known.members + MEMBERS_MAX; m++)
        if (m->node && m->node != c->node_id && m->address[0])
            doctor_look_at_way(&d->findings, m->name, m->address, config_local(c));
    for (uint32_t i = 0; !is_member && i < c->member_count; i++)
        if (i != c->self)
            doctor_look_at_way(&d->findings, c->members[i].name, c->members[i].address,
                               config_local(c));
}

void doctor_look_at_members(struct doctor *d)
{
    struct findings *f = &d->findings;
    struct admin_response examined;
    if (!d->daemon) {
        findings_add(f, FINDING_WARN, "daemon",
                     FORMATTED("run %s, and see the daemon's log", COMMAND("start")),
                     "the daemon is not responding, so clocks and user IDs were not compared");
        look_at_known_members(d);
        return;
    }
    look_at_health(f, &d->status.result);
    look_at_capacity(f, &d->status.result);
    int rc = admin_call(d->state_dir, "examine", NULL, -1, EXAMINE_MS, &examined);
    if (rc < 0 || examined.error[0])
        findings_add(f, FINDING_WARN, "daemon", "try again, and see the daemon's log",
                     "the daemon could not query the other hosts: %s",
                     rc < 0 ? strerror(-rc) : examined.error);
    if (rc < 0)
        return;
    doctor_judge_members(f, &examined.result);
    look_at_unconnected(d, &examined.result);
    admin_response_deinit(&examined);
}

void doctor_tell_newcomer(const char *state_dir)
{
    struct findings f = {0};
    struct admin_response examined;
    char name[MEMBER_NAME_MAX + 1];
    if (admin_call(state_dir, "examine", NULL, -1, EXAMINE_MS, &examined) < 0)
        return;
    const msgpack_object_array *members = admin_get_array(&examined.result, "members");
    for (uint32_t i = 0; i < members->size; i++)
        if (admin_get_bool(&members->ptr[i], "is_whole", false))
            judge_rest(&f, admin_get_text(&members->ptr[i], "name", name, sizeof name, "?"),
                       &members->ptr[i]);
    admin_response_deinit(&examined);
    for (uint32_t i = 0; i < f.count; i++)
        if (f.list[i].level != FINDING_OK)
            printf("WARNING: %s: %s; %s\n", f.list[i].about, ESCAPED(f.list[i].text),
                   ESCAPED(f.list[i].what_to_do));
}
