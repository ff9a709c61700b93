#include "node/members/lookups.h"

#include <pthread.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "node/members/members.h"
#include "node/members/own_address.h"

#define AGAIN_NS (3 * NS_PER_S)

/* ---- resolving ---- */

static void *look_up(void *lookups)
{
    struct lookups *l = lookups;
    if (resolve_again(l->name, l->is_own, l->previous, l->found) < 0)
        l->found[0] = '\0';
    atomic_store(&l->is_asking, false);
    return NULL;
}

/* Returns true if the member is unreachable at its registered address. A host cannot see whether
 * its own translated address has changed, so it keeps resolving its name. */
static bool is_lost(const struct host *h, uint32_t seat)
{
    struct transport_peer_view peer;
    const struct member *m = &h->membership.members[seat];
    if (!m->node)
        return false;
    if (seat == h->self)
        return h->config.local[0] || !address_is_here(m->address);
    return !h->address_error && !roster_connected(h, seat, &peer);
}

/* Starts to resolve the host name of the next unreachable member that has a host name. */
static void start_lookup(struct lookups *l)
{
    const struct host *h = l->host;
    struct names names;
    pthread_t thread;
    names_read(h->state_dir, &names);
    for (uint32_t i = 1; names.count && i <= MEMBERS_MAX; i++) {
        uint32_t seat = (l->asked + i) % MEMBERS_MAX;
        const char *name = names_find(&names, h->membership.members[seat].name);
        if (!name || !is_lost(h, seat))
            continue;
        l->asked = seat;
        l->asked_node = h->membership.members[seat].node;
        l->is_own = seat == h->self;
        memcpy(l->name, name, strlen(name) + 1);
        memcpy(l->previous, h->membership.members[seat].address, sizeof l->previous);
        atomic_store(&l->is_asking, true);
        if (pthread_create(&thread, NULL, look_up, l) == 0)
            pthread_detach(thread);
        else
            atomic_store(&l->is_asking, false);
        return;
    }
}

static bool has_same_ip(const char *a, const char *b)
{
    struct sockaddr_storage first;
    struct sockaddr_storage second;
    return address_parse(a, &first) == 0 && address_parse(b, &second) == 0 &&
           address_is_same_ip(&first, &second);
}

/* Returns true if this host can move to the address that its own name has resolved to. */
static bool is_own_address(const struct lookups *l)
{
    const struct host *h = l->host;
    struct names names;
    if (!h->config.local[0])
        return address_is_here(l->found);
    /* Behind a translation, a name often resolves to a private address, which address_is_here()
     * does not recognize while the interface is down. */
    if (has_same_ip(l->found, h->config.local) || !address_is_here(h->config.local) ||
        address_is_here(l->found))
        return false;
    /* The result must not undo a `paxfs member set-addr` that ran during the lookup. */
    names_read(h->state_dir, &names);
    const char *name = names_find(&names, h->config.name);
    return name && strcmp(name, l->name) == 0 &&
           strcmp(l->previous, h->membership.members[h->self].address) == 0;
}

/* Tries to reach the member at the resolved address. */
static void take_found(struct lookups *l)
{
    struct host *h = l->host;
    uint32_t seat = membership_seat(&h->membership, l->asked_node);
    bool is_news = l->found[0] && seat < MEMBERS_MAX && is_lost(h, seat) &&
                   strcmp(l->found, h->membership.members[seat].address) != 0 &&
                   strcmp(l->found, h->peers[seat].moves_to) != 0 &&
                   (seat != h->self || is_own_address(l));
    if (is_news && seat == h->self && h->address_error) { /* as at the start */
        if (own_address_listen(h, l->found) == 0)
            memcpy(h->config.listen, l->found, sizeof h->config.listen);
    } else if (is_news) {
        log_event(LOG_INFO, "event=looked_up member=%s name=%s address=%s",
                  h->membership.members[seat].name, l->name, l->found);
        members_try_address(h, seat, l->found);
        if (seat == h->self) /* the other members do not know this address yet */
            transport_await_dial_back(h->transport, false);
        l->sought |= UINT32_C(1) << seat;
    }
    l->found[0] = '\0';
}

/* ---- committing the new address ---- */

static void on_submitted(void *context, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* a failed command is retried after the next lookup */
    struct lookups *l = context;
    if (!l->host->has_left)
        members_use_committed_address(l->host, l->told_node);
    l->told_node = 0;
}

/* Submits the new address of a member that has reconnected there. */
static void submit_address(struct lookups *l)
{
    struct host *h = l->host;
    for (uint32_t seat = 0; seat < MEMBERS_MAX && l->told_node == 0; seat++) {
        const struct peer *p = &h->peers[seat];
        bool is_found =
            seat == h->self ? strcmp(p->moves_to, h->config.listen) == 0 : !is_lost(h, seat);
        if (!(l->sought >> seat & 1) || !is_found)
            continue;
        l->sought &= ~(UINT32_C(1) << seat);
        if (!p->moves_to[0])
            continue; /* `paxfs member set-addr` was faster */
        uint64_t node = h->membership.members[seat].node;
        if (roster_listening_at(h, membership_occupants(&h->membership, node, p->moves_to),
                                p->moves_to)) {
            members_use_committed_address(h, node); /* the name leads to a different member */
            continue;
        }
        l->told_node = node;
        struct fs_command c = {.op = FS_SET_ADDRESS,
                               .node = l->told_node,
                               .address = p->moves_to,
                               .address_size = (uint32_t)strlen(p->moves_to)};
        host_submit(h, &c, on_submitted, l);
    }
}

void lookups_tick(void *lookups)
{
    struct lookups *l = lookups;
    uint64_t now = clock_now_ns();
    if (l->host->has_left || l->host->stop_phase != STOP_NOT || atomic_load(&l->is_asking))
        return;
    if (l->host->config.is_arbiter && !l->host->address_error) /* it cannot submit an address */
        return;
    take_found(l);
    submit_address(l);
    if (now - l->asked_ns < AGAIN_NS)
        return;
    l->asked_ns = now;
    start_lookup(l);
}
