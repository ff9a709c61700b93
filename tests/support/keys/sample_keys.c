#include "tests/support/keys/sample_keys.h"

#include "base/assert.h"

struct own_key sample_key(uint8_t number)
{
    static struct own_key keys[UINT8_MAX + 1];
    struct own_key *key = &keys[number];
    if (key->number != number) {
        key->number = number;
        memset(key->seed, number, sizeof key->seed);
        int rc = credentials_complete_key(key);
        ASSERT(rc == 0);
    }
    return *key;
}

struct public_keys sample_public_keys(uint8_t key, uint8_t next)
{
    return (struct public_keys){sample_key(key).id, sample_key(next).id};
}

struct key_list sample_key_list(uint64_t version, uint8_t count)
{
    ASSERT(count <= MEMBERS_MAX);
    struct key_list l = {.version = version};
    for (uint8_t node = 1; node <= count; node++)
        l.at[l.count++] = (struct listed_keys){node, sample_public_keys(node, 0)};
    return l;
}

struct credentials sample_credentials(uint8_t own, uint8_t count)
{
    return (struct credentials){.own = sample_key(own), .members = sample_key_list(1, count)};
}

struct credentials sample_largest_credentials()
{
    struct credentials c = sample_credentials(1, MEMBERS_MAX);
    c.next = sample_key(2);
    c.members.version = c.next.number = UINT64_MAX;
    c.own.number = UINT64_MAX - 1;
    for (uint32_t i = 0; i < RETIRED_KEYS_MAX; i++) {
        c.retired[i] = sample_key((uint8_t)(3 + i));
        c.retired[i].number = UINT64_MAX - 2 - i;
    }
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        c.members.at[i].node = UINT64_MAX - i;
        c.members.at[i].keys.next = sample_key((uint8_t)(100 + i)).id;
    }
    return c;
}
