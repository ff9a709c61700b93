#include "node/members/keys.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "state/keyfile.h"
#include "node/host/operator.h"
#include "node/host/roster.h"

/* ---- changes of the keys ---- */

/* The member in @seat has told that it has the newest key. */
static bool is_with(const struct host *h, uint32_t seat)
{
    const struct keyring *r = &h->config.keys;
    return seat == h->self || keyring_has(&h->peers[seat].keys, &r->keys[r->count - 1]);
}

/* Uses the new keys once their file is on disk. If writing failed, the next tick tries again. */
static void on_written(uv_work_t *work, int status)
{
    struct keys *k = work->data;
    struct host *h = k->host;
    int rc = status < 0 ? status : k->rc;
    bool is_new = rc != k->error;
    k->is_writing = false;
    k->error = rc;
    if (rc < 0) {
        if (is_new)
            log_event(LOG_ERROR,
                      "event=keys_not_written error=\"%s\" what_to_do=\"free disk space in %s\"",
                      strerror(-rc), h->state_dir);
        return;
    }
    uint64_t newest = k->next.keys[k->next.count - 1].number;
    log_event(LOG_INFO, "event=keys_changed newest=%llu accepted=%u", (unsigned long long)newest,
              k->next.count);
    h->config.keys = k->next;
    if (h->stop_phase == STOP_CLOSING)
        return;
    transport_set_keys(h->transport, &h->config.keys);
    keys_send_to_peers(h);
}

/* Runs in a thread of libuv's: a sync may take long, and the loop has heartbeats to answer. */
static void write_file(uv_work_t *work)
{
    struct keys *k = work->data;
    k->rc = keyfile_write(k->host->state_dir, &k->next);
}

static void write_next(struct keys *k, const struct keyring *next)
{
    ASSERT(!k->is_writing);
    k->next = *next;
    k->work.data = k;
    k->is_writing = uv_queue_work(&k->host->loop, &k->work, write_file, on_written) == 0;
}

static void follow(struct keys *k)
{
    const struct host *h = k->host;
    const struct keyring *others[MEMBERS_MAX];
    size_t count = 0;
    struct keyring next = h->config.keys;
    if (k->is_writing || next.count == 0 || h->stop_phase == STOP_CLOSING)
        return;
    bool changes = false;
    EACH_SEAT (h, i) {
        if (i == h->self)
            continue;
        changes |= keyring_take(&next, &h->peers[i].keys);
        others[count++] = &h->peers[i].keys;
    }
    /* A host that knows of no membership yet does not know who would be locked out. */
    if (h->driver && h->membership.version)
        changes |= keyring_end_old(&next, others, count);
    if (changes)
        write_next(k, &next);
}

void keys_on_message(void *keys, uint32_t seat, const struct peer_message *m)
{
    struct keys *k = keys;
    k->host->peers[seat].keys = m->keys;
    follow(k);
}

void keys_send_to_peers(struct host *h)
{
    struct peer_message m = {.kind = PEER_KEYS, .keys = h->config.keys};
    if (m.keys.count)
        transport_send(h->transport, roster_everyone(h), &m);
}

bool keys_find_invitation(void *host, const uint8_t id[SECRET_ID_SIZE], struct secret *out)
{
    const struct host *h = host;
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        const struct invitation *v = &h->membership.invitations[i];
        if (v->expires_ns == 0)
            continue;
        secret_of_invitation(v->secret, out);
        if (memcmp(out->id, id, SECRET_ID_SIZE) == 0)
            return true;
    }
    return false;
}

/* ---- paxfs keys rotate ---- */

uint32_t keys_missing(const struct host *h)
{
    uint32_t missing = 0;
    EACH_SEAT (h, i)
        missing |= (uint32_t)(h->config.keys.count > 1 && !is_with(h, i)) << i;
    return missing;
}

/* Returns the bit mask of members that may still accept an old key. */
static uint32_t unfinished(const struct host *h)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i) {
        const struct keyring *r = i == h->self ? &h->config.keys : &h->peers[i].keys;
        mask |= (uint32_t)(!is_with(h, i) || r->count > 1) << i;
    }
    return mask;
}

static bool is_any_down(const struct host *h, uint32_t members)
{
    EACH_SEAT (h, i)
        if (members >> i & 1 && !roster_is_up(h, i))
            return true;
    return false;
}

/* Returns true if only a member that is down can advance the rotation. */
static bool is_blocked(const struct host *h)
{
    EACH_SEAT (h, i)
        if (!is_with(h, i) && roster_is_up(h, i))
            return false;
    return is_any_down(h, unfinished(h));
}

/* Names the members that delay the rotation; with none, all old keys are revoked. */
static void answer(struct keys *k)
{
    const struct host *h = k->host;
    struct buffer b = {0};
    char missing[ROSTER_NAMES_SIZE];
    uint32_t members = keys_missing(h) ? keys_missing(h) : unfinished(h);
    pack_map(&b, 2);
    pack_key_u64(&b, "number", h->config.keys.keys[h->config.keys.count - 1].number);
    pack_key_text(&b, "missing", roster_names(h, members, missing));
    admin_reply(k->request, &b);
    buffer_deinit(&b);
    k->request = NULL;
}

/* A removed host may have the key of an earlier rotation, so each request makes its own key, as
 * soon as that rotation has ended. */
static void renew(struct keys *k)
{
    struct keyring next = k->host->config.keys;
    if (k->wanted || k->is_writing || next.count > 1)
        return;
    if (keyring_renew(&next) < 0) {
        admin_reply_error(k->request,
                          "cannot get random bytes from the kernel; run the command again");
        k->request = NULL;
        return;
    }
    k->wanted = next.keys[next.count - 1].number;
    write_next(k, &next);
}

void keys_on_rotate(void *keys, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct keys *k = keys;
    const struct host *h = k->host;
    if (h->membership.members[h->self].fences.is_host_fenced) {
        operator_reply_error(r, -EPERM);
    } else if (h->config.keys.count == 0) {
        admin_reply_error(r, "this cluster is not encrypted, so it has no key");
    } else if (k->request) {
        admin_reply_error(r, "a key change is already in progress on this host; wait for it, then "
                             "run the command again");
    } else {
        k->request = r;
        k->wanted = 0;
        renew(k);
    }
}

void keys_tick(void *keys)
{
    struct keys *k = keys;
    struct host *h = k->host;
    const struct keyring *r = &h->config.keys;
    if (r->count == 0)
        return;
    keys_send_to_peers(h);
    follow(k);
    if (k->request)
        renew(k);
    if (!k->request)
        return;
    bool is_late = admin_request_is_overdue(k->request);
    bool is_written = k->wanted ? r->keys[r->count - 1].number >= k->wanted : r->count > 1;
    if (is_written && (!unfinished(h) || (is_blocked(h) && !k->is_writing) || is_late))
        answer(k);
    else if (is_late)
        keys_stop(k);
}

void keys_stop(struct keys *k)
{
    if (k->request)
        admin_reply_error(k->request, "cannot write the new key on this host; see the daemon's "
                                      "log, then run the command again");
    k->request = NULL;
}
