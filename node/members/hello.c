#include "node/members/hello.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "node/host/roster.h"
#include "node/members/copies.h"
#include "node/members/forming.h"
#include "node/members/guest.h"
#include "node/members/members.h"
#include "node/members/recovery.h"

void hello_fill(void *host, struct peer_hello *hello)
{
    struct host *h = host;
    hello->node_id = h->config.node_id;
    hello->life = h->life;
    hello->process = h->process;
    /* A light member must not become a guest, which is asked for a state transfer. */
    hello->version = h->driver && !h->config.is_light ? h->membership.version : 0;
    if (h->config.is_arbiter && hello->version > 1)
        hello->version = 1; /* a host with an older list must not ask it for a state transfer */
    if (h->config.has_joined)
        return; /* a host that joined later does not know the founding members */
    hello->member_count = h->config.member_count;
    for (uint32_t i = 0; h->driver && i < h->config.member_count; i++)
        hello->pinned[i] = h->config.members[i].node_id;
}

/* Returns true if the peer has a newer membership than this host, or has just joined. */
static bool may_be_news(const struct host *h, const struct peer_hello *hello)
{
    return hello->version > h->membership.version || hello->member_count == 0;
}

/* Returns true if a different daemon is connected as the member, and responds. A restarted member
 * can look like that briefly, so the refusal is not final. */
static bool is_rival(const struct host *h, uint32_t seat, const struct peer_hello *hello)
{
    struct transport_peer_view view;
    const struct peer *m = &h->peers[seat];
    return m->node_id == hello->node_id && m->process != hello->process &&
           roster_connected(h, seat, &view) &&
           clock_now_ns() - view.last_received_ns < 3 * ALIVE_NS;
}

/* Returns the reason to refuse a daemon that has a member's node ID, or NULL. */
static const char *check_member(struct host *h, uint32_t seat, const struct peer_hello *hello)
{
    struct peer *m = &h->peers[seat];
    if (!is_rival(h, seat, hello)) {
        m->node_id = hello->node_id;
        m->life = hello->life;
        m->process = hello->process;
        return NULL;
    }
    /* A clone of an idle host lacks nothing yet. The original logs this no-op, and a later refusal
     * then proves to the clone that it is outdated. */
    if (m->rival_process != hello->process && !h->config.is_arbiter && h->stop_phase == STOP_NOT)
        host_submit(h, &FS_BARRIER, NULL, NULL);
    m->rival_process = hello->process;
    return "another daemon is connected under this name, so this one runs on a copy of its state "
           "directory";
}

/* The connection outlasts the forming of the cluster, so is_rival() has to know its daemon. */
static const char *check_founder(struct host *h, uint32_t seat, const struct peer_hello *hello)
{
    const char *refusal = forming_check_hello(h, seat, hello);
    if (!refusal) {
        h->peers[seat].node_id = hello->node_id;
        h->peers[seat].process = hello->process;
    }
    return refusal;
}

static void note_program(struct peer *m, const struct peer_hello *hello)
{
    m->level = hello->level;
    if (hello->program[0])
        memcpy(m->host.version, hello->program, sizeof hello->program);
}

const char *hello_check(void *host, uint32_t seat, const struct peer_hello *hello)
{
    static char reason[160];
    struct host *h = host;
    bool is_member = h->driver && roster_node_at(h, seat) == hello->node_id;
    if (!copies_check(h, seat, &hello->seen))
        return "the refusing host runs on a copy of its state directory, and is stopping";
    const char *refusal = is_member ? check_member(h, seat, hello) : NULL;
    if (refusal)
        return refusal;
    if (is_member || !h->driver)
        note_program(&h->peers[seat], hello);
    if (!h->driver)
        return check_founder(h, seat, hello);
    const struct member *m = &h->membership.members[seat];
    if (is_member) {
        h->peers[seat].is_stranger = false;
        return NULL;
    }
    if (membership_has_retired(&h->membership, hello->node_id))
        return transport_retired;
    if (may_be_news(h, hello)) {
        const char *come_again = guest_meet(h, hello);
        return come_again ? come_again
                          : "a different node ID is registered under this member name; this host's "
                            "member list may be outdated";
    }
    h->peers[seat].is_stranger = true;
    snprintf(reason, sizeof reason,
             "%s has a different node ID because its state directory was recreated; restore the "
             "old directory, or replace the member",
             m->name);
    return reason;
}

bool hello_on_unlisted(void *host, const struct peer_hello *hello)
{
    struct host *h = host;
    if (membership_has_retired(&h->membership, hello->node_id))
        return true;
    if (hello->version > h->membership.version)
        h->unlisted_ns = clock_now_ns();
    return false;
}

const char *hello_check_unknown(void *host, const struct peer_hello *hello)
{
    struct host *h = host;
    if (h->is_asking_back)
        return HELLO_LOST_LOG;
    if (membership_has_retired(&h->membership, hello->node_id))
        return transport_retired;
    const char *come_again = guest_meet(h, hello);
    if (come_again)
        return come_again;
    return may_be_news(h, hello)
               ? "not a member of this cluster, according to a member list that may be outdated"
               : NULL;
}

void hello_on_refused(void *host, uint32_t seat, const char *reason, const struct peer_seen *seen)
{
    struct host *h = host;
    if (reason == transport_retired)
        members_leave(h);
    else if (reason == transport_copied)
        copies_stop(h, h->membership.members[seat].name);
    else if (reason == transport_outdated)
        host_fail(host, "connect to the other members", -EPROTONOSUPPORT);
    else if (copies_check(h, seat, seen))
        recovery_on_refused(h, seat, reason);
}
