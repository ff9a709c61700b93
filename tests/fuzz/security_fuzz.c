/* Bytes of somebody without a key, to either end of a handshake: whatever they are, changed pieces of
 * real handshakes with the right key among them, that end trusts nobody and says little. */
#include <string.h>

#include "base/assert.h"
#include "rpc/security.h"
#include "tests/support/mutate.h"

enum { ALERT_SIZE_MAX = 32 }; /* a TLS record that only reports an error */

static const struct cluster_key key = {1, "of the fuzz"};

static struct {
    uint64_t answered_hellos;
} reached;

static struct security *shared(void)
{
    static struct security *s;
    if (s)
        return s;
    struct keyring keys = {.count = 1, .keys = {key}};
    s = security_new(NULL, NULL);
    ASSERT(s);
    security_set_keys(s, &keys);
    return s;
}

static struct channel *end_new(bool dials)
{
    struct secret secret;
    secret_of_key(&key, &secret);
    struct channel *c = channel_new(shared(), dials ? &secret : NULL);
    ASSERT(c);
    return c;
}

/* The first byte says which end hears the rest. */
int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    char plain[100];
    if (size == 0)
        return 0;
    struct channel *c = end_new(bytes[0] & 1);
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
    reached.answered_hellos += !(bytes[0] & 1) && channel_out(c)->size > ALERT_SIZE_MAX;
    channel_free(c);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
/* What one end says to another that is not the one that will hear it. */
static void seed_input(uint32_t index, struct buffer *out)
{
    char plain[10];
    struct channel *a = end_new(true), *b = end_new(false);
    uint8_t hearer = index & 1;
    struct buffer *hello = channel_out(a), *answer = channel_out(b);
    buffer_append(out, &hearer, 1);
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
}

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, 16, 6000, seed_input, state_minimums);
}
#endif
