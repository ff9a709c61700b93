/* rpc/tls/certificates.h: the part of a TLS handshake in which both ends present their own keys.
 *
 * The dialling end names the keys that it trusts, in the extension certificate_authorities. The
 * other end presents the one of them that it has, or ends the handshake. So a host can still answer
 * a token, or a host of its previous cluster, that knows only an earlier key. One thread. */
#ifndef RPC_TLS_CERTIFICATES_H
#define RPC_TLS_CERTIFICATES_H

#include "rpc/tls/credentials.h"
#include "rpc/tls/key_pair.h"

/* Makes @ssl present @key. @cached: the last pair in use, which is replaced if it is another. */
[[nodiscard]] bool certificates_present(SSL *ssl, const struct own_key *key,
                                        struct key_pair *cached);
/* Makes the dialling @ssl name the newest key of each node in @trusted. */
[[nodiscard]] bool certificates_request(SSL *ssl, const struct key_list *trusted);
/* Returns the key of @c that the dialling end has named, or nullptr. */
[[nodiscard]] const struct own_key *certificates_find_requested(const SSL *ssl,
                                                                const struct credentials *c);

#endif
