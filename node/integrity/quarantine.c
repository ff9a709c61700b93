#include "node/integrity/quarantine.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/assert.h"
#include "base/log.h"
#include "fs/store/records/damage.h"
#include "fs/store/lmdb/fault.h"
#include "fs/store/maintenance/placeholder.h"
#include "base/note.h"
#include "node/integrity/scrubber.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"
#include "state/known.h"

enum { NOTE_SIZE_MAX = 512 + 2 * MEMBERSHIP_ENCODED_MAX };

#define MEND_NS (5 * NS_PER_S) /* so long members that are back are asked again and again */

/* Until each member has reported the damage that it found meanwhile. */
#define STATUS_NS (3 * UP_NS / 4)

static const char note_name[] = "quarantine";

/* ---- the file ---- */

static void write_hex(char *to, const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        sprintf(to + 2 * i, "%02x", bytes[i]);
    to[2 * size] = '\0';
}

static int read_hex(const char *from, uint8_t *bytes, size_t room, size_t *size)
{
    *size = strlen(from) / 2;
    if (strlen(from) % 2 || *size > room)
        return -EBADMSG;
    for (size_t i = 0; i < *size; i++) {
        unsigned byte;
        if (sscanf(from + 2 * i, "%2x", &byte) != 1)
            return -EBADMSG;
        bytes[i] = (uint8_t)byte;
    }
    return 0;
}

static int save(const char *state_dir, const struct quarantine *q)
{
    static char text[NOTE_SIZE_MAX], members[2 * MEMBERSHIP_ENCODED_MAX + 1];
    static uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    members[0] = '\0';
    if (!membership_is_empty(&q->membership))
        write_hex(members, bytes, membership_encode(&q->membership, bytes));
    int size = snprintf(text, sizeof text, "reason=%s\nstore=%s\nmembers=%s\n", q->reason, q->bad,
                        members);
    ASSERT(size > 0 && (size_t)size < sizeof text);
    return note_write(state_dir, note_name, text);
}

static int parse(char *text, struct quarantine *q)
{
    static uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    const char *reason = note_next(&text, "reason=");
    const char *bad = reason ? note_next(&text, "store=") : NULL;
    const char *members = bad ? note_next(&text, "members=") : NULL;
    if (!members || strlen(reason) >= sizeof q->reason || strlen(bad) >= sizeof q->bad)
        return -EBADMSG;
    strcpy(q->reason, reason);
    strcpy(q->bad, bad);
    size_t size;
    int rc = read_hex(members, bytes, sizeof bytes, &size);
    return rc || size == 0 ? rc : membership_decode(bytes, size, &q->membership);
}

int quarantine_load(struct quarantine *q)
{
    static char text[NOTE_SIZE_MAX];
    known_read(q->host->state_dir, &q->membership);
    if (membership_seat(&q->membership, q->host->config.node_id) == MEMBERS_MAX)
        q->membership = (struct membership){.version = 0}; /* of a former life */
    int rc = note_read(q->host->state_dir, note_name, text, sizeof text);
    q->host->is_quarantined = rc == 0;
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return parse(text, q);
}

/* ---- beginning ---- */

/* The store as it is now is the wrong one, for @reason. 0 or -errno. */
static int describe(struct quarantine *q, const char *reason)
{
    const struct host *h = q->host;
    snprintf(q->reason, sizeof q->reason, "%s", reason);
    if (h->store)
        store_membership(h->store, &q->membership);
    return store_environment_name(h->state_dir, q->bad, sizeof q->bad);
}

/* From now on this host starts without the store that @q describes. @rc: whether it could be
 * described. 0 or -errno. */
static int note(const struct quarantine *q, int rc)
{
    if (rc == 0)
        rc = save(q->host->state_dir, q);
    if (rc == 0)
        incidents_add(&q->host->incidents, INCIDENT_QUARANTINE);
    if (rc < 0)
        log_event(LOG_ERROR, "event=quarantine_failed error=\"%s\" reason=\"%s\"", strerror(-rc),
                  q->reason);
    else
        log_event(LOG_ERROR,
                  "event=quarantine reason=\"%s\" what_to_do=\"check this host's disk and memory; "
                  "it copies the store from another host automatically\"",
                  q->reason);
    return rc;
}

/* There was no other member when this host last heard. */
static bool is_alone(const struct quarantine *q)
{
    const struct config *c = &q->host->config;
    uint32_t others = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        others += q->membership.members[i].node && q->membership.members[i].node != c->node_id &&
                  member_has_files(&q->membership.members[i]);
    if (!membership_is_empty(&q->membership))
        return others == 0;
    return !c->has_joined && c->member_count <= 1;
}

bool quarantine_begin_at_start(struct quarantine *q, const char *reason)
{
    if (q->host->config.is_arbiter || is_alone(q) || describe(q, reason) < 0)
        return false;
    q->host->is_quarantined = q->host->keeps_damaged = true;
    return true;
}

int quarantine_open_store(struct quarantine *q, const struct wal_recovered *log)
{
    struct host *h = q->host;
    uint64_t slot = store_checkpoint_slot(h->state_dir);
    if (log->decided_through > slot)
        slot = log->decided_through;
    if (log->collected > slot)
        slot = log->collected;
    log_event(LOG_WARN, "event=quarantined slot=%llu reason=\"%s\"", (unsigned long long)slot,
              q->reason);
    int rc =
        store_open_placeholder(h->state_dir, h->config.is_light, q->bad, slot, &q->membership, &h->store);
    return rc < 0 || h->keeps_damaged ? rc : placeholder_replace(h->store);
}

/* A damaged member may need this host's copy. Beside an arbiter, this host may have the only
 * current copy. A status is too old to show this host's slot under load, but a voter that is not
 * outdated can get every later slot elsewhere. */
static bool can_replace_this_copy(const struct host *h, uint32_t seat)
{
    const struct peer *p = &h->peers[seat];
    if (!roster_arbiters(h))
        return !p->status.is_damaged;
    if (clock_now_ns() - p->told_ns > UP_NS)
        return false; /* a relayed member sends neither a status nor a state */
    bool follows = ((roster_voters(h) & ~roster_outdated(h)) >> seat & 1) && h->driver &&
                   driver_view(h->driver)->leader != 0 && p->lag_slots <= WINDOW;
    return !p->status.is_damaged && (follows || p->status.applied >= store_applied(h->store));
}

/* Another member is up and has files. In quarantine a member tells 0 applied slots. */
static bool another_has_a_state(const struct host *h)
{
    EACH_SEAT (h, seat)
        if (seat != h->self && roster_is_up(h, seat) && roster_has_copy(h, seat) &&
            can_replace_this_copy(h, seat))
            return true;
    return false;
}

bool quarantine_awaits_status(struct quarantine *q)
{
    if (q->damaged_ns == 0)
        q->damaged_ns = clock_now_ns();
    return clock_now_ns() - q->damaged_ns < (roster_arbiters(q->host) ? 2 * UP_NS : STATUS_NS);
}

bool quarantine_begin(struct quarantine *q, const char *reason)
{
    struct host *h = q->host;
    if (h->is_quarantined || h->restarts || h->stop_phase != STOP_NOT)
        return true;
    if (!h->driver || !another_has_a_state(h) || note(q, describe(q, reason)) < 0)
        return false;
    store_refuse(h->store);
    h->restarts = true;
    h->exit_code = 1; /* if the process cannot begin anew, it has to be started */
    host_stop(h, "quarantine");
    return true;
}

/* The other voters are up, all or a majority. In quarantine this host votes on only some thousand
 * slots before it needs a state again, so they must get on without it. */
static bool can_be_spared(const struct host *h)
{
    uint32_t voters = roster_voters(h), others = voters & ~(UINT32_C(1) << h->self);
    uint32_t ready = roster_ready(h, others) & ~quorum_stuck(h);
    return ready == others ||
           (configuration_is_majority(ready, voters) && quorum_can_spare_self(h));
}

/* This host was away for so long that it needs a snapshot, and its disk has no room for one beside
 * the own store. */
static bool is_in_the_way(const struct quarantine *q)
{
    const struct host *h = q->host;
    struct snapshot_receive_view in;
    if (!h->driver || !driver_view(h->driver)->needs_snapshot || store_applied(h->store) == 0)
        return false;
    snapshot_receive_view(q->snapshots->receive, &in);
    return in.has_no_room && can_be_spared(h);
}

/* Runs in libuv's thread pool. On the loop, a frozen disk would cost this host its locks. */
static void remove_fault_files(uv_work_t *work)
{
    fault_forget(container_of(work, struct quarantine, fault_removal)->host->state_dir);
}

/* All that is stored was read since the start: a fault of a former daemon is of the past. */
static void forget_fault(struct quarantine *q)
{
    if (q->has_read_all)
        return;
    q->has_read_all = scrubber_has_read_all(q->host->scrubber);
    if (q->has_read_all)
        (void)uv_queue_work(&q->host->loop, &q->fault_removal, remove_fault_files, NULL);
}

void quarantine_give_up_damaged(struct quarantine *q)
{
    struct host *h = q->host;
    if (!h->keeps_damaged || note(q, 0) < 0)
        return;
    int rc = placeholder_replace(h->store);
    if (rc < 0) /* the next start does it */
        log_event(LOG_WARN, "event=not_set_aside error=\"%s\"", strerror(-rc));
    h->keeps_damaged = false;
}

void quarantine_tick(void *quarantine)
{
    struct quarantine *q = quarantine;
    const struct host *h = q->host;
    struct store_damage damage;
    if (h->keeps_damaged && another_has_a_state(h))
        quarantine_give_up_damaged(q);
    if (h->is_quarantined || h->stop_phase != STOP_NOT || atomic_load(&h->failure))
        return;
    if (is_in_the_way(q)) {
        (void)quarantine_begin(
            q, "the store is outdated, and the disk cannot hold both it and a new copy");
        return;
    }
    if (store_damage(h->store, &damage) && q->damage_logged == 0) {
        log_event(LOG_ERROR, "event=damaged what=\"%s\"", damage.first);
        q->damage_logged = damage.count;
    }
    if (!store_is_unsound(h->store)) {
        q->damaged_ns = 0;
        forget_fault(q);
        return;
    }
    if (quarantine_awaits_status(q) || repair_is_hopeful(q->repair))
        return;
    if (!can_be_spared(h)) {
        q->waits = true;
        q->spared_ns = 0;
        return;
    }
    if (q->waits) { /* a member that is back may have the record, or mend its own first */
        uint64_t now_ns = clock_now_ns();
        if (q->spared_ns == 0)
            q->spared_ns = now_ns;
        q->repair->failed_ns = 0;
        q->waits = now_ns - q->spared_ns < MEND_NS;
        return;
    }
    char reason[QUARANTINE_REASON_SIZE];
    snprintf(reason, sizeof reason, "damaged: %s", damage.first);
    (void)quarantine_begin(q, reason);
}

void quarantine_make_room(const struct quarantine *q)
{
    const struct host *h = q->host;
    if (!h->is_quarantined || !h->store || !another_has_a_state(h))
        return;
    int rc = placeholder_remove_damaged(h->store, 0);
    if (rc < 0)
        log_event(LOG_WARN, "event=set_aside_stays error=\"%s\"", strerror(-rc));
}

void quarantine_end(void *quarantine)
{
    struct quarantine *q = quarantine;
    struct host *h = q->host;
    if (!h->is_quarantined)
        return;
    fault_forget(h->state_dir); /* first, so that the next quarantine may forgive one too */
    int rc = note_remove(h->state_dir, note_name);
    if (rc < 0) /* the next start then fetches a snapshot without need */
        log_event(LOG_WARN, "event=quarantine_file_stays error=\"%s\"", strerror(-rc));
    char aside[PATH_MAX];
    snprintf(aside, sizeof aside, "%s/%s.bad", h->state_dir, q->bad);
    bool is_kept = access(ANCHORED(aside), F_OK) == 0; /* there was room for it */
    log_event(LOG_INFO, "event=quarantine_ended set_aside=\"%s\"", is_kept ? aside : "");
    h->is_quarantined = h->keeps_damaged = false;
}
