#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/host.h"
#include "cli/common/own_state.h"
#include "cli/doctor/doctor.h"
#include "rpc/blocking.h"
#include "cli/common/invited.h"
#include "state/cover.h"

/* Checks the listen address that `paxfs join` or `paxfs init` would choose. */
static void check_address(struct findings *f, const char *peer, char own[ADDRESS_MAX + 1])
{
    if (host_address(peer, own) == 0) {
        if (peer)
            host_choose_port(HOST_STATE_DIR, peer, own);
        doctor_look_at_free_address(f, own);
        return;
    }
    own[0] = '\0';
    findings_add(f, FINDING_FAIL, "address",
                 "check the network configuration: ip address, ip route",
                 "this host has no address that %s",
                 peer ? "can reach the cluster" : "other hosts can reach");
}

/* Asks the member at @address to compare @capacity with its data. The token stays valid. Returns
 * false if the member does not reply. */
static bool check_capacity_at(struct findings *f, const struct token *token, const char *address,
                              uint64_t capacity)
{
    struct peer_join query = {.cluster_id = token->cluster_id,
                              .node_id = 1,
                              .address = JOIN_QUERY_ADDRESS,
                              .capacity = capacity};
    struct peer_joined reply;
    memcpy(query.name, token->name, sizeof query.name);
    if (invited_identify(token, &query) < 0 || /* the invitation has the kind of member */
        invited_ask(address, token, NULL, &query, &reply) < 0)
        return false;
    if (strstr(reply.refused, JOIN_LARGE_ENOUGH))
        findings_add(f, FINDING_OK, "capacity", NULL, "%s", reply.refused);
    else if (strstr(reply.refused, JOIN_TOO_SMALL))
        findings_add(f, FINDING_FAIL, "capacity", "free some space, or use a larger disk", "%s",
                     reply.refused);
    else
        findings_add(f, FINDING_WARN, "capacity", "check that the token is unused",
                     "not compared with the cluster's data: %s replied: %s", address,
                     reply.refused);
    return true;
}

static void check_capacity(struct findings *f, const struct token *token, const char *dir)
{
    uint64_t capacity = host_capacity(dir), ns;
    for (uint32_t i = 0; capacity && i < token->address_count; i++)
        if (blocking_reach(token->addresses[i], "", NS_PER_S, &ns) == 0 &&
            check_capacity_at(f, token, token->addresses[i], capacity))
            return;
    findings_add(f, FINDING_WARN, "capacity",
                 "run this command again when the cluster is reachable",
                 "not compared with the cluster's data");
}

void doctor_look_before(struct findings *f, const struct token *token)
{
    char own[ADDRESS_MAX + 1], state[] = HOST_STATE_DIR, cover[COVER_TEXT_SIZE];
    if (own_state_is_unmounted())
        findings_add(f, FINDING_FAIL, "state", "mount the disk that has the state directory",
                     HOST_STATE_DIR " is a symbolic link to a missing directory");
    else if (!host_has_state() && cover_hides_state(state, cover))
        findings_add(f, FINDING_WARN, "state", NULL, "%s", cover);
    else
        findings_add(f, FINDING_WARN, "state", "create one with paxfs init or paxfs join",
                     "this host has no state directory yet");
    /* The directory may already exist as the mount point of a separate disk. */
    const char *dir = access(state, F_OK) == 0 ? state : dirname(state);
    doctor_look_at_disk(f, dir);
    check_address(f, token ? token->addresses[0] : NULL, own);
    for (uint32_t i = 0; token && i < token->address_count; i++)
        doctor_look_at_way(f, "cluster", token->addresses[i], own);
    if (token)
        check_capacity(f, token, dir);
    else
        findings_add(f, FINDING_OK, "cluster", NULL,
                     "not checked; to test the connection to its hosts, run: paxfs doctor TOKEN");
    findings_add(f, FINDING_OK, "users", NULL,
                 "not checked; paxfs join compares user IDs with the other hosts, as does paxfs "
                 "doctor afterwards");
}
