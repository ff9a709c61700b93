#include "rpc/join_client.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/level.h"
#include "rpc/blocking.h"

#define ANSWER_NS (12 * NS_PER_S) /* a member answers within 8 s, with or without a majority */

/* A host that does not know this protocol refuses as it would a hello. */
static int decode_take(struct frame *frame, struct peer_joined *answer)
{
    struct peer_message m;
    struct decoder *d = decoder_new();
    int rc = d ? codec_decode(d, frame, &m) : -ENOMEM;
    if (rc == 0 && m.kind == PEER_JOINED) {
        *answer = m.joined;
    } else if (rc == 0 && m.kind == PEER_REFUSE) {
        *answer = (struct peer_joined){0};
        snprintf(answer->refused, sizeof answer->refused, "%s",
                 m.refuse.reason[0] ? m.refuse.reason : "no");
    } else if (rc == 0) {
        rc = -EBADMSG;
    }
    if (d)
        decoder_free(d);
    frame_unref(frame);
    return rc;
}

/* How this host authenticates: with a shared secret, with its own key, or not at all. */
struct proof {
    const struct secret *secret;
    const struct credentials *keys;
};

/* The member authenticates too: else the answer, which has the keys to trust, would be anybody's. */
static int seal(struct blocking *b, struct security *security, struct proof proof)
{
    if (!security)
        return -ENOMEM;
    if (proof.keys)
        security_set_keys(security, proof.keys);
    b->channel =
        proof.keys ? channel_new_with_own_key(security) : channel_new(security, proof.secret);
    return b->channel ? blocking_shake_hands(b) : -ENOMEM;
}

/* A refused key is an answer too, not an error. */
static int exchange(const char *address, struct proof proof, const struct buffer *request,
                    struct peer_joined *answer)
{
    struct blocking b;
    struct frame *frame;
    int rc = blocking_dial(&b, address, "", ANSWER_NS);
    if (rc < 0)
        return rc;
    bool is_sealed = proof.secret || proof.keys;
    struct security *security = is_sealed ? security_new(NULL, NULL) : NULL;
    rc = is_sealed ? seal(&b, security, proof) : 0;
    if (rc == 0)
        rc = blocking_send(&b, request, -1);
    if (rc == 0)
        rc = blocking_receive(&b, &frame);
    if (rc == 0)
        rc = decode_take(frame, answer);
    if (rc < 0 && b.channel && channel_error(b.channel)) {
        *answer = (struct peer_joined){0};
        snprintf(answer->refused, sizeof answer->refused, "%s", channel_error(b.channel));
        rc = 0;
    }
    channel_free(b.channel);
    security_free(security);
    close(b.fd);
    return rc;
}

static int ask(const char *address, struct proof proof, const struct peer_join *join,
               struct peer_joined *answer)
{
    struct peer_message m = {.kind = PEER_JOIN, .join = *join};
    struct buffer request = {0};
    m.join.protocol_min = m.join.protocol_max = PROTOCOL;
    m.join.level = level_known();
    int rc = frame_begin(&request);
    if (rc == 0)
        rc = codec_encode(&m, m.join.level, &request);
    if (rc == 0)
        rc = frame_end(&request);
    if (rc == 0)
        rc = exchange(address, proof, &request, answer);
    buffer_deinit(&request);
    return rc;
}

int join_client_ask(const char *address, const struct secret *proof, const struct peer_join *join,
                    struct peer_joined *answer)
{
    return ask(address, (struct proof){.secret = proof}, join, answer);
}

/* Tries the newest shared key first, and the own key last. */
int join_client_ask_with_keys(const char *address, const struct credentials *keys,
                              const struct peer_join *join, struct peer_joined *answer)
{
    struct secret secret;
    for (uint32_t i = keys->shared.count; i > 0; i--) {
        secret_of_key(&keys->shared.keys[i - 1], &secret);
        int rc = join_client_ask(address, &secret, join, answer);
        bool is_last = i == 1 && keys->own.number == 0;
        if (rc < 0 || is_last || strcmp(answer->refused, CHANNEL_KEY_REJECTED) != 0)
            return rc;
    }
    return ask(address, (struct proof){.keys = keys->own.number ? keys : NULL}, join, answer);
}
