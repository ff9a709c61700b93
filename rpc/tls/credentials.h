/* rpc/tls/credentials.h: the secrets with which a host authenticates, and the keys that it trusts.
 * state/keyfile.h stores them. Any thread. */
#ifndef RPC_TLS_CREDENTIALS_H
#define RPC_TLS_CREDENTIALS_H

#include "rpc/tls/keyring.h"
#include "rpc/tls/key_list.h"

enum { RETIRED_KEYS_MAX = 8 };

struct own_key {
    uint64_t number;        /* grows with each rotation; 0: there is no key */
    uint8_t seed[KEY_SIZE]; /* of its pair (rpc/tls/key_pair.h) */
    struct key_id id;
};

struct credentials {
    /* The founders' key until the cluster has formed, and the cluster key below LEVEL_HOST_KEYS. */
    struct keyring shared;
    struct own_key own, next; /* `next` exists only during a rotation */
    /* Earlier own keys, newest first. No member trusts them, but an open token can name one. */
    struct own_key retired[RETIRED_KEYS_MAX];
    struct key_list members;
};

static inline bool credentials_are_encrypted(const struct credentials *c)
{
    return c->shared.count > 0 || c->own.number > 0;
}

static inline struct public_keys credentials_public(const struct credentials *c)
{
    return (struct public_keys){c->own.id, c->next.id};
}

/* Sets `id` from `seed`. Returns 0, or -ENOMEM if OpenSSL fails. */
[[nodiscard]] int credentials_complete_key(struct own_key *key);
/* Makes a random key. Returns as above, and then leaves @key unchanged. */
[[nodiscard]] int credentials_make_key(uint64_t number, struct own_key *key);
/* Makes the key that belongs to the secret of a join token. Returns as above. */
[[nodiscard]] int credentials_key_of_token(const uint8_t secret[SECRET_SIZE], struct own_key *key);

#endif
