/* rpc/tls/keyring.h: the keys of a cluster: who knows one belongs to it. Pure, but for random
 * numbers.
 *
 * There is one key, or, while it is replaced (`paxfs keys rotate`), also those before it. Each
 * member keeps its own ring and tells the others what is in it; nobody coordinates. Two rules keep
 * any two members with a key in common, whatever is lost, late, or begun twice at a time:
 *  1. One takes only keys that are newer than all it has, and tells of them once they are on disk.
 *  2. One ends the keys before K only when every member has told that it has K.
 * For of two rings take the one that begins later, with K: the other's owner had K, and has ended
 * only keys before one that is no newer. */
#ifndef RPC_TLS_KEYRING_H
#define RPC_TLS_KEYRING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

enum {
    KEY_SIZE = 32,
    KEYS_MAX = MEMBERS_MAX + 1, /* the one in use, and one that each member may have begun */
    KEY_TEXT_SIZE = 2 * KEY_SIZE + 1,
};

struct cluster_key {
    uint64_t number; /* from 1; of two with one number the larger bytes are the newer key */
    uint8_t bytes[KEY_SIZE];
};

struct keyring {
    uint32_t count;                    /* 0: the cluster speaks plain text */
    struct cluster_key keys[KEYS_MAX]; /* ascending: the last is the newest, to dial with */
};

/* < 0, 0, > 0: as memcmp(). */
int keyring_compare(const struct cluster_key *a, const struct cluster_key *b);
/* Add a new random key. 0; -EBUSY: the one before is not with all members yet; -EIO: no random
 * numbers. */
int keyring_renew(struct keyring *r);
/* Rule 1: true if @r has gained one. None if there is no room for all. */
bool keyring_take(struct keyring *r, const struct keyring *other);
/* Rule 2: @others are what all other members told last. True if a key has ended. */
bool keyring_end_old(struct keyring *r, const struct keyring *const *others, size_t count);
bool keyring_has(const struct keyring *r, const struct cluster_key *key);
/* Are the keys as the comment of the struct says? For a ring from outside. */
bool keyring_is_valid(const struct keyring *r);

/* The first key of a cluster, as 64 hexadecimal digits. */
void keyring_print_key(const struct cluster_key *key, char out[KEY_TEXT_SIZE]);
/* 0, or -EINVAL. The number is not touched. */
int keyring_parse_key(const char *text, struct cluster_key *key);

#endif
