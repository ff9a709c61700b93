/* cli/common/invited.h: the requests of a host that has a join token. */
#ifndef CLI_COMMON_INVITED_H
#define CLI_COMMON_INVITED_H

#include "rpc/join_client.h"
#include "state/token.h"

/* Sets the `secret` of @join, which names the invitation. Returns 0, or -ENOMEM if OpenSSL fails.
 */
[[nodiscard]] int invited_identify(const struct token *token, struct peer_join *join);
/* Sends @join to the member at @address, and proves @token. If a previous attempt may have used the
 * token up, it then proves @own, which may be nullptr. Returns like join_client_ask(). */
[[nodiscard]] int invited_ask(const char *address, const struct token *token,
                              const struct own_key *own, const struct peer_join *join,
                              struct peer_joined *answer);

#endif
