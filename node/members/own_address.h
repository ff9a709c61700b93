/* node/members/own_address.h: listens on this host's address, or waits until the host has it.
 *
 * With DHCP or a VPN, the address can arrive minutes after the daemon has started. A host that
 * lacks it can also be a clone of a member. Until it listens, the host therefore opens no
 * connection and starts no election, so its mount waits as without a quorum.
 *
 * Behind address translation, the host listens on config.local whatever address is registered, and
 * waits for that one. Only a command on this host changes it. A clone can have the same local
 * address, so the host also waits until a member dials it at the registered address, or until it
 * gets a new address from a command or from its host name. Loop thread. */
#ifndef NODE_MEMBERS_OWN_ADDRESS_H
#define NODE_MEMBERS_OWN_ADDRESS_H

#include "node/host/host.h"

/* Listens, or sets h->address_error. Returns 0, or -errno if the daemon cannot start: a missing
 * address is an error only in the first start, where it is probably mistyped. */
int own_address_open(struct host *h, char *error, size_t error_size);
/* Listens for the connections that other hosts make to @address. Returns 0, or -errno with nothing
 * changed. */
int own_address_listen(struct host *h, const char *address);
/* To be called when the member list gets a new @address for this host. If that is the local
 * address, the translation ends. */
void own_address_on_registered(struct host *h, const char *address);
/* Returns true if the host waits for a member to dial it, and a member has had the time to do so. */
bool own_address_is_unreached(const struct host *h);
/* Retries while the host does not listen. Twice a second; @host: a struct host. */
void own_address_tick(void *host);
/* The admin method "listen", which gives a waiting host another address, and any host another
 * local address. The caller then registers the address. */
void own_address_on_request(void *host, struct admin_request *r, const msgpack_object *params);
/* The request `port_test`: begins a test of the advertised address. The status has the result. */
void own_address_on_test(void *host, struct admin_request *r, const msgpack_object *params);

#endif
