/* A snapshot that another member sends, with some bytes changed: it is refused, or it is a state
 * whose digest is right. The input is what is changed: of each piece the offset (3 bytes), how many
 * bytes (1), and those. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "migrate/old_levels.h"
#include "tests/support/mutate.h"
#include "tests/support/store_copy.h"
#include "tests/support/tree_snapshot_history.h"

enum { COMMANDS = 60, DATA_MAX = 3000, HEAD = 4 };

/* Each input changes both copies. `good` has the format of LEVEL_FIRST. */
static struct store_copy good, with_tree_snapshots;
static struct store_fixture old_receiver, receiver;

static struct {
    uint64_t accepted_at_first_level, accepted_with_tree_snapshots;
} reached;

static void add_tree_snapshots(struct store_fixture *donor)
{
    static struct tree_snapshot_history h;
    for (uint64_t node = 3; node > 0; node--)
        store_fixture_as(donor, node);
    store_fixture_require(donor, test_level(LEVEL_SIXTH));
    tree_snapshot_history_init(&h, 1);
    tree_snapshot_history_add_prelude(&h);
    for (uint32_t left = h.prelude_left + COMMANDS / 2; left > 0; left--) {
        struct fs_command c = tree_snapshot_history_next(&h);
        c.data_size %= DATA_MAX;
        struct fs_outcome o = store_fixture_apply(donor, &c);
        tree_snapshot_history_note(&h, &c, &o);
    }
}

static void make_snapshot(void)
{
    static struct fs_history h;
    struct store_fixture donor;
    store_fixture_init_at(&donor, 3, LEVEL_FIRST);
    fs_history_init(&h, 1);
    for (int i = 0; i < COMMANDS; i++) {
        struct fs_command c = fs_history_next(&h);
        c.data_size %= DATA_MAX;
        struct fs_outcome o = store_fixture_apply(&donor, &c);
        fs_history_note(&h, &o);
    }
    good = store_copy_of(donor.store);
    add_tree_snapshots(&donor);
    with_tree_snapshots = store_copy_of(donor.store);
    store_fixture_deinit(&donor);
    store_fixture_init_at(&old_receiver, 3, LEVEL_FIRST);
    store_fixture_init_cluster(&receiver, 3);
}

static void change(struct store_copy *c, const uint8_t *bytes, size_t size)
{
    while (size > HEAD) {
        size_t at = bytes[0] | (size_t)bytes[1] << 8 | (size_t)bytes[2] << 16, count = bytes[3];
        bytes += HEAD;
        size -= HEAD;
        count = count < size ? count : size;
        at %= c->size;
        memcpy(c->bytes + at, bytes, count < c->size - at ? count : c->size - at);
        bytes += count;
        size -= count;
    }
}

/* Returns true if @to accepts the changed copy. */
static bool receive_changed(struct store *to, const struct store_copy *original,
                            const uint8_t *bytes, size_t size)
{
    struct store_copy c = *original;
    c.bytes = malloc(c.size);
    ASSERT(c.bytes);
    memcpy(c.bytes, original->bytes, c.size);
    change(&c, bytes, size);
    struct store_import *i;
    int rc = store_copy_receive(&c, to, &i);
    ASSERT(rc == 0 || rc == -EBADMSG || rc == -ESTALE || rc == -EPROTO);
    if (rc == 0)
        store_import_abort(i);
    store_copy_free(&c);
    fuzz_count_input(rc == 0);
    return rc == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    if (!good.bytes)
        make_snapshot();
    reached.accepted_at_first_level += receive_changed(old_receiver.store, &good, bytes, size);
    reached.accepted_with_tree_snapshots +=
        receive_changed(receiver.store, &with_tree_snapshots, bytes, size);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
/* Where LMDB's pages say most of themselves: in their first bytes. */
static void seed_input(uint32_t index, struct buffer *out)
{
    size_t at = (size_t)index * 4096 % with_tree_snapshots.size + index % 64;
    uint8_t piece[] = {(uint8_t)at, (uint8_t)(at >> 8), (uint8_t)(at >> 16), 2, (uint8_t)index, 0};
    buffer_append(out, piece, sizeof piece);
}

static void state_minimums(void)
{
    fuzz_expect_inputs(70, 20);
    EXPECT_REACHED(accepted_at_first_level, 35);
    EXPECT_REACHED(accepted_with_tree_snapshots, 30);
}

int main(int argc, char **argv)
{
    make_snapshot();
    int rc = fuzz_main(argc, argv, 1000, 200, seed_input, state_minimums);
    store_copy_free(&good);
    store_copy_free(&with_tree_snapshots);
    store_fixture_deinit(&old_receiver);
    store_fixture_deinit(&receiver);
    return rc;
}
#endif
