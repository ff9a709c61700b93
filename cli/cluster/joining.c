#include "cli/cluster/joining.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "consensus/state/membership.h"
#include "cli/cluster/moving.h"
#include "cli/common/asking.h"
#include "cli/common/host.h"
#include "base/text/complain.h"
#include "mount-helper/daemon.h"
#include "base/text/advice.h"
#include "state/config.h"
#include "cli/common/invited.h"
#include "state/keyfile.h"
#include "state/known.h"
#include "state/tls_check.h"
#include "rpc/join_client.h"
#include "rpc/address.h"

enum { REASON_SIZE = 384 };

/* A host that has finished its join proves its stored key, because its token is used up. */
static int ask_one(const char *address, const struct token *token, const struct config *c,
                   const struct peer_join *join, struct peer_joined *joined)
{
    if (c->member_count > 0)
        return join_client_ask_with_keys(address, &c->keys, join, joined);
    return invited_ask(address, token, &c->keys.own, join, joined);
}

/* Returns true if the cluster no longer accepts the state directory of this host. */
static bool is_exclusion(const char *reason)
{
    return strstr(reason, membership_reason(MEMBERSHIP_RETIRED)) ||
           strstr(reason, CHANNEL_KEY_REJECTED);
}

/* Asks until one lets us in. @reason gets an exclusion, else what the last one said or, where
 * nobody answered, why. */
static int ask_everyone(const struct token *token, const struct config *c,
                        const struct peer_join *join, struct peer_joined *joined,
                        char reason[REASON_SIZE])
{
    int rc = -EHOSTUNREACH;
    bool is_refused = false;
    for (uint32_t i = 0; i < token->address_count; i++) {
        const char *address = token->addresses[i];
        rc = ask_one(address, token, c, join, joined);
        if (rc == 0 && !joined->refused[0])
            return 0;
        if (c->member_count > 0 && is_exclusion(reason))
            continue;
        if (rc == 0)
            snprintf(reason, REASON_SIZE, "%s replied: %s", address, joined->refused);
        else if (!is_refused)
            snprintf(reason, REASON_SIZE, "%s: %s", address, strerror(-rc));
        is_refused |= rc == 0;
        if (rc == 0 && strstr(joined->refused, JOIN_TOO_SMALL))
            break; /* a member that is behind may know of less data */
    }
    return is_refused ? -EPERM : rc;
}

bool joining_is_local(const struct token *token)
{
    uint32_t i = 0;
    while (i < token->address_count && address_is_loopback(token->addresses[i]))
        i++;
    return i == token->address_count;
}

/* What a person can do after @rc and @reason of ask_everyone(). */
static void complain_of_refusal(const char *state_dir, const struct token *token,
                                const struct config *c, int rc, const char *reason)
{
    char clone[CONFIG_ADVICE_SIZE];
    if (c->member_count > 0 && is_exclusion(reason))
        complain("join: the cluster no longer accepts the state directory %s: %s. Either %s was "
                 "removed, or this directory is an outdated copy, or the cluster was created again. "
                 "To join as a new member, run %s, move the directory aside, and get a new token "
                 "on a member: paxfs member add NAME%s",
                 state_dir, reason, c->name, COMMAND("stop"), config_advise_role(c));
    else if (rc != -EPERM && joining_is_local(token))
        complain("join: the token contains only loopback addresses (%s), so it does not work from "
                 "another machine; to get a new token, run on the cluster's first host: paxfs init "
                 "--listen ADDR",
                 token->addresses[0]);
    else if (rc != -EPERM)
        complain("join: cannot reach any host of the cluster: %s; check that paxfsd is running "
                 "there and that no firewall blocks its port, then try again. A host behind "
                 "address translation needs --advertise",
                 reason);
    else if (strstr(reason, JOIN_TOO_SMALL))
        complain("join: %s; free some space or use a larger disk, then run the command again. The "
                 "token is still valid",
                 strstr(reason, JOIN_TOO_SMALL));
    else if (strstr(reason, membership_reason(MEMBERSHIP_USED)))
        complain("join: another host has joined as %s with this token; use the token meant for "
                 "this host, or create a new token on a host of the cluster: paxfs member add NAME, "
                 "with the same options as before",
                 token->name);
    else if (strstr(reason, membership_reason(MEMBERSHIP_ADDRESS_TAKEN)))
        complain("join: another member has the address %s (see paxfs member ls on a member); give "
                 "this host's own address to --listen or --advertise. Hosts that share a public "
                 "address each need a forwarded port: --advertise ADDR:PORT. The token is still "
                 "valid",
                 c->listen);
    else if (strstr(reason, JOIN_ELSEWHERE))
        complain("join: the cluster did not confirm the address %s of %s: %s (see paxfs member ls "
                 "on a member). %s. Otherwise run %s",
                 c->listen, c->name, reason, config_advise_clone(state_dir, c, clone),
                 COMMAND("start"));
    else if (c->member_count > 0)
        complain("join: %s has already joined, but the cluster did not confirm the address %s: %s; "
                 "try again, or run %s; to change the address, use %s",
                 c->name, c->listen, reason, COMMAND("start"),
                 COMMAND("member set-addr %s ADDR:PORT", c->name));
    else
        complain("join: the cluster rejected the request: %s; try again, or create a new token on "
                 "a member: paxfs member add %s, with the same options as before",
                 reason, token->name);
}

/* Asks for a seat for the host of @c. @reason as of ask_everyone(). */
static int ask_in(const struct token *token, const struct config *c, uint64_t capacity,
                  struct peer_joined *joined, char reason[REASON_SIZE])
{
    struct peer_join join = {
        .cluster_id = token->cluster_id, .node_id = c->node_id, .capacity = capacity, .key = c->keys.own.id};
    int rc = invited_identify(token, &join);
    if (rc < 0)
        return rc;
    memcpy(join.name, token->name, sizeof join.name);
    memcpy(join.address, c->listen, sizeof join.address);
    return ask_everyone(token, c, &join, joined, reason);
}

static bool has_member(const struct peer_joined *joined, uint64_t node)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (joined->members[i].node_id == node)
            return true;
    return false;
}

/* None of the other members that @state_dir, of @c, knows is in the cluster that let this host in.
 * That one was begun anew: its first host has the name and the address of then, which make the
 * cluster's id. */
static bool is_of_former_cluster(const char *state_dir, const struct config *c,
                                 const struct peer_joined *joined)
{
    struct membership known;
    bool has_others = false;
    known_read(state_dir, &known);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        uint64_t node = known.members[i].node;
        if (node == 0 || node == c->node_id)
            continue;
        if (has_member(joined, node))
            return false;
        has_others = true;
    }
    return has_others;
}

/* 0, or -EEXIST with a complaint: @state_dir is not of the cluster that let this host in. */
static int check_cluster(const char *state_dir, const struct config *c,
                         const struct peer_joined *joined)
{
    if (!is_of_former_cluster(state_dir, c, joined))
        return 0;
    complain(
        "join: %s is the state directory of %s in a previous cluster that was created on the "
        "same host, and was not changed. If that host was reinstalled, keep this directory, which "
        "has the files, and follow %s. If it is no longer needed, run %s and move it away, "
        "then run on a host of the cluster: paxfs member remove %s, and paxfs member add %s",
        state_dir, c->name, COMMAND("status"), COMMAND("stop"), c->name, c->name);
    return -EEXIST;
}

/* A former run got as far as a daemon: the directory is that one's now. */
static bool has_joined(const char *state_dir, const struct token *token, struct config *c)
{
    char error[ADVICE_SIZE];
    return config_load(state_dir, c, error, sizeof error) == 0 && c->has_joined &&
           c->cluster_id == token->cluster_id && strcmp(c->name, token->name) == 0 &&
           daemon_probe(state_dir) == 0;
}

static int read_keys(const char *state_dir, struct config *c)
{
    char error[ADVICE_SIZE];
    int rc = keyfile_read(state_dir, &c->keys, error, sizeof error);
    if (rc < 0)
        complain("join: %s", error);
    return rc;
}

/* The cluster may admit this key even if its reply is lost, so it is stored first, and kept. */
static int make_own_key(const char *state_dir, const struct token *token, struct config *c)
{
    char error[ADVICE_SIZE];
    if (token->key_count == 0 ||
        (keyfile_read(state_dir, &c->keys, error, sizeof error) == 0 && c->keys.own.number > 0))
        return 0;
    c->keys = (struct credentials){0};
    int rc = credentials_make_key(1, &c->keys.own);
    if (rc < 0)
        complain("join: %s", TLS_CHECK_ADVICE);
    else if ((rc = keyfile_write(state_dir, &c->keys)) < 0)
        complain("join: cannot write %s/keys: %s; free some space, then try again", state_dir,
                 strerror(-rc));
    return rc;
}

/* The earlier join stands unless the cluster says otherwise, so an outage is no failure. */
static int confirm_running(const char *state_dir, const struct token *token, struct config *c)
{
    struct peer_joined joined;
    char reason[REASON_SIZE] = "";
    int rc = read_keys(state_dir, c);
    if (rc < 0)
        return rc;
    rc = ask_in(token, c, 0, &joined, reason);
    if (rc == 0)
        return check_cluster(state_dir, c, &joined);
    if (!is_exclusion(reason))
        return 0;
    if (strstr(reason, CHANNEL_KEY_REJECTED) && !asking_lacks_quorum(state_dir))
        return 0; /* another cluster now has that address */
    complain_of_refusal(state_dir, token, c, rc, reason);
    return rc;
}

int joining_join(const char *state_dir, const struct endpoint *e, const struct token *token)
{
    struct config c = {.cluster_id = token->cluster_id}, there;
    struct peer_joined joined;
    char error[ADVICE_SIZE], reason[REASON_SIZE] = "";
    if (has_joined(state_dir, token, &there))
        return confirm_running(state_dir, token, &there);
    int rc = config_begin_join(state_dir, token->name, e->advertised, token->cluster_id, &c, error,
                               sizeof error);
    if (rc < 0) {
        complain("join: %s", error);
        return rc;
    }
    bool is_repeated = c.member_count > 0;
    rc = is_repeated ? read_keys(state_dir, &c) : make_own_key(state_dir, token, &c);
    if (rc == 0)
        rc = endpoint_save("join", state_dir, &c, e);
    if (rc < 0)
        return rc;
    rc = ask_in(token, &c, host_capacity(state_dir), &joined, reason);
    if (rc == -ENOMEM && !token->plain_text && !tls_check_works())
        complain("join: %s", TLS_CHECK_ADVICE);
    else if (rc < 0)
        complain_of_refusal(state_dir, token, &c, rc, reason);
    if (rc == 0)
        rc = check_cluster(state_dir, &c, &joined);
    if (rc < 0 || (is_repeated && moving_has_run(state_dir)))
        return rc;
    if (is_repeated) /* the members rely on the keys that this host has reported (rpc/tls/keyring.h) */
        joined.keys = c.keys.shared;
    else if (c.keys.own.number > 0 && joined.key_number > 0) /* its new key needs no rotation */
        c.keys.own.number = joined.key_number;
    config_note_members(&c, &joined);
    rc = config_finish_join(state_dir, &c);
    if (rc < 0)
        complain("join: cannot write %s: %s; free some space, then try again", state_dir,
                 strerror(-rc));
    return rc;
}
