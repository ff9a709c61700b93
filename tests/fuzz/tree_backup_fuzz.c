/* An incremental backup with any contents, after a correct full backup. It must be refused with a
 * message, or give a store that passes fsck.
 *
 * If the first byte of the input is odd, the rest is the file. Otherwise the rest is the records,
 * which get a correct header and checksum. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "tests/support/fs_history.h"
#include "tests/support/mutate.h"
#include "tests/support/tree_backup.h"

enum { SEEDS = 16, DATA_MAX = 40 };

static struct buffer chain[2], deltas[SEEDS];
static struct tree_header header;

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

static void make_backups(void)
{
    static struct fs_history h;
    static struct store_fixture f;
    if (access("/dev/shm", W_OK) == 0)
        setenv("TMPDIR", "/dev/shm", 0); /* each input creates a store */
    fs_history_init(&h, 1);
    tree_backup_init_fixture(&f);
    apply_history(&f, &h, 120);
    const struct tree_snapshot base = tree_backup_snapshot(&f, "base");
    tree_backup_finish(&f, tree_backup_begin(&f, NULL, &base), &chain[0]);
    for (int i = 0; i < SEEDS; i++) {
        apply_history(&f, &h, 5);
        const struct tree_snapshot t = tree_backup_snapshot(&f, (char[]){(char)('a' + i), '\0'});
        struct tree_export *e = tree_backup_begin(&f, &base, &t);
        tree_backup_finish(&f, e, &deltas[i]);
        header = e->header;
    }
    store_fixture_deinit(&f);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    static struct store_fixture restored;
    char error[TREE_BACKUP_ERROR_SIZE];
    if (chain[0].size == 0)
        make_backups();
    if (size < 2)
        return 0;
    chain[1].size = 0;
    if (bytes[0] % 2)
        ASSERT(buffer_append(&chain[1], bytes + 1, size - 1) == 0);
    else
        tree_backup_forge(&header, bytes + 1, size - 1, &chain[1]);
    store_fixture_init_blank(&restored);
    int rc = tree_backup_unpack(chain, 2, &restored, error);
    ASSERT(rc == 0 || (rc == -EBADMSG && strncmp(error, "1: ", 3) == 0 && strchr(error, ';')));
    if (rc == 0)
        tree_backup_fsck(&restored);
    store_fixture_deinit(&restored);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void seed_input(uint32_t index, struct buffer *out)
{
    const uint8_t is_file = index % 8 == 0;
    const struct buffer *delta = &deltas[index % SEEDS];
    buffer_append(out, &is_file, 1);
    if (is_file)
        buffer_append(out, delta->bytes, delta->size);
    else
        tree_backup_records(delta, out);
}

int main(int argc, char **argv)
{
    make_backups();
    return fuzz_main(argc, argv, SEEDS, 500, seed_input);
}
#endif
