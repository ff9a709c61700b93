/* An incremental backup with any contents, after a correct full backup. It must be refused with a
 * message, or give a store that passes fsck.
 *
 * If the first byte of the input is odd, the rest is the file. Otherwise the rest is the records,
 * which get a correct header and checksums. The next bit of the first byte selects the full backup
 * and the layout: 0 for LEVEL_SIXTH with blocks, and 1 for the current feature level with frames.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/fs_history.h"
#include "tests/support/mutate.h"

enum { FORMATS = 2, SEEDS = 16, UNCHANGED = 2, DATA_MAX = 40 };

static struct backups {
    struct buffer chain[2];
    struct buffer seeds[SEEDS]; /* inputs without their first byte */
    struct tree_header header;
} formats[FORMATS];

static struct {
    uint64_t accepted[FORMATS];
    uint64_t forged_blocks, forged_frames;
} reached;

static void apply_history(struct store_fixture *f, struct fs_history *h, int commands)
{
    for (int i = 0; i < commands; i++) {
        struct fs_command c = fs_history_next(h);
        c.data_size %= DATA_MAX;
        c.offset %= DATA_MAX;
        struct fs_outcome outcome = store_fixture_apply(f, &c);
        fs_history_note(h, &outcome);
    }
}

static bool seed_is_file(uint32_t index)
{
    return index % 8 == 0;
}

static void make_backups_at(uint32_t level, struct backups *b)
{
    static struct fs_history h;
    static struct store_fixture f;
    fs_history_init(&h, 1);
    store_fixture_init_at(&f, 1, level);
    apply_history(&f, &h, 120);
    const struct tree_snapshot base = tree_backup_snapshot(&f, "base");
    backup_file_of_export(&f, tree_backup_begin(&f, NULL, &base), &b->chain[0]);
    for (uint32_t i = 0; i < SEEDS; i++) {
        apply_history(&f, &h, 5);
        const struct tree_snapshot t = tree_backup_snapshot(&f, (char[]){(char)('a' + i), '\0'});
        struct tree_export *e = tree_backup_begin(&f, &base, &t);
        if (seed_is_file(i))
            backup_file_of_export(&f, e, &b->seeds[i]);
        else
            tree_backup_records(&f, e, &b->seeds[i]);
        b->header = e->header;
    }
    store_fixture_deinit(&f);
}

static void make_backups(void)
{
    if (access("/dev/shm", W_OK) == 0)
        setenv("TMPDIR", "/dev/shm", 0); /* each input creates a store */
    make_backups_at(LEVEL_SIXTH, &formats[0]);
    make_backups_at(test_level(LEVEL_EIGHTH), &formats[1]);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    static struct store_fixture restored;
    char error[TREE_BACKUP_ERROR_SIZE];
    if (formats[0].chain[0].size == 0)
        make_backups();
    if (size < 2)
        return 0;
    const unsigned format = bytes[0] / 2 % FORMATS;
    struct buffer *chain = formats[format].chain;
    chain[1].size = 0;
    if (bytes[0] % 2) {
        ASSERT(buffer_append(&chain[1], bytes + 1, size - 1) == 0);
    } else {
        tree_backup_forge(&formats[format].header, bytes + 1, size - 1, &chain[1]);
        reached.forged_frames += tree_backup_has_frames(&chain[1]);
        reached.forged_blocks += !tree_backup_has_frames(&chain[1]);
    }
    store_fixture_init_blank(&restored);
    int rc = tree_backup_unpack(chain, 2, &restored, error);
    ASSERT(rc == 0 || (rc == -EBADMSG && strncmp(error, "1: ", 3) == 0 && strchr(error, ';')));
    fuzz_count_input(rc == 0);
    reached.accepted[format] += rc == 0;
    if (rc == 0)
        tree_backup_fsck(&restored);
    store_fixture_deinit(&restored);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void seed_input(uint32_t index, struct buffer *out)
{
    const uint32_t format = index % FORMATS;
    const uint8_t first = (uint8_t)(2 * format + seed_is_file(index / FORMATS));
    const struct buffer *seed = &formats[format].seeds[index / FORMATS];
    buffer_append(out, &first, 1);
    buffer_append(out, seed->bytes, seed->size);
}

static void state_minimums(void)
{
    fuzz_expect_inputs((uint64_t)FORMATS * UNCHANGED, 150);
    expect_reached("accepted_at_sixth_level", reached.accepted[0], UNCHANGED);
    expect_reached("accepted_at_current_level", reached.accepted[1], UNCHANGED);
    EXPECT_REACHED(forged_blocks, 50);
    EXPECT_REACHED(forged_frames, 50);
}

int main(int argc, char **argv)
{
    make_backups();
    fuzz_unchanged(FORMATS * UNCHANGED, seed_input); /* few mutations are harmless */
    return fuzz_main(argc, argv, FORMATS * SEEDS, 500, seed_input, state_minimums);
}
#endif
