/* Bytes into the decoder: never a crash, never a value out of range, and what is accepted is
 * encoded to the same message again. */
#include <errno.h>
#include <msgpack.h>
#include <sys/param.h>

#include "base/level.h"
#include "base/assert.h"
#include "rpc/msgpack_check.h"
#include "rpc/submitted.h"
#include "tests/support/mutate.h"
#include "tests/support/wire.h"

enum { ELEMENTS_MAX = 1000 };

/* The only command that a p2a can name. */
static const uint8_t own_bytes[SUBMITTED_SIZE_MIN];
static struct command own = {
    .refs = 1, .size = sizeof own_bytes, .node = 1, .epoch = 2, .sequence = 3, .bytes = own_bytes};
static const struct submitted submitted = {.count = 1, .commands = {&own}};

static struct {
    uint64_t unwrapped_relays, named_commands, host_keys, joins_with_keys;
} reached;

/* The bytes of a named command are not in the frame. */
static bool is_in_range(const struct peer_message *m, const struct frame *f)
{
    if (own.refs > 1)
        return m->kind == PEER_PAXOS && m->paxos.kind == MESSAGE_P2A;
    return !wire_out_of_range(m, f);
}

/* What the check lets through, msgpack-c unpacks. */
static void check_agrees(const struct frame *f)
{
    if (msgpack_check(f->bytes, f->size, ELEMENTS_MAX) < 0)
        return;
    msgpack_zone zone;
    msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE);
    msgpack_object root;
    size_t offset = 0;
    msgpack_unpack_return ret =
        msgpack_unpack((const char *)f->bytes, f->size, &offset, &zone, &root);
    ASSERT(ret == MSGPACK_UNPACK_SUCCESS);
    ASSERT(offset == f->size);
    msgpack_zone_destroy(&zone);
}

static void decode_again(const struct peer_message *m)
{
    static struct decoder *second;
    static struct peer_message again;
    if (!second)
        second = decoder_new();
    struct frame *f = wire_frame(m);
    int rc = codec_decode(second, f, &again);
    ASSERT(rc == 0);
    ASSERT(wire_equal(m, &again));
    decoder_clear(second);
    frame_unref(f);
}

/* What is in a relay lies in a frame of its own, so its commands are not in @f. */
static void unwrap(struct decoder *decoder, struct peer_message *m)
{
    struct frame *inner = wire_frame_of(m->relay.bytes, m->relay.size);
    int rc = codec_unwrap(decoder, m);
    ASSERT(rc == 0 || rc == -EBADMSG || rc == -ENOENT);
    if (rc == 0) {
        ASSERT(m->kind == PEER_PAXOS || m->kind == PEER_FILES);
        reached.unwrapped_relays++;
        decode_again(m);
    }
    int again = codec_decode(decoder, inner, m);
    ASSERT(again == 0 || rc < 0);
    ASSERT(again < 0 || is_in_range(m, inner));
    decoder_clear(decoder);
    frame_unref(inner);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    static struct decoder *decoder;
    static struct peer_message m;
    if (!decoder)
        decoder = decoder_new();
    decoder_set_submitted(decoder, &submitted);
    struct frame *f = wire_frame_of(bytes, size);
    check_agrees(f);
    int rc = codec_decode(decoder, f, &m);
    ASSERT(rc == 0 || rc == -EBADMSG || rc == -ENOENT);
    fuzz_count_input(rc == 0);
    if (rc == 0) {
        ASSERT(is_in_range(&m, f));
        reached.named_commands += own.refs > 1;
        reached.host_keys += m.kind == PEER_HOST_KEYS;
        reached.joins_with_keys += (m.kind == PEER_JOIN && key_id_is_set(&m.join.key)) ||
                                   (m.kind == PEER_JOINED && m.joined.member_keys.count > 0);
        decode_again(&m);
        if (m.kind == PEER_RELAY)
            unwrap(decoder, &m);
    }
    decoder_clear(decoder);
    ASSERT(f->refs == 1 && own.refs == 1);
    frame_unref(f);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
enum { MESSAGES = WIRE_SAMPLES + 1 };

static struct wire_samples *samples;

static int encode_abridged(struct buffer *out)
{
    static struct abridged_p2a abridged;
    struct submitted received = {.count = 1, .commands = {command_ref(&own)}};
    struct peer_message m = samples->messages[MESSAGE_P2A];
    struct pvalue pvalues[] = {m.paxos.p2a.pvalues[0], m.paxos.p2a.pvalues[1]};
    pvalues[1].command = &own;
    m.paxos.p2a.pvalues = pvalues;
    m.paxos.p2a.count = ARRAY_COUNT(pvalues);
    bool is_abridged = submitted_abridge(&received, &m.paxos, &abridged);
    ASSERT(is_abridged);
    m.paxos = abridged.message;
    return codec_encode(&m, level_known(), out);
}

enum { ROUNDS = 32, FIELDS_MIN = 2 };

/* Each round has every message with one more field, until the message is whole. */
static void seed_input(uint32_t index, struct buffer *out)
{
    const uint32_t sample = index % MESSAGES;
    int rc;
    if (sample == WIRE_SAMPLES) {
        rc = encode_abridged(out);
    } else {
        struct frame *f = wire_frame_cut(&samples->messages[sample], FIELDS_MIN + index / MESSAGES);
        rc = buffer_append(out, f->bytes, f->size);
        frame_unref(f);
    }
    ASSERT(rc == 0);
}

static void state_minimums(void)
{
    fuzz_expect_inputs(15000, 250000);
    EXPECT_REACHED(unwrapped_relays, 400);
    EXPECT_REACHED(named_commands, 300);
    EXPECT_REACHED(host_keys, 400);
    EXPECT_REACHED(joins_with_keys, 400);
}

int main(int argc, char **argv)
{
    samples = wire_samples_new(4, 12, 99);
    int rc = fuzz_main(argc, argv, ROUNDS * MESSAGES, 1000000, seed_input, state_minimums);
    wire_samples_free(samples);
    return rc;
}
#endif
