/* Snapshots in the hands of fsck, the digest, the scrubber, repair, backups and recovery.
 * tests/model/tree_snapshots.c covers state transfers and compaction. */
#include <criterion/criterion.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/offline/restore.h"
#include "fs/store/inode.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/maintenance/rebase.h"
#include "fs/store/maintenance/repair.h"
#include "fs/store/maintenance/scrub.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/versions.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/model/tree_image.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"

#define ROOT        FS_ROOT_INO
#define OLD_DATA    "old-words-in-the-middle-of-a-chunk"
#define SMALL_VALUE "the-old-value-of-a-small-attribute"
#define LARGE_VALUE "old-words-in-a-large-attribute"

static struct store_fixture f, peer; /* with the same history */
static struct tree_image image;
static uint64_t slot, file, dir, unchanged;
static uint8_t data[3 * CHUNK_SIZE], value[2 * CHUNK_SIZE];
static char said[8192];

static void fill(uint8_t *bytes, size_t size, const char *words)
{
    memset(bytes, 'x', size);
    for (size_t i = 0; words[i]; i++)
        bytes[size / 2 + i] = (uint8_t)words[i];
}

/* The snapshot "old" has versions of every kind; "gone" is deleted, but not swept. */
static void make_history(struct store_fixture *s)
{
    store_fixture_init(s);
    store_fixture_require(s, LEVEL_SIXTH);
    dir = made(op_mkdir(s, ROOT, "dir", 0755));
    file = made(op_create(s, dir, "file", 0644, 0));
    unchanged = made(op_create(s, dir, "unchanged", 0644, 0));
    fill(data, sizeof data, OLD_DATA);
    made(op_write(s, file, 0, data, sizeof data, 0));
    made(op_write(s, unchanged, 0, data, 100, 0));
    made(op_link(s, file, ROOT, "link"));
    made(op_setxattr(s, file, "user.a", SMALL_VALUE, strlen(SMALL_VALUE), 0));
    fill(value, 12000, LARGE_VALUE);
    made(op_setxattr(s, file, "user.b", value, 12000, 0));

    struct fs_command c = {.op = FS_SNAPSHOT, .name = "old", .name_size = 3};
    slot = store_fixture_apply(s, &c).offset;
    tree_image_free(&image);
    cr_assert_eq(store_read_begin(s->reader), 0);
    image = tree_image_take(s->reader);
    store_read_end(s->reader);

    fill(data, sizeof data, "");
    made(op_write(s, file, 0, data, sizeof data, 0));
    made(op_setxattr(s, file, "user.a", "new", 3, 0));
    c = (struct fs_command){.op = FS_SNAPSHOT, .name = "gone", .name_size = 4};
    cr_assert_eq(store_fixture_apply(s, &c).error, 0);
    made(op_removexattr(s, file, "user.b"));
    cr_assert_eq(op_rename(s, dir, "file", ROOT, "moved", 0).error, 0);
    c.op = FS_SNAPSHOT_DELETE;
    cr_assert_eq(store_fixture_apply(s, &c).error, 0);
}

static void setup(void)
{
    make_history(&f);
    make_history(&peer);
}

static void teardown(void)
{
    tree_image_free(&image);
    store_fixture_deinit(&f);
    store_fixture_deinit(&peer);
}

TestSuite(tree_snapshot_integrity, .init = setup, .fini = teardown);

static void expect_intact(struct store_reader *r)
{
    const char *difference = tree_image_compare_snapshot(&image, r, slot);
    cr_expect_null(difference, "%s", difference);
}

/* ---- fsck ---- */

static void collect(void *context, const char *sentence)
{
    (void)context;
    size_t size = strlen(said);
    snprintf(said + size, sizeof said - size, "%s\n", sentence);
}

static uint64_t problems(bool checks_snapshots)
{
    struct store_fsck fsck = {.say = collect, .checks_snapshots = checks_snapshots};
    said[0] = '\0';
    store_fixture_checkpoint(&f);
    cr_assert_eq(store_fsck(f.dir, &fsck), 0);
    store_fixture_reopen(&f); /* fsck changes this process's map of the file */
    return fsck.problems;
}

static void remove_record(enum db db, MDB_val key)
{
    struct record old;
    cr_assert_eq(record_peek(f.store, f.store->txn, db, key, &old), 0);
    cr_assert_eq(record_remove_at(f.store, db, NULL, key, &old), 0);
}

static void put_number(MDB_val key, uint64_t number)
{
    uint8_t bytes[8];
    record_key_u64(bytes, number);
    cr_assert_eq(record_put(f.store, DB_HISTORY, key, record_val(bytes, sizeof bytes)), 0);
}

/* The key of inode or data @id, followed by @size bytes of @rest. */
static MDB_val key_of(uint64_t id, const char *rest, size_t size)
{
    static uint8_t key[64];
    record_key_u64(key, id);
    memcpy(key + 8, rest, size);
    return record_val(key, 8 + size);
}

static void remove_version(enum db db, MDB_val key)
{
    struct history_key k;
    remove_record(DB_HISTORY, past_version_key(&k, db, key, slot));
}

static void lose_version(void)
{
    remove_version(DB_INODES, key_of(file, "", 0));
}

static void lose_index_entry(void)
{
    struct history_key k;
    remove_record(DB_HISTORY, past_index_key(&k, DB_INODES, key_of(file, "", 0), slot));
}

static void change_price(void)
{
    struct history_key k;
    put_number(past_index_key(&k, DB_INODES, key_of(file, "", 0), slot), 1);
}

static void add_unlisted_version(void)
{
    struct history_key k;
    MDB_val key = past_version_key(&k, DB_XATTRS, key_of(file, "user.c", 6), slot + 100);
    cr_assert_eq(record_put(f.store, DB_HISTORY, key, record_val("", 1)), 0);
}

static void lose_saved_chunk(void)
{
    uint8_t key[CHUNK_KEY_SIZE];
    remove_record(DB_CHUNKS, past_saved_chunk_key(key, 2));
}

static void reset_chunk_counter(void)
{
    f.store->snapshots->totals.last_saved_chunk = 1;
}

static void change_tag(void)
{
    f.store->snapshots->newest.tag++;
}

static void miscount_held(void)
{
    f.store->snapshots->newest.held++;
}

static void miscount_total(void)
{
    f.store->snapshots->totals.held++;
    f.store->meta.space++;
}

static void miscount_snapshots(void)
{
    f.store->snapshots->totals.count++;
}

static void lose_reserve(void)
{
    versions_set_reserve(f.store, 1);
}

/* The following faults are changes of live files that save no version. */
static void without_versions(struct fs_command c)
{
    f.store->snapshots->totals.newest = 0;
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
    f.store->snapshots->totals.newest = slot;
}

static void create_unsaved_name(void)
{
    without_versions((struct fs_command){
        .op = FS_CREATE, .parent = dir, .name = "new", .name_size = 3, .mode = 0644});
}

static void remove_unsaved_name(void)
{
    without_versions(
        (struct fs_command){.op = FS_UNLINK, .parent = ROOT, .name = "link", .name_size = 4});
}

static void set_unsaved_xattr(void)
{
    without_versions(
        (struct fs_command){.op = FS_SETXATTR, .ino = file, .name = "user.c", .name_size = 6});
}

static void append_unsaved_chunk(void)
{
    without_versions((struct fs_command){
        .op = FS_WRITE, .ino = file, .offset = sizeof data, .data = data, .data_size = 1});
}

static void remove_unsaved_chunk(void)
{
    made(op_chmod(&f, unchanged, 0600));
    without_versions((struct fs_command){.op = FS_SETATTR, .ino = unchanged, .set = FS_SET_SIZE});
}

Test(tree_snapshot_integrity, fsck_accepts_a_sound_store)
{
    cr_expect_eq(problems(true), 0, "%s", said);
}

Test(tree_snapshot_integrity, fsck_finds_faults_behind_correct_checksums)
{
    static const struct {
        void (*plant)(void);
        bool needs_tree_check;
        const char *message;
    } faults[] = {
        {lose_version, false, "snapshot 'old': the saved version of inode 3 is missing"},
        {lose_index_entry, false, "snapshots: versions: "},
        {change_price, false, "of inode 3 is charged the wrong amount of space"},
        {add_unlisted_version, false, "snapshots: versions: "},
        {lose_saved_chunk, false, "chunk 1 of data 3 has lost its data"},
        {reset_chunk_counter, false, "saved chunk 3 is above the allocation counter"},
        {change_tag, false, "snapshot 'old': its tag 2 does not refer to it"},
        {miscount_held, false, "snapshot 'old': bytes held: "},
        {miscount_total, false, "snapshots: bytes held: "},
        {miscount_snapshots, false, "snapshots: count: 1 found, 2 recorded"},
        {lose_reserve, false, "deleting all files would need"},
        {create_unsaved_name, true, "the listing of directory 2 does not match its names"},
        {remove_unsaved_name, true, "snapshot 'old': inode 3 has 1 names instead of 2"},
        {set_unsaved_xattr, true, "inode 3 has a wrong count or size of extended attributes"},
        {append_unsaved_chunk, true, "inode 3 has data beyond its size"},
        {remove_unsaved_chunk, true, "inode 4 has 0 blocks, but 8 are recorded"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(faults); i++) {
        store_fixture_begin(&f);
        faults[i].plant();
        f.store->snapshots->is_changed = true;
        store_fixture_commit(&f);
        cr_expect_gt(problems(faults[i].needs_tree_check), 0, "%s", faults[i].message);
        cr_expect(strstr(said, faults[i].message), "'%s' is not in: %s", faults[i].message, said);
        store_fixture_deinit(&f);
        make_history(&f);
    }
}

Test(tree_snapshot_integrity, the_digest_covers_versions)
{
    cr_assert(same_digest(store_fixture_digest(&f), store_fixture_digest(&peer)));
    store_fixture_begin(&f);
    lose_version();
    store_fixture_commit(&f);
    cr_expect_not(same_digest(store_fixture_digest(&f), store_fixture_digest(&peer)));
}

/* ---- corruption ---- */

static void expect_found_and_repaired(const char *words, const char *description)
{
    struct scrub scrub = {.db = 0};
    struct store_damage damage;
    struct damaged record;
    store_fixture_flip(&f, words, strlen(words), 3);
    cr_expect_gt(problems(true), 0, "%s", said);
    cr_expect(strstr(said, description), "%s", said);

    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert(store_scrub(f.reader, &scrub, UINT64_MAX / 2));
    store_read_end(f.reader);
    cr_expect_eq(scrub.errors, 1);
    cr_assert(store_damage(f.store, &damage) && store_fixture_find_damaged(&f, &record));
    cr_expect(strstr(damage.first, description), "%s", damage.first);
    cr_expect_str_eq(tree_image_compare_snapshot(&image, f.reader, slot),
                     "a query failed: Bad message");

    cr_assert_eq(store_read_begin(peer.reader), 0);
    int64_t size = store_record(peer.reader, &record, value, sizeof value);
    store_read_end(peer.reader);
    cr_assert_gt(size, 0);
    cr_expect_eq(store_repair(f.store, &record, value, (size_t)size), 0);
    cr_expect_not(store_damage(f.store, &damage));
    expect_intact(f.reader);
    cr_expect(same_digest(store_fixture_digest_recompute(&f), store_fixture_digest(&peer)));
    cr_expect_eq(problems(true), 0, "%s", said);
}

Test(tree_snapshot_integrity, a_corrupt_saved_chunk_is_found_and_repaired)
{
    expect_found_and_repaired(OLD_DATA, "file data that a snapshot keeps (saved chunk 2)");
}

Test(tree_snapshot_integrity, a_corrupt_version_is_found_and_repaired)
{
    expect_found_and_repaired(SMALL_VALUE, "attribute of inode 3 in the snapshot of slot");
}

Test(tree_snapshot_integrity, a_corrupt_large_version_is_found_and_repaired)
{
    expect_found_and_repaired(LARGE_VALUE, "attribute of inode 3 in the snapshot of slot");
}

/* The search for the version then ends just after it. */
Test(tree_snapshot_integrity, a_corrupt_key_does_not_make_a_snapshot_show_later_data)
{
    struct history_key k;
    struct tree_snapshot t;
    struct tree_snapshot_view view;
    const void *found;
    size_t size;
    cr_assert_eq(op_reap(&f, 1000).error, 0);
    (void)past_version_key(&k, DB_XATTRS, key_of(file, "user.a", 6), slot);
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_snapshot_by_slot(f.reader, slot, &t), 0); /* verifies the same leaf */
    store_fixture_flip(&f, k.bytes, k.size, VERSION_HEAD + 8);   /* to "eser.a" */
    struct store_reader *r = store_snapshot_view(f.reader, &t, &view);
    cr_expect_eq(store_getxattr(r, file, "user.a", &found, &size), -EBADMSG);
    store_read_end(f.reader);
}

/* ---- new clusters ---- */

/* The only member @node of the new cluster finishes the sweep and changes a file. */
static void expect_intact_in_use(struct store_fixture *s, uint64_t node)
{
    s->slot = store_applied(s->store);
    expect_intact(s->reader);
    store_fixture_session(s, node, 1);
    made(op_truncate(s, unchanged, 0));
    cr_expect_eq(op_reap(s, 1000).error, 0);
    cr_expect_not(store_fixture_has_garbage(s));
    expect_intact(s->reader);
    cr_expect(store_fixture_is_sound(s));
}

/* This is what `paxfs recover` does to the store. */
Test(tree_snapshot_integrity, recovery_keeps_snapshots)
{
    const struct member alone = {.node = 2, .name = "solo", .address = "127.0.0.1:7600"};
    cr_assert_eq(store_rebase(f.store, &alone), 0);
    store_fixture_reopen(&f);
    expect_intact_in_use(&f, alone.node);
}

Test(tree_snapshot_integrity, a_full_backup_keeps_snapshots)
{
    struct store_fixture new = {.slot = 0};
    struct restored restored;
    char error[512];
    int backup = backup_file_open(&f, (struct backup_header){.cluster_id = 1, .slot = f.slot});
    struct chain chain = {.files = &(struct chain_file){.fd = backup}, .count = 1};
    snprintf(new.dir, sizeof new.dir, "%.50s/new", f.dir);
    int rc = restore_run(&chain, new.dir, "solo", "127.0.0.1:7600", NULL, &restored, error,
                         sizeof error);
    cr_assert_eq(rc, 0, "%s", error);
    close(backup);
    cr_assert_eq(store_open(new.dir, &new.store, error, sizeof error), 0, "%s", error);
    cr_assert_eq(store_reader_new(new.store, &new.reader), 0);
    expect_intact_in_use(&new, restored.config.node_id);
    store_fixture_deinit(&new);
}
