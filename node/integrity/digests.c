#include "node/integrity/digests.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/clock.h"
#include "base/log.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "base/text/advice.h"

#define DIGEST_EVERY_SLOTS 4096 /* the leader asks for a comparison this often */
#define VERIFY_TIMEOUT_NS  (5 * NS_PER_S)

/* A digest on its way from the store thread to the loop. */
struct taken {
    struct queue_item item;
    struct digest_point point;
};

void digests_init(struct digests *d, struct host *h, struct quarantine *q)
{
    *d = (struct digests){.host = h, .quarantine = q};
    queue_init(&d->taken, DIGESTS_KEPT, SIZE_MAX);
}

int digests_now(const struct host *h, struct store_digest *digest)
{
    struct store_reader *reader;
    int rc = store_look(h->store, &reader);
    if (rc < 0)
        return rc;
    rc = store_digest(reader, digest);
    store_look_end(reader);
    return rc;
}

static bool is_known(const uint64_t digest[2])
{
    return digest[0] || digest[1];
}

static bool is_same(const uint64_t a[2], const uint64_t b[2])
{
    return a[0] == b[0] && a[1] == b[1];
}

/* The present member in @seat has answered, not one that had the seat before. */
static bool has_answered(const struct digests *d, uint32_t seat)
{
    uint64_t node = d->host->membership.members[seat].node;
    return node != 0 && d->verification.answered[seat] == node;
}

static void pack_light_digest(struct buffer *b, const struct digests *d, uint32_t seat)
{
    const uint64_t *digest = d->verification.light_digests[seat];
    if (has_answered(d, seat) && is_known(digest))
        pack_key_digest(b, "light_digest", digest);
    else
        pack_key_text(b, "light_digest", NULL);
}

/* A store with stubs has no digest that it could share with others, so all use their light ones. */
static bool has_stubs(const struct digests *d)
{
    EACH_DATA_SEAT (d->host, i)
        if (has_answered(d, i) && !is_known(d->verification.digests[i]))
            return true;
    return false;
}

enum comparison { NOT_COMPARED, EQUAL, DIFFERENT };

/* Compares the answer of @seat with those of the full members. */
static enum comparison compare_answer(const struct digests *d, uint32_t seat)
{
    const struct verification *v = &d->verification;
    bool is_light = d->host->membership.members[seat].is_light || has_stubs(d);
    const uint64_t(*digests)[2] = is_light ? v->light_digests : v->digests;
    enum comparison result = NOT_COMPARED;
    EACH_DATA_SEAT (d->host, i)
        if (result != DIFFERENT && has_answered(d, seat) && has_answered(d, i) &&
            is_known(digests[i]) && is_known(digests[seat]))
            result = is_same(digests[i], digests[seat]) ? EQUAL : DIFFERENT;
    return result;
}

/* They are not among `members`, whose digests must all be equal. */
static void pack_light_members(struct buffer *b, const struct digests *d, uint32_t seats)
{
    static const char *const results[] = {
        [NOT_COMPARED] = "not_compared", [EQUAL] = "equal", [DIFFERENT] = "different"};
    pack_text(b, "light_members");
    pack_array(b, (uint32_t)__builtin_popcount(seats));
    EACH_SEAT (d->host, i) {
        if (!(seats >> i & 1))
            continue;
        pack_map(b, 3);
        pack_key_text(b, "name", d->host->membership.members[i].name);
        pack_light_digest(b, d, i);
        pack_key_text(b, "result", results[compare_answer(d, i)]);
    }
}

static void end_verification(struct digests *d)
{
    const struct host *h = d->host;
    struct verification *v = &d->verification;
    uint32_t missing = 0, light_members = roster_applying(h) & ~roster_data(h);
    bool equal = true;
    EACH_APPLYING_SEAT (h, i) {
        missing += compare_answer(d, i) == NOT_COMPARED;
        equal = equal && compare_answer(d, i) != DIFFERENT;
    }
    struct buffer b = {0};
    pack_map(&b, light_members ? 5 : 4);
    pack_key_u64(&b, "slot", v->slot);
    pack_key_bool(&b, "equal", equal);
    pack_key_u64(&b, "missing", missing);
    pack_text(&b, "members");
    pack_array(&b, (uint32_t)__builtin_popcount(roster_data(h)));
    EACH_DATA_SEAT (h, i) {
        pack_map(&b, 3);
        pack_key_text(&b, "name", h->membership.members[i].name);
        const uint64_t *digest = has_stubs(d) ? v->light_digests[i] : v->digests[i];
        if (has_answered(d, i) && is_known(digest))
            pack_key_digest(&b, "digest", digest);
        else
            pack_key_text(&b, "digest", NULL);
        pack_light_digest(&b, d, i);
    }
    if (light_members)
        pack_light_members(&b, d, light_members);
    admin_reply(v->request, &b);
    buffer_deinit(&b);
    *v = (struct verification){0};
}

static void verification_note(struct digests *d, uint32_t seat, uint64_t nonce, uint64_t slot,
                              const uint64_t digest[2], const uint64_t light_digest[2])
{
    const struct host *h = d->host;
    struct verification *v = &d->verification;
    if (!v->request || v->nonce != nonce)
        return;
    v->slot = slot;
    v->answered[seat] = h->membership.members[seat].node;
    memcpy(v->digests[seat], digest, sizeof v->digests[seat]);
    memcpy(v->light_digests[seat], light_digest, sizeof v->light_digests[seat]);
    EACH_APPLYING_SEAT (h, i)
        if (!has_answered(d, i))
            return;
    end_verification(d);
}

static void ask(struct digests *d, uint64_t nonce)
{
    struct fs_command verify = {.op = FS_VERIFY, .nonce = nonce};
    host_submit(d->host, &verify, NULL, NULL);
}

void digests_on_verify(void *digests, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct digests *d = digests;
    struct verification *v = &d->verification;
    if (v->request) {
        admin_reply_error(
            r, "verify: another verification is in progress; try again in a few seconds");
        return;
    }
    if (!d->host->driver) {
        admin_reply_error(r, "verify: the cluster has not formed yet; start paxfsd on every host");
        return;
    }
    *v = (struct verification){.request = r, .deadline_ns = clock_now_ns() + VERIFY_TIMEOUT_NS};
    do {
        if (getrandom(&v->nonce, sizeof v->nonce, 0) != sizeof v->nonce)
            v->nonce = clock_now_ns();
    } while (v->nonce == 0);
    ask(d, v->nonce);
}

/* A light store's digest is its light digest, and a full store with stubs has only that one. */
static const uint64_t *digest_in(const struct peer_status *s, bool is_light)
{
    return is_light ? s->light_digest : s->digest;
}

static bool must_compare_light(const struct host *h, const struct digest_point *own, uint32_t seat,
                               const struct peer_status *s)
{
    return h->config.is_light || h->membership.members[seat].is_light || !is_known(own->digest) ||
           !is_known(s->digest);
}

/* How many other voters told @digest for @slot. */
static uint32_t count_equal(const struct host *h, uint64_t slot, const uint64_t digest[2],
                            bool is_light)
{
    uint32_t count = 0, voters = roster_voters(h);
    EACH_DATA_SEAT (h, i) {
        const struct peer_status *s = &h->peers[i].status;
        bool is_of_slot = i != h->self && h->peers[i].told_ns && s->digest_slot == slot;
        count += is_of_slot && (voters >> i & 1) && is_same(digest, digest_in(s, is_light));
    }
    return count;
}

/* Quarantines this host if a majority of the voters agree on another digest for the slot. Without
 * such a majority nobody knows which host is wrong; each one logs the difference. */
static void judge_own(struct digests *d, const struct digest_point *own)
{
    const struct host *h = d->host;
    uint32_t majority = (uint32_t)__builtin_popcount(roster_voters(h)) / 2 + 1;
    EACH_DATA_SEAT (h, i) {
        const struct peer_status *s = &h->peers[i].status;
        bool is_light = must_compare_light(h, own, i, s);
        const uint64_t *mine = is_light ? own->light_digest : own->digest;
        const uint64_t *other = digest_in(s, is_light);
        bool differs = i != h->self && h->peers[i].told_ns && s->digest_slot == own->slot &&
                       is_known(mine) && is_known(other) && !is_same(mine, other);
        if (!differs || count_equal(h, own->slot, other, is_light) < majority)
            continue;
        char reason[QUARANTINE_REASON_SIZE];
        snprintf(reason, sizeof reason, "diverged: a majority had a different digest at slot %llu",
                 (unsigned long long)own->slot);
        (void)quarantine_begin(d->quarantine, reason);
        return;
    }
}

/* Logs a member whose digest differs at the same slot: one of the two replicas is wrong. */
static void compare(struct digests *d, uint32_t seat, const struct peer_status *s)
{
    struct host *h = d->host;
    for (uint32_t i = 0; i < DIGESTS_KEPT; i++) {
        const struct digest_point *p = &d->points[i];
        bool is_light = must_compare_light(h, p, seat, s);
        const uint64_t *own = is_light ? p->light_digest : p->digest, *other = digest_in(s, is_light);
        if (p->slot == 0 || p->slot != s->digest_slot || !is_known(own) || !is_known(other))
            continue;
        if (is_same(own, other)) {
            h->peers[seat].diverged = false; /* it has got a new state */
            continue;
        }
        if (!h->peers[seat].diverged)
            log_event(LOG_ERROR,
                      "event=digest_differs member=%s slot=%llu what_to_do=\"" ADVICE_DIGEST_DIFFERS
                      "\"",
                      h->membership.members[seat].name, (unsigned long long)p->slot);
        h->peers[seat].diverged = true;
        judge_own(d, p);
    }
}

void digests_on_change(struct digests *d, const struct fs_change *change)
{
    struct taken *t = calloc(1, sizeof *t);
    if (!t)
        return; /* a comparison is missed; the next one comes */
    t->point = (struct digest_point){.slot = change->slot,
                                     .nonce = change->nonce,
                                     .digest = {change->digest[0], change->digest[1]}};
    memcpy(t->point.light_digest, change->light_digest, sizeof t->point.light_digest);
    if (queue_push(&d->taken, &t->item, 0) < 0)
        free(t);
}

static void take(struct digests *d, const struct digest_point *point)
{
    struct host *h = d->host;
    d->points[d->count++ % DIGESTS_KEPT] = *point;
    d->asked_slot = point->slot;
    h->digest_slot = point->slot;
    h->digest_nonce = point->nonce;
    memcpy(h->digest, point->digest, sizeof h->digest);
    memcpy(h->light_digest, point->light_digest, sizeof h->light_digest);
    host_send_status(h);
    verification_note(d, h->self, point->nonce, point->slot, point->digest, point->light_digest);
    EACH_APPLYING_SEAT (h, i)
        if (h->peers[i].told_ns)
            compare(d, i, &h->peers[i].status);
}

void digests_drain(struct digests *d)
{
    struct queue_item *item = queue_take_all(&d->taken);
    while (item) {
        struct taken *t = container_of(item, struct taken, item);
        item = item->next;
        take(d, &t->point);
        free(t);
    }
}

void digests_on_status(struct digests *d, uint32_t seat, const struct peer_status *status)
{
    compare(d, seat, status);
    verification_note(d, seat, status->verify_nonce, status->digest_slot, status->digest,
                      status->light_digest);
}

void digests_tick(void *digests)
{
    struct digests *d = digests;
    const struct host *h = d->host;
    if (d->verification.request && clock_now_ns() >= d->verification.deadline_ns)
        end_verification(d);
    uint64_t applied = store_applied(h->store);
    if (h->driver && !room_is_paused(h) && host_is_serving(h) &&
        applied >= d->asked_slot + DIGEST_EVERY_SLOTS) {
        d->asked_slot = applied;
        ask(d, 0);
    }
}

void digests_stop(struct digests *d)
{
    if (d->verification.request)
        admin_reply_error(d->verification.request,
                          "verify: the daemon is stopping; run the command on another host");
}
