#include "rpc/tls/certificates.h"

#include <openssl/ssl.h>

bool certificates_present(SSL *ssl, const struct own_key *key, struct key_pair *cached)
{
    if (!cached->key || !key_id_equals(&cached->id, &key->id)) {
        key_pair_deinit(cached);
        if (key_pair_derive(key->seed, sizeof key->seed, cached) < 0)
            return false;
    }
    return SSL_use_cert_and_key(ssl, cached->certificate, cached->key, nullptr, 1) == 1;
}

bool certificates_request(SSL *ssl, const struct key_list *trusted)
{
    STACK_OF(X509_NAME) *names = sk_X509_NAME_new_null();
    SSL_set0_CA_list(ssl, names);
    for (uint32_t i = 0; names && i < trusted->count; i++) {
        const struct key_id *id = public_keys_newest(&trusted->at[i].keys);
        if (!key_id_is_set(id))
            continue;
        X509_NAME *name = key_pair_subject(id);
        if (!name || sk_X509_NAME_push(names, name) <= 0) {
            X509_NAME_free(name);
            return false;
        }
    }
    return names != nullptr;
}

static bool is_requested(const SSL *ssl, const struct own_key *key)
{
    const STACK_OF(X509_NAME) *names = SSL_get0_peer_CA_list(ssl);
    X509_NAME *own = key->number ? key_pair_subject(&key->id) : nullptr;
    bool is_named = false;
    for (int i = 0; own && !is_named && i < sk_X509_NAME_num(names); i++)
        is_named = X509_NAME_cmp(sk_X509_NAME_value(names, i), own) == 0;
    X509_NAME_free(own);
    return is_named;
}

const struct own_key *certificates_find_requested(const SSL *ssl, const struct credentials *c)
{
    if (is_requested(ssl, &c->own))
        return &c->own;
    if (is_requested(ssl, &c->next))
        return &c->next;
    for (const struct own_key *key = c->retired; key < c->retired + RETIRED_KEYS_MAX; key++)
        if (is_requested(ssl, key))
            return key;
    return nullptr;
}
