#include "node/space/capacity.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/store/overhead.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"
#include "state/fitness.h"

/* How long voters must be able to hold more, or less, until the capacity changes. Their reports are
 * not of one moment: a log file that is being made counts twice, or not at all. */
#define RISE_NS     (2 * NS_PER_S)
#define FALL_NS     (10 * NS_PER_S)
#define HANDOVER_NS (NS_PER_S / 2) /* for a leader whose disk is short */
#define YIELD_NS    (2 * NS_PER_S) /* for such a host to yield its claims */
#define CHANGE_MIN  50 /* a change of less than one part in so many is not worth a slot */

/* ---- the own disk ---- */

static void become_short(struct capacity *c)
{
    struct host *h = c->host;
    h->room.is_short = true;
    c->short_ns = clock_now_ns();
    log_event(LOG_ERROR,
              "event=disk_short free_bytes=%llu floor_bytes=%llu what_to_do=\"free space on the "
              "disk of %s%s; until then this host is suspended and calls on its mount block\"",
              (unsigned long long)h->room.available, (unsigned long long)h->room.shares.floor,
              h->state_dir, fitness_other_remedy(h->room.has_quota_group));
    if (!h->driver)
        return;
    permit_update(c->permit);
    struct event handover = {.kind = EVENT_HANDOVER};
    driver_step(h->driver, &handover);
    driver_flush(h->driver);
}

static void become_whole(struct host *h)
{
    h->room.is_short = h->room.is_paused = false;
    log_event(LOG_INFO, "event=disk_has_room free_bytes=%llu",
              (unsigned long long)h->room.available);
    host_send_status(h);
}

void capacity_check_disk(void *capacity)
{
    struct capacity *c = capacity;
    struct host *h = c->host;
    struct room *d = &h->room;
    if (h->stop_phase != STOP_NOT || !room_measure(h))
        return;
    room_observe(h);
    if (!d->is_short && d->available < d->shares.floor)
        become_short(c);
    else if (d->is_short && d->available >= 2 * d->shares.floor)
        become_whole(h);
    if (d->is_short) {
        compactions_cancel(c->snapshots->compactions); /* its copy takes the room that is missing */
        quarantine_make_room(c->quarantine);
    }
    bool makes_room = snapshots_check_space(c->snapshots);
    bool leads = h->driver && driver_view(h->driver)->role == ROLE_LEADER;
    bool waited = clock_now_ns() - c->short_ns >= HANDOVER_NS;
    bool yields = d->is_short && h->driver && !writebehind_has_left(h->writebehind) &&
                  clock_now_ns() - c->short_ns < YIELD_NS;
    if (d->is_short && !d->is_paused && !makes_room && !yields && (!leads || waited)) {
        d->is_paused = true;
        host_send_status(h);
    }
}

/* ---- the capacity of all ---- */

static bool read_capacity(struct host *h, uint64_t *capacity)
{
    struct store_usage usage;
    struct store_reader *reader;
    if (store_look(h->store, &reader) < 0)
        return false;
    bool is_read = store_usage(reader, &usage) == 0;
    store_look_end(reader);
    if (is_read)
        *capacity = usage.capacity;
    return is_read;
}

/* Bytes that the smallest voter can hold; 0: not known. @all: every voter has told. */
static uint64_t smallest(struct host *h, bool *all)
{
    uint64_t least = 0;
    *all = true;
    EACH_DATA_SEAT (h, i) {
        if (h->membership.members[i].role != MEMBER_VOTER)
            continue;
        uint64_t own = i == h->self ? room_for_files(h) : h->peers[i].status.capacity;
        bool counts = roster_is_up(h, i) && own > 0;
        *all = *all && counts;
        if (counts && (least == 0 || own < least))
            least = own;
    }
    return least;
}

/* Returns true if a voter's whole disk is smaller than @capacity, as under a new limit. */
static bool exceeds_a_disk(const struct host *h, uint64_t capacity)
{
    EACH_DATA_SEAT (h, i) {
        uint64_t total = i == h->self ? h->room.total : h->peers[i].host.disk_total;
        if (h->membership.members[i].role == MEMBER_VOTER && roster_is_up(h, i) && total > 0 &&
            total < capacity)
            return true;
    }
    return false;
}

/* @capacity is to become @least now. */
static bool is_due(struct capacity *c, uint64_t capacity, uint64_t least, bool all)
{
    uint64_t now = clock_now_ns();
    bool rises = all && capacity != 0 && least > capacity + capacity / CHANGE_MIN;
    bool falls = capacity == 0 || least < capacity - capacity / CHANGE_MIN;
    int direction = rises - falls;
    if (direction != c->direction || direction == 0)
        c->since_ns = now;
    c->direction = direction;
    if ((capacity == 0 && all) || (falls && exceeds_a_disk(c->host, capacity)))
        return true;
    return direction != 0 && now - c->since_ns >= (rises ? RISE_NS : FALL_NS);
}

/* Returns the capacity after the growth of the overhead, if that is worth a slot; otherwise 0. */
static uint64_t less_overhead(const struct capacity *c, uint64_t capacity, uint64_t least,
                              uint64_t overhead)
{
    uint64_t growth = overhead > c->overhead ? overhead - c->overhead : 0;
    if (c->direction >= 0 || least >= capacity || growth <= capacity / CHANGE_MIN)
        return 0;
    return growth < capacity - least ? capacity - growth : least;
}

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* after a failure it is due again */
    struct capacity *c = context;
    c->is_asking = false;
}

void capacity_tick(void *capacity)
{
    struct capacity *c = capacity;
    struct host *h = c->host;
    uint64_t now_set, overhead = store_overhead(h->store);
    bool all;
    bool leads = h->driver && h->stop_phase == STOP_NOT && !h->has_left && !h->room.is_short &&
                 host_is_serving(h);
    if (!leads || !read_capacity(h, &now_set)) {
        c->direction = 0;
        c->overhead = overhead;
        return;
    }
    uint64_t least = smallest(h, &all);
    if (least == 0 || c->is_asking)
        return;
    if (!is_due(c, now_set, least, all))
        least = less_overhead(c, now_set, least, overhead);
    if (least == 0)
        return;
    c->overhead = overhead;
    c->is_asking = true;
    log_event(LOG_INFO, "event=capacity bytes=%llu before=%llu", (unsigned long long)least,
              (unsigned long long)now_set);
    struct fs_command command = {.op = FS_SET_CAPACITY, .capacity = least};
    host_submit(h, &command, on_decided, c);
}
