/* Sorting the free pages of an aged store (fs/store/maintenance/free_pages.h). */
#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/prng.h"
#include "fs/store/maintenance/free_pages.h"
#include "fs/store/lmdb/transaction.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/records/body.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/map.h"
#include "migrate/old_levels.h"
#include "node/engine/store_thread.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

enum { PAGE = 4096 };
#define AGED_MIB         UINT64_C(8)
#define LARGE_MIB        UINT64_C(8)
#define RUNS_PER_MIB_MAX UINT64_C(50)

static struct store_fixture f;
static uint8_t data[MIB];

static enum { WORKS, FAILS } commits;
static bool hides_readers;

typeof(mdb_txn_commit) __real_mdb_txn_commit, __wrap_mdb_txn_commit;    // NOLINT(cert-dcl51-cpp)
typeof(mdb_reader_list) __real_mdb_reader_list, __wrap_mdb_reader_list; // NOLINT(cert-dcl51-cpp)
typeof(mdb_put) __real_mdb_put, __wrap_mdb_put;                         // NOLINT(cert-dcl51-cpp)

int __wrap_mdb_txn_commit(MDB_txn *txn) // NOLINT(cert-dcl51-cpp)
{
    if (commits == WORKS)
        return __real_mdb_txn_commit(txn);
    mdb_txn_abort(txn);
    return ENOSPC;
}

int __wrap_mdb_reader_list(MDB_env *env, MDB_msg_func *func, void *ctx) // NOLINT(cert-dcl51-cpp)
{
    return hides_readers ? 0 : __real_mdb_reader_list(env, func, ctx);
}

// NOLINTNEXTLINE(cert-dcl51-cpp)
int __wrap_mdb_put(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value, unsigned flags)
{
    cr_assert_leq(value->mv_size, 250 * MIB, "LMDB 0.9.24 leaks memory for a longer value");
    return __real_mdb_put(txn, dbi, key, value, flags);
}

static void setup(void)
{
    struct prng prng = {1};
    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (uint8_t)prng_below(&prng, 256);
    store_fixture_init(&f);
    store_fixture_require(&f, LEVEL_FIFTH);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(free_pages, .init = setup, .fini = teardown);

/* ---- files ---- */

/* Writes as the store thread does, in commands of @size bytes. */
static uint64_t write_file(const char *name, size_t mib, size_t size)
{
    uint64_t ino = made(op_create(&f, ROOT, name, 0644, 0));
    for (size_t at = 0; at < mib * MIB; at += size) {
        cr_assert_eq(free_pages_sort_if_due(f.store, size == MIB), 0);
        cr_assert_eq(op_write(&f, ino, at, data + at % MIB, size, 0).error, 0);
    }
    return ino;
}

static void remove_file(const char *path)
{
    uint64_t ino = store_fixture_find(&f, path);
    cr_assert_eq(op_unlink(&f, ROOT, path + 1).error, 0);
    op_forget(&f, ino);
    while (store_fixture_has_garbage(&f))
        op_reap(&f, 48);
}

/* Makes the pages reusable that have been freed so far. */
static void settle(void)
{
    op_chmod(&f, ROOT, 0755);
    store_fixture_checkpoint(&f);
}

/* A file gets as many random writes as in the workload `bench/scale --aged`. */
static void age(void)
{
    struct prng prng = {2};
    uint64_t ino = write_file("database", AGED_MIB, MIB);
    for (size_t batch = 1; batch <= AGED_MIB * 12; batch++) {
        store_fixture_begin(&f);
        for (int i = 0; i < 16; i++) {
            uint64_t at = prng_below(&prng, AGED_MIB * MIB / PAGE) * PAGE;
            cr_assert_eq(op_write(&f, ino, at, data, PAGE, 0).error, 0);
        }
        store_fixture_commit(&f);
        if (batch % 8 == 0)
            store_fixture_checkpoint(&f);
    }
}

static void age_and_empty(void)
{
    age();
    remove_file("/database");
    settle();
}

/* ---- what the store's file contains ---- */

static MDB_cursor *open_cursor(MDB_dbi dbi)
{
    MDB_cursor *cursor;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(mdb_cursor_open(f.reader->txn, dbi, &cursor), 0);
    return cursor;
}

static void close_cursor(MDB_cursor *cursor)
{
    mdb_cursor_close(cursor);
    store_read_end(f.reader);
}

/* Each run of adjacent pages with file data takes one disk request. */
static uint64_t data_runs(void)
{
    MDB_cursor *cursor = open_cursor(f.store->local[LOCAL_BODIES]);
    MDB_val key, piece;
    uint64_t runs = 0, previous = 0;
    while (mdb_cursor_get(cursor, &key, &piece, MDB_NEXT) == 0) {
        if (piece.mv_size != BODY_PIECE_SIZE)
            continue;
        uint64_t page = map_page_of(f.store, piece.mv_data);
        runs += page != previous + 1;
        previous = page;
    }
    close_cursor(cursor);
    return runs;
}

struct lists {
    uint64_t runs;      /* in the order in which LMDB uses the pages */
    MDB_val last_large; /* the last list that has a page of its own */
};

static struct lists free_lists(void)
{
    MDB_cursor *cursor = open_cursor(TRANSACTION_FREE_DBI);
    MDB_val key, list;
    struct lists lists = {0};
    uint64_t numbers[PAGE / sizeof(uint64_t)], previous = 0;
    while (mdb_cursor_get(cursor, &key, &list, MDB_NEXT) == 0) {
        cr_assert_leq(list.mv_size, BODY_PIECE_SIZE, "each list fits one page");
        memcpy(numbers, list.mv_data, list.mv_size);
        for (uint64_t i = numbers[0]; i > 0; previous = numbers[i--])
            lists.runs += numbers[i] != previous + 1;
        if (map_has_pages(f.store, list))
            lists.last_large = list;
    }
    close_cursor(cursor);
    return lists;
}

static uint64_t last_commit(void)
{
    MDB_envinfo info;
    cr_assert_eq(mdb_env_info(f.store->env, &info), 0);
    return info.me_last_txnid;
}

/* Returns the result of one step, which must keep the guarantees. */
static int sort(void)
{
    uint64_t size = store_file_size(f.store), held_back = store_held_back(f.store);
    uint64_t commit = last_commit(), runs = free_lists().runs;
    struct store_digest digest = store_fixture_digest(&f);
    int rc = free_pages_sort(f.store);
    cr_assert_eq(last_commit(), commit + (rc == 1));
    cr_assert_eq(store_file_size(f.store), size);
    cr_assert_eq(store_held_back(f.store) > held_back, rc == 1);
    cr_assert(same_digest(store_fixture_digest(&f), digest));
    cr_assert(rc == 1 ? free_lists().runs < runs : free_lists().runs == runs);
    return rc;
}

static void say(void *context, const char *sentence)
{
    (void)context;
    cr_expect_fail("%s", sentence);
}

/* ---- tests ---- */

Test(free_pages, a_large_file_is_contiguous_in_an_emptied_store)
{
    age_and_empty();
    uint64_t size = store_file_size(f.store);
    write_file("large", LARGE_MIB, MIB);
    cr_expect_leq(data_runs() / LARGE_MIB, RUNS_PER_MIB_MAX, "%zu runs", (size_t)data_runs());
    cr_expect_eq(store_file_size(f.store), size);

    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect(store_fixture_is_sound(&f));
    cr_expect_eq(store_fsck(f.dir, &(struct store_fsck){.say = say}), 0);
}

Test(free_pages, a_file_from_small_writes_is_contiguous_after_its_first_mib)
{
    age_and_empty();
    uint64_t ino = made(op_create(&f, ROOT, "large", 0644, 0)), commit = last_commit();
    for (size_t batch = 0; batch < 4 * LARGE_MIB; batch++) {
        cr_assert_eq(free_pages_sort_if_due(f.store, false), 0);
        cr_assert(batch >= 4 || last_commit() == commit + batch, "small changes cause no sort");
        store_fixture_begin(&f);
        for (size_t i = 0; i < 32; i++)
            cr_assert_eq(op_write(&f, ino, (batch * 32 + i) * 8 * KIB, data, 8 * KIB, 0).error, 0);
        store_fixture_commit(&f);
    }
    cr_expect_leq(data_runs(), 256 + RUNS_PER_MIB_MAX * (LARGE_MIB - 1), "%zu runs",
                  (size_t)data_runs());
}

Test(free_pages, a_restart_causes_no_sort)
{
    write_file("kept", 2, MIB);
    age_and_empty();
    store_fixture_reopen(&f);
    uint64_t commit = last_commit();
    cr_assert_eq(free_pages_sort_if_due(f.store, false), 0);
    cr_expect_eq(last_commit(), commit);
    cr_expect_eq(sort(), 1);
}

Test(free_pages, sorted_pages_are_not_sorted_again)
{
    age_and_empty();
    cr_assert_eq(sort(), 1);
    cr_expect_eq(sort(), 0);
}

/* One reservation would end the search in the first file's pages. */
Test(free_pages, a_long_run_in_the_oldest_lists_does_not_hide_later_lists)
{
    age();
    write_file("filler", AGED_MIB, MIB); /* takes the pages that are free between the database's */
    write_file("before", 1, MIB);
    write_file("first", 4 * AGED_MIB, MIB);
    write_file("after", 1, MIB);
    remove_file("/first");
    remove_file("/filler");
    remove_file("/database");
    settle();
    cr_assert_eq(sort(), 1);
    cr_expect_leq(free_lists().runs, RUNS_PER_MIB_MAX * AGED_MIB, "%zu runs",
                  (size_t)free_lists().runs);
}

Test(free_pages, pages_that_a_checkpoint_or_a_reader_pins_are_sorted_after_their_release)
{
    age();
    settle();
    struct store_reader *reader;
    cr_assert_eq(store_reader_new(f.store, &reader), 0);
    cr_assert_eq(store_read_begin(reader), 0);
    (void)sort();
    remove_file("/database");
    cr_expect_eq(sort(), 0);
    settle();
    uint64_t commit = last_commit();
    cr_assert_eq(free_pages_sort_if_due(f.store, true), 0);
    cr_expect_eq(last_commit(), commit);

    store_read_end(reader);
    store_reader_free(reader);
    cr_assert_eq(free_pages_sort_if_due(f.store, true), 0);
    cr_expect_eq(last_commit(), commit + 1);
}

Test(free_pages, a_search_that_fails_does_not_extend_the_file)
{
    age();
    remove_file("/database");
    hides_readers = true; /* the plan now includes lists that the checkpoint pins */
    cr_expect_eq(sort(), 0);
}

Test(free_pages, a_full_disk_only_postpones_the_sort)
{
    age_and_empty();
    commits = FAILS;
    cr_expect_eq(sort(), -ENOSPC);
    cr_expect_eq(free_pages_sort_if_due(f.store, true), 0);
    commits = WORKS;
    cr_expect_eq(sort(), 1);
}

Test(free_pages, a_full_table_of_readers_only_postpones_the_sort)
{
    age_and_empty();
    enum { MORE_THAN_FIT = 1000 };
    struct store_reader *readers[MORE_THAN_FIT];
    size_t count = 0;
    while (store_reader_new(f.store, &readers[count]) == 0)
        cr_assert_lt(++count, MORE_THAN_FIT);
    cr_expect_eq(free_pages_sort_if_due(f.store, true), 0);
    while (count > 0)
        store_reader_free(readers[--count]);
    cr_expect_eq(sort(), 1);
}

Test(free_pages, a_corrupt_list_is_not_loaded)
{
    age_and_empty();
    MDB_val list = free_lists().last_large;
    uint8_t byte = ((const uint8_t *)list.mv_data)[sizeof(uint64_t)] ^ 1;
    off_t at = (const uint8_t *)list.mv_data + sizeof(uint64_t) - f.store->map;
    int fd;
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(pwrite(fd, &byte, 1, at), 1);
    cr_expect_eq(sort(), -EBADMSG);
    cr_expect(store_damage(f.store, &(struct store_damage){0}));
}

/* Each synchronous change leaves a short list. */
static void age_synchronously_and_empty(int writes)
{
    struct prng prng = {3};
    uint64_t ino = write_file("database", 1, MIB);
    for (int i = 0; i < writes; i++) {
        uint64_t at = prng_below(&prng, MIB / PAGE) * PAGE;
        cr_assert_eq(op_write(&f, ino, at, data, PAGE, 0).error, 0);
    }
    remove_file("/database");
    settle();
}

/* The real limit needs a store of 1 GiB. It leaves room for 29 further pages. */
static void expect_limit_of_list_pages(void)
{
    enum { LIMIT = 12, FURTHER_PAGES = 6 };
    uint64_t held_back = store_held_back(f.store);
    f.store->sorting.list_pages_max = LIMIT;
    cr_assert_eq(sort(), 1);
    uint64_t freed = (store_held_back(f.store) - held_back) / PAGE;
    cr_expect(freed >= LIMIT / 2 && freed <= LIMIT + FURTHER_PAGES, "%zu pages", (size_t)freed);
}

Test(free_pages, a_step_frees_a_limited_number_of_pages_with_short_lists)
{
    age_synchronously_and_empty(1500);
    expect_limit_of_list_pages();
}

Test(free_pages, a_step_frees_a_limited_number_of_pages_with_long_lists)
{
    age();
    write_file("second", 6 * AGED_MIB, MIB);
    remove_file("/database");
    remove_file("/second");
    settle();
    expect_limit_of_list_pages();
}

Test(free_pages, thousands_of_lists_are_merged_in_several_steps)
{
    age_synchronously_and_empty(6000);
    int steps = 0;
    while (sort() == 1)
        cr_assert_lt(++steps, 10);
    cr_expect_geq(steps, 2);
    write_file("large", LARGE_MIB, MIB);
    cr_expect_leq(data_runs() / LARGE_MIB, RUNS_PER_MIB_MAX);
}

/* ---- long runs ---- */

/* The keys of the values from which the runs are made. */
enum { FIRST_RUN = 0, SECOND_RUN = 2, LAST_VALUE = 4, BETWEEN_RUNS = 5, SINGLE_PAGE_COUNT = 2000 };

static void reserve(uint32_t key, size_t size)
{
    MDB_val value = {.mv_size = size};
    cr_assert_eq(mdb_put(f.store->txn, TRANSACTION_MAIN_DBI, &(MDB_val){sizeof key, &key}, &value,
                         MDB_RESERVE),
                 0);
}

static void release(uint32_t key)
{
    cr_assert_eq(mdb_del(f.store->txn, TRANSACTION_MAIN_DBI, &(MDB_val){sizeof key, &key}, NULL),
                 0);
}

/* Puts two long runs into the oldest lists. They are holes in the file, and @count values of
 * @size bytes lie between them. */
static void append_free_runs(size_t first_mib, size_t second_mib, uint32_t count, size_t size)
{
    for (int i = 0; i < 400; i++) /* the lists of the runs take the numbers of earlier commits */
        op_chmod(&f, ROOT, 0755);
    settle();
    cr_assert_eq(store_begin(f.store), 0);
    reserve(FIRST_RUN, first_mib * MIB / 2);
    reserve(FIRST_RUN + 1, first_mib * MIB / 2);
    for (uint32_t i = 0; i < count; i++)
        reserve(BETWEEN_RUNS + i, size);
    reserve(SECOND_RUN, second_mib * MIB / 2);
    reserve(SECOND_RUN + 1, second_mib * MIB / 2);
    reserve(LAST_VALUE, 16 * MIB);
    for (uint32_t key = FIRST_RUN; key < LAST_VALUE; key++)
        release(key);
    cr_assert_eq(store_commit_unchanged(f.store), 0);
}

/* No list receives two adjacent pages. */
static void free_the_pages_between_the_runs(void)
{
    enum { COMMITS = 100 };
    for (uint32_t commit = 0; commit < COMMITS; commit++) {
        cr_assert_eq(store_begin(f.store), 0);
        for (uint32_t i = commit * 37 % COMMITS; i < SINGLE_PAGE_COUNT; i += COMMITS)
            release(BETWEEN_RUNS + i);
        cr_assert_eq(store_commit_unchanged(f.store), 0);
    }
    settle();
}

static uint64_t allocated_bytes(void)
{
    int fd;
    struct stat status;
    cr_assert(mdb_env_get_fd(f.store->env, &fd) == 0 && fstat(fd, &status) == 0);
    return (uint64_t)status.st_blocks * 512;
}

/* Returns the result of a step, which must not write the values that it reserves. */
static int sort_without_writing(void)
{
    uint64_t before = allocated_bytes();
    int rc = sort();
    cr_expect_lt(allocated_bytes(), before + 8 * MIB);
    return rc;
}

Test(free_pages, two_runs_below_250_mib_are_reserved_and_not_written)
{
    append_free_runs(248, 248, 1, 16 * MIB);
    age_and_empty();
    cr_expect_eq(sort_without_writing(), 1);
}

/* The later lists are not needed until new files have shortened the run. */
Test(free_pages, a_run_above_250_mib_ends_the_search)
{
    append_free_runs(100, 254, 1, 16 * MIB);
    age_and_empty();
    cr_expect_eq(sort_without_writing(), 0);
}

Test(free_pages, lists_are_merged_up_to_the_one_that_would_join_two_long_runs)
{
    append_free_runs(140, 140, SINGLE_PAGE_COUNT, BODY_PIECE_SIZE);
    free_the_pages_between_the_runs();
    cr_assert_gt(free_lists().runs, SINGLE_PAGE_COUNT);
    cr_expect_eq(sort_without_writing(), 1);
    cr_expect_lt(free_lists().runs, SINGLE_PAGE_COUNT / 10);
    cr_expect_eq(sort(), 0);
}

/* ---- the store thread ---- */

static void ignore_progress(void *context)
{
    (void)context;
}

static bool is_durable(void *context, uint64_t number)
{
    (void)context, (void)number;
    return true;
}

/* The command has no session, and therefore no effect. */
static void give_to_store_thread(uint32_t size)
{
    struct command command = {
        .node = 7, .epoch = 1, .sequence = 1, .bytes = data, .size = size, .refs = 1};
    struct store_thread_callbacks callbacks = {
        .pending = pending_new(), .on_progress = ignore_progress, .wait_durable = is_durable};
    struct store_thread_bounds bounds = {CHECKPOINT_NEVER, UINT64_MAX, UINT64_MAX};
    struct store_thread *thread;
    cr_assert_eq(store_thread_start(f.store, f.node, &bounds, &callbacks, &thread), 0);
    f.slot++;
    struct pvalue p = {.slot = f.slot, .time_ns = store_fixture_time(f.slot), .command = &command};
    store_thread_apply(thread, &p, 0);
    store_thread_stop(thread);
    pending_free(callbacks.pending);
}

Test(free_pages, the_store_thread_sorts_before_a_large_command_and_not_before_a_small_one)
{
    age_and_empty();
    uint64_t runs = free_lists().runs;
    give_to_store_thread(PAGE);
    cr_expect_gt(free_lists().runs, runs * 3 / 4);
    give_to_store_thread(MIB);
    cr_expect_lt(free_lists().runs, runs / 4);
}
