/* node/members/keys/tokens.h: decides whether a join token still admits its holder. Loop thread.
 *
 * From LEVEL_HOST_KEYS on, a token is spent as soon as the log has admitted its host. The rest of
 * this comment is about the levels below it.
 *
 * The membership keeps an invitation after its host has joined, because that host may have missed
 * the reply with the cluster key, and must then ask again. But the token remains in shell
 * histories, and every store and backup has it together with the host's node ID. A used token is
 * therefore spent as soon as its host has connected, which proves that the host has the key, and at
 * the latest when it expires. A key rotation ends only after every member has connected, so it also
 * spends all used tokens.
 *
 * The log does not record that an arbiter has connected until it votes. Before that, each member
 * knows it from its memory and from the file `positions`, which is written within seconds. A member
 * that has neither admits the token until the promotion or the expiry.
 *
 * A member that is behind can take a spent token for an open one. Only a check that follows a
 * barrier may therefore admit a host. */
#ifndef NODE_MEMBERS_KEYS_TOKENS_H
#define NODE_MEMBERS_KEYS_TOKENS_H

#include "node/host/host.h"

/* Returns true if the daemon of @node is known to have connected, or if @node is no member. */
[[nodiscard]] bool tokens_has_connected(const struct host *h, uint64_t node);

/* Returns the reason to refuse @join, or nullptr. Its sender has not proved to be a member, but has
 * proved the key @proved or, if that is not set, a shared secret. */
[[nodiscard]] const char *tokens_check(const struct host *h, const struct peer_join *join,
                                       const struct key_id *proved);

#endif
