/* An incremental transfer in which one question or one answer is changed. The receiver must end
 * with its old state or with the donor's.
 *
 * The first byte of the input selects the message. Each following piece is an offset (2 bytes), a
 * count (1) and that many bytes to write there; a count of 0 truncates the message. */
#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/disk.h"
#include "migrate/old_levels.h"
#include "tests/support/mutate.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_diff.h"
#include "tests/support/tree_snapshot_history.h"

enum { COMMANDS = 400, DATA_MAX = 3000, HEAD = 3, MESSAGES = 8 };

static struct store_fixture donor, receiver;
static struct store_diff transfer;
static struct store_digest old_digest;

static void apply_history(struct tree_snapshot_history *h, int commands)
{
    for (int i = 0; i < commands; i++) {
        struct fs_command c = tree_snapshot_history_next(h);
        c.data_size %= DATA_MAX;
        struct fs_outcome outcome = store_fixture_apply(&donor, &c);
        tree_snapshot_history_note(h, &c, &outcome);
    }
}

static void make_stores(void)
{
    static struct tree_snapshot_history h;
    tree_snapshot_history_init(&h, 1);
    tree_snapshot_history_add_prelude(&h);
    store_fixture_init(&donor);
    store_fixture_require(&donor, LEVEL_SIXTH);
    store_diff_build_sums(&donor);
    store_fixture_init_blank(&receiver);
    apply_history(&h, COMMANDS);
    store_fixture_install(&receiver, &donor);
    apply_history(&h, COMMANDS / 8);
    store_fixture_checkpoint(&donor);
    old_digest = store_fixture_digest(&receiver);
}

static void change(uint8_t *message, size_t *message_size, const uint8_t *bytes, size_t size)
{
    while (size >= HEAD && *message_size > 0) {
        size_t at = (bytes[0] | (size_t)bytes[1] << 8) % *message_size, count = bytes[2];
        bytes += HEAD;
        size -= HEAD;
        if (count == 0)
            *message_size = at;
        count = count < size ? count : size;
        memcpy(message + at, bytes, count < *message_size - at ? count : *message_size - at);
        bytes += count;
        size -= count;
    }
}

static int fetch(const uint8_t *bytes, size_t size)
{
    struct store_diff *t = &transfer;
    int rc = 0;
    for (int i = 0; rc == 0 && (t->question_size = diff_question(t->diff, t->question)); i += 2) {
        if (bytes[0] % MESSAGES == i)
            change(t->question, &t->question_size, bytes + 1, size - 1);
        rc = diff_donor_answer(t->donor, t->question, t->question_size, t->answer, &t->answer_size);
        if (rc == 0 && bytes[0] % MESSAGES == i + 1)
            change(t->answer, &t->answer_size, bytes + 1, size - 1);
        if (rc == 0)
            rc = diff_take_answer(t->diff, t->answer, t->answer_size);
    }
    return rc;
}

/* Only a patch with the donor's digest gets as far as its checkpoint. Refusing that restores the
 * old state for the next input. */
static int refuse_checkpoint(const char *step, const char *path)
{
    return strcmp(step, "write") == 0 && strstr(path, "checkpoint") ? -ENOSPC : 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    if (!donor.store)
        make_stores();
    if (size == 0)
        return 0;
    static const struct diff_edges edges;
    int rc = diff_donor_open(donor.store, &edges, &transfer.donor);
    ASSERT(rc == 0);
    rc = diff_begin(receiver.store, 1, &edges, &transfer.diff);
    ASSERT(rc == 0);
    rc = fetch(bytes, size);
    ASSERT(rc == 0 || rc == -EPROTO || rc == -ESTALE || rc == -EXDEV);
    if (rc == 0) {
        bool is_final;
        disk_hook = refuse_checkpoint;
        rc = diff_install(transfer.diff, NULL, NULL, &is_final);
        disk_hook = NULL;
        ASSERT(!is_final && (rc == -ENOSPC || rc == -EBADMSG));
    }
    fuzz_count_input(rc == -ENOSPC);
    store_diff_end(&transfer);
    diff_discard(receiver.store);
    ASSERT(same_digest(store_fixture_digest_recompute(&receiver), old_digest));
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void seed_input(uint32_t index, struct buffer *out)
{
    uint32_t at = index / MESSAGES * 3;
    uint8_t piece[] = {(uint8_t)index, (uint8_t)at, (uint8_t)(at >> 8), 1, (uint8_t)(index / 5)};
    buffer_append(out, piece, sizeof piece);
}

static void state_minimums(void)
{
    fuzz_expect_inputs(20, 35);
}

int main(int argc, char **argv)
{
    make_stores();
    int rc = fuzz_main(argc, argv, 1000, 300, seed_input, state_minimums);
    store_fixture_deinit(&donor);
    store_fixture_deinit(&receiver);
    return rc;
}
#endif
