/* Damaged and forged backups of every format, read with and without salvage. Each must be refused,
 * or give a store that passes fsck.
 *
 * The first byte of the input selects a backup, and whether its checksums are corrected after the
 * damage. The rest is a list of changes: an offset (3 bytes), an operation and a value. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "backup/format/framing.h"
#include "base/assert.h"
#include "fs/store/maintenance/backup.h"
#include "migrate/backup/old_blocks.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/fs_history.h"
#include "tests/support/mutate.h"

enum { WHOLE, FULL, INCREMENTAL, FILES };
enum { LEVELS = 2, VARIANTS = 2 * LEVELS * FILES, CHANGE_SIZE = 5, DATA_MAX = 40, SEEDS = 600 };

static struct buffer backups[LEVELS][FILES];

static struct {
    uint64_t salvaged_with_losses[LEVELS];
} reached;

static void make_backups(uint32_t level, struct buffer files[FILES])
{
    static struct fs_history h;
    static struct store_fixture f;
    struct tree_snapshot snapshots[FILES];
    fs_history_init(&h, 1);
    store_fixture_init_at(&f, 1, level);
    for (int file = FULL; file < FILES; file++) {
        for (int i = 0; i < 120; i++) {
            struct fs_command c = fs_history_next(&h);
            c.data_size %= DATA_MAX;
            c.offset %= DATA_MAX;
            struct fs_outcome outcome = store_fixture_apply(&f, &c);
            fs_history_note(&h, &outcome);
        }
        snapshots[file] = tree_backup_snapshot(&f, file == FULL ? "a" : "b");
        struct tree_export *e =
            tree_backup_begin(&f, file == FULL ? NULL : &snapshots[FULL], &snapshots[file]);
        e->steps_max = 16;
        backup_file_of_export(&f, e, &files[file]);
    }
    backup_file_of_store(&f, &files[WHOLE]);
    store_fixture_deinit(&f);
}

static void change(struct buffer *b, struct cursor *c)
{
    size_t at = cursor_u16(c);
    at = (at << 8 | cursor_u8(c)) % b->size;
    const uint8_t operation = cursor_u8(c) % 16, value = cursor_u8(c);
    if (operation == 0)
        b->size = at + 1;
    else if (operation == 1)
        memset(b->bytes + at, 0, MIN(b->size - at, (size_t)16 * value));
    else
        b->bytes[at] = operation % 2 ? value : value % 16;
}

static void correct_frames(struct buffer *b, size_t at)
{
    static uint8_t frame[FRAMING_FRAME_MAX];
    struct backup_frame f;
    for (uint64_t id = 0; at < b->size && framing_decode(b->bytes + at, b->size - at, &f) == 0;) {
        id = id ? id : f.subject;
        size_t size = framing_encode(&f, id, frame);
        if (!framing_is_label(&f))
            memcpy(b->bytes + at, frame, size);
        at += size;
    }
}

static void correct_blocks(struct buffer *b)
{
    struct cursor c = cursor_of(b->bytes, b->size);
    (void)cursor_bytes(&c, TREE_HEADER_SIZE - 8);
    for (uint64_t checksum = cursor_u64(&c);;) {
        size_t size = cursor_u32(&c);
        const uint8_t *block = cursor_bytes(&c, 8 + size);
        if (c.failed)
            return;
        struct writer w = writer_of(b->bytes + (block - b->bytes), 8);
        checksum = old_block_checksum(block + 8, size, checksum);
        write_u64(&w, checksum);
    }
}

/* Returns true if the salvage has succeeded with losses. */
static bool read_both_ways(const struct buffer *files, size_t count, bool checks_store)
{
    bool has_losses = false;
    static struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    for (int salvages = 0; salvages <= 1; salvages++) {
        struct salvage_losses losses = {.count = 0};
        store_fixture_init_blank(&to);
        int rc = salvages ? backup_files_salvage(files, count, &to, &losses)
                          : backup_files_read(files, count, count == 1, &to, error);
        ASSERT(rc == 0 || rc == -EBADMSG);
        fuzz_count_input(rc == 0);
        has_losses = rc == 0 && losses.count > 0;
        if (rc == 0 && (checks_store || has_losses))
            tree_backup_fsck(&to);
        salvage_losses_deinit(&losses);
        store_fixture_deinit(&to);
    }
    return has_losses;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    if (backups[0][WHOLE].size == 0) {
        if (access("/dev/shm", W_OK) == 0)
            setenv("TMPDIR", "/dev/shm", 0);     /* each input creates stores */
        make_backups(LEVEL_SEVENTH, backups[0]); /* the last format without frames */
        make_backups(test_level(LEVEL_EIGHTH), backups[1]);
    }
    struct cursor c = cursor_of(bytes, size);
    const unsigned variant = cursor_u8(&c) % VARIANTS, file = variant % FILES;
    const bool is_framed = variant / FILES % LEVELS, is_forged = variant >= VARIANTS / 2;
    struct buffer files[FILES], damaged = {0};
    memcpy(files, backups[is_framed], sizeof files);
    ASSERT(buffer_append(&damaged, files[file].bytes, files[file].size) == 0);
    while (c.left >= CHANGE_SIZE)
        change(&damaged, &c);
    if (is_forged && is_framed)
        correct_frames(&damaged, file == WHOLE ? BACKUP_HEADER_SIZE : TREE_HEADER_SIZE);
    else if (is_forged && file != WHOLE)
        correct_blocks(&damaged);
    files[file] = damaged;
    /* A complete store is installed as it is, with any forged file data or range sums. */
    reached.salvaged_with_losses[is_framed] += file == WHOLE
                                                   ? read_both_ways(files, 1, !is_forged)
                                                   : read_both_ways(files + FULL, 2, true);
    buffer_deinit(&damaged);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void seed_input(uint32_t index, struct buffer *out)
{
    struct prng r = {index};
    for (uint64_t size = 1 + CHANGE_SIZE * (1 + prng_below(&r, 12)); size > 0; size--)
        buffer_append(out, &(uint8_t){(uint8_t)prng_next(&r)}, 1);
}

static void state_minimums(void)
{
    fuzz_expect_inputs(50, 40);
    expect_reached("salvaged_without_frames", reached.salvaged_with_losses[0], 15);
    expect_reached("salvaged_with_frames", reached.salvaged_with_losses[1], 6);
}

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, SEEDS, 200, seed_input, state_minimums);
}
#endif
