#include "node/members/keys.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "state/keyfile.h"
#include "node/host/operator.h"
#include "node/host/roster.h"
#include "node/members/forming.h"
#include "node/members/keys/host_keys.h"
#include "base/text/advice.h"

/* ---- changes of the keys ---- */

/* The member in @seat has told that it has the newest key. */
static bool is_with(const struct host *h, uint32_t seat)
{
    const struct keyring *r = &h->config.keys.shared;
    return seat == h->self || keyring_has(&h->peers[seat].keys, &r->keys[r->count - 1]);
}

static void follow(struct keys *k);

static void use_shared(struct host *h, const struct keyring *stored)
{
    struct keyring *r = &h->config.keys.shared;
    if (r->count == 0 ||
        (r->count == stored->count && memcmp(r->keys, stored->keys, r->count * sizeof *r->keys) == 0))
        return;
    log_event(LOG_INFO, "event=keys_changed newest=%llu accepted=%u",
              (unsigned long long)stored->keys[stored->count - 1].number, stored->count);
    *r = *stored;
    if (h->stop_phase != STOP_CLOSING)
        transport_set_keys(h->transport, &h->config.keys);
}

/* Uses new shared keys once their file is on disk. If writing failed, the next tick tries again. */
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
    h->stored_key_changes = k->changes;
    use_shared(h, &k->next.shared);
    if (h->stop_phase == STOP_CLOSING)
        return;
    keys_send_to_peers(h);
    follow(k);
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
    k->next = k->host->config.keys;
    k->next.shared = *next;
    k->changes = k->host->key_changes;
    k->work.data = k;
    k->is_writing = uv_queue_work(&k->host->loop, &k->work, write_file, on_written) == 0;
}

/* Returns true if the other members' reports change the shared keys @next. */
static bool follow_shared(const struct host *h, struct keyring *next)
{
    const struct keyring *others[MEMBERS_MAX];
    size_t count = 0;
    bool changes = false;
    EACH_SEAT (h, i) {
        if (i == h->self)
            continue;
        changes |= keyring_take(next, &h->peers[i].keys);
        others[count++] = &h->peers[i].keys;
    }
    /* A host that knows of no membership yet does not know who would be locked out. */
    if (h->driver && h->membership.version)
        changes |= keyring_end_old(next, others, count);
    return changes;
}

static void follow(struct keys *k)
{
    struct host *h = k->host;
    if (h->stop_phase == STOP_CLOSING || h->is_asking_back) /* a rejoin writes the file itself */
        return;
    if (h->config.keys.own.number > 0)
        forming_on_status(h);
    renewal_advance(&k->renewal);
    struct keyring next = h->config.keys.shared;
    bool changes = next.count > 0 && follow_shared(h, &next);
    if (!k->is_writing && (changes || h->stored_key_changes != h->key_changes))
        write_next(k, &next);
}

void keys_on_message(void *keys, uint32_t seat, const struct peer_message *m)
{
    struct keys *k = keys;
    if (m->kind == PEER_HOST_KEYS)
        host_keys_on_report(k->host, seat, &m->host_keys);
    else
        k->host->peers[seat].keys = m->keys;
    follow(k);
}

void keys_send_to_peers(struct host *h)
{
    struct peer_message m = {.kind = PEER_KEYS, .keys = h->config.keys.shared};
    if (m.keys.count)
        transport_send(h->transport, roster_everyone(h), &m);
    host_keys_send(h);
}

bool keys_find_invitation(void *host, const uint8_t id[SECRET_ID_SIZE], struct secret *out)
{
    const struct host *h = host;
    if (h->membership.level >= LEVEL_HOST_KEYS) /* its invitations contain no secrets */
        return false;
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
    uint32_t missing = renewal_missing(h);
    EACH_SEAT (h, i)
        missing |= (uint32_t)(h->config.keys.shared.count > 1 && !is_with(h, i)) << i;
    return missing;
}

/* Returns the bit mask of members that may still accept an old key. */
static uint32_t unfinished(const struct host *h)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i) {
        const struct keyring *r = i == h->self ? &h->config.keys.shared : &h->peers[i].keys;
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
    pack_key_u64(&b, "number", h->config.keys.shared.keys[h->config.keys.shared.count - 1].number);
    pack_key_text(&b, "missing", roster_names(h, members, missing));
    admin_reply(k->request, &b);
    buffer_deinit(&b);
    k->request = NULL;
}

/* A removed host may have the key of an earlier rotation, so each request makes its own key, as
 * soon as that rotation has ended. */
static void renew(struct keys *k)
{
    struct keyring next = k->host->config.keys.shared;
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

/* A new shared key would not revoke the own keys that the hosts have made for the rise. */
static bool is_rising(const struct host *h)
{
    EACH_SEAT (h, i)
        if (host_keys_report(h, i).number > 0)
            return true;
    return false;
}

void keys_on_rotate(void *keys, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct keys *k = keys;
    const struct host *h = k->host;
    if (h->membership.members[h->self].fences.is_host_fenced) {
        operator_reply_error(r, -EPERM);
    } else if (!credentials_are_encrypted(&h->config.keys)) {
        admin_reply_error(r, "this cluster is not encrypted, so it has no key");
    } else if (k->request || k->renewal.request) {
        admin_reply_error(r, "a key change is already in progress on this host; wait for it, then "
                             "run the command again");
    } else if (h->config.keys.shared.count == 0) {
        k->renewal.request = r;
        follow(k);
    } else if (is_rising(h)) {
        admin_reply_error(r, FORMATTED("the hosts are still exchanging their own keys, which then "
                                       "replace the shared key; start all members, check %s, and "
                                       "run the command again. If a host has gone back to the previous "
                                       "version, run the command there",
                                       COMMAND("upgrade")));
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
    const struct keyring *r = &h->config.keys.shared;
    host_keys_follow(h);
    keys_send_to_peers(h);
    follow(k);
    if (k->request && h->config.keys.own.number > 0) {
        admin_reply_error(k->request, "the cluster began to rise meanwhile; run the command again");
        k->request = NULL;
    }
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
    renewal_answer(&k->renewal);
    if (k->request)
        admin_reply_error(k->request, "cannot write the new key on this host; see the daemon's "
                                      "log, then run the command again");
    k->request = NULL;
}
