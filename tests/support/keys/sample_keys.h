/* tests/support/keys/sample_keys.h: keys that are the same in every run, named by a small number.
 */
#ifndef TESTS_SUPPORT_SAMPLE_KEYS_H
#define TESTS_SUPPORT_SAMPLE_KEYS_H

#include "rpc/tls/credentials.h"

/* Key 0 is no key. One thread. */
struct own_key sample_key(uint8_t number);
struct public_keys sample_public_keys(uint8_t key, uint8_t next);
/* A list of @version in which each node from 1 to @count has the key with its own number. */
struct key_list sample_key_list(uint64_t version, uint8_t count);
/* A host that has the key @own, and trusts sample_key_list(1, @count). */
struct credentials sample_credentials(uint8_t own, uint8_t count);
/* Credentials with each place filled and each number as long as possible, without shared keys. */
struct credentials sample_largest_credentials();

#endif
