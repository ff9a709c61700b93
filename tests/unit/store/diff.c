/* Incremental transfers between two stores, and the range sums that they compare. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/disk.h"
#include "fs/store/records/journal.h"
#include "fs/store/records/sums.h"
#include "fs/store/catch_up/view.h"
#include "fs/store/records/local.h"
#include "fs/store/maintenance/fsck.h"
#include "migrate/old_levels.h"
#include "tests/support/fs_history.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_diff.h"
#include "tests/support/store_ops.h"

enum { ROOT = 1, FILES = 3000, LARGE_MIB = 12, CHANGED_MIB = 5 };

static struct store_fixture donor, receiver;
static struct store_diff transfer;
static uint64_t large; /* inode */

static void setup(void)
{
    store_diff_init_fixture(&donor);
    store_fixture_init_blank(&receiver);
}

static void teardown(void)
{
    disk_hook = NULL;
    store_fixture_deinit(&donor);
    store_fixture_deinit(&receiver);
}

TestSuite(diff, .init = setup, .fini = teardown);

static const char *name_of(uint32_t i)
{
    static char name[32];
    snprintf(name, sizeof name, "%08x", i * 2654435761u);
    return name;
}

static void create_files(uint32_t first, uint32_t end)
{
    store_fixture_begin(&donor);
    for (uint32_t i = first; i < end; i++)
        op_write(&donor, made(op_create(&donor, ROOT, name_of(i), 0644, 0)), 0, &i, sizeof i, 0);
    store_fixture_commit(&donor);
}

static void write_large(uint32_t mib, uint8_t fill)
{
    static uint8_t data[MIB];
    memset(data, fill, sizeof data);
    for (uint32_t i = 0; i < mib; i++)
        cr_assert_eq(op_write(&donor, large, i * MIB, data, sizeof data, 0).error, 0);
}

/* Both stores get the same files, and complete sums. */
static void fill_both(void)
{
    create_files(0, FILES);
    large = made(op_create(&donor, ROOT, "large", 0644, 0));
    write_large(LARGE_MIB, 1);
    store_fixture_install(&receiver, &donor);
    store_diff_build_sums(&receiver);
}

/* The successful commands of the random history. */
static struct {
    uint64_t creations, removals, renames, writes, attribute_changes;
} reached;

static void count_success(enum fs_op op)
{
    reached.creations += op == FS_CREATE || op == FS_MKDIR || op == FS_SYMLINK || op == FS_LINK;
    reached.removals += op == FS_UNLINK || op == FS_RMDIR;
    reached.renames += op == FS_RENAME;
    reached.writes += op == FS_WRITE;
    reached.attribute_changes += op == FS_SETATTR || op == FS_SETXATTR;
}

static void apply_history(struct fs_history *h, uint32_t commands)
{
    for (uint32_t i = 0; i < commands; i++) {
        struct fs_command c = fs_history_next(h);
        c.data_size %= 40000;
        struct fs_outcome outcome = store_fixture_apply(&donor, &c);
        fs_history_note(h, &outcome);
        if (outcome.error == 0)
            count_success(c.op);
    }
}

static void print_problem(void *context, const char *text)
{
    (void)context;
    fprintf(stderr, "fsck: %s\n", text);
}

static uint64_t fsck_problems(struct store_fixture *f)
{
    store_fixture_checkpoint(f);
    store_reader_free(f->reader);
    store_close(f->store);
    struct store_fsck result = {.say = print_problem};
    cr_assert_eq(store_fsck(f->dir, &result), 0);
    f->reader = NULL;
    f->store = NULL;
    store_fixture_reopen(f);
    return result.problems;
}

static void expect_equal(void)
{
    cr_assert(same_digest(store_fixture_digest(&receiver), store_fixture_digest(&donor)));
    cr_assert(store_fixture_is_sound(&receiver));
    cr_assert_eq(store_checkpointed(receiver.store), donor.slot);
    cr_assert_not(has_file(receiver.dir, "snapshot-diff"));
}

static void catch_up(void)
{
    cr_assert_eq(store_diff_run(&transfer, &donor, &receiver), 0);
    expect_equal();
}

/* ---- range sums ---- */

struct parts {
    uint64_t count, hash;
};

static int add_part(void *context, MDB_val through, uint64_t sum)
{
    struct parts *p = context;
    p->count++;
    p->hash = p->hash * 31 + sum + through.mv_size;
    return 0;
}

/* The last commit has current sums, which equal those that a scan finds. */
static void expect_exact_sums(struct store_fixture *f)
{
    struct view v;
    cr_assert_eq(view_open(&v, f->store, &(struct diff_edges){0}), 0);
    cr_assert(v.source.has_sums);
    uint64_t wrong;
    cr_assert_eq(sums_check(&v.source, &wrong), 0);
    cr_assert_eq(wrong, 0);
    for (int db = DB_META + 1; db < DB_COUNT; db++) {
        struct parts stored = {0}, scanned = {0};
        struct range all = {.db = (enum db)db};
        cr_assert_eq(sums_walk(&v.source, all, add_part, &stored), 0);
        cr_assert_eq(range_cut(&v.source, all, add_part, &scanned), 0);
        cr_assert(stored.count == scanned.count && stored.hash == scanned.hash, "tree %d", db);
    }
    view_close(&v);
}

Test(diff, sums_follow_creations_deletions_and_aborted_batches)
{
    create_files(0, FILES);
    store_fixture_checkpoint(&donor);
    expect_exact_sums(&donor);
    for (uint32_t i = 0; i < FILES; i += 1 + i % 2)
        op_forget(&donor, op_unlink(&donor, ROOT, name_of(i)).attr.ino);
    store_fixture_begin(&donor);
    op_create(&donor, ROOT, "aborted", 0644, 0);
    store_abort(donor.store);
    donor.in_batch = false;
    store_fixture_checkpoint(&donor);
    expect_exact_sums(&donor);
    store_fixture_reopen(&donor);
    cr_expect(donor.store->journal->is_valid, "a restart keeps the sums");
}

Test(diff, an_ordinary_commit_does_not_write_the_sums)
{
    create_files(0, 10);
    cr_assert_eq(store_update_sums(donor.store), 0);
    struct view v;
    cr_assert_eq(view_open(&v, donor.store, &(struct diff_edges){0}), 0);
    cr_expect_not(v.source.has_sums);
    view_close(&v);
}

Test(diff, missing_sums_are_built_in_steps_between_changes)
{
    create_files(0, FILES);
    journal_invalidate(donor.store->journal);
    uint32_t steps = 0;
    for (; store_update_sums(donor.store) > 0; steps++) {
        op_unlink(&donor, ROOT, name_of(steps));
        create_files(FILES + 200 * steps, FILES + 200 * (steps + 1));
    }
    cr_expect_gt(steps, 1);
    store_fixture_checkpoint(&donor);
    expect_exact_sums(&donor);
}

/* ---- transfers ---- */

Test(diff, random_histories_end_with_equal_stores)
{
    static struct fs_history h;
    fs_history_init(&h, test_seed_from(28));
    fill_both();
    for (uint32_t round = 1; round <= 12; round++) {
        apply_history(&h, round * round * 2);
        catch_up();
    }
    store_fixture_checkpoint(&receiver);
    expect_exact_sums(&receiver);
    cr_expect_eq(fsck_problems(&receiver), 0);
    expect_equal();
    EXPECT_REACHED(creations, 40);
    EXPECT_REACHED(removals, 3);
    EXPECT_REACHED(renames, 5);
    EXPECT_REACHED(writes, 40);
    EXPECT_REACHED(attribute_changes, 35);
    cr_expect(reached_all());
}

Test(diff, the_receiver_applies_later_slots_like_the_donor)
{
    fill_both();
    create_files(FILES, FILES + 10);
    catch_up();
    receiver.slot = donor.slot;
    receiver.node = donor.node;
    receiver.epoch = donor.epoch;
    receiver.sequence = donor.sequence;
    struct store_fixture *both[] = {&donor, &receiver};
    for (size_t i = 0; i < ARRAY_COUNT(both); i++) {
        op_write(both[i], store_fixture_find(both[i], "/large"), 5, "x", 1, 0);
        op_write(both[i], made(op_create(both[i], ROOT, "later", 0644, 0)), 0, "y", 1, 0);
    }
    cr_expect(same_digest(store_fixture_digest(&receiver), store_fixture_digest(&donor)));
    cr_expect(store_fixture_is_sound(&receiver));
}

Test(diff, names_that_move_between_cookies_are_rebuilt)
{
    fill_both();
    op_rename(&donor, ROOT, name_of(1), ROOT, "aside", 0);
    op_rename(&donor, ROOT, name_of(2), ROOT, "two", 0);
    op_rename(&donor, ROOT, "aside", ROOT, name_of(2), 0);
    op_rename(&donor, ROOT, "two", ROOT, name_of(1), 0);
    op_unlink(&donor, ROOT, name_of(3));
    op_create(&donor, ROOT, name_of(3), 0600, 0);
    catch_up();
}

Test(diff, the_traffic_follows_the_change)
{
    fill_both();
    op_chmod(&donor, large, 0600);
    catch_up();
    cr_expect_lt(transfer.bytes, 16 * KIB);
    write_large(CHANGED_MIB, 2);
    catch_up();
    cr_expect_lt(transfer.bytes, CHANGED_MIB * MIB + 32 * KIB);
    op_truncate(&donor, large, 0);
    while (store_fixture_has_garbage(&donor))
        op_reap(&donor, 256);
    catch_up();
    cr_expect_lt(transfer.bytes, 16 * KIB);
}

Test(diff, stores_without_sums_transfer_as_little)
{
    fill_both();
    op_chmod(&donor, large, 0600);
    journal_invalidate(donor.store->journal);
    journal_invalidate(receiver.store->journal);
    cr_assert_eq(store_update_sums(receiver.store), 1); /* its table is incomplete */
    struct diff_edges no_wait = {0};
    cr_assert_eq(diff_donor_open(donor.store, &no_wait, &transfer.donor), 0);
    cr_assert_eq(diff_begin(receiver.store, 1, &no_wait, &transfer.diff), 0);
    bool is_final;
    cr_assert_eq(store_diff_fetch(&transfer, UINT32_MAX), 0);
    cr_assert_eq(diff_install(transfer.diff, NULL, NULL, &is_final), 0);
    store_diff_end(&transfer);
    expect_equal();
    cr_expect_lt(transfer.bytes, 16 * KIB);
}

Test(diff, the_donor_answers_from_one_snapshot_while_it_changes)
{
    fill_both();
    write_large(CHANGED_MIB, 2);
    struct store_digest then = store_fixture_digest(&donor);
    store_diff_begin(&transfer, &donor, &receiver);
    for (uint8_t fill = 3; store_diff_ask(&transfer) > 0; fill++) {
        cr_assert_eq(diff_take_answer(transfer.diff, transfer.answer, transfer.answer_size), 0);
        write_large(1, fill);
        store_fixture_checkpoint(&donor);
    }
    bool is_final;
    cr_assert_eq(diff_install(transfer.diff, NULL, NULL, &is_final), 0);
    store_diff_end(&transfer);
    cr_expect(same_digest(store_fixture_digest_recompute(&receiver), then));
}

static void fetch_most_and_restart(void)
{
    fill_both();
    write_large(CHANGED_MIB, 2);
    store_diff_begin(&transfer, &donor, &receiver);
    while (transfer.bytes < (CHANGED_MIB - 2) * MIB)
        cr_assert_eq(store_diff_fetch(&transfer, 1), 0);
    store_diff_end(&transfer);
    store_fixture_reopen(&receiver);
}

Test(diff, an_interrupted_transfer_resumes_with_a_later_state)
{
    fetch_most_and_restart();
    op_write(&donor, large, 0, "fetched, and outdated now", 25, 0);
    catch_up();
    cr_expect_lt(transfer.bytes, 2 * MIB + 64 * KIB);
}

static void damage_spool(off_t at)
{
    char path[128];
    snprintf(path, sizeof path, "%s/snapshot-diff", receiver.dir);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    cr_assert_eq(pwrite(fd, "damage", 6, at), 6);
    close(fd);
}

Test(diff, a_corrupt_spool_is_fetched_again)
{
    fetch_most_and_restart();
    damage_spool(MIB);
    catch_up();
}

/* ---- failures leave the store as it was ---- */

/* The receiver has the state @before, also after further changes and a restart. */
static void expect_unchanged(struct store_digest before)
{
    cr_assert(same_digest(store_fixture_digest_recompute(&receiver), before));
    cr_assert_eq(store_applied(receiver.store), before.slot);
    store_diff_build_sums(&receiver);
    cr_assert_eq(fsck_problems(&receiver), 0);
    cr_assert(same_digest(store_fixture_digest_recompute(&receiver), before));
}

static int install_fetched(void)
{
    bool is_final;
    int rc = diff_install(transfer.diff, NULL, NULL, &is_final);
    store_diff_end(&transfer);
    cr_assert_not(is_final);
    return rc;
}

static struct store_digest fetch_a_large_change(void)
{
    fill_both();
    write_large(LARGE_MIB, 2);
    create_files(FILES, FILES + 500);
    store_diff_begin(&transfer, &donor, &receiver);
    cr_assert_eq(store_diff_fetch(&transfer, UINT32_MAX), 0);
    return store_fixture_digest(&receiver);
}

Test(diff, a_spool_that_is_corrupted_before_it_is_applied_changes_nothing)
{
    struct store_digest before = fetch_a_large_change();
    damage_spool((LARGE_MIB - 1) * MIB);
    cr_assert_eq(install_fetched(), -EBADMSG);
    expect_unchanged(before);
}

static struct store_digest old_digest;
static const char *failing_step;
static int passing_steps, failure;

/* Also checks what readers and exports find between the commits of a patch. */
static int fail_step(const char *step, const char *path)
{
    (void)path;
    cr_assert(same_digest(store_fixture_digest_recompute(&receiver), old_digest));
    cr_assert_eq(store_export(receiver.store, -1), -EBUSY);
    struct store_checkpoint *c;
    cr_assert_eq(store_checkpoint_begin(receiver.store, &c), -EBUSY);
    return strcmp(step, failing_step) == 0 && passing_steps-- == 0 ? failure : 0;
}

static void expect_rollback(const char *step, int passing)
{
    old_digest = fetch_a_large_change();
    uint64_t size = store_file_size(receiver.store);
    failing_step = step;
    passing_steps = passing;
    failure = -ENOSPC;
    disk_hook = fail_step;
    cr_assert_eq(install_fetched(), -ENOSPC);
    disk_hook = NULL;
    cr_expect_eq(store_file_size(receiver.store), size);
    expect_unchanged(old_digest);
    catch_up();
    cr_expect_lt(transfer.bytes, MIB, "the spool is kept");
}

Test(diff, a_disk_that_fills_during_the_patch_changes_nothing)
{
    expect_rollback("room", 2);
}

Test(diff, a_disk_without_room_for_the_checkpoint_changes_nothing)
{
    expect_rollback("write", 0);
}

Test(diff, after_a_failed_checkpoint_the_store_takes_no_changes)
{
    old_digest = fetch_a_large_change();
    failing_step = "rename";
    failure = -EIO;
    disk_hook = fail_step;
    bool is_final;
    cr_assert_eq(diff_install(transfer.diff, NULL, NULL, &is_final), -EIO);
    store_diff_end(&transfer);
    disk_hook = NULL;
    cr_expect(is_final);
    cr_expect_eq(store_begin(receiver.store), -EIO);
    store_fixture_reopen(&receiver);
    expect_unchanged(old_digest);
}

static void compare_states(void *context, struct store *former)
{
    struct store_reader *reader;
    struct store_digest digest;
    cr_assert_eq(store_look(former, &reader), 0);
    cr_assert_eq(store_digest_recompute(reader, &digest), 0);
    store_look_end(reader);
    cr_expect(same_digest(digest, old_digest));
    cr_expect(same_digest(store_fixture_digest(&receiver), store_fixture_digest(&donor)));
    *(bool *)context = true;
}

Test(diff, both_states_can_be_read_after_the_installation)
{
    old_digest = fetch_a_large_change();
    bool is_final, was_called = false;
    cr_assert_eq(diff_install(transfer.diff, compare_states, &was_called, &is_final), 0);
    store_diff_end(&transfer);
    cr_expect(was_called);
}

Test(diff, a_patch_waits_for_exports_of_the_receiver)
{
    struct store_digest before = fetch_a_large_change();
    struct store *borrowed;
    cr_assert_eq(view_borrow(receiver.store, &borrowed), 0);
    cr_expect_eq(install_fetched(), -EBUSY);
    view_return(receiver.store, borrowed);
    expect_unchanged(before);
}

Test(diff, a_wrong_sum_that_hides_a_change_is_detected)
{
    fill_both();
    struct store_digest before = store_fixture_digest(&receiver);
    store_fixture_checkpoint(&donor);
    op_chmod(&donor, large, 0600);
    donor.store->journal->size = 0; /* the sums miss that change */
    op_setxattr(&donor, ROOT, "user.a", "b", 1, 0);
    cr_expect_eq(fsck_problems(&donor), 1);
    cr_assert_eq(store_diff_run(&transfer, &donor, &receiver), -EBADMSG);
    expect_unchanged(before);
}

Test(diff, a_corrupt_sum_is_ignored_and_then_rebuilt)
{
    fill_both();
    store_fixture_checkpoint(&donor);
    MDB_txn *txn = donor.store->pinned;
    uint8_t last_inodes = 2 * DB_INODES + 1;
    MDB_val value;
    cr_assert_eq(local_get(donor.store, txn, LOCAL_SUMS, record_val(&last_inodes, 1), &value), 0);
    uint8_t sum[8];
    memcpy(sum, value.mv_data, sizeof sum);
    store_fixture_flip(&donor, sum, sizeof sum, 0);
    cr_expect_eq(fsck_problems(&donor), 1);
    op_chmod(&donor, large, 0600);
    catch_up();
    store_diff_build_sums(&donor);
    cr_expect_eq(fsck_problems(&donor), 0);
    expect_exact_sums(&donor);
}

Test(diff, a_corrupt_chunk_of_the_donor_is_not_sent)
{
    static const char text[] = "data that the disk will change";
    fill_both();
    op_write(&donor, large, 100, text, sizeof text, 0);
    store_fixture_flip(&donor, text, sizeof text, 3);
    store_diff_begin(&transfer, &donor, &receiver);
    int rc;
    while ((rc = store_diff_ask(&transfer)) > 0)
        cr_assert_eq(diff_take_answer(transfer.diff, transfer.answer, transfer.answer_size), 0);
    store_diff_end(&transfer);
    cr_expect_eq(rc, -EBADMSG);
}

Test(diff, a_chunk_that_is_corrupted_in_transit_is_refused)
{
    static const char text[] = "data that the network will change";
    fill_both();
    op_write(&donor, large, 100, text, sizeof text, 0);
    store_diff_begin(&transfer, &donor, &receiver);
    int rc = 0;
    while (rc == 0 && store_diff_ask(&transfer) > 0) {
        uint8_t *found = memmem(transfer.answer, transfer.answer_size, text, sizeof text);
        if (found)
            *found ^= 1;
        rc = diff_take_answer(transfer.diff, transfer.answer, transfer.answer_size);
    }
    store_diff_end(&transfer);
    cr_expect_eq(rc, -EPROTO);
}

Test(diff, a_corrupt_record_of_the_receiver_calls_for_a_full_copy)
{
    static const char text[] = "an attribute that the disk will change";
    op_setxattr(&donor, ROOT, "user.a", text, sizeof text, 0);
    fill_both();
    op_setxattr(&donor, ROOT, "user.a", "new", 3, 0);
    store_fixture_flip(&receiver, text, sizeof text, 3);
    cr_assert(diff_is_possible(receiver.store));
    cr_expect_eq(store_diff_run(&transfer, &donor, &receiver), -EBADMSG);
    cr_expect_not(diff_is_possible(receiver.store));
}

Test(diff, a_donor_that_is_not_ahead_is_refused)
{
    fill_both();
    cr_expect_eq(store_diff_run(&transfer, &donor, &receiver), -ESTALE);
}

Test(diff, mostly_new_data_calls_for_a_full_copy)
{
    cr_expect_not(diff_is_possible(receiver.store));
    store_fixture_install(&receiver, &donor);
    create_files(0, FILES);
    cr_expect_eq(store_diff_run(&transfer, &donor, &receiver), -EXDEV);
}

Test(diff, a_lower_feature_level_has_no_incremental_transfers)
{
    store_fixture_deinit(&receiver);
    store_fixture_init_at(&receiver, 1, LEVEL_FOURTH);
    cr_expect_not(diff_is_possible(receiver.store));
    cr_expect_eq(store_update_sums(receiver.store), 0);
}
