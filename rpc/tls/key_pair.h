/* rpc/tls/key_pair.h: a key pair for ECDSA on P-256, with a self-signed certificate for TLS.
 *
 * The pair is derived from a secret seed, so a host stores only that, and a join token can be one.
 * A certificate only carries its key: peers compare the key's ID with those that they trust, and
 * ignore the issuer and the dates. P-256 is used because OpenSSL's FIPS mode has it. Any thread. */
#ifndef RPC_TLS_KEY_PAIR_H
#define RPC_TLS_KEY_PAIR_H

#include <openssl/types.h>
#include <stddef.h>

#include "consensus/state/key_id.h"

struct key_pair {
    EVP_PKEY *key;
    X509 *certificate;
    struct key_id id;
};

/* Returns 0, or -ENOMEM if OpenSSL fails. */
[[nodiscard]] int key_pair_derive(const uint8_t *seed, size_t size, struct key_pair *pair);
/* Also accepts a pair that is all zero, and leaves it so. */
void key_pair_deinit(struct key_pair *pair);

/* The ID is the first half of the SHA-256 of the certificate's SubjectPublicKeyInfo. */
[[nodiscard]] bool key_pair_identify(const X509 *certificate, struct key_id *id);
/* Returns the subject of the certificate for the key @id, which the caller frees, or nullptr. */
[[nodiscard]] X509_NAME *key_pair_subject(const struct key_id *id);

#endif
