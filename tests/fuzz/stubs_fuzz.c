/* A transfer of stubs with changed bytes is either refused, or has all records of the donor. Each
 * input is used as a whole stream, and as an edit of a valid one: an offset (2 bytes), the number
 * of bytes to remove there (1), and the bytes to insert. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "fs/store/records/state.h"
#include "migrate/old_levels.h"
#include "tests/support/mutate.h"
#include "tests/support/stub_copy.h"
#include "tests/support/tree_snapshot_history.h"

enum { COMMANDS = 60, DATA_MAX = 5000, PIECE_SIZE = 333, SEEDS = 1000, RUNS = 300 };
enum { UNCHANGED = 4 };

static struct store_fixture receiver;
static struct store_copy good;
static uint64_t good_sum[2];

static void remove_receiver(void)
{
    store_fixture_deinit(&receiver);
}

static void make_stream(void)
{
    static struct tree_snapshot_history h;
    struct store_fixture donor;
    store_fixture_init(&donor);
    store_fixture_require(&donor, LEVEL_FOURTEENTH);
    tree_snapshot_history_init(&h, 1);
    tree_snapshot_history_add_prelude(&h);
    for (int i = 0; i < COMMANDS; i++) {
        struct fs_command c = tree_snapshot_history_next(&h);
        c.data_size %= DATA_MAX;
        const struct fs_outcome o = store_fixture_apply(&donor, &c);
        tree_snapshot_history_note(&h, &c, &o);
    }
    good = stub_copy_of(donor.store);
    ASSERT(good.size <= UINT16_MAX);
    store_fixture_deinit(&donor);
    store_fixture_init_with(&receiver, STORE_LIGHT);
    ASSERT(atexit(remove_receiver) == 0);
    ASSERT(stub_copy_install(&good, PIECE_SIZE, &receiver) == 0);
    memcpy(good_sum, receiver.store->meta.sum, sizeof good_sum);
}

/* Frees @stream. */
static void receive(struct buffer *stream)
{
    if (receiver.slot > 0) {
        remove_receiver();
        store_fixture_init_with(&receiver, STORE_LIGHT);
    }
    const struct store_copy c = {stream->bytes, stream->size, good.node};
    const int rc = stub_copy_install(&c, PIECE_SIZE, &receiver);
    buffer_deinit(stream);
    fuzz_count_input(rc == 0);
    if (rc == 0) {
        ASSERT(memcmp(receiver.store->meta.sum, good_sum, sizeof good_sum) == 0);
        ASSERT(store_fixture_is_sound(&receiver));
    } else {
        ASSERT(rc == -EBADMSG || rc == -ESTALE || rc == -EPROTO || rc == -EPROTONOSUPPORT ||
               rc == -EREMOTE);
        ASSERT(receiver.slot == 0 && !has_file(receiver.dir, "store.2"));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct buffer whole = {0}, edited = {0};
    if (!good.bytes)
        make_stream();
    buffer_append(&whole, bytes, size);
    receive(&whole);

    struct cursor c = cursor_of(bytes, size);
    const size_t from = cursor_u16(&c) % (good.size + 1), removed = cursor_u8(&c);
    const size_t end = MIN(from + removed, good.size);
    if (c.failed)
        return 0;
    buffer_append(&edited, good.bytes, from);
    buffer_append(&edited, bytes + size - c.left, c.left);
    buffer_append(&edited, good.bytes + end, good.size - end);
    receive(&edited);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void seed_input(uint32_t index, struct buffer *out)
{
    enum { EDIT_SIZE = 16 };
    const size_t at = index * (good.size - EDIT_SIZE) / SEEDS;
    const uint8_t edit[] = {(uint8_t)at, (uint8_t)(at >> 8), EDIT_SIZE};
    if (index % 4 == 0) {
        buffer_append(out, good.bytes, good.size);
    } else {
        buffer_append(out, edit, sizeof edit);
        buffer_append(out, good.bytes + at, EDIT_SIZE);
    }
}

static void state_minimums(void)
{
    fuzz_expect_inputs(UNCHANGED, 150);
}

int main(int argc, char **argv)
{
    make_stream();
    fuzz_unchanged(UNCHANGED, seed_input); /* few mutations are harmless */
    return fuzz_main(argc, argv, SEEDS, RUNS, seed_input, state_minimums);
}
#endif
