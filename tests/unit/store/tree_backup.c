/* The cost of diffs and incremental backups, and the refusal of wrong chains. */
#include <criterion/criterion.h>

#include <endian.h>
#include <errno.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <string.h>

#include "fs/store/snapshot_diff/tree_diff.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

enum { FULL, SECOND, THIRD, BACKUPS };

static struct store_fixture f;
static struct tree_snapshot snapshots[BACKUPS];
static struct buffer backups[BACKUPS];
static struct tree_header headers[BACKUPS];
static uint64_t dir, file;

static void setup(void)
{
    tree_backup_init_fixture(&f);
    dir = made(op_mkdir(&f, ROOT, "dir", 0755));
    file = made(op_create(&f, dir, "file", 0644, 0));
}

static void teardown(void)
{
    for (int i = 0; i < BACKUPS; i++)
        buffer_deinit(&backups[i]);
    store_fixture_deinit(&f);
}

TestSuite(tree_backup, .init = setup, .fini = teardown);

/* Returns the number of records visited. */
static uint64_t back_up(int i)
{
    snapshots[i] = tree_backup_snapshot(&f, (const char[]){(char)('a' + i), '\0'});
    struct tree_export *e = tree_backup_begin(&f, i ? &snapshots[i - 1] : NULL, &snapshots[i]);
    backup_file_of_export(&f, e, &backups[i]);
    headers[i] = e->header;
    return e->changes.visited;
}

static void write_text(uint64_t ino, uint64_t offset, const char *text)
{
    cr_assert_eq(op_write(&f, ino, offset, text, strlen(text), 0).error, 0);
}

/* ---- costs ---- */

static uint64_t create_files(uint64_t parent, int count)
{
    uint64_t ino = 0;
    store_fixture_begin(&f);
    for (int i = 0; i < count; i++) {
        char name[16];
        snprintf(name, sizeof name, "f%d", i);
        ino = made(op_create(&f, parent, name, 0644, 0));
    }
    store_fixture_commit(&f);
    return ino;
}

/* The layout with frames has the records twice, two labels and 4 KiB of padding. */
static void expect_small(const struct buffer *backup)
{
    const size_t limit = store_level(f.store) < LEVEL_EIGHTH ? 500 : 5600;
    cr_expect_lt(backup->size, limit, "%zu bytes", backup->size);
}

static int count_difference(void *count, const struct tree_difference *difference)
{
    (void)difference;
    ++*(uint64_t *)count;
    return 0;
}

/* Returns the number of records visited. */
static uint64_t diff(const struct tree_snapshot *new, uint64_t differences)
{
    static const _Atomic bool never;
    static struct tree_diff d;
    uint64_t count = 0;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(tree_diff_compute(&d, f.reader, &snapshots[FULL], new, &never), 0);
    store_read_end(f.reader);
    cr_assert_eq(tree_diff_list(&d, count_difference, &count), 0);
    tree_diff_deinit(&d);
    cr_assert_eq(count, differences);
    return d.changes.visited;
}

Test(tree_backup, a_change_in_a_large_directory_visits_few_records)
{
    uint64_t last = create_files(dir, 20000);
    cr_expect_gt(back_up(FULL), 20000);
    write_text(last - 1000, 0, "changed");
    cr_expect_lt(diff(NULL, 1), 100);
    cr_expect_lt(back_up(SECOND), 30);
    expect_small(&backups[SECOND]);

    (void)create_files(made(op_mkdir(&f, ROOT, "later", 0755)), 5000);
    cr_expect_lt(diff(&snapshots[SECOND], 1), 100);
}

Test(tree_backup, a_directory_is_scanned_once_for_all_its_changed_files)
{
    enum { FILES = 3000 };
    uint64_t other = made(op_mkdir(&f, ROOT, "other", 0755)), last = create_files(other, FILES);
    store_fixture_begin(&f);
    for (int i = FILES - 1; i >= 0; i--) { /* this order defeats the bisection */
        char name[16];
        snprintf(name, sizeof name, "f%d", i);
        cr_assert_eq(op_rename(&f, other, name, dir, name, 0).error, 0);
    }
    store_fixture_commit(&f);
    (void)back_up(FULL);
    for (uint64_t i = 0; i < 50; i++)
        write_text(last - 50 * i, 0, "changed");
    cr_expect_lt(diff(NULL, 50), UINT64_C(2) * FILES);
}

Test(tree_backup, a_change_in_a_large_file_sends_one_chunk)
{
    enum { CHUNKS = 20000 };
    store_fixture_begin(&f);
    for (uint64_t i = 0; i < CHUNKS; i++)
        write_text(file, i * CHUNK_SIZE, "data");
    store_fixture_commit(&f);
    (void)back_up(FULL);
    write_text(file, 7777 * CHUNK_SIZE, "DATA");
    cr_expect_lt(back_up(SECOND), 4400); /* the sum is given up at its limit */
    expect_small(&backups[SECOND]);
    cr_expect_lt(diff(&snapshots[SECOND], 1), 30);
}

Test(tree_backup, a_hole_whose_chunks_are_not_freed_yet_is_restored)
{
    enum { CHUNKS = 8 * SLOT_DELETIONS_MAX };
    struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    store_fixture_begin(&f);
    for (uint64_t i = 0; i <= CHUNKS; i++)
        write_text(file, i * CHUNK_SIZE, "data");
    store_fixture_commit(&f);
    (void)back_up(FULL);
    const uint32_t mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    cr_assert_eq(op_fallocate(&f, file, 0, (uint64_t)CHUNKS * CHUNK_SIZE, mode).error, 0);
    cr_assert(store_fixture_has_garbage(&f));
    (void)back_up(SECOND);
    store_fixture_init_blank(&to);
    cr_expect_eq(tree_backup_unpack(backups, 2, &to, error), 0, "%s", error);
    cr_expect_eq(store_fixture_attr(&to, file).blocks, 8);
    store_fixture_deinit(&to);
}

Test(tree_backup, reads_and_claims_are_no_differences)
{
    (void)back_up(FULL);
    const struct fs_attr before = store_fixture_attr(&f, file);
    const uint64_t read[] = {htole64(file), htole64(before.mtime_ns)};
    const struct fs_command c = {.op = FS_READ, .inos = (const uint8_t *)read, .ino_count = 2};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
    cr_assert_neq(store_fixture_attr(&f, file).atime_ns, before.atime_ns);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    (void)diff(NULL, 0);
}

Test(tree_backup, the_deletion_of_either_snapshot_ends_a_backup)
{
    for (int i = 0; i < BACKUPS; i++)
        (void)back_up(i);
    for (int side = TREE_NEW; side >= TREE_OLD; side--) {
        struct tree_export *e = tree_backup_begin(&f, &snapshots[FULL], &snapshots[SECOND + side]);
        cr_assert_eq(tree_backup_step(&f, e, &backups[FULL]), 0);
        tree_backup_delete(&f, side == TREE_NEW ? "c" : "a");
        cr_expect_eq(tree_backup_step(&f, e, &backups[FULL]), -EIDRM);
        cr_expect_eq(e->changes.deleted, (enum tree_side)side);
    }
}

Test(tree_backup, changes_are_found_in_any_order_of_data_ids)
{
    static const uint8_t data[WRITE_SIZE_MAX];
    struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    uint64_t later = made(op_create(&f, dir, "later", 0644, 0));
    for (uint64_t i = 0; i < 8; i++)
        cr_assert_eq(op_write(&f, file, i * sizeof data, data, sizeof data, 0).error, 0);
    cr_assert_eq(op_truncate(&f, file, 0).error, 0); /* it gets a data ID above that of `later` */
    (void)back_up(FULL);
    write_text(file, 0, "one");
    write_text(later, 0, "two");
    (void)back_up(SECOND);
    store_fixture_init_blank(&to);
    cr_expect_eq(tree_backup_unpack(backups, 2, &to, error), 0, "%s", error);
    store_fixture_deinit(&to);
}

/* ---- wrong chains ---- */

static void make_chain(void)
{
    write_text(file, 0, "first");
    write_text(file, CHUNK_SIZE, "end");
    (void)back_up(FULL);
    write_text(file, 0, "other");
    cr_assert_eq(op_rename(&f, dir, "file", dir, "renamed", 0).error, 0);
    (void)back_up(SECOND);
    write_text(file, CHUNK_SIZE, "END");
    (void)made(op_create(&f, dir, "new", 0644, 0));
    (void)back_up(THIRD);
}

/* @start is the index of the file at fault, and the beginning of the message. */
static void expect_refusal(const struct buffer *chain, size_t count, const char *start,
                           const char *words)
{
    struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    store_fixture_init_blank(&to);
    cr_expect_eq(tree_backup_unpack(chain, count, &to, error), -EBADMSG, "%s", words);
    cr_expect(strncmp(error, start, strlen(start)) == 0 && strstr(error, words), "%s", error);
    store_fixture_deinit(&to);
}

#define CHAIN(...)                                                                                 \
    (struct buffer[]){__VA_ARGS__}, sizeof((struct buffer[]){__VA_ARGS__}) / sizeof(struct buffer)

/* Appends the records of the backup @i, as it was before any forgery. */
static void get_records(int i, struct buffer *records)
{
    tree_backup_records(&f, tree_backup_begin(&f, i ? &snapshots[i - 1] : NULL, &snapshots[i]),
                        records);
}

/* Gives the backup @i the records of @from, without the last @cut bytes before TREE_END. */
static void forge(int i, int from, size_t cut)
{
    struct buffer records = {0};
    get_records(from, &records);
    records.size -= cut;
    records.bytes[records.size - 1] = TREE_END;
    tree_backup_forge(&headers[i], records.bytes, records.size, &backups[i]);
    buffer_deinit(&records);
}

Test(tree_backup, real_and_forged_backups_have_the_layout_of_their_level)
{
    const bool has_frames = store_level(f.store) >= LEVEL_EIGHTH;
    struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    make_chain();
    forge(SECOND, SECOND, 0);
    for (int i = 0; i < BACKUPS; i++)
        cr_expect_eq(tree_backup_has_frames(&backups[i]), has_frames, "backup %d", i);
    store_fixture_init_blank(&to);
    cr_expect_eq(tree_backup_unpack(backups, BACKUPS, &to, error), 0, "%s", error);
    store_fixture_deinit(&to);
}

Test(tree_backup, a_chain_in_the_wrong_order_is_refused)
{
    make_chain();
    const struct buffer *b = backups;
    expect_refusal(CHAIN(b[SECOND]), "0: it has only the changes", "full backup first");
    expect_refusal(CHAIN(b[FULL], b[THIRD]), "1: it has the changes since", "missing backups");
    expect_refusal(CHAIN(b[FULL], b[SECOND], b[SECOND]), "2: its snapshot", "not newer");
    expect_refusal(CHAIN(b[FULL], b[FULL]), "1: it is a full backup", "begin the chain");
    headers[THIRD].base = headers[FULL].snapshot;
    forge(THIRD, THIRD, 0);
    expect_refusal(CHAIN(b[FULL], b[SECOND], b[THIRD]), "2: it has the changes", "directly follow");
}

Test(tree_backup, a_backup_of_another_history_is_refused)
{
    make_chain();
    headers[THIRD].base.time_ns++;
    forge(THIRD, THIRD, 0);
    expect_refusal(backups, 3, "2: its base", "diverged");
    headers[SECOND].cluster_id++;
    forge(SECOND, SECOND, 0);
    expect_refusal(backups, 2, "1: it is from cluster", "new full backup");
}

/* Returns the next offset to damage. The steps are long in the padding, and short at the end. */
static size_t next_offset(const struct buffer *b, size_t offset)
{
    static const uint8_t padding[512];
    const size_t left = b->size - offset;
    if (left > sizeof padding && memcmp(b->bytes + offset, padding, sizeof padding) == 0)
        return offset + sizeof padding;
    return offset + (left > 40 ? 13 : 4);
}

Test(tree_backup, a_changed_byte_or_a_truncation_is_refused)
{
    make_chain();
    struct buffer *b = &backups[SECOND];
    const size_t size = b->size;
    for (size_t i = 0; i < size; i = next_offset(b, i)) {
        b->bytes[i] ^= 4;
        expect_refusal(backups, 2, "1: ", "; ");
        b->bytes[i] ^= 4;
        b->size = i;
        expect_refusal(backups, 2, "1: ", i < TREE_MAGIC_SIZE ? "not a snapshot" : "truncated");
        b->size = size;
    }
    b->size = TREE_HEADER_SIZE; /* between two blocks */
    expect_refusal(backups, 2, "1: ", "truncated");
}

/* The second backup is left out, but the third claims to follow the first. */
static void skip_second(void)
{
    headers[SECOND].snapshot = headers[THIRD].snapshot;
    headers[SECOND].next_ino = headers[THIRD].next_ino;
    forge(SECOND, THIRD, 0);
}

Test(tree_backup, a_backup_that_misses_a_chunk_is_refused)
{
    write_text(file, 0, "first");
    (void)back_up(FULL);
    write_text(file, 0, "other");
    (void)back_up(SECOND);
    write_text(file, CHUNK_SIZE, "more");
    (void)back_up(THIRD);
    skip_second();
    expect_refusal(backups, 2, "1: the backup is faulty", "wrong checksum");
}

Test(tree_backup, a_backup_that_misses_a_rename_is_refused)
{
    make_chain();
    skip_second();
    expect_refusal(backups, 2, "1: the backup is faulty", "wrong checksum (near inode 2)");
}

Test(tree_backup, a_backup_that_misses_a_removed_file_is_refused)
{
    (void)back_up(FULL);
    cr_assert_eq(op_unlink(&f, dir, "file").error, 0);
    (void)back_up(SECOND);
    forge(SECOND, SECOND, 1 + 8); /* TREE_INODE_GONE */
    expect_refusal(backups, 2, "1: the backup is faulty", "link counts");
}

Test(tree_backup, a_name_that_leaves_its_directory_is_refused)
{
    static const char *const names[] = {"../x", "/etc", "a\0bc"};
    (void)back_up(FULL);
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        struct buffer records = {0};
        get_records(FULL, &records);
        memcpy(memmem(records.bytes, records.size, "file", 4), names[i], 4);
        tree_backup_forge(&headers[FULL], records.bytes, records.size, &backups[SECOND]);
        expect_refusal(&backups[SECOND], 1, "0: the backup is faulty", "malformed");
        buffer_deinit(&records);
    }
}

/* ---- corruption ---- */

/* Returns the result of a backup of @new since the snapshot FULL. */
static int export_result(const struct tree_snapshot *new)
{
    struct tree_export *e = tree_backup_begin(&f, &snapshots[FULL], new);
    size_t size;
    int rc = 0;
    while (rc == 0 && e->phase != EXPORT_DONE)
        rc = tree_export_next(e, f.reader, &size);
    return rc;
}

/* In both tests, the key becomes smaller, so a search for it ends at the next record. */
Test(tree_backup, a_corrupt_index_key_does_not_hide_a_change)
{
    struct history_key k;
    uint8_t key[8];
    uint64_t last = create_files(dir, 20);
    (void)back_up(FULL);
    made(op_chmod(&f, file, 0600));
    write_text(last, 0, "changed");
    snapshots[SECOND] = tree_backup_snapshot(&f, "b");
    record_key_u64(key, last);
    (void)past_index_key(&k, DB_INODES, record_val(key, sizeof key),
                         tree_snapshot_slot(&snapshots[FULL]));
    cr_assert_eq(export_result(&snapshots[SECOND]), 0);
    store_fixture_flip(&f, k.bytes, k.size, 0); /* to the kind 0x04 */
    cr_expect_eq(export_result(&snapshots[SECOND]), -EBADMSG);
}

Test(tree_backup, a_corrupt_name_does_not_hide_an_entry)
{
    (void)back_up(FULL);
    uint64_t added = made(op_mkdir(&f, ROOT, "added", 0755));
    made(op_create(&f, added, "first", 0644, 0));
    made(op_create(&f, added, "second", 0644, 0));
    snapshots[SECOND] = tree_backup_snapshot(&f, "b");
    uint8_t key[] = "########second";
    record_key_u64(key, added);
    cr_assert_eq(export_result(&snapshots[SECOND]), 0);
    store_fixture_flip(&f, key, sizeof key - 1, 8); /* to "cecond" */
    cr_expect_eq(export_result(&snapshots[SECOND]), -EBADMSG);
}
