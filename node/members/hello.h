/* node/members/hello.h: sends this host's identity on each new connection and verifies the identity
 * of the peer. These are callbacks of the transport; @host: a struct host. Loop thread. */
#ifndef NODE_MEMBERS_HELLO_H
#define NODE_MEMBERS_HELLO_H

#include "node/host/host.h"

void hello_fill(void *host, struct peer_hello *hello);
/* Checks a daemon that has the name of member @seat. Returns the reason to refuse it, or NULL. */
const char *hello_check(void *host, uint32_t seat, const struct peer_hello *hello);
/* Checks a daemon whose name is not a member's. Returns the reason to refuse it, or NULL. */
const char *hello_check_unknown(void *host, const struct peer_hello *hello);
/* Notes a daemon whose key is unknown. Returns true if its node was removed. */
bool hello_on_unlisted(void *host, const struct peer_hello *hello);
/* Handles the refusal of this host by member @seat. */
void hello_on_refused(void *host, uint32_t seat, const char *reason, const struct peer_seen *seen);

#endif
