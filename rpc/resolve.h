/* rpc/resolve.h: host name resolution. Members store only numeric addresses. A name is resolved
 * when a user enters it, and again when its address stops responding. */
#ifndef RPC_RESOLVE_H
#define RPC_RESOLVE_H

#include "base/limits.h"

enum { HOST_NAME_SIZE = 256 + 8 /* "NAME:PORT" and its NUL */ };

/* Resolves "NAME:PORT" to "IPV4:PORT" or "[IPV6]:PORT"; NAME may already be numeric. Prefers
 * addresses other than loopback and then, with @is_own, addresses of this host. May block for
 * seconds. Returns 0, -EINVAL (missing or invalid port), -ENOENT (unknown name) or -EAGAIN (no name
 * server responds). */
int resolve(const char *text, bool is_own, char out[ADDRESS_MAX + 1]);
/* Like resolve(), for a member that may have left the address @previous. Returns -EADDRNOTAVAIL
 * instead of moving it to a loopback address: Debian maps a host's own name to 127.0.1.1. */
int resolve_again(const char *text, bool is_own, const char *previous, char out[ADDRESS_MAX + 1]);

#endif
