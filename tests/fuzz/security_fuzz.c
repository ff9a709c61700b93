/* Bytes of somebody without a key, to either end of a handshake: whatever they are, changed pieces of
 * real handshakes with the shared key or a member's own key among them,
 * that end trusts nobody and says little. */
#include <string.h>

#include "base/assert.h"
#include "rpc/security.h"
#include "tests/support/keys/sample_keys.h"
#include "tests/support/mutate.h"

enum {
    ALERT_SIZE_MAX = 32,          /* a TLS record that only reports an error */
    SHARED_ANSWER_SIZE_MAX = 500, /* an answer without a certificate */
};

enum { HEARER_DIALS = 1, USES_OWN_KEY = 2 }; /* the bits of an input's first byte */

static const struct cluster_key key = {1, "of the fuzz"};

static struct {
    uint64_t answered_hellos, presented_keys;
} reached;

static struct security *shared(void)
{
    static struct security *s;
    if (s)
        return s;
    struct credentials keys = sample_credentials(1, 3);
    keys.shared = (struct keyring){.count = 1, .keys = {key}};
    keys.retired[0] = sample_key(4);
    s = security_new(NULL, NULL);
    ASSERT(s);
    security_set_keys(s, &keys);
    return s;
}

static struct channel *end_new(bool dials, bool uses_own_key)
{
    struct secret secret;
    secret_of_key(&key, &secret);
    struct channel *c = dials && uses_own_key ? channel_new_with_own_key(shared())
                                              : channel_new(shared(), dials ? &secret : NULL);
    ASSERT(c);
    return c;
}

/* The first byte says which end hears the rest. */
int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    char plain[100];
    if (size == 0)
        return 0;
    struct channel *c = end_new(bytes[0] & HEARER_DIALS, bytes[0] & USES_OWN_KEY);
    struct prng pieces = {size};
    for (size_t at = 1; at < size;) {
        size_t n = 1 + prng_below(&pieces, 400);
        n = n > size - at ? size - at : n;
        channel_feed(c, bytes + at, n);
        at += n;
        ASSERT(channel_read(c, plain, sizeof plain) <= 0);
        ASSERT(channel_trust(c) == CHANNEL_STRANGER);
        if (channel_error(c))
            break;
    }
    ASSERT(channel_out(c)->size < 4096);
    fuzz_count_input(!channel_error(c)); /* accepted: the handshake waits for more bytes */
    if (!(bytes[0] & HEARER_DIALS)) {
        reached.answered_hellos += channel_out(c)->size > ALERT_SIZE_MAX;
        reached.presented_keys += channel_out(c)->size > SHARED_ANSWER_SIZE_MAX;
    }
    channel_free(c);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
/* What one end says to another that is not the one that will hear it. */
static void seed_input(uint32_t index, struct buffer *out)
{
    char plain[10];
    const uint8_t first = index & (HEARER_DIALS | USES_OWN_KEY), hearer = first & HEARER_DIALS;
    struct channel *a = end_new(true, first & USES_OWN_KEY), *b = end_new(false, false);
    struct buffer *hello = channel_out(a), *answer = channel_out(b);
    buffer_append(out, &first, 1);
    if (hearer == 0)
        buffer_append(out, hello->bytes, hello->size);
    channel_feed(b, hello->bytes, hello->size);
    ASSERT(channel_read(b, plain, sizeof plain) == 0);
    hello->size = 0;
    if (hearer == 1)
        buffer_append(out, answer->bytes, answer->size);
    channel_feed(a, answer->bytes, answer->size);
    ASSERT(channel_read(a, plain, sizeof plain) == 0 && channel_trust(a) == CHANNEL_MEMBER);
    if (hearer == 0) /* the end of its handshake, and a message */
        ASSERT(channel_write(a, "hello", 5) == 0 &&
               buffer_append(out, hello->bytes, hello->size) == 0);
    channel_free(a);
    channel_free(b);
}

static void state_minimums(void)
{
    fuzz_expect_inputs(400, 1200);
    EXPECT_REACHED(answered_hellos, 40);
    EXPECT_REACHED(presented_keys, 40);
}

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, 16, 6000, seed_input, state_minimums);
}
#endif
