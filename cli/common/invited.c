#include "cli/common/invited.h"

#include <string.h>

int invited_identify(const struct token *token, struct peer_join *join)
{
    struct own_key key = {};
    int rc = token->has_keys ? credentials_key_of_token(token->secret, &key) : 0;
    memcpy(join->secret, token->has_keys ? key.id.bytes : token->secret, SECRET_SIZE);
    return rc;
}

static bool is_key_rejected(const struct peer_joined *answer)
{
    return strcmp(answer->refused, CHANNEL_KEY_REJECTED) == 0;
}

static int ask_with_keys(const char *address, const struct token *token, const struct own_key *own,
                         const struct peer_join *join, struct peer_joined *answer)
{
    struct credentials keys = {.members.count = token->key_count};
    for (uint32_t i = 0; i < token->key_count; i++)
        keys.members.at[i].keys.key = token->keys[i];
    int rc = credentials_key_of_token(token->secret, &keys.own);
    if (rc == 0)
        rc = join_client_ask_with_keys(address, &keys, join, answer);
    if (rc < 0 || !own ||
        !(is_key_rejected(answer) ||
          strcmp(answer->refused, membership_reason(MEMBERSHIP_USED)) == 0))
        return rc;
    struct peer_joined second;
    keys.own = *own;
    rc = join_client_ask_with_keys(address, &keys, join, &second);
    if (rc == 0 && !is_key_rejected(&second))
        *answer = second;
    return rc;
}

int invited_ask(const char *address, const struct token *token, const struct own_key *own,
                const struct peer_join *join, struct peer_joined *answer)
{
    if (token->plain_text)
        return join_client_ask(address, nullptr, join, answer);
    if (token->has_keys)
        return ask_with_keys(address, token, own, join, answer);
    struct secret proof;
    secret_of_invitation(token->secret, &proof);
    return join_client_ask(address, &proof, join, answer);
}
