#include "node/report/health/outage.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/text/advice.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"
#include "node/members/gossip.h"
#include "node/report/health/remedies.h"

enum { OUTAGE_TEXT_SIZE = sizeof((struct reason){0}.text) };

/* An outdated voter can also catch up from a learner that has reached the arbiter's base. */
static bool lacks_current_store(const struct host *h, const struct outage *o, uint32_t outdated)
{
    uint32_t voters = roster_voters(h) & roster_data(h);
    uint32_t learner = positions_newest(&o->positions, o->reachable & ~voters);
    if (!outdated || (voters & o->reachable & ~outdated))
        return false;
    return learner == MEMBERS_MAX ||
           o->positions.at[learner].last.slot < positions_base(&o->positions);
}

/* Both data voters are below the base only if the current one has no usable store. */
static uint32_t lost_current_store(const struct host *h, const struct outage *o, uint32_t outdated)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i)
        mask |= (uint32_t)(o->positions.at[i].last.slot == 0) << i;
    return __builtin_popcount(outdated) > 1 ? mask & outdated : 0;
}

void outage_assess(const struct host *h, struct outage *o)
{
    *o = (struct outage){.reachable = roster_connected_of(h, roster_everyone(h))};
    gossip_view(h, &o->positions);
    if (!h->driver)
        return;
    EACH_SEAT (h, i)
        o->reachable |= (uint32_t)roster_is_up(h, i) << i;
    uint32_t voters = roster_voters(h), outdated = roster_outdated(h);
    uint32_t lost = lost_current_store(h, o, outdated);
    outdated &= ~lost;
    o->reachable &= ~(lost | (quorum_stuck(h) & ~(UINT32_C(1) << h->self)));
    uint32_t leader = roster_seat_of(h, driver_view(h->driver)->leader);
    bool follows = driver_view(h->driver)->leader != 0 && leader != h->self &&
                   ((o->reachable & ~outdated) >> leader & 1);
    if (follows || host_is_serving(h))
        return;
    int missing = __builtin_popcount(voters) / 2 + 1 - __builtin_popcount(voters & o->reachable);
    if (lacks_current_store(h, o, outdated)) {
        o->awaited = voters & ~outdated & ~o->reachable & (missing > 1 ? voters : roster_data(h));
        o->needed = __builtin_popcount(o->awaited);
    } else if (missing > 0) {
        o->awaited = voters & ~o->reachable;
        o->needed = missing;
    }
    if (o->awaited)
        positions_credit_current_voter(&o->positions, outdated);
}

/* Appends a clause if all of it fits. */
__attribute__((format(printf, 2, 3))) static void append(char *out, const char *format, ...)
{
    size_t size = strlen(out);
    va_list arguments;
    va_start(arguments, format);
    if ((size_t)vsnprintf(out + size, OUTAGE_TEXT_SIZE - size, format, arguments) >=
        OUTAGE_TEXT_SIZE - size)
        out[size] = '\0';
    va_end(arguments);
}

/* An absent host can be ahead of its last report, but a learner has only what a voter accepted. */
static bool may_be_overtaken(const struct host *h, const struct outage *o, uint32_t holders)
{
    uint32_t absent = roster_data(h) & ~o->reachable;
    return absent && (__builtin_popcount(holders) > 1 || (absent & roster_voters(h)) != holders);
}

static void describe_newest(const struct host *h, const struct outage *o, char *out)
{
    char names[ROSTER_NAMES_SIZE];
    uint64_t decided = positions_decided(&o->positions);
    uint32_t newest = positions_newest(&o->positions, UINT32_MAX), holders = 0;
    if (newest == MEMBERS_MAX) {
        append(out, "it is unknown which host has the newest data");
        return;
    }
    uint64_t slot = o->positions.at[newest].last.slot;
    EACH_DATA_SEAT (h, i)
        holders |= (uint32_t)(o->positions.at[i].last.slot == slot) << i;
    roster_names(h, holders, names);
    if (decided > slot || may_be_overtaken(h, o, holders))
        append(out, "it is unknown which host has the newest data: %.120s reached slot %" PRIu64,
               names, slot);
    else
        append(out, "the newest known data is on %.120s (slot %" PRIu64 ")", names, slot);
    bool is_known_to_light = false;
    EACH_SEAT (h, i)
        is_known_to_light |= o->positions.at[i].is_light && o->positions.at[i].last.slot == decided;
    if (decided > slot)
        append(out, ", but %s knows of slot %" PRIu64,
               is_known_to_light ? "a light member" : "the arbiter", decided);
    if (roster_data(h) & ~o->reachable)
        append(out, "; any later changes on %.120s are unknown",
               roster_names(h, roster_data(h) & ~o->reachable, names));
}

static void describe(const struct host *h, const struct outage *o, char out[OUTAGE_TEXT_SIZE])
{
    char when[POSITION_TIME_SIZE];
    uint64_t decided = positions_decided(&o->positions);
    out[0] = '\0';
    describe_newest(h, o, out);
    for (uint32_t left = o->reachable, i = 0;
         (i = positions_newest(&o->positions, left)) < MEMBERS_MAX; left &= ~(UINT32_C(1) << i)) {
        const struct member_position *m = &o->positions.at[i];
        if (m->last.slot < decided)
            append(out,
                   ". %s is %" PRIu64 " %s behind: a recovery there loses every change after %s",
                   m->name, decided - m->last.slot, decided - m->last.slot == 1 ? "slot" : "slots",
                   position_time(m->last.time_ns, when));
        else
            append(out, ". A recovery on %s keeps the changes until %s, and loses any later ones",
                   m->name, position_time(m->last.time_ns, when));
    }
}

/* The steps that can end the outage without a recovery. */
static const char *advise(const struct host *h, const struct outage *o, char out[OUTAGE_TEXT_SIZE])
{
    char names[ROSTER_NAMES_SIZE];
    uint32_t repairable = o->awaited & ~remedy_lost_logs(h);
    out[0] = '\0';
    if (h->unlisted_ns && clock_now_ns() - h->unlisted_ns < PEER_IDLE_NS)
        append(out, "hosts that joined in this one's absence are connecting. If paxfs status there "
                    "shows a quorum, recover nothing, and replace this host. They have newer data, "
                    "so any recovery belongs on one of them. Otherwise ");
    if (remedy_suspects_recovery(h, ~o->reachable))
        append(out, "if a member now runs a recovered cluster, start no other host. Otherwise ");
    if (roster_connected_of(h, o->awaited & roster_data(h))) /* its store may still be readable */
        append(out, "if a state transfer is advancing, let it finish. Otherwise ");
    if (__builtin_popcount(repairable) < o->needed) {
        append(out,
               "start or reconnect all other members: without a log, %.120s cannot rejoin until "
               "they have a quorum. If calls still wait",
               roster_names(h, o->awaited & ~repairable, names));
        return out;
    }
    append(out, "start, reconnect or repair ");
    if (o->needed < __builtin_popcount(repairable))
        append(out, "%d of ", o->needed);
    append(out, "%.120s, which loses no synced change. Only if that will never be possible",
           roster_names(h, repairable, names));
    return out;
}

static bool advises_waiting(const struct reason *r)
{
    return strcmp(r->code, "no_leader") == 0 || strcmp(r->code, "needs_snapshot") == 0 ||
           strcmp(r->code, "catching_up") == 0 || strcmp(r->code, "one_copy") == 0 ||
           strcmp(r->code, "no_full_member") == 0;
}

void outage_add_reason(const struct host *h, struct health *health)
{
    char advice[OUTAGE_TEXT_SIZE], names[ROSTER_NAMES_SIZE];
    struct outage o;
    outage_assess(h, &o);
    if (!o.awaited)
        return;
    bool is_start_doubtful =
        remedy_suspects_recovery(h, ~o.reachable) || (remedy_lost_logs(h) & o.awaited);
    for (struct reason *r = health->reasons; r < health->reasons + health->reason_count; r++)
        if (advises_waiting(r) || (is_start_doubtful && strcmp(r->code, "no_majority") == 0))
            (void)snprintf(r->what_to_do, sizeof r->what_to_do,
                           "follow the advice under newest_data");
    /* Only the state directories show which host has the most, so none is recommended here. */
    struct reason *r = health_add_reason(
        health, IMPACT_HOST, "newest_data",
        "%s, stop all daemons, and run paxfs recover --state DIR on each of %s whose state "
        "directory survives, even without its log. This only reports the loss; compare the reports "
        "as in docs/TROUBLESHOOTING.md. If none survives, restore a backup",
        advise(h, &o, advice), roster_names(h, roster_data(h), names));
    describe(h, &o, r->text);
}
