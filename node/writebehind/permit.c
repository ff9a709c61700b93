#include "node/writebehind/permit.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/writebehind/claimer.h"
#include "mount-helper/holder/holding.h"
#include "node/host/operator.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"

#define UPDATE_NS (250 * NS_PER_MS)

/* Besides its own bytes, a change can make a snapshot keep two partly written chunks or an extended
 * attribute, and a few inodes and names. A record costs less than twice its size. */
#define KEPT_PER_CHANGE (2 * CHUNK_SIZE + 8 * KIB)
static_assert(XATTR_VALUE_SIZE_MAX <= 2 * CHUNK_SIZE &&
                  2 * (CLAIMER_QUEUE_BYTES_MAX + COMMAND_SIZE_MAX +
                       CLAIMER_WINDOW * KEPT_PER_CHANGE) <=
                      SHARES_AHEAD,
              "the space that is set aside for a host covers a full write buffer");

/* One word, which scripts rely on. */
static const char *why_not(enum permit_verdict verdict)
{
    switch (verdict) {
    case PERMIT_GIVEN:
        return "";
    case PERMIT_NO_LEVEL:
        return "level";
    case PERMIT_OFF:
        return "off";
    case PERMIT_SYNC:
        return "sync";
    case PERMIT_NO_HOLDER:
        return "holder";
    case PERMIT_NO_ROOM:
        return "space";
    case PERMIT_ARBITER:
        return "arbiter";
    }
    return "";
}

/* ---- the verdict ---- */

static bool has_room(struct host *h)
{
    struct store_usage usage;
    struct store_reader *reader;
    if (store_look(h->store, &reader) < 0)
        return false;
    int rc = store_usage(reader, &usage);
    store_look_end(reader);
    /* The capacity is 0 until the leader has set it. */
    return rc == 0 && usage.capacity > usage.space &&
           room_allows_ahead(h, usage.capacity - usage.space);
}

static enum permit_verdict evaluate(struct host *h)
{
    if (h->membership.level < LEVEL_FLOOR)
        return PERMIT_NO_LEVEL;
    if (h->membership.ahead != AHEAD_ON)
        return PERMIT_OFF;
    if (h->mount.is_sync)
        return PERMIT_SYNC;
    if (!writebehind_can(h->writebehind) || !holding_is_there())
        return PERMIT_NO_HOLDER;
    uint32_t voters = roster_voters(h);
    if ((voters & roster_arbiters(h)) &&
        !configuration_is_majority(roster_ready(h, roster_data(h)), voters))
        return PERMIT_ARBITER;
    return !h->room.is_short && has_room(h) ? PERMIT_GIVEN : PERMIT_NO_ROOM;
}

void permit_update(struct permit *p)
{
    struct host *h = p->host;
    enum permit_verdict previous = p->verdict;
    p->updated_ns = clock_now_ns();
    p->verdict = evaluate(h);
    if (p->verdict != previous)
        log_event(LOG_INFO, "event=ahead allowed=%d why=\"%s\"", p->verdict == PERMIT_GIVEN,
                  why_not(p->verdict));
    writebehind_allow(h->writebehind, p->verdict == PERMIT_GIVEN);
}

void permit_on_space_taken(struct permit *p)
{
    atomic_store(&p->is_stale, true);
}

/* ---- the setting ---- */

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    struct permit *p = context;
    p->is_submitted = false;
    if (!error && (outcome->error == 0 || outcome->error == EALREADY) && p->is_requested) {
        p->is_decided = true;
        p->change = outcome->error ? FS_VALUE_SAME : outcome->verdict;
    }
    if (error == -EPERM && p->is_requested)
        operator_fail(&p->request, error);
}

static void submit(struct permit *p, uint32_t flags)
{
    struct fs_command c = {.op = FS_WORK_AHEAD, .flags = flags};
    p->is_submitted = true;
    p->is_requested = p->request != NULL;
    p->is_decided = false;
    if (p->is_requested)
        operator_submit(p->host, p->request, &c, on_decided, p);
    else
        host_submit(p->host, &c, on_decided, p);
}

/* Runs in libuv's thread pool. On the loop, a frozen disk would cost this host its locks. */
static void remove_choice(uv_work_t *work)
{
    struct permit *p = container_of(work, struct permit, removal);
    p->removal_error = choice_note(p->host->state_dir, CHOICE_NONE);
}

static void on_choice_removed(uv_work_t *work, int status)
{
    struct permit *p = container_of(work, struct permit, removal);
    p->is_removal_due = status < 0 || p->removal_error < 0;
}

/* Applies the choice of `paxfs init --durable` to a new cluster. If the founding hosts were given
 * different values, `return` takes precedence. */
static void settle(struct permit *p)
{
    struct host *h = p->host;
    if (!p->has_choice)
        p->choice = choice_read(h->state_dir);
    p->has_choice = true;
    if (p->choice == CHOICE_NONE || h->membership.level < LEVEL_FLOOR || p->is_submitted)
        return;
    enum membership_ahead now = h->membership.ahead;
    if (p->choice == CHOICE_FSYNC && now == AHEAD_UNDECIDED) {
        submit(p, FS_WORK_ON | FS_WORK_UNLESS_DECIDED);
    } else if (p->choice == CHOICE_RETURN && now != AHEAD_OFF) {
        submit(p, 0);
    } else {
        p->choice = CHOICE_NONE;
        p->is_removal_due = true;
    }
}

/* ---- paxfs ahead ---- */

void permit_pack(struct buffer *b, const struct permit *p)
{
    /* Write-behind also needs a read lease, which claimer_choose() checks for each change. */
    bool lacks_lease = p->verdict == PERMIT_GIVEN && p->host->config.asks_majority;
    pack_key_bool(b, "on", p->host->membership.ahead == AHEAD_ON);
    pack_key_bool(b, "decided", p->host->membership.ahead != AHEAD_UNDECIDED);
    pack_key_bool(b, "allowed_here", p->verdict == PERMIT_GIVEN && !lacks_lease);
    pack_key_text(b, "why_not", lacks_lease ? "reads" : why_not(p->verdict));
}

static struct buffer current_state(struct permit *p, enum fs_set_verdict change)
{
    struct buffer b = {0};
    permit_update(p);
    size_t map = pack_begin(&b, NULL);
    permit_pack(&b, p);
    operator_pack_changed(&b, change);
    pack_end_map(&b, map);
    return b;
}

static void continue_request(struct permit *p)
{
    const struct host *h = p->host;
    bool is_set =
        (h->membership.ahead == AHEAD_ON) == p->is_wanted && h->membership.ahead != AHEAD_UNDECIDED;
    if (!p->is_decided && !p->is_submitted) {
        submit(p, p->is_wanted ? FS_WORK_ON : 0);
    } else if (p->is_decided && is_set && (p->is_wanted || recalls_end(p->recalls, &p->last))) {
        struct buffer b = current_state(p, p->change);
        operator_reply(&p->request, &b);
        buffer_deinit(&b);
    }
}

void permit_on_request(void *permit, struct admin_request *r, const msgpack_object *params)
{
    struct permit *p = permit;
    char set[8];
    admin_get_text(params, "set", set, sizeof set, "");
    if (set[0] && p->request) {
        admin_reply_error(r, "ahead: the setting is already being changed; run the command again");
        return;
    }
    if (!set[0]) {
        struct buffer b = current_state(p, FS_VALUE_UNKNOWN);
        admin_reply(r, &b);
        buffer_deinit(&b);
        return;
    }
    operator_hold(p->host, &p->request, r, NULL);
    p->is_requested = false;
    p->is_wanted = strcmp(set, "on") == 0;
    p->is_decided = false;
    p->last = 0;
}

void permit_tick(void *permit)
{
    struct permit *p = permit;
    const struct host *h = p->host;
    uint64_t now_ns = clock_now_ns();
    if (h->stop_phase != STOP_NOT || h->has_left) {
        writebehind_allow(h->writebehind, false);
        return;
    }
    if (p->request)
        continue_request(p);
    bool is_new = p->choice != CHOICE_NONE; /* the setting is imminent */
    if (!atomic_exchange(&p->is_stale, false) && !is_new && now_ns - p->updated_ns < UPDATE_NS)
        return;
    permit_update(p);
    if (!p->request)
        settle(p);
    if (p->is_removal_due)
        p->is_removal_due =
            uv_queue_work(&p->host->loop, &p->removal, remove_choice, on_choice_removed) < 0;
}
