#include "node/report/incident_report.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/text/advice.h"
#include "node/host/roster.h"

static void pack_counts(struct buffer *b, const struct incident_record *r)
{
    pack_key_u64(b, "repairs", r->counts[INCIDENT_REPAIR]);
    pack_key_u64(b, "quarantines", r->counts[INCIDENT_QUARANTINE]);
    pack_key_u64(b, "lost_logs", r->counts[INCIDENT_LOST_LOG]);
    pack_key_u64(b, "unplanned_exits", r->counts[INCIDENT_EXIT]);
}

/* The time is in UTC, so that all hosts show the same text. */
static const char *describe(const char *name, const struct incident_record *r,
                            char out[ADVICE_SIZE])
{
    static const char *const nouns[INCIDENT_KINDS][2] = {
        [INCIDENT_REPAIR] = {"repair", " of corrupt data"},
        [INCIDENT_QUARANTINE] = {"quarantine", " of its store"},
        [INCIDENT_LOST_LOG] = {"lost log", ""},
        [INCIDENT_EXIT] = {"unplanned exit", " (crash, kill, hang, disk error or power cut)"},
    };
    char list[INCIDENT_KINDS * 96] = "", when[32] = "an unknown time";
    size_t size = 0;
    for (size_t kind = 0; kind < INCIDENT_KINDS; kind++)
        if (r->counts[kind] > 0)
            size += (size_t)snprintf(list + size, sizeof list - size, "%" PRIu64 " %s%s%s, ",
                                     r->counts[kind], nouns[kind][0],
                                     r->counts[kind] == 1 ? "" : "s", nouns[kind][1]);
    struct tm utc;
    time_t seconds = (time_t)r->last_time_s;
    if (gmtime_r(&seconds, &utc))
        (void)strftime(when, sizeof when, "%F %T UTC", &utc);
    return advice_format(out, "%s has had %slast noticed at %s", name, list, when);
}

static void pack_member(struct buffer *b, const struct host *h, uint32_t seat,
                        const struct incident_record *r)
{
    bool is_self = seat == h->self;
    const char *name = is_self ? h->config.name : h->membership.members[seat].name;
    bool has_only_exits = incidents_unacknowledged(r) == r->counts[INCIDENT_EXIT];
    size_t map = pack_begin(b, NULL);
    pack_key_text(b, "member", name); /* paxfs-check expects these three keys in this order */
    pack_key_u64(b, "total", r->total);
    pack_key_u64(b, "last_time_s", r->last_time_s);
    pack_counts(b, r);
    pack_key_text(b, "text", describe(name, r, (char[ADVICE_SIZE]){0}));
    pack_key_text(
        b, "what_to_do",
        FORMATTED("on %s, %s, then run: %s", is_self ? "this host" : name,
                  has_only_exits ? "find the cause in the logs of paxfsd and the kernel"
                                 : "check the disk, the memory and the log of paxfsd",
                  is_self ? COMMAND("incidents acknowledge") : "paxfs incidents acknowledge"));
    pack_end_map(b, map);
}

/* A host that rejoins is briefly listed under both of its node IDs. */
static bool is_previous_node(const struct host *h, uint32_t seat)
{
    EACH_SEAT (h, i)
        if (h->membership.members[i].replaces == h->membership.members[seat].node &&
            membership_has_returned(&h->membership, i))
            return true;
    return false;
}

void incident_report_pack(struct buffer *b, const struct host *h)
{
    size_t map = pack_begin(b, "incidents");
    pack_counts(b, &h->incidents.record);
    size_t array = pack_begin(b, "hosts");
    EACH_SEAT (h, seat) {
        const struct incident_record *r =
            seat == h->self ? &h->incidents.record : &h->peers[seat].host.incidents;
        if (incidents_unacknowledged(r) > 0 && !is_previous_node(h, seat))
            pack_member(b, h, seat, r);
    }
    pack_end_array(b, array);
    pack_end_map(b, map);
}
