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

/* Both sides prove that they know the secret: else the answer, which has the cluster's key, would
 * be anybody's. */
static int seal(struct blocking *b, struct security *security, const struct secret *proof)
{
    b->channel = security ? channel_new(security, proof) : NULL;
    return b->channel ? blocking_shake_hands(b) : -ENOMEM;
}

static int exchange(struct blocking *b, struct security *security, const struct secret *proof,
                    const struct buffer *request, struct peer_joined *answer)
{
    struct frame *frame;
    int rc = proof ? seal(b, security, proof) : 0;
    if (rc == 0)
        rc = blocking_send(b, request, -1);
    if (rc == 0)
        rc = blocking_receive(b, &frame);
    return rc < 0 ? rc : decode_take(frame, answer);
}

/* A refused secret is an answer too, not an error. */
static int ask(const char *address, const struct secret *proof, const struct buffer *request,
               struct peer_joined *answer)
{
    struct blocking b;
    int rc = blocking_dial(&b, address, "", ANSWER_NS);
    if (rc < 0)
        return rc;
    struct security *security = proof ? security_new(NULL, NULL) : NULL;
    rc = exchange(&b, security, proof, request, answer);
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

int join_client_ask(const char *address, const struct secret *proof, const struct peer_join *join,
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
        rc = ask(address, proof, &request, answer);
    buffer_deinit(&request);
    return rc;
}

/* Tries the newest key first. While keys are replaced a member may know only an older one. */
int join_client_ask_with_keys(const char *address, const struct keyring *keys,
                              const struct peer_join *join, struct peer_joined *answer)
{
    struct secret proof;
    if (keys->count == 0)
        return join_client_ask(address, NULL, join, answer);
    int rc = -ENOKEY;
    for (uint32_t i = keys->count; i > 0; i--) {
        secret_of_key(&keys->keys[i - 1], &proof);
        rc = join_client_ask(address, &proof, join, answer);
        if (rc < 0 || strcmp(answer->refused, CHANNEL_KEY_REJECTED) != 0)
            break;
    }
    return rc;
}
