/* state/token.h: what `paxfs member add` prints and `paxfs join` takes: one word with all a
 * new host needs to know.
 *
 *   paxfs-join-1:<cluster id, 16 hex>:<secret, 32 hex>:<name>:keys-<id>.<id>...:check-<8 hex>,
 *   <address>,<address>,...
 *
 * The IDs, of 32 digits each, are those of the members' keys, by which the new host recognizes the
 * cluster. Below LEVEL_HOST_KEYS that part is missing.
 *
 * The digits after `check-` are a checksum of all the rest: they tell a word that was cut or
 * mistyped. A token without that part is accepted as it is (migrate/README.md).
 *
 * Whoever has the secret can join once. The new host proves it with the key that is derived from it,
 * or, without the IDs, as a shared secret (cli/common/invited.h). Of
 * a cluster that speaks plain text the word begins with paxfs-join-1-plain-text. Pure. */
#ifndef NODE_TOKEN_H
#define NODE_TOKEN_H

#include <stddef.h>

#include "consensus/state/membership.h"

struct token {
    bool plain_text;
    uint64_t cluster_id;
    uint8_t secret[SECRET_SIZE];
    char name[MEMBER_NAME_MAX + 1]; /* of the host that is to join */
    bool has_keys;                  /* the part; a cluster that speaks plain text leaves it empty */
    uint32_t key_count;
    struct key_id keys[MEMBERS_MAX];
    uint32_t address_count;
    char addresses[MEMBERS_MAX][ADDRESS_MAX + 1]; /* of members, to knock at */
};

#define TOKEN_SIZE_MAX \
    (24 + 17 + 33 + MEMBER_NAME_MAX + 1 + 6 + MEMBERS_MAX * (2 * KEY_ID_SIZE + ADDRESS_MAX + 2) + 1)

/* @out gets the word, NUL-terminated. Of MEMBERS_MAX addresses it lacks the last one, since there
 * never were more between the commas. */
void token_format(const struct token *t, char out[TOKEN_SIZE_MAX]);
/* Text before the word is ignored, as of a whole command, and so is white space. 0; -EINVAL: there
 * is no token in @text; -EBADMSG: it was cut or mistyped. */
int token_parse(const char *text, struct token *t);

#endif
