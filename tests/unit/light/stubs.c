/* Stubs and the light digest. The stores `light` and `second` apply each slot of `full`. The random
 * histories are in tests/model (tests/support/model/light_twin.h). */
#include <criterion/criterion.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/disk.h"
#include "base/prng.h"
#include "base/text/advice.h"
#include "fs/store/light_digest.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/maintenance/repair.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/snapshot_diff/tree_diff.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/fetched_span.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_diff.h"
#include "tests/support/store_ops.h"

enum { LARGE_CHUNKS = 16, SMALL_SIZE = 0x123 };

static const _Atomic bool never;
static const struct damaged meta = {DB_META, sizeof META_KEY - 1, META_KEY};
static struct store_fixture full, second, light;
static struct store_diff transfer;
static bool is_second_down;
static uint64_t large, small, symbolic_link, copied; /* in the order of their chunks */
static uint8_t noise[(LARGE_CHUNKS + 1) * CHUNK_SIZE];
static uint8_t value[CHUNK_HEAD_SIZE + CHUNK_SIZE];

static void follow(void *context, uint64_t slot, const struct command *command)
{
    (void)context, (void)slot;
    (void)store_fixture_apply_bytes(&light, command);
    if (!is_second_down)
        (void)store_fixture_apply_bytes(&second, command);
}

/* Each write has different bytes. */
static void write_at(uint64_t ino, uint64_t offset, size_t size)
{
    cr_assert_eq(op_write(&full, ino, offset, noise + full.slot, size, 0).error, 0);
}

static void copy_chunk(void)
{
    const struct fs_command copy = {.op = FS_COPY,
                                    .ino = copied,
                                    .from_ino = large,
                                    .from_offset = CHUNK_SIZE,
                                    .size = CHUNK_SIZE};
    cr_assert_eq(store_fixture_apply(&full, &copy).error, 0);
}

/* The files are older than the light digest, so that the scan has work to do. */
static void create_files(void)
{
    struct prng prng = {1};
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (uint8_t)prng_next(&prng);
    store_fixture_init_at(&full, 1, LEVEL_FIRST);
    store_fixture_init_at(&second, 1, LEVEL_FIRST);
    store_fixture_init_at_with(&light, 1, LEVEL_FIRST, STORE_LIGHT);
    full.on_applied = follow;
    store_fixture_raise(&full, LEVEL_FOURTEENTH - 1);
    large = made(op_create(&full, FS_ROOT_INO, "large", 0666, 0));
    small = made(op_create(&full, FS_ROOT_INO, "small", 0666, 0));
    symbolic_link = made(op_symlink(&full, FS_ROOT_INO, "link", "target"));
    copied = made(op_create(&full, FS_ROOT_INO, "copied", 0666, 0));
    write_at(large, 0, LARGE_CHUNKS * CHUNK_SIZE);
    copy_chunk();
    write_at(small, 0, SMALL_SIZE);
    store_diff_build_sums(&full);
    store_diff_build_sums(&second);
}

static void raise_level(void)
{
    store_fixture_raise(&full, test_level(LEVEL_FOURTEENTH));
}

/* No scan has begun. */
static void setup(void)
{
    create_files();
    raise_level();
}

static void teardown(void)
{
    store_fixture_deinit(&full);
    store_fixture_deinit(&second);
    store_fixture_deinit(&light);
}

/* The data ID of these files is their inode number. */
static struct damaged first_chunk(uint64_t ino)
{
    struct damaged record = {.db = DB_CHUNKS, .key_size = CHUNK_KEY_SIZE};
    record_key_u64(record.key, ino);
    return record;
}

/* Copies a record to `value`, and returns its size. */
static size_t load(struct store_fixture *f, struct damaged record)
{
    MDB_val key = record_val(record.key, record.key_size), found;
    ASSERT(store_read_begin(f->reader) == 0);
    ASSERT(record_get(f->store, f->reader->txn, record.db, key, &found) == 0);
    memcpy(value, found.mv_data, found.mv_size);
    store_read_end(f->reader);
    return found.mv_size;
}

/* Also completes the scan of the full store @f. */
static void expect_agreement(struct store_fixture *f)
{
    cr_expect_not(store_fixture_has_damage(f) || store_fixture_has_damage(&light));
    cr_expect_eq(store_fixture_problems(f), 0);
    cr_expect_eq(store_fixture_problems(&light), 0);
    store_diff_build_sums(f);
    cr_expect(same_light_digest(f, &light));
}

/* ---- stored formats ---- */

TestSuite(format, .init = create_files, .fini = teardown);

Test(format, a_stub_has_a_zero_the_size_and_the_slot)
{
    raise_level();
    write_at(small, 0, SMALL_SIZE);
    uint8_t stub[24] = {[14] = 0x01, [15] = 0x23, [23] = (uint8_t)full.slot};
    cr_assert_eq(load(&light, first_chunk(small)), sizeof stub);
    cr_expect_arr_eq(value, stub, sizeof stub);
    cr_expect_eq(chunk_data_size(stub, sizeof stub), SMALL_SIZE);
    record_key_u64(stub + 8, 0);
    cr_expect_not(chunk_is_stub(stub, sizeof stub));
    record_key_u64(stub + 8, CHUNK_SIZE + 1);
    cr_expect_not(chunk_is_stub(stub, sizeof stub));
}

Test(format, a_reference_is_the_same_in_both_kinds_of_store)
{
    uint8_t reference[24];
    raise_level();
    copy_chunk();
    cr_assert_eq(load(&full, first_chunk(copied)), sizeof reference);
    memcpy(reference, value, sizeof reference);
    cr_assert_eq(load(&light, first_chunk(copied)), sizeof reference);
    cr_expect_arr_eq(value, reference, sizeof reference);
    cr_expect_not(chunk_is_stub(reference, sizeof reference));
}

static void expect_encoding(const struct meta *m, const uint8_t *expected, size_t size)
{
    struct meta decoded;
    cr_assert_eq(meta_encode(m, value), size);
    cr_expect_arr_eq(value, expected, size);
    cr_assert_eq(meta_decode(value, size, &decoded), 0);
    cr_expect_arr_eq(&decoded, m, sizeof decoded);
    cr_expect_eq(meta_decode(value, size - 8, &decoded), -EBADMSG);
    cr_expect_eq(meta_decode(value, size + 8, &decoded), -EBADMSG);
}

Test(format, meta_has_a_short_and_a_long_form)
{
    struct meta m = {.applied = 1,
                     .time_ns = 2,
                     .next_ino = 3,
                     .next_cookie = 4,
                     .inodes = 5,
                     .bytes = 6,
                     .orphans = 7,
                     .garbage = 8,
                     .space = 9,
                     .capacity = 10,
                     .sum = {11, 12},
                     .keys = 13};
    uint8_t bytes[145] = {3};
    for (uint8_t field = 1; field <= 18; field++)
        bytes[8 * field - 7] = field;
    expect_encoding(&m, bytes, 105);
    m.light = (struct light_sum){.next = {.data = 15, .index = 16}, .difference = {17, 18}};
    for (bytes[105] = 0; bytes[105] <= 1; bytes[105]++) {
        m.is_light = bytes[105];
        expect_encoding(&m, bytes, 145);
    }
    cr_expect_eq(meta_decode(bytes, 145, &m), -EBADMSG, "there is no third kind of store");
}

Test(format, meta_stays_short_until_the_feature_level_rises)
{
    cr_expect_eq(load(&full, meta), 105);
    store_copy_compact(full.store);
    store_diff_build_sums(&full);
    write_at(small, 0, 1);
    cr_expect_eq(load(&full, meta), 105);
    raise_level();
    store_diff_build_sums(&full);
    cr_expect_eq(load(&full, meta), 145);
    cr_expect(same_digest(store_fixture_digest(&full), store_fixture_digest(&second)));
}

/* ---- the light digest ---- */

TestSuite(digest, .init = setup, .fini = teardown);

Test(digest, is_reported_once_the_scan_is_complete)
{
    const uint64_t zero[2] = {0};
    store_diff_build_sums(&full);
    store_fixture_scan(&second, 3);
    (void)store_fixture_apply(&full, &(struct fs_command){.op = FS_VERIFY, .nonce = 1});
    cr_assert(full.change_count == 1 && full.changes[0].kind == FS_DIGEST);
    cr_expect_arr_eq(full.changes[0].light_digest, light.changes[0].digest, sizeof zero);
    cr_expect_arr_eq(light.changes[0].light_digest, light.changes[0].digest, sizeof zero);
    cr_expect_arr_neq(full.changes[0].digest, light.changes[0].digest, sizeof zero);
    cr_expect_arr_eq(second.changes[0].light_digest, zero, sizeof zero);
}

/* Returns the number of chunks of `large` that are scanned after the step. */
static uint64_t step_until(uint64_t deadline_ns)
{
    store_fixture_begin(&full);
    cr_assert_eq(light_digest_step(full.store, deadline_ns), 0);
    store_fixture_commit(&full);
    return full.store->meta.light.next.index;
}

Test(digest, a_step_ends_at_its_deadline_or_its_chunk_limit)
{
    store_fixture_begin(&full); /* the other stores do not follow a batch */
    for (uint64_t i = LARGE_CHUNKS; i < LIGHT_SCAN_STEP + 2 * LIGHT_SCAN_PIECE; i++)
        write_at(large, i * CHUNK_SIZE, 1);
    store_fixture_commit(&full);
    store_fixture_scan(&full, 2); /* the shared chunk, and the first chunk of `large` */
    cr_assert(full.store->meta.light.next.data == large && full.store->meta.light.next.index == 1);
    cr_expect_eq(step_until(0), 1 + LIGHT_SCAN_PIECE);
    cr_expect_eq(step_until(UINT64_MAX), 1 + LIGHT_SCAN_PIECE + LIGHT_SCAN_STEP);
    step_until(UINT64_MAX);
    cr_expect(store_fixture_is_scanned(&full));
}

Test(digest, follows_changes_on_both_sides_of_the_scan)
{
    while (!store_fixture_is_scanned(&full)) {
        store_fixture_scan(&full, 3);
        write_at(large, 0, LARGE_CHUNKS * CHUNK_SIZE);
    }
    cr_assert_eq(op_truncate(&full, large, 10).error, 0);
    expect_agreement(&full);
}

/* Also after a return to the last checkpoint. */
static void expect_sum(struct store_fixture *f, struct light_sum sum)
{
    cr_expect_arr_eq(&f->store->meta.light, &sum, sizeof sum);
    store_fixture_reopen(f);
    cr_expect_arr_eq(&f->store->meta.light, &sum, sizeof sum);
}

Test(digest, continues_from_the_checkpoint_after_a_restart)
{
    store_fixture_scan(&full, 3);
    const struct light_sum saved = full.store->meta.light;
    store_fixture_checkpoint(&full);
    store_fixture_scan(&full, 3);
    store_fixture_reopen(&full);
    cr_expect_arr_eq(&full.store->meta.light, &saved, sizeof saved);
    expect_agreement(&full);
}

Test(digest, survives_the_compaction_of_both_kinds_of_store)
{
    store_fixture_scan(&full, 3);
    const struct light_sum before = full.store->meta.light;
    store_copy_compact(full.store);
    expect_sum(&full, before);
    store_copy_compact(light.store);
    write_at(large, 1, 4 * CHUNK_SIZE);
    expect_agreement(&full);
}

static void falsify_sum(void)
{
    store_diff_build_sums(&full);
    store_fixture_begin(&full);
    full.store->meta.light.difference[1]++;
    store_fixture_commit(&full);
}

Test(digest, fsck_reports_a_wrong_sum_and_compaction_rebuilds_it)
{
    falsify_sum();
    cr_expect_eq(store_fixture_problems(&full), 1);
    store_copy_compact(full.store);
    expect_sum(&full, (struct light_sum){.next = {0, 0}});
    expect_agreement(&full);
}

static void expect_state(void *context, const char *sentence)
{
    (void)context;
    cr_expect_not_null(strstr(sentence, "paxfs compact --state /s"), "%s", sentence);
}

Test(digest, fsck_advises_compaction_of_the_checked_filesystem)
{
    struct store_fsck fsck = {.say = expect_state};
    falsify_sum();
    store_fixture_checkpoint(&full);
    advice_set_state("/s");
    cr_expect_eq(store_fsck(full.dir, &fsck), 0);
    cr_expect_eq(fsck.problems, 1);
    store_fixture_reopen(&full);
    store_copy_compact(full.store);
}

/* Leaves `second` behind, after changes, removals and additions of chunks. */
static void change_without_second(void)
{
    is_second_down = true;
    write_at(large, 5, 10);
    write_at(large, 8 * CHUNK_SIZE, 10);
    write_at(small, 2 * CHUNK_SIZE, 10);
    cr_assert_eq(op_truncate(&full, large, (LARGE_CHUNKS - 2) * CHUNK_SIZE).error, 0);
}

Test(digest, comes_with_a_full_transfer)
{
    store_diff_build_sums(&full);
    change_without_second();
    store_fixture_install(&second, &full);
    expect_sum(&second, full.store->meta.light);
    expect_agreement(&second);
}

Test(digest, is_rebuilt_after_a_full_transfer_of_a_wrong_sum)
{
    store_diff_build_sums(&second);
    change_without_second();
    falsify_sum();
    store_fixture_install(&second, &full);
    expect_sum(&second, (struct light_sum){.next = {0, 0}});
    expect_agreement(&second);
}

/* The counts are the chunks that each store has scanned. The transfer does not add to them. */
static int patch_second(uint64_t donor_count, uint64_t receiver_count,
                        int (*hook)(const char *step, const char *path))
{
    const struct diff_edges no_wait = {0};
    bool is_final;
    store_fixture_scan(&full, donor_count);
    store_fixture_scan(&second, receiver_count);
    const struct chunk_position next = second.store->meta.light.next;
    change_without_second();
    cr_assert_eq(diff_donor_open(full.store, &no_wait, &transfer.donor), 0);
    cr_assert_eq(diff_begin(second.store, 1, &no_wait, &transfer.diff), 0);
    cr_assert_eq(store_diff_fetch(&transfer, UINT32_MAX), 0);
    disk_hook = hook;
    int rc = diff_install(transfer.diff, NULL, NULL, &is_final);
    disk_hook = NULL;
    store_diff_end(&transfer);
    cr_expect_arr_eq(&second.store->meta.light.next, &next, sizeof next);
    return rc;
}

Test(digest, follows_a_patch_from_a_donor_that_has_scanned_less)
{
    cr_assert_eq(patch_second(3, UINT64_MAX, NULL), 0);
    expect_agreement(&second);
}

Test(digest, follows_a_patch_from_a_donor_with_a_complete_but_wrong_sum)
{
    falsify_sum();
    cr_assert_eq(patch_second(0, 5, NULL), 0);
    expect_agreement(&second);
}

static int fail_checkpoint(const char *step, const char *path)
{
    (void)path;
    return strcmp(step, "write") == 0 && second.store->meta.applied == full.slot ? -ENOSPC : 0;
}

Test(digest, is_rolled_back_with_a_patch)
{
    store_fixture_scan(&second, 5);
    const struct light_sum before = second.store->meta.light;
    cr_assert_eq(patch_second(12, 0, fail_checkpoint), -ENOSPC);
    cr_expect_arr_eq(&second.store->meta.light, &before, sizeof before);
    cr_expect_eq(store_fixture_problems(&second), 0);
    cr_assert_eq(patch_second(0, 0, NULL), 0);
    expect_agreement(&second);
}

/* ---- corruption ---- */

TestSuite(repair, .init = setup, .fini = teardown);

/* Changes a bit near @offset in the record of the first chunk of @ino. */
static void corrupt(struct store_fixture *f, uint64_t ino, size_t offset)
{
    (void)load(f, first_chunk(ino));
    store_fixture_flip(f, value + offset, CHUNK_HEAD_SIZE, 15);
}

static int repair_from_second(struct store_fixture *f)
{
    struct damaged record;
    cr_assert(store_fixture_find_damaged(f, &record));
    return store_repair(f->store, &record, value, load(&second, record));
}

static void expect_repair(struct store_fixture *f, uint64_t ino, size_t offset)
{
    store_diff_build_sums(&full);
    corrupt(f, ino, offset);
    cr_assert_eq(store_fixture_scrub(f), 1);
    cr_assert_eq(repair_from_second(f), 0);
    expect_agreement(&full);
}

Test(repair, of_a_body_keeps_the_light_digest)
{
    expect_repair(&full, large, 10000);
}

Test(repair, of_a_small_chunk_keeps_the_light_digest)
{
    expect_repair(&full, small, 0);
}

Test(repair, lets_a_scan_continue_that_has_stopped_at_the_corrupt_record)
{
    static_assert(LARGE_CHUNKS + 2 <= LIGHT_SCAN_PIECE, "even a slow step must reach `small`");
    corrupt(&full, small, 0);
    cr_assert_eq(store_update_sums(full.store), 1);
    cr_assert_eq(store_update_sums(full.store), 0);
    cr_expect_not(store_fixture_is_scanned(&full));
    cr_assert_eq(repair_from_second(&full), 0);
    expect_agreement(&full);
}

Test(repair, of_meta_keeps_the_local_fields)
{
    struct store_fixture *const both[] = {&full, &light};
    store_fixture_scan(&full, 3);
    store_fixture_scan(&second, 5);
    for (size_t i = 0; i < ARRAY_COUNT(both); i++) {
        uint8_t before[META_SIZE_LOCAL];
        cr_assert_eq(load(both[i], meta), sizeof before);
        memcpy(before, value, sizeof before);
        store_fixture_flip(both[i], before, sizeof before, META_SIZE);
        cr_assert_eq(store_fixture_scrub(both[i]), 1);
        cr_assert_eq(repair_from_second(both[i]), 0);
        cr_assert_eq(load(both[i], meta), sizeof before);
        cr_expect_arr_eq(value, before, sizeof before);
    }
    expect_agreement(&full);
}

Test(repair, makes_a_stub_from_the_record_of_a_full_store)
{
    expect_repair(&light, small, 0);
}

Test(repair, makes_no_stub_from_corrupt_data_or_another_version)
{
    const struct damaged record = first_chunk(small);
    corrupt(&light, small, 0);
    cr_assert_eq(store_fixture_scrub(&light), 1);
    const size_t size = load(&full, record);
    value[size - 1] ^= 1;
    cr_expect_eq(store_repair(light.store, &record, value, size), -ESTALE);
    full.on_applied = NULL;
    write_at(small, 0, SMALL_SIZE);
    cr_expect_eq(store_repair(light.store, &record, value, load(&full, record)), -ESTALE);
    cr_expect_gt(store_fixture_problems(&light), 0);
}

Test(repair, puts_no_stub_into_a_full_store)
{
    const struct damaged record = first_chunk(small);
    corrupt(&full, small, 0);
    cr_expect_eq(store_repair(full.store, &record, value, load(&light, record)), -ESTALE);
}

static int64_t read_start(struct store_reader *r, uint64_t ino)
{
    struct iovec iov[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    const char *target;
    size_t size;
    return ino == symbolic_link ? store_readlink(r, ino, &target, &size)
                                : store_read(r, ino, 0, 10, iov, &count, NULL);
}

static void expect_read_error(struct store_fixture *f, uint64_t ino, int error)
{
    cr_assert_eq(store_read_begin(f->reader), 0);
    cr_expect_eq(read_start(f->reader, ino), error);
    store_read_end(f->reader);
    store_fixture_fail_repairs(f);
    cr_expect_eq(fetched_span_read(f, (struct chunk_span){.ino = ino, .count = 1}).error, error);
}

Test(repair, a_stub_in_a_full_store_is_corruption)
{
    for (uint64_t ino = small; ino <= symbolic_link; ino++) {
        const struct damaged record = first_chunk(ino);
        const MDB_val key = record_val(record.key, record.key_size);
        const MDB_val stub = record_val(value, load(&light, record));
        store_fixture_begin(&full);
        cr_assert_eq(record_put(full.store, DB_CHUNKS, key, stub), 0);
        store_fixture_commit(&full);
        expect_read_error(&full, ino, -EBADMSG);
        cr_expect(store_fixture_has_damage(&full));
    }
    cr_expect_eq(store_fixture_scrub(&full), 2);
    cr_expect_geq(store_fixture_problems(&full), 4, "fsck must also find both");
}

/* ---- a light store is no copy of the files ---- */

TestSuite(no_copy, .init = setup, .fini = teardown);

static void expect_open_error(struct store_fixture *f, unsigned flags, const char *cause)
{
    char error[256];
    store_fixture_checkpoint(f);
    store_reader_free(f->reader);
    store_close(f->store);
    cr_assert_eq(store_open_with(f->dir, flags, &f->store, error, sizeof error), -EREMOTE);
    cr_expect(strstr(error, cause), "%s", error);
    cr_assert_eq(store_open_with(f->dir, f->flags, &f->store, error, sizeof error), 0);
    cr_assert_eq(store_reader_new(f->store, &f->reader), 0);
}

Test(no_copy, a_store_opens_only_as_its_own_kind)
{
    expect_open_error(&light, 0, "belongs to a light member");
    expect_open_error(&light, STORE_UNCHECKED, "belongs to a light member");
    expect_open_error(&full, STORE_LIGHT, "belongs to a full member");
    expect_agreement(&full);
}

static void expect_import_error(struct store_fixture *from, unsigned flags)
{
    struct store_fixture to;
    struct store_copy copy = store_copy_of(from->store);
    store_fixture_init_with(&to, flags);
    cr_expect_eq(store_copy_install(&copy, to.store), -EREMOTE);
    cr_expect(store_applied(to.store) == 0 && !store_fixture_has_damage(&to));
    store_fixture_deinit(&to);
    store_copy_free(&copy);
}

Test(no_copy, a_store_imports_only_its_own_kind)
{
    expect_import_error(&light, 0);
    expect_import_error(&full, STORE_LIGHT);
}

Test(no_copy, it_has_no_part_in_incremental_transfers)
{
    cr_expect_eq(diff_donor_open(light.store, &(struct diff_edges){0}, &transfer.donor), -EREMOTE);
    cr_expect(diff_is_possible(full.store) && !diff_is_possible(light.store));
    change_without_second();
    light.store->is_light = false; /* a donor that lacks the check */
    cr_assert_eq(diff_donor_open(light.store, &(struct diff_edges){0}, &transfer.donor), 0);
    cr_assert_eq(diff_begin(second.store, 1, &(struct diff_edges){0}, &transfer.diff), 0);
    cr_expect_eq(store_diff_fetch(&transfer, 1), -EPROTO);
    store_diff_end(&transfer);
}

Test(no_copy, it_serves_no_records_and_no_bytes)
{
    const struct tree_snapshot snapshot = tree_backup_snapshot(&full, "s");
    write_at(large, 0, 10);
    for (uint64_t ino = large; ino <= copied; ino++) {
        const struct damaged record = first_chunk(ino);
        struct tree_snapshot_view view;
        expect_read_error(&light, ino, -EREMOTE);
        cr_assert_eq(store_read_begin(light.reader), 0);
        cr_expect_eq(store_record(light.reader, &record, value, sizeof value), -EREMOTE);
        cr_expect_eq(read_start(store_snapshot_view(light.reader, &snapshot, &view), ino),
                     -EREMOTE);
        store_read_end(light.reader);
    }
    cr_expect_not(store_fixture_has_damage(&light));
}

static int back_up(const struct tree_snapshot *base, const struct tree_snapshot *snapshot)
{
    struct tree_export *e = tree_backup_begin(&light, base, snapshot);
    int rc = 0;
    for (size_t size; rc == 0 && e->phase != EXPORT_DONE;)
        rc = tree_export_next(e, light.reader, &size);
    return rc;
}

/* The two snapshots differ only in file data. */
Test(no_copy, backups_and_snapshot_diffs_fail)
{
    static struct tree_diff diff;
    struct view view;
    const struct fs_command reset = {.op = FS_SETATTR,
                                     .ino = small,
                                     .set = FS_SET_MTIME,
                                     .mtime_ns = store_fixture_attr(&full, small).mtime_ns};
    const struct tree_snapshot old = tree_backup_snapshot(&full, "old");
    write_at(small, 0, SMALL_SIZE);
    cr_assert_eq(store_fixture_apply(&full, &reset).error, 0);
    const struct tree_snapshot later = tree_backup_snapshot(&full, "later");
    cr_expect_eq(audit_before_export(light.store, &never, &view), -EREMOTE);
    cr_expect_eq(back_up(NULL, &old), -EREMOTE);
    cr_expect_eq(back_up(&old, &later), -EREMOTE);
    cr_assert_eq(store_read_begin(light.reader), 0);
    cr_expect_eq(tree_diff_compute(&diff, light.reader, &old, &later, &never), -EREMOTE);
    store_read_end(light.reader);
    tree_diff_deinit(&diff);
    cr_expect_not(store_fixture_has_damage(&light));
}

/* No daemon writes such a backup. */
Test(no_copy, a_dump_of_stubs_gives_no_files)
{
    struct buffer dump = {0};
    struct salvage_losses losses = {0};
    struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    backup_file_of_store(&light, &dump);
    store_fixture_init_blank(&to);
    cr_expect_eq(backup_files_read(&dump, 1, true, &to, error), -EREMOTE);
    cr_expect_eq(backup_files_salvage(&dump, 1, &to, &losses), -EREMOTE);

    /* A truncated backup is salvaged file by file. */
    const uint8_t *end = memmem(dump.bytes, dump.size, value, load(&light, first_chunk(copied)));
    ASSERT(end);
    dump.size = (size_t)(end - dump.bytes);
    cr_assert_eq(backup_files_salvage(&dump, 1, &to, &losses), 0);
    size_t lost = 0;
    for (size_t i = 0; i < losses.count; i++)
        lost += losses.of[i].kind == SALVAGE_LOST_FILE;
    cr_expect_eq(lost, 4);
    for (uint64_t ino = large; ino <= copied; ino++)
        cr_expect_not(store_fixture_exists(&to, ino));
    salvage_losses_deinit(&losses);
    store_fixture_deinit(&to);
    free(dump.bytes);
}
