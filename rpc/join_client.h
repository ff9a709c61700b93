/* rpc/join_client.h: a host that is no member asks one to let it in, and waits for the answer. */
#ifndef RPC_JOIN_CLIENT_H
#define RPC_JOIN_CLIENT_H

#include "rpc/codec.h"
#include "rpc/security.h"

/* The start of the refusal of a host whose disk cannot hold the cluster's files. */
#define JOIN_TOO_SMALL "the disk of this host is too small"
/* A request with this address only compares the disk with the cluster's files. It is always
 * refused, with a reason that starts with JOIN_TOO_SMALL or JOIN_LARGE_ENOUGH. */
#define JOIN_QUERY_ADDRESS "?"
#define JOIN_LARGE_ENOUGH  "the disk of this host is large enough"
/* The end of the refusal of a request that would move a member whose daemon has connected. */
#define JOIN_ELSEWHERE "at another address"

/* Ask the member at @address, "IP:PORT", to let in who @join speaks of; the protocol's versions are
 * filled in. @proof: the secret that both ends prove to each other to know, an invitation's or the
 * shared key; NULL: the cluster speaks plain text. Blocks for as long as a decision may take, 12
 * s at most: not for a loop thread. 0: it answered, in @answer, `refused` why not, which may be
 * that it does not know @proof; -errno: it did not. */
int join_client_ask(const char *address, const struct secret *proof, const struct peer_join *join,
                    struct peer_joined *answer);
/* Like join_client_ask(), for a holder of @keys; none: it speaks plain text. */
int join_client_ask_with_keys(const char *address, const struct credentials *keys,
                              const struct peer_join *join, struct peer_joined *answer);

#endif
