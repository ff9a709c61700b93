#include "rpc/tls/credentials.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>

#include "rpc/tls/key_pair.h"

int credentials_complete_key(struct own_key *key)
{
    struct key_pair pair;
    int rc = key_pair_derive(key->seed, sizeof key->seed, &pair);
    key->id = pair.id;
    key_pair_deinit(&pair);
    return rc;
}

int credentials_make_key(uint64_t number, struct own_key *key)
{
    struct own_key made = {.number = number};
    int rc = RAND_priv_bytes(made.seed, sizeof made.seed) == 1 ? credentials_complete_key(&made)
                                                               : -ENOMEM;
    if (rc == 0)
        *key = made;
    OPENSSL_cleanse(&made, sizeof made);
    return rc;
}

int credentials_key_of_token(const uint8_t secret[SECRET_SIZE], struct own_key *key)
{
    *key = (struct own_key){.number = 1};
    memcpy(key->seed, secret, SECRET_SIZE);
    return credentials_complete_key(key);
}
