/* consensus/state/key_id.h: public keys, as the membership names them. Pure. */
#ifndef CONSENSUS_KEY_ID_H
#define CONSENSUS_KEY_ID_H

#include <stdint.h>
#include <string.h>

enum { KEY_ID_SIZE = 16 };

/* The fingerprint of a public key (rpc/tls/key_pair.h). All zero: there is none. */
struct key_id {
    uint8_t bytes[KEY_ID_SIZE];
};

/* The keys with which one host may authenticate. It has `next` only during a rotation. */
struct public_keys {
    struct key_id key, next;
};

static inline bool key_id_equals(const struct key_id *a, const struct key_id *b)
{
    return memcmp(a->bytes, b->bytes, KEY_ID_SIZE) == 0;
}

static inline bool key_id_is_set(const struct key_id *id)
{
    return !key_id_equals(id, &(struct key_id){});
}

static inline bool public_keys_equal(const struct public_keys *a, const struct public_keys *b)
{
    return key_id_equals(&a->key, &b->key) && key_id_equals(&a->next, &b->next);
}

static inline bool public_keys_have(const struct public_keys *keys, const struct key_id *id)
{
    return key_id_is_set(id) && (key_id_equals(&keys->key, id) || key_id_equals(&keys->next, id));
}

static inline const struct key_id *public_keys_newest(const struct public_keys *keys)
{
    return key_id_is_set(&keys->next) ? &keys->next : &keys->key;
}

#endif
