#include "node/members/levels.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/cursor.h"
#include "base/level.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "fs/store/store.h"
#include "node/host/operator.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/members/keys/host_keys.h"

#define ABLE_NS     (60 * NS_PER_S) /* delay before the level is raised automatically */
#define SEND_NS     (500 * NS_PER_MS)
#define RESUBMIT_NS (200 * NS_PER_MS) /* retry interval; a host may still have claims */
#define NO_RESPONSE "not all members responded"

uint32_t levels_now(const struct host *h)
{
    return h->membership.level ? h->membership.level : h->config.level;
}

/* @rc: the result of writing @level to the state directory. Returns it. */
static int finish_note(struct host *h, uint32_t level, int rc)
{
    if (rc < 0)
        log_event(LOG_WARN, "event=level_not_noted level=%u error=\"%s\"", level, strerror(-rc));
    else if (level > h->config.level)
        h->config.level = level;
    return rc;
}

int levels_note(struct host *h, uint32_t level)
{
    if (level <= h->config.level)
        return 0;
    /* Before the core starts, the file can be older than h->config. */
    return finish_note(h, level,
                       h->driver ? config_raise_level(h->state_dir, level)
                                 : config_set_level(h->state_dir, &h->config, level));
}

/* ---- supported and promised levels ---- */

/* Returns the highest feature level that member @seat supports, or 0 if it is not connected. */
static uint32_t known_by(const struct host *h, uint32_t seat)
{
    struct transport_peer_view peer;
    if (seat == h->self)
        return level_known();
    if (!roster_connected(h, seat, &peer))
        return 0;
    return h->peers[seat].level;
}

static uint32_t known_by_all(const struct host *h)
{
    uint32_t least = level_known();
    EACH_SEAT (h, i)
        if (known_by(h, i) < least)
            least = known_by(h, i);
    return least;
}

static struct promise promise_of(const struct levels *l, uint32_t seat)
{
    const struct host *h = l->host;
    return seat == h->self ? (struct promise){l->promised, h->clients.life}
                           : h->peers[seat].promise;
}

/* The rise ends the shared key, so a member that misses it must already know the others' keys. */
static bool lacks_keys(const struct levels *l, uint32_t seat)
{
    const struct host *h = l->host;
    return l->wanted >= LEVEL_HOST_KEYS && h->config.keys.shared.count > 0 &&
           host_keys_unsettled(h) >> seat & 1;
}

/* A promise counts only if its incarnation has opened a session (fs/apply/apply_level.c). */
static bool has_valid_promise(const struct levels *l, uint32_t seat)
{
    struct host *h = l->host;
    const struct member *m = &h->membership.members[seat];
    const struct promise made = promise_of(l, seat);
    struct store_reader *r;
    uint64_t life = 0;
    if (made.level < l->wanted || lacks_keys(l, seat))
        return false;
    if (m->is_arbiter)
        return true;
    if (store_look(h->store, &r) < 0)
        return false;
    int rc = store_session_life(r, m->node, &life);
    store_look_end(r);
    return rc == 0 && life == made.life;
}

/* Returns the index of a member without a valid promise, or MEMBERS_MAX. This host comes first: if
 * it is paused or behind, it does not see the promises and the sessions of the others. */
static uint32_t find_unready(const struct levels *l)
{
    const struct host *h = l->host;
    if (room_is_paused(h) || !has_valid_promise(l, h->self))
        return h->self;
    EACH_SEAT (h, i)
        if (i != h->self && !has_valid_promise(l, i))
            return i;
    return MEMBERS_MAX;
}

uint32_t levels_ready(const struct levels *l)
{
    return l->wanted && find_unready(l) == MEMBERS_MAX ? l->wanted : 0;
}

static void send_levels(struct levels *l)
{
    struct host *h = l->host;
    uint32_t to = 0;
    struct peer_message m = {
        .kind = PEER_LEVEL,
        .level = {.promised = l->promised, .wanted = l->wanted, .life = h->clients.life}};
    EACH_SEAT (h, i)
        to |= (uint32_t)(i != h->self && known_by(h, i) != 0) << i;
    if (to)
        transport_send(h->transport, to, &m);
    l->told_ns = clock_now_ns();
}

/* Runs in libuv's thread pool. On the loop, a frozen disk would cost this host its locks. */
static void write_promise(uv_work_t *work)
{
    struct levels *l = container_of(work, struct levels, writing.work);
    l->writing.error = config_raise_level(l->host->state_dir, l->writing.level);
}

static void on_promise_written(uv_work_t *work, int status)
{
    struct levels *l = container_of(work, struct levels, writing.work);
    uint32_t level = l->writing.level;
    int rc = status < 0 ? status : l->writing.error;
    bool is_logged = rc < 0 && rc == l->promise_error; /* the write is repeated twice a second */
    l->writing.level = 0;
    l->promise_error = rc;
    if (is_logged || finish_note(l->host, level, rc) < 0 || l->host->stop_phase == STOP_CLOSING)
        return;
    l->promised = level;
    host_keys_follow(l->host);
    send_levels(l);
}

static void promise(struct levels *l, uint32_t level)
{
    struct host *h = l->host;
    if (level <= l->promised || level > level_known() || l->writing.level)
        return;
    if (h->driver && level > h->config.level) {
        l->writing.level = level;
        if (uv_queue_work(&h->loop, &l->writing.work, write_promise, on_promise_written) < 0)
            l->writing.level = 0;
    } else if (levels_note(h, level) == 0) {
        l->promised = level;
        send_levels(l);
    }
}

/* Withdraws an unused promise of a previous incarnation. This is safe once the current incarnation
 * has opened a session, because a raise that lists the previous incarnation then has no effect. A
 * daemon that continues the previous daemon's session also inherits its incarnation and its
 * promise. */
static void withdraw_promise(struct levels *l)
{
    struct host *h = l->host;
    struct membership now;
    if (l->promised || l->wanted || l->writing.level || h->config.level <= levels_now(h) ||
        h->membership.level < LEVEL_FLOOR || h->clients.life != h->life ||
        !clients_are_open(&h->clients))
        return;
    store_membership(h->store, &now);
    if (now.level != h->membership.level)
        return;
    int rc = config_set_level(h->state_dir, &h->config, now.level);
    log_event(LOG_INFO, "event=level_promise_ended level=%u error=%d", now.level, rc);
}

/* Describes the first member that does not support @level. Returns false if there is none. */
static bool find_missing(const struct host *h, uint32_t level, char *text, size_t size)
{
    EACH_SEAT (h, i) {
        const char *name = h->membership.members[i].name;
        uint32_t known = known_by(h, i);
        if (known >= level)
            continue;
        if (known == 0)
            snprintf(text, size,
                     "%s is not connected; start it, or first remove or replace it (%s)", name,
                     COMMAND("member remove %s", name));
        else
            snprintf(text, size, "%s runs paxfs %s; upgrade it first", name,
                     h->peers[i].host.version);
        return true;
    }
    return false;
}

/* Sets `obstacle` for the member @seat, which has no valid promise. Members do not report why they
 * cannot write a promise, so only that member itself knows the error. */
static void describe_unready(struct levels *l, uint32_t seat)
{
    const struct host *h = l->host;
    const char *name = h->membership.members[seat].name;
    bool is_self = seat == h->self;
    if (is_self ? h->room.is_short : h->peers[seat].status.disk_short)
        snprintf(
            l->obstacle, sizeof l->obstacle,
            "the disk of %s is full, so it is not ready for feature level %u; free space there",
            name, l->wanted);
    else if (promise_of(l, seat).level >= l->wanted && lacks_keys(l, seat))
        snprintf(l->obstacle, sizeof l->obstacle,
                 "%s has not stored the keys of all members, so it is not ready for feature level "
                 "%u; check its disk, and that it is connected to every member",
                 name, l->wanted);
    else if (promise_of(l, seat).level >= l->wanted)
        snprintf(l->obstacle, sizeof l->obstacle,
                 "%s has not caught up since its daemon started, so it is not ready for feature "
                 "level %u; wait for it, or check its disk and its connections",
                 name, l->wanted);
    else if (is_self && l->promise_error)
        snprintf(l->obstacle, sizeof l->obstacle,
                 "%s cannot write feature level %u to the files config and wal/format in %.300s: "
                 "%s; make them replaceable (see lsattr and findmnt), and check that their disk "
                 "has room",
                 name, l->wanted, h->state_dir, strerror(-l->promise_error));
    else
        snprintf(
            l->obstacle, sizeof l->obstacle,
            "%s has not written feature level %u to its state directory; on %s, check that the "
            "disk responds and has room, and that the files config and wal/format are not "
            "immutable or mounted read-only. Any error is in its log, as level_not_noted",
            name, l->wanted, name);
}

/* ---- raising ---- */

static void reply(struct levels *l)
{
    struct buffer b = {0};
    pack_map(&b, 1);
    pack_key_u64(&b, "level", levels_now(l->host));
    operator_reply(&l->request, &b);
    buffer_deinit(&b);
}

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    (void)outcome; /* the result is visible in the membership */
    struct levels *l = context;
    l->is_under_way = false;
    if (error == -EPERM)
        operator_fail(&l->request, error);
}

static void submit(struct levels *l)
{
    struct host *h = l->host;
    uint8_t ready[MEMBERS_MAX * READY_SIZE];
    struct writer w = writer_of(ready, sizeof ready);
    EACH_SEAT (h, i) {
        write_u64(&w, h->membership.members[i].node);
        write_u64(&w, promise_of(l, i).life);
    }
    struct fs_command c = {
        .op = FS_RAISE_LEVEL, .level = l->wanted, .data = ready, .data_size = (uint32_t)w.size};
    l->is_under_way = true;
    l->submitted_ns = clock_now_ns();
    if (l->is_requested)
        operator_submit(h, l->request, &c, on_decided, l);
    else
        host_submit(h, &c, on_decided, l);
}

static bool has_no_files(struct host *h)
{
    struct store_reader *r;
    struct store_usage usage;
    if (store_look(h->store, &r) < 0)
        return false;
    bool is_empty = store_usage(r, &usage) == 0 && usage.inodes <= 1;
    store_look_end(r);
    return is_empty;
}

/* The leader starts a raise automatically. */
static void start_if_due(struct levels *l, uint64_t now_ns)
{
    struct host *h = l->host;
    uint32_t able = known_by_all(h);
    if (able != l->able)
        l->able_ns = now_ns;
    l->able = able;
    if (able <= levels_now(h) || h->membership.level < LEVEL_FLOOR || !host_is_serving(h))
        return;
    if (now_ns - l->able_ns >= ABLE_NS || has_no_files(h)) {
        l->wanted = able;
        l->is_requested = false;
    }
}

static void advance(struct levels *l, uint64_t now_ns)
{
    if (levels_now(l->host) >= l->wanted) {
        log_event(LOG_INFO, "event=level_raised level=%u", levels_now(l->host));
        l->wanted = 0;
        reply(l);
        return;
    }
    char missing[ADMIN_ERROR_SIZE];
    uint32_t unready = find_unready(l);
    if (find_missing(l->host, l->wanted, missing, sizeof missing)) {
        operator_refuse(&l->request, missing);
        l->wanted = 0;
    } else if (l->is_requested && !l->request) {
        l->wanted = 0; /* the request has timed out */
    } else if (unready < MEMBERS_MAX) {
        describe_unready(l, unready);
    } else if (!l->is_under_way && now_ns - l->submitted_ns >= RESUBMIT_NS) {
        snprintf(l->obstacle, sizeof l->obstacle, NO_RESPONSE);
        submit(l);
    }
}

void levels_tick(void *levels)
{
    struct levels *l = levels;
    uint64_t now_ns = clock_now_ns();
    if (l->host->stop_phase != STOP_NOT || l->host->has_left)
        return;
    if (l->wanted)
        advance(l, now_ns);
    if (now_ns - l->told_ns < SEND_NS)
        return;
    if (!l->wanted)
        start_if_due(l, now_ns);
    promise(l, l->wanted);
    withdraw_promise(l);
    send_levels(l);
}

void levels_on_message(void *levels, uint32_t seat, const struct peer_message *m)
{
    struct levels *l = levels;
    struct host *h = l->host;
    h->peers[seat].promise = (struct promise){m->level.promised, m->level.life};
    promise(l, m->level.wanted);
    if (l->wanted && h->driver)
        advance(l, clock_now_ns());
}

/* ---- paxfs upgrade finish ---- */

void levels_on_finish(void *levels, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct levels *l = levels;
    struct host *h = l->host;
    if (l->request) {
        admin_reply_error(r,
                          FORMATTED("upgrade finish: already in progress; check the result with %s",
                                    COMMAND("upgrade")));
        return;
    }
    if (operator_refuses(h, r, LEVEL_FLOOR))
        return;
    snprintf(l->obstacle, sizeof l->obstacle, NO_RESPONSE);
    operator_hold(h, &l->request, r, l->obstacle);
    char missing[ADMIN_ERROR_SIZE];
    if (find_missing(h, level_known(), missing, sizeof missing)) {
        operator_refuse(&l->request, missing);
        return;
    }
    l->is_requested = true;
    l->wanted = level_known();
    promise(l, l->wanted);
    send_levels(l);
    advance(l, clock_now_ns());
}
