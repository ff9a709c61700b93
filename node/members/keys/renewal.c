#include "node/members/keys/renewal.h"

#include <sys/param.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "node/members/keys/host_keys.h"
#include "node/members/keys/tokens.h"

/* A member reconnects sooner than this when its key has changed. */
constexpr uint64_t ABSENT_NS = 2 * NS_PER_S;

/* ---- the own key ---- */

uint32_t renewal_missing(const struct host *h)
{
    const struct own_key *next = &h->config.keys.next;
    uint32_t seats = 0;
    EACH_SEAT (h, i) {
        const struct peer_host_keys report = host_keys_report(h, i);
        if (next->number > 0 &&
            !(report.is_stored && key_list_holds(&report.trusted, h->config.node_id, &next->id)))
            seats |= UINT32_C(1) << i;
    }
    return seats;
}

/* A host that has missed a request, as in a restart, follows the members that have renewed. */
static uint64_t highest_wanted(const struct host *h)
{
    uint64_t wanted = 0;
    EACH_SEAT (h, i) {
        const struct peer_host_keys report = host_keys_report(h, i);
        wanted = MAX(wanted, MAX(report.wanted, report.number));
    }
    return wanted;
}

/* A host that has missed the reply to its join still knows only the keys in its token. An older
 * membership, as after a crash, may lack an invitation. */
static bool may_have_open_token(const struct host *h)
{
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        const struct invitation *v = &h->membership.invitations[i];
        if (v->used_by ? !tokens_has_connected(h, v->used_by) : roster_open_for_s(h, v) > 0)
            return true;
    }
    return h->membership.version < h->config.keys.members.version;
}

/* Returns true if it has changed the keys. */
static bool advance_own_key(struct host *h)
{
    struct credentials *c = &h->config.keys;
    if (c->next.number > 0 && renewal_missing(h) == 0) {
        memmove(c->retired + 1, c->retired, sizeof c->retired - sizeof c->retired[0]);
        c->retired[0] = c->own;
        c->own = c->next;
        c->next = (struct own_key){};
        log_event(LOG_INFO, "event=keys_changed newest=%llu accepted=1",
                  (unsigned long long)c->own.number);
        return true;
    }
    if (c->retired[0].number > 0 && !may_have_open_token(h)) {
        memset(c->retired, 0, sizeof c->retired);
        return true;
    }
    /* The previous renewal must be registered first, or the membership would refuse this one. */
    const struct public_keys own = credentials_public(c);
    const struct public_keys *registered = &h->membership.members[h->self].keys;
    uint64_t wanted = highest_wanted(h);
    return c->next.number == 0 && wanted > c->own.number && public_keys_equal(registered, &own) &&
           credentials_make_key(wanted, &c->next) == 0;
}

/* ---- the membership ---- */

/* Returns true if the member @seat needs a command, and then sets @keys. */
static bool find_unregistered(const struct host *h, uint32_t seat, struct public_keys *keys)
{
    const struct member *m = &h->membership.members[seat];
    if (!key_id_is_set(&m->keys.key)) {
        const struct public_keys *pinned = key_list_find(&h->config.keys.members, m->node);
        *keys = pinned ? *pinned : (struct public_keys){};
        return key_id_is_set(&keys->key);
    }
    const struct peer_host_keys report = host_keys_report(h, seat);
    *keys = report.own;
    return report.is_stored && membership_accepts_keys(m, keys);
}

static void on_registered(void *renewal, int, const struct fs_outcome *)
{
    ((struct renewal *)renewal)->is_registering = false; /* the membership shows the result */
}

/* The leader does this for all members, because an arbiter cannot submit a command. */
static void register_keys(struct renewal *r)
{
    struct host *h = r->host;
    struct public_keys keys;
    EACH_SEAT (h, i) {
        if (r->is_registering || !find_unregistered(h, i, &keys))
            continue;
        const struct fs_command c = {.op = FS_SET_KEYS,
                                     .node = h->membership.members[i].node,
                                     .data = &keys,
                                     .data_size = sizeof keys};
        r->is_registering = true;
        host_submit(h, &c, on_registered, r);
    }
}

/* ---- paxfs keys rotate ---- */

static uint32_t absent_members(const struct host *h)
{
    struct transport_peer_view view;
    uint32_t seats = 0;
    EACH_SEAT (h, i)
        if (!roster_connected(h, i, &view) && view.missed_ns &&
            clock_now_ns() - view.missed_ns >= ABSENT_NS)
            seats |= UINT32_C(1) << i;
    return seats;
}

static uint32_t unfinished_members(const struct host *h)
{
    uint32_t seats = host_keys_unsettled(h);
    EACH_SEAT (h, i)
        seats |= (uint32_t)(!h->wanted_key || host_keys_report(h, i).number < h->wanted_key) << i;
    return seats;
}

/* The members that have not seen the latest change of a key. */
static uint32_t lagging_members(const struct host *h)
{
    uint64_t newest = 0;
    uint32_t seats = 0;
    EACH_SEAT (h, i)
        newest = MAX(newest, host_keys_report(h, i).trusted.version);
    EACH_SEAT (h, i)
        seats |= (uint32_t)(host_keys_report(h, i).trusted.version < newest) << i;
    return seats;
}

/* A member that is silent, cannot store its keys, or lags delays all others, so only it is named.
 */
static uint32_t delaying_members(const struct host *h)
{
    uint32_t unstored = 0, unfinished = unfinished_members(h);
    EACH_SEAT (h, i)
        unstored |= (uint32_t)!host_keys_report(h, i).is_stored << i;
    uint32_t causes = unstored ? unstored : lagging_members(h) & unfinished;
    return causes ? causes : unfinished;
}

void renewal_answer(struct renewal *r)
{
    struct host *h = r->host;
    struct buffer b = {};
    char missing[ROSTER_NAMES_SIZE];
    if (!r->request)
        return;
    pack_map(&b, 3);
    pack_key_u64(&b, "number", h->wanted_key);
    pack_key_bool(&b, "per_host", true);
    pack_key_text(&b, "missing", roster_names(h, delaying_members(h), missing));
    admin_reply(r->request, &b);
    buffer_deinit(&b);
    r->request = nullptr;
    h->wanted_key = 0;
}

/* A key that exists already may have been stolen, so the new number is above all present ones. */
static void begin_when_all_have_reported(struct host *h)
{
    uint64_t highest = 0;
    EACH_SEAT (h, i) {
        uint64_t number = host_keys_report(h, i).number;
        if (number == 0)
            return;
        highest = MAX(highest, number);
    }
    h->wanted_key = highest + 1;
    host_keys_send(h);
}

void renewal_advance(struct renewal *r)
{
    struct host *h = r->host;
    if (r->request && h->wanted_key == 0)
        begin_when_all_have_reported(h);
    if (h->config.keys.own.number > 0 && h->membership.level >= LEVEL_HOST_KEYS &&
        h->stop_phase == STOP_NOT && !h->has_left) {
        while (advance_own_key(h))
            host_keys_note_change(h);
        if (host_is_serving(h))
            register_keys(r);
    }
    if (r->request &&
        (unfinished_members(h) == 0 || absent_members(h) || admin_request_is_overdue(r->request)))
        renewal_answer(r);
}
