/* Single rules of quotas. tests/model/quotas.c checks them together in random histories. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/store/claims.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/read/quota_query.h"
#include "fs/writebehind/write_buffer.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

#define BLOCK UINT64_C(4096)

static struct store_fixture f;
static uint64_t dir;
static const uint8_t data[MIB];

static uint64_t make_dir(uint64_t parent, const char *name)
{
    return made(op_mkdir(&f, parent, name, 0777));
}

static uint64_t make_file(uint64_t parent, const char *name, size_t size)
{
    uint64_t ino = made(op_create(&f, parent, name, 0666, O_RDWR));
    cr_assert_eq(op_write(&f, ino, 0, data, size, 0).error, 0);
    return ino;
}

static void set_up_with(uint32_t member_count)
{
    store_fixture_init_cluster(&f, member_count);
    store_fixture_require(&f, LEVEL_SIXTH);
    dir = make_dir(FS_ROOT_INO, "dir");
}

static void set_up(void)
{
    set_up_with(1);
}

static void tear_down(void)
{
    store_fixture_deinit(&f);
}

TestSuite(apply_quota, .init = set_up, .fini = tear_down);

static struct fs_outcome set(uint64_t ino, uint64_t bytes, uint64_t inodes)
{
    return store_fixture_apply(&f, &(struct fs_command){.op = FS_QUOTA_SET,
                                                        .ino = ino,
                                                        .flags = FS_QUOTA_BYTES | FS_QUOTA_INODES,
                                                        .size = bytes,
                                                        .offset = inodes});
}

static int remove_quota(uint64_t ino)
{
    return store_fixture_apply(&f, &(struct fs_command){.op = FS_QUOTA_REMOVE, .ino = ino}).error;
}

static void finish_scan(void)
{
    while (store_fixture_apply(&f, &(struct fs_command){.op = FS_QUOTA_SCAN}).error == 0)
        continue;
}

static struct quota quota_of(uint64_t ino)
{
    struct quota q;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_quota(f.reader, ino, &q), 0);
    store_read_end(f.reader);
    return q;
}

static bool has_quota_records(void)
{
    struct quota q;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = quota_next(f.store, f.reader->txn, 0, &q);
    store_read_end(f.reader);
    return rc != -ENOENT;
}

static int append(uint64_t ino, size_t size)
{
    return op_write(&f, ino, 0, data, size, FS_WRITE_APPEND).error;
}

Test(apply_quota, is_no_command_below_its_feature_level)
{
    store_fixture_deinit(&f);
    store_fixture_init_at(&f, 1, LEVEL_FIFTH);
    cr_expect_eq(set(FS_ROOT_INO, 0, 0).error, EINVAL);
    cr_expect(!has_quota_records());
}

Test(apply_quota, only_growth_is_refused)
{
    uint64_t ino = make_file(dir, "file", 2 * BLOCK - 1);
    cr_assert_eq(set(dir, BLOCK, 1).error, 0);
    cr_expect_eq(op_write(&f, ino, 0, data, 2 * BLOCK, 0).error, 0);
    cr_expect_eq(append(ino, 1), EDQUOT);
    cr_expect_eq(op_mkdir(&f, dir, "new", 0777).error, EDQUOT);
    cr_expect_eq(op_link(&f, ino, dir, "link").error, 0);
    cr_expect_eq(op_truncate(&f, ino, MIB).error, 0);
    cr_expect_eq(op_fallocate(&f, ino, 0, MIB, 0).error, EDQUOT);
    cr_expect_eq(op_truncate(&f, ino, 0).error, 0);
    cr_expect_eq(append(ino, BLOCK), 0);
}

Test(apply_quota, holes_of_a_copy_take_no_room)
{
    uint64_t from = make_file(FS_ROOT_INO, "from", 0), to = make_file(dir, "to", 0);
    cr_assert_eq(op_write(&f, from, MIB, data, BLOCK, 0).error, 0);
    struct fs_command copy = {.op = FS_COPY, .ino = to, .from_ino = from, .size = 2 * MIB};
    cr_assert_eq(set(dir, BLOCK - 1, 0).error, 0);
    cr_expect_eq(store_fixture_apply(&f, &copy).error, EDQUOT);
    cr_assert_eq(set(dir, BLOCK, 0).error, 0);
    cr_expect_eq(store_fixture_apply(&f, &copy).error, 0);
}

Test(apply_quota, an_unaligned_copy_stores_the_zeroes_after_data)
{
    uint64_t from = make_file(FS_ROOT_INO, "from", 1), to = make_file(dir, "to", 0);
    cr_assert_eq(op_truncate(&f, from, CHUNK_SIZE).error, 0);
    struct fs_command copy = {.op = FS_COPY, .ino = to, .offset = 1, .from_ino = from, .size = MIB};
    cr_assert_eq(set(dir, CHUNK_SIZE, 0).error, 0);
    cr_expect_eq(store_fixture_apply(&f, &copy).error, EDQUOT);
    cr_assert_eq(set(dir, CHUNK_SIZE + BLOCK, 0).error, 0);
    cr_expect_eq(store_fixture_apply(&f, &copy).error, 0);
    cr_expect_eq(quota_of(dir).used[QUOTA_BYTES], CHUNK_SIZE + BLOCK);
}

Test(apply_quota, every_new_inode_is_checked_in_all_enclosing_quotas)
{
    uint64_t inner = make_dir(dir, "inner");
    (void)make_file(inner, "file", 0);
    cr_assert(!set(inner, MIB, 100).error && !set(dir, 0, 3).error);
    const struct fs_command tmpfile = {.op = FS_TMPFILE, .parent = inner, .mode = 0666};
    cr_expect_eq(store_fixture_apply(&f, &tmpfile).error, EDQUOT);
    cr_expect_eq(op_create(&f, inner, "new", 0666, O_RDWR).error, EDQUOT);
    cr_expect_eq(op_symlink(&f, inner, "new", "target").error, EDQUOT);
    cr_expect_eq(op_rename(&f, inner, "file", inner, "new", RENAME_WHITEOUT).error, EDQUOT);
}

Test(apply_quota, a_snapshot_does_not_count_but_a_copy_from_it_does)
{
    uint64_t ino = make_file(dir, "file", 2 * BLOCK);
    struct fs_outcome snapshot = store_fixture_apply(
        &f, &(struct fs_command){.op = FS_SNAPSHOT, .name = "s", .name_size = 1});
    cr_assert_eq(snapshot.error, 0);
    cr_assert_eq(set(dir, 3 * BLOCK, 0).error, 0);
    cr_assert_eq(op_truncate(&f, ino, 0).error, 0);
    cr_expect_eq(quota_of(dir).used[QUOTA_BYTES], 0);
    struct fs_command copy = {
        .op = FS_SNAPSHOT_COPY, .ino = ino, .from_ino = ino, .size = MIB, .slot = snapshot.offset};
    cr_expect_eq(store_fixture_apply(&f, &copy).error, 0);
    cr_expect_eq(quota_of(dir).used[QUOTA_BYTES], 2 * BLOCK);
    copy.offset = CHUNK_SIZE;
    cr_expect_eq(store_fixture_apply(&f, &copy).error, EDQUOT);
}

Test(apply_quota, a_refusal_says_whether_deleted_files_may_make_room)
{
    uint64_t old = make_file(dir, "old", BLOCK), ino = make_file(dir, "new", 0);
    cr_assert_eq(set(dir, BLOCK, 0).error, 0);
    struct fs_outcome outcome = op_write(&f, ino, 0, data, 1, 0);
    cr_expect(outcome.error == EDQUOT && outcome.from == 0);
    cr_assert_eq(op_unlink(&f, dir, "old").error, 0);
    outcome = op_write(&f, ino, 0, data, 1, 0);
    cr_expect(outcome.error == EDQUOT && outcome.from == 1);
    cr_assert_eq(op_forget(&f, old).error, 0);
    cr_expect_eq(append(ino, 1), 0);
}

Test(apply_quota, a_move_within_a_full_outer_quota_succeeds)
{
    uint64_t a = make_dir(dir, "a"), b = make_dir(dir, "b");
    (void)make_file(a, "file", BLOCK);
    cr_assert(!set(a, 0, 0).error && !set(b, BLOCK, 0).error && !set(dir, BLOCK, 4).error);
    cr_expect_eq(op_rename(&f, a, "file", b, "file", 0).error, 0);
    cr_expect_eq(quota_of(a).used[QUOTA_BYTES], 0);
    cr_expect_eq(quota_of(b).used[QUOTA_BYTES], BLOCK);
    cr_expect_eq(op_rename(&f, dir, "a", b, "a", 0).error, EXDEV);
    cr_expect_eq(op_rename(&f, b, "file", dir, "a", RENAME_EXCHANGE).error, EXDEV);
    cr_expect_eq(op_link(&f, store_fixture_find(&f, "/dir/b/file"), a, "link").error, EXDEV);
    cr_expect_eq(op_rename(&f, dir, "b", dir, "c", 0).error, 0);
}

Test(apply_quota, a_file_without_a_name_is_charged_where_it_gets_one)
{
    uint64_t ino = made(store_fixture_apply(
        &f, &(struct fs_command){.op = FS_TMPFILE, .parent = FS_ROOT_INO, .mode = 0666}));
    cr_assert_eq(append(ino, 2 * BLOCK), 0);
    cr_assert_eq(set(dir, BLOCK, 0).error, 0);
    cr_expect_eq(op_link(&f, ino, dir, "file").error, EDQUOT);
    cr_assert_eq(set(dir, 2 * BLOCK, 0).error, 0);
    cr_expect_eq(op_link(&f, ino, dir, "file").error, 0);
    cr_expect_eq(quota_of(dir).used[QUOTA_BYTES], 2 * BLOCK);
    cr_expect_eq(quota_of(dir).used[QUOTA_UNLINKED], 0);
}

Test(apply_quota, the_record_of_a_removed_quota_goes_with_its_last_inode)
{
    uint64_t ino = make_file(dir, "file", 0);
    cr_assert_eq(set(dir, BLOCK, 0).error, 0);
    cr_assert(!op_unlink(&f, dir, "file").error && !op_rmdir(&f, FS_ROOT_INO, "dir").error);
    cr_expect_eq(append(ino, 2 * BLOCK), 0); /* nobody could lift that limit any more */
    cr_assert_eq(op_forget(&f, dir).error, 0);
    cr_expect(has_quota_records());
    cr_assert_eq(op_forget(&f, ino).error, 0);
    cr_expect(!has_quota_records());
}

Test(apply_quota, files_stay_usable_during_a_scan)
{
    uint64_t early = make_dir(dir, "early"), late = make_dir(dir, "late");
    uint64_t other = make_dir(FS_ROOT_INO, "other"), ino = make_file(late, "file", BLOCK);
    (void)make_file(dir, "last", BLOCK);
    store_fixture_limit(&f, 1);
    cr_assert_eq(set(dir, 0, 1).error, 0); /* visits only "early" */
    cr_expect_eq(set(other, 0, 0).error, EBUSY);
    cr_expect_eq(op_claim(&f, other).error, EAGAIN);
    cr_expect_eq(op_rename(&f, late, "file", other, "file", RENAME_WHITEOUT).error, EXDEV);
    cr_expect_eq(op_link(&f, ino, early, "link").error, 0);
    cr_expect_eq(op_rename(&f, dir, "early", late, "early", 0).error, 0);
    cr_expect_eq(op_rename(&f, dir, "last", early, "link", 0).error, 0);
    (void)make_dir(late, "new"); /* the limit does not apply yet */
    finish_scan();
    cr_expect_eq(quota_of(dir).used[QUOTA_INODES], 6);
    cr_expect_eq(quota_of(dir).used[QUOTA_BYTES], 2 * BLOCK);
    cr_expect_eq(op_claim(&f, other).error, 0);
}

Test(apply_quota, a_scan_does_not_miss_a_file_that_moves_behind_it)
{
    (void)make_file(dir, "visited", 0);
    (void)make_file(dir, "moved", BLOCK);
    store_fixture_limit(&f, 1);
    cr_assert_eq(set(dir, 0, 0).error, 0);
    cr_assert_eq(op_rename(&f, dir, "moved", dir, "visited", 0).error, 0);
    finish_scan();
    cr_expect_eq(quota_of(dir).used[QUOTA_BYTES], BLOCK);
}

Test(apply_quota, removal_cancels_a_scan)
{
    (void)make_dir(make_dir(make_dir(dir, "a"), "b"), "c");
    store_fixture_limit(&f, 1);
    cr_assert_eq(set(dir, 0, 0).error, 0);
    cr_assert_eq(remove_quota(dir), 0);
    cr_expect_eq(remove_quota(dir), ENOENT);
    finish_scan();
    cr_assert_eq(set(dir, 0, 0).error, 0);
    finish_scan();
    cr_expect_eq(quota_of(dir).used[QUOTA_INODES], 4);
}

Test(apply_quota, the_number_of_quotas_is_limited)
{
    store_fixture_begin(&f);
    for (int i = 0; i < QUOTAS_MAX; i++) {
        char name[16];
        snprintf(name, sizeof name, "%d", i);
        cr_assert_eq(set(make_dir(dir, name), 0, 0).error, 0);
    }
    cr_expect_eq(set(dir, 0, 0).error, EOVERFLOW);
    store_fixture_commit(&f);
    cr_assert_eq(remove_quota(store_fixture_find(&f, "/dir/7")), 0);
    cr_expect_eq(set(dir, 0, 0).error, 0);
}

/* ---- write-behind ---- */

static struct host_term *generation_of(uint64_t node)
{
    return claims_find_host(f.store->claims, node);
}

Test(apply_quota, a_new_or_lower_limit_waits_for_all_claims)
{
    uint64_t other = make_dir(FS_ROOT_INO, "other");
    cr_assert_eq(set(dir, MIB, 0).error, 0);
    cr_assert_eq(op_claim(&f, other).error, 0);
    uint64_t number = generation_of(1)->number;
    cr_expect_eq(set(dir, 2 * MIB, 0).error, 0);
    cr_expect_eq(generation_of(1)->wanted, 0);
    struct fs_outcome outcome = set(dir, MIB, 0);
    cr_assert(outcome.error == ERESTART && outcome.from == number && generation_of(1)->wanted);
    cr_expect_eq(set(dir, 2 * MIB, 9).error, ERESTART);
    cr_expect_eq(set(other, 0, 0).error, ERESTART);
    cr_assert_eq(op_yield(&f, number, 1).error, 0);
    cr_expect_eq(op_claim(&f, other).error, EAGAIN);
    cr_expect_eq(set(dir, MIB, 0).error, 0);
    cr_expect_eq(op_claim(&f, other).error, 0);
}

/* Buffers @c as often as the grant of host 1 allows. */
static uint64_t buffer_until_refused(struct write_buffer *buffer, const struct fs_command *c)
{
    static uint8_t change[COMMAND_SIZE_MAX];
    size_t size = fs_command_encode(c, change, sizeof change);
    for (uint64_t count = 0;; count++) {
        struct store *on;
        struct fs_outcome outcome;
        cr_assert_eq(write_buffer_begin(buffer, &on), 0);
        cr_assert_eq(write_buffer_apply(on, 1, change, size, &outcome), 0);
        if (outcome.error) {
            write_buffer_abort(buffer);
            cr_assert_eq(outcome.error, ERESTART);
            return count;
        }
        cr_assert_lt(count, 100);
        cr_assert_eq(write_buffer_commit(buffer, change, size), 0);
    }
}

Test(apply_quota, a_buffer_stays_within_its_grant_which_the_store_refills)
{
    struct write_buffer *buffer;
    int memory = memfd_create("buffer", MFD_CLOEXEC);
    uint64_t ino = make_file(dir, "file", 0);
    const struct fs_command c = {.op = FS_WRITE,
                                 .ino = ino,
                                 .flags = FS_WRITE_APPEND,
                                 .data = data,
                                 .data_size = CHUNK_SIZE};
    cr_assert_eq(set(dir, UINT64_C(41) * CHUNK_SIZE, 0).error, 0);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_assert_eq(write_buffer_open(f.store, 1, memory, 64 * MIB, &buffer), 0);
    cr_expect_eq(buffer_until_refused(buffer, &c), 0);
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
    cr_assert_eq(buffer_until_refused(buffer, &c), 10); /* a quarter of 40 */
    for (uint64_t number = 1; number <= 8; number++)
        cr_assert_eq(op_ahead(&f, generation_of(1)->number, number, &c).error, 0);
    cr_expect_eq(buffer_until_refused(buffer, &c), 4); /* refilled to 8.5 after change 6 */
    write_buffer_close(buffer);
    close(memory);
}

Test(apply_quota, a_change_that_needs_granted_room_recalls_the_grant)
{
    tear_down();
    set_up_with(2);
    uint64_t a = make_dir(dir, "a"), b = make_dir(dir, "b");
    uint64_t first = make_file(a, "file", 0), second = make_file(b, "file", 0);
    cr_assert_eq(set(dir, MIB, 0).error, 0);
    cr_assert(!op_claim(&f, a).error && !append(first, BLOCK));
    uint64_t number = generation_of(1)->number;
    store_fixture_as(&f, 2);
    cr_expect_eq(append(second, MIB), EDQUOT);
    cr_expect_eq(generation_of(1)->wanted, 0);
    struct fs_outcome outcome = op_write(&f, second, 0, data, MIB - 2 * BLOCK, 0);
    cr_assert(outcome.error == ERESTART && outcome.from == number && generation_of(1)->wanted);
    store_fixture_as(&f, 1);
    cr_assert_eq(op_yield(&f, number, 1).error, 0);
    cr_assert(!op_claim(&f, a).error && !append(first, BLOCK)); /* gets no grant this time */
    store_fixture_as(&f, 2);
    cr_expect_eq(append(second, MIB - 2 * BLOCK), 0);
}

/* ---- fsck ---- */

static void keep_sentence(void *said, const char *sentence)
{
    snprintf(said, 256, "%s", sentence);
}

static uint64_t fsck(char said[256])
{
    struct store_fsck check = {.say = keep_sentence, .context = said};
    store_fixture_checkpoint(&f);
    store_reader_free(f.reader);
    store_close(f.store);
    cr_assert_eq(store_fsck(f.dir, &check), 0);
    char error[256];
    cr_assert_eq(store_open(f.dir, &f.store, error, sizeof error), 0);
    cr_assert_eq(store_reader_new(f.store, &f.reader), 0);
    return check.problems;
}

Test(apply_quota, fsck_finds_a_wrong_counter)
{
    char said[256] = "";
    (void)make_file(dir, "file", BLOCK);
    cr_assert_eq(set(dir, 0, 0).error, 0);
    cr_expect_eq(fsck(said), 0, "%s", said);
    struct quota q = quota_of(dir);
    q.used[QUOTA_BYTES]++;
    store_fixture_begin(&f);
    cr_assert_eq(quota_put(f.store, &q), 0);
    store_fixture_commit(&f);
    cr_expect_eq(fsck(said), 1);
    cr_expect(strstr(said, "has 4096 bytes, but 4097 are recorded"), "%s", said);
}
