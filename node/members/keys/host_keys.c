#include "node/members/keys/host_keys.h"

#include "base/level.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "state/keyfile.h"

/* A key that was made for a promise ends with it. A rotation of the shared key would not revoke it.
 */
static bool follow_promise(struct host *h)
{
    struct credentials *c = &h->config.keys;
    bool is_needed = h->config.level >= LEVEL_HOST_KEYS;
    if (c->shared.count == 0 || is_needed == (c->own.number > 0))
        return false;
    if (is_needed)
        return credentials_make_key(c->shared.keys[c->shared.count - 1].number, &c->own) == 0;
    *c = (struct credentials){.shared = c->shared};
    return true;
}

/* A list has a version only after all members have stored each other's keys. */
static bool end_shared_key(struct host *h, const struct key_list *any)
{
    struct credentials *c = &h->config.keys;
    if (c->shared.count == 0 || any->version == 0)
        return false;
    c->shared = (struct keyring){};
    log_event(LOG_INFO, "event=shared_key_ended");
    return true;
}

static bool update(struct host *h)
{
    struct credentials *c = &h->config.keys;
    bool has_changed = follow_promise(h);
    if (c->own.number == 0)
        return has_changed;
    const struct public_keys own = credentials_public(c);
    has_changed |= key_list_pin(&c->members, &h->membership, h->config.node_id, &own);
    if (h->membership.level >= LEVEL_HOST_KEYS)
        has_changed |= key_list_follow(&c->members, &h->membership);
    has_changed |= end_shared_key(h, &c->members);
    return has_changed;
}

int host_keys_open(struct host *h)
{
    bool had_key = h->config.keys.own.number > 0;
    if (!update(h))
        return 0;
    if (!had_key && h->membership.level >= LEVEL_HOST_KEYS)
        return keyfile_write(h->state_dir, &h->config.keys);
    h->key_changes++;
    return 0;
}

void host_keys_follow(struct host *h)
{
    if (update(h))
        host_keys_note_change(h);
}

void host_keys_note_change(struct host *h)
{
    h->key_changes++;
    if (h->stop_phase == STOP_CLOSING)
        return;
    transport_set_keys(h->transport, &h->config.keys);
    host_keys_send(h);
}

struct peer_host_keys host_keys_report(const struct host *h, uint32_t seat)
{
    const struct credentials *c = &h->config.keys;
    if (seat != h->self)
        return h->peers[seat].host_keys;
    return (struct peer_host_keys){.number = c->next.number ? c->next.number : c->own.number,
                                   .wanted = h->wanted_key,
                                   .is_stored = h->stored_key_changes == h->key_changes,
                                   .own = credentials_public(c),
                                   .trusted = c->members};
}

void host_keys_send(struct host *h)
{
    const struct peer_message m = {.kind = PEER_HOST_KEYS,
                                   .host_keys = host_keys_report(h, h->self)};
    uint32_t to = 0;
    EACH_SEAT (h, i)
        to |= (uint32_t)(h->peers[i].level >= LEVEL_HOST_KEYS) << i;
    if (credentials_are_encrypted(&h->config.keys))
        transport_send(h->transport, to, &m);
}

void host_keys_on_report(struct host *h, uint32_t seat, const struct peer_host_keys *report)
{
    struct credentials *c = &h->config.keys;
    h->peers[seat].host_keys = *report;
    if (c->own.number == 0)
        return;
    bool has_changed =
        report->is_stored &&
        key_list_pin(&c->members, &h->membership, h->membership.members[seat].node, &report->own);
    has_changed |= key_list_exclude_missing(&c->members, &report->trusted);
    has_changed |= end_shared_key(h, &report->trusted);
    if (has_changed)
        host_keys_note_change(h);
}

static bool has_all_keys(const struct host *h, const struct key_list *list)
{
    EACH_SEAT (h, i) {
        const struct peer_host_keys report = host_keys_report(h, i);
        const struct public_keys *listed = key_list_find(list, h->membership.members[i].node);
        if (report.number > 0 && report.is_stored &&
            !(listed && public_keys_equal(listed, &report.own)))
            return false;
    }
    return true;
}

uint32_t host_keys_unsettled(const struct host *h)
{
    uint32_t seats = 0;
    EACH_SEAT (h, i) {
        const struct peer_host_keys report = host_keys_report(h, i);
        if (report.number == 0 || !report.is_stored || key_id_is_set(&report.own.next) ||
            !has_all_keys(h, &report.trusted))
            seats |= UINT32_C(1) << i;
    }
    return seats;
}

bool host_keys_is_trusted_by_others(const struct host *h, uint64_t node)
{
    EACH_SEAT (h, i) {
        const struct key_list *list = &h->peers[i].host_keys.trusted;
        if (i != h->self && list->version > 0 && key_list_find(list, node) &&
            !key_list_excludes(list, node) && roster_is_up(h, i))
            return true;
    }
    return false;
}
