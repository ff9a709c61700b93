/* The deleted files that are kept for an absent host, and the reclaiming of their space. */
#include <criterion/criterion.h>

#include <endian.h>
#include <errno.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/read/quota_query.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"

enum { ROOT = FS_ROOT_INO, ABSENT = 3 };

static struct store_fixture f;
static const uint8_t data[CHUNK_SIZE] = "data";

static void setup(void)
{
    cr_assert_eq(setenv("PAXFS_UNFINISHED", "1", 1), 0);
    store_fixture_init_cluster(&f, 3);
    store_fixture_require(&f, LEVEL_ABSENT_FILES);
}

static void teardown(void)
{
    cr_expect_eq(store_fixture_problems(&f), 0);
    store_fixture_deinit(&f);
}

TestSuite(absent_hosts, .init = setup, .fini = teardown);

static struct store_usage usage(void)
{
    struct store_usage u;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_usage(f.reader, &u), 0);
    store_read_end(f.reader);
    return u;
}

static uint64_t used(void)
{
    const struct store_usage u = usage();
    return store_usage_used(&u);
}

/* Returns the number of slots. */
static int reap(void)
{
    int slots = 0;
    for (; store_fixture_has_garbage(&f); slots++) {
        cr_assert_lt(slots, 1000);
        op_reap(&f, 48);
    }
    return slots;
}

static uint64_t file_of(const char *name, uint64_t chunks)
{
    uint64_t ino = made(op_create(&f, ROOT, name, 0644, 0));
    for (uint64_t i = 0; i < chunks; i++)
        made(op_write(&f, ino, i * CHUNK_SIZE, data, CHUNK_SIZE, 0));
    return ino;
}

static void expire(uint64_t node)
{
    const struct session *session = session_find(f.store->sessions, node);
    cr_assert_eq(op_expire(&f, node, session->epoch, UINT64_MAX).error, 0);
    reap();
}

/* The fixture then acts as @node. */
static void come_back(uint64_t node)
{
    const struct session *session = session_find(f.store->sessions, node);
    store_fixture_session_after(&f, node, session->life, session->epoch);
}

/* All present hosts close the file. */
static void delete_file(const char *name, uint64_t ino)
{
    cr_assert_eq(op_unlink(&f, ROOT, name).error, 0);
    for (uint64_t node = 3; node >= 1; node--) {
        if (session_find(f.store->sessions, node)->is_expired)
            continue;
        store_fixture_as(&f, node);
        op_forget(&f, ino);
    }
    reap();
}

static uint64_t waiting_file(uint64_t chunks)
{
    uint64_t ino = file_of("waiting", chunks);
    expire(ABSENT);
    delete_file("waiting", ino);
    cr_assert_eq(usage().reclaimable_inodes, 1);
    return ino;
}

static bool exists(uint64_t ino)
{
    return store_fixture_exists(&f, ino);
}

static void hold(uint64_t ino)
{
    const uint64_t bytes = htole64(ino);
    const struct fs_command c = {.op = FS_HOLD, .inos = (const uint8_t *)&bytes, .ino_count = 1};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
}

/* Returns the number of freed files. */
static uint64_t reclaim(uint64_t target)
{
    return store_fixture_apply(&f, &(struct fs_command){.op = FS_RECLAIM, .size = target}).offset;
}

static void snapshot(enum fs_op op, const char *name)
{
    const struct fs_command c = {.op = op, .name = name, .name_size = (uint32_t)strlen(name)};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
    reap();
}

/* ---- how long a file stays ---- */

Test(absent_hosts, files_stay_and_count_as_free_whether_deleted_before_or_during_the_outage)
{
    const uint64_t empty = used(), before = file_of("before", 3), during = file_of("during", 300);
    delete_file("before", before + 1000); /* no host closes it yet */
    op_forget(&f, before);
    store_fixture_as(&f, 2);
    op_forget(&f, before);
    cr_expect_eq(usage().reclaimable_space, 0);
    expire(ABSENT);
    delete_file("during", during);
    cr_expect(exists(before) && exists(during));
    cr_expect_eq(usage().reclaimable_inodes, 2);
    cr_expect_eq(used(), empty);
}

Test(absent_hosts, a_file_that_a_present_host_has_open_is_not_reclaimed)
{
    uint64_t ino = file_of("open", 1);
    expire(ABSENT);
    op_unlink(&f, ROOT, "open");
    op_forget(&f, ino);
    reap();
    cr_expect_eq(usage().reclaimable_space, 0);
    cr_expect_eq(reclaim(usage().space - 1), 0);
}

Test(absent_hosts, a_file_that_is_created_during_the_outage_is_not_kept)
{
    expire(ABSENT);
    uint64_t ino = file_of("new", 1);
    delete_file("new", ino);
    cr_expect_not(exists(ino));
}

Test(absent_hosts, a_returning_host_resumes_or_forgets_each_file)
{
    const uint64_t unused = file_of("unused", 1), open = waiting_file(1);
    delete_file("unused", unused);
    const uint64_t before = used();
    come_back(ABSENT);
    cr_expect_eq(used(), before);
    cr_expect_eq(reclaim(usage().space - 1), 0, "either file may be in use");
    hold(open);
    op_forget(&f, unused);
    cr_expect(exists(open) && !exists(unused));
    cr_expect_eq(usage().reclaimable_space, 0);
    op_forget(&f, open);
    cr_expect_not(exists(open));
}

Test(absent_hosts, a_file_waits_for_the_last_of_two_hosts)
{
    uint64_t ino = file_of("file", 1);
    expire(2);
    expire(ABSENT);
    delete_file("file", ino);
    come_back(2);
    hold(ino);
    cr_expect_eq(usage().reclaimable_inodes, 0);
    op_forget(&f, ino);
    reap();
    cr_expect_eq(usage().reclaimable_inodes, 1);
}

Test(absent_hosts, a_reboot_releases_the_files)
{
    uint64_t ino = waiting_file(1);
    store_fixture_session(&f, ABSENT, 2);
    reap();
    cr_expect_not(exists(ino));
}

Test(absent_hosts, a_removal_releases_the_files)
{
    uint64_t ino = waiting_file(1), later = file_of("later", 0);
    op_remove(&f, ABSENT);
    reap();
    cr_expect_not(exists(ino));
    delete_file("later", later);
    cr_expect_not(exists(later));
}

Test(absent_hosts, a_fence_releases_nothing)
{
    uint64_t ino = file_of("file", 1);
    const struct fs_command fence = {.op = FS_FENCE, .node = ABSENT, .name = "n03", .name_size = 3};
    cr_assert_eq(store_fixture_apply(&f, &fence).error, 0);
    delete_file("file", ino);
    cr_expect_eq(usage().reclaimable_inodes, 1);
}

Test(absent_hosts, a_host_keeps_its_files_when_it_rejoins)
{
    const uint64_t later = file_of("later", 1), ino = waiting_file(1);
    struct fs_command rejoin = {.op = FS_RETURN,
                                .level = store_level(f.store),
                                .former = ABSENT,
                                .name = "n03",
                                .name_size = 3,
                                .address = "h:3",
                                .address_size = 3};
    for (rejoin.node = 10; rejoin.node <= 11; rejoin.node++)
        cr_assert_eq(store_fixture_apply(&f, &rejoin).verdict, MEMBERSHIP_DONE);
    cr_assert_eq(op_replace(&f, ABSENT, 11).verdict, MEMBERSHIP_DONE);
    delete_file("later", later);
    cr_expect_eq(usage().reclaimable_inodes, 2);
    store_fixture_session(&f, 11, 1);
    hold(ino);
    op_forget(&f, later);
    cr_expect(exists(ino) && !exists(later));
    cr_expect_eq(usage().reclaimable_inodes, 0);
    op_forget(&f, ino);
    cr_expect_not(exists(ino));
}

Test(absent_hosts, other_hosts_come_and_go_without_a_pass_over_the_waiting_files)
{
    enum { FILES = 1000 };
    char name[16];
    uint64_t first = 0;
    store_fixture_begin(&f);
    for (int i = 0; i < 2 * FILES; i++) {
        (void)snprintf(name, sizeof name, "%d", i % FILES);
        if (i == FILES)
            expire(ABSENT);
        if (i >= FILES)
            delete_file(name, first + (uint64_t)(i - FILES));
        else
            first = file_of(name, 0) - (uint64_t)i;
    }
    store_fixture_commit(&f);
    cr_assert_eq(usage().reclaimable_inodes, FILES);
    store_fixture_session(&f, 2, 2);
    cr_expect_leq(reap(), 1);
    store_fixture_as(&f, 1);
    op_expire(&f, 2, session_find(f.store->sessions, 2)->epoch, UINT64_MAX);
    cr_expect_leq(reap(), 1);
}

/* ---- reclaiming ---- */

Test(absent_hosts, a_change_takes_only_what_it_needs_and_the_latest_deletion_first)
{
    const uint64_t target = file_of("target", 0), latest = file_of("latest", 2);
    const uint64_t middle = file_of("middle", 2), earliest = waiting_file(2);
    delete_file("middle", middle);
    delete_file("latest", latest);
    op_set_capacity(&f, usage().space);
    const struct fs_outcome refused = op_write(&f, target, 0, data, CHUNK_SIZE, 0);
    cr_assert_eq(refused.error, ENOSPC);
    cr_expect_eq(reclaim(refused.from), 1);
    cr_expect_eq(reclaim(refused.from), 0, "a late repetition has an effect");
    made(op_write(&f, target, 0, data, CHUNK_SIZE, 0));
    cr_expect(!exists(latest) && exists(middle) && exists(earliest));
}

Test(absent_hosts, a_reclaimed_file_is_gone_in_one_slot_and_its_data_is_freed_before_the_next_file)
{
    const uint64_t large = file_of("large", 300), small = file_of("small", 8);
    const uint64_t earliest = waiting_file(1);
    delete_file("large", large);
    delete_file("small", small);
    store_fixture_limit(&f, 2);
    const uint64_t target = usage().space - MIB;
    cr_expect_eq(reclaim(target), 1);
    cr_expect_not(exists(small));
    cr_expect_eq(reclaim(target), 1);
    cr_expect_not(exists(large));
    cr_expect_eq(reclaim(target), 0);
    reap();
    cr_expect(usage().space <= target && exists(earliest));
}

Test(absent_hosts, a_change_that_cannot_fit_destroys_nothing)
{
    const uint64_t target = file_of("target", 0), ino = waiting_file(0);
    op_set_capacity(&f, usage().space);
    const struct fs_outcome refused = op_write(&f, target, 0, data, CHUNK_SIZE, 0);
    cr_expect(refused.error == ENOSPC && refused.from == 0);
    cr_expect_eq(reclaim(1), 0);
    cr_expect(exists(ino));
}

Test(absent_hosts, fallocate_sees_their_space_as_free)
{
    const uint64_t target = file_of("target", 0);
    waiting_file(2);
    op_set_capacity(&f, usage().space);
    if (store_level(f.store) >= LEVEL_PREALLOCATION) { /* it takes the space, like a write */
        const struct fs_outcome refused = op_fallocate(&f, target, 0, CHUNK_SIZE, 0);
        cr_assert(refused.error == ENOSPC && refused.from > 0);
        cr_expect_eq(reclaim(refused.from), 1);
        made(op_fallocate(&f, target, 0, CHUNK_SIZE, 0));
    } else {
        made(op_fallocate(&f, target, 0, 2 * CHUNK_SIZE, FALLOC_FL_KEEP_SIZE));
    }
    cr_expect_eq(op_fallocate(&f, target, 0, 3 * CHUNK_SIZE, FALLOC_FL_KEEP_SIZE).error, ENOSPC);
}

/* ---- prices ---- */

/* @uncounted: the price of versions that only say that a snapshot lacks a chunk. */
static void expect_exact_price(uint64_t uncounted)
{
    const struct store_usage before = usage();
    while (usage().reclaimable_inodes > 0) {
        cr_assert_eq(reclaim(usage().space - 1), 1);
        reap();
    }
    cr_expect_eq(usage().space, store_usage_used(&before) - uncounted);
}

Test(absent_hosts, data_that_a_snapshot_has_is_not_free)
{
    uint64_t ino = file_of("file", 2);
    snapshot(FS_SNAPSHOT, "old");
    made(op_write(&f, ino, 2 * CHUNK_SIZE, data, CHUNK_SIZE, 0));
    expire(ABSENT);
    delete_file("file", ino);
    cr_expect_eq(usage().reclaimable_space, SPACE_INODE + space_of_chunk(CHUNK_SIZE));
    expect_exact_price(versions_price(DB_CHUNKS, (MDB_val){.mv_size = CHUNK_KEY_SIZE}, nullptr));
}

Test(absent_hosts, data_becomes_free_with_its_last_snapshot)
{
    uint64_t ino = file_of("file", 1);
    snapshot(FS_SNAPSHOT, "first");
    made(op_write(&f, ino, CHUNK_SIZE, data, CHUNK_SIZE, 0));
    snapshot(FS_SNAPSHOT, "second");
    expire(ABSENT);
    delete_file("file", ino);
    snapshot(FS_SNAPSHOT, "later");
    cr_expect_eq(usage().reclaimable_space, SPACE_INODE);
    snapshot(FS_SNAPSHOT_DELETE, "second");
    cr_expect_eq(usage().reclaimable_space, SPACE_INODE + space_of_chunk(CHUNK_SIZE));
    snapshot(FS_SNAPSHOT_DELETE, "first");
    cr_expect_eq(usage().reclaimable_space, SPACE_INODE + 2 * space_of_chunk(CHUNK_SIZE));
}

Test(absent_hosts, shared_data_is_not_free_but_is_reclaimed_with_its_last_file)
{
    const uint64_t source = file_of("source", 2), copy = file_of("copy", 0);
    made(store_fixture_apply(
        &f, &(struct fs_command){
                .op = FS_COPY, .ino = copy, .from_ino = source, .size = 2 * CHUNK_SIZE}));
    expire(ABSENT);
    delete_file("source", source);
    cr_expect_eq(usage().reclaimable_space, SPACE_INODE + 2 * SPACE_REFERENCE);
    delete_file("copy", copy);
    cr_expect_eq(reclaim(usage().space - CHUNK_SIZE), 2);
}

Test(absent_hosts, reclaiming_stops_when_shared_data_proves_to_have_a_live_file)
{
    const uint64_t source = file_of("source", 2), copy = file_of("copy", 0);
    made(store_fixture_apply(
        &f, &(struct fs_command){
                .op = FS_COPY, .ino = copy, .from_ino = source, .size = 2 * CHUNK_SIZE}));
    const uint64_t small = waiting_file(0);
    delete_file("copy", copy);
    const uint64_t target = usage().space - CHUNK_SIZE;
    for (int i = 0; i < 2; i++) {
        reclaim(target);
        reap();
    }
    cr_expect(exists(small));
}

Test(absent_hosts, truncated_data_is_not_counted_after_it_is_reaped)
{
    uint64_t ino = file_of("file", 20);
    expire(ABSENT);
    store_fixture_limit(&f, 2);
    made(op_truncate(&f, ino, CHUNK_SIZE));
    delete_file("file", ino);
    cr_expect_eq(usage().reclaimable_space, SPACE_INODE + space_of_chunk(CHUNK_SIZE));
    expect_exact_price(0);
}

/* ---- quotas ---- */

Test(absent_hosts, a_quota_counts_a_file_only_while_its_host_is_present)
{
    const struct fs_command limit = {.op = FS_QUOTA_SET,
                                     .ino = ROOT,
                                     .flags = FS_QUOTA_BYTES | FS_QUOTA_INODES,
                                     .size = 2 * CHUNK_SIZE,
                                     .offset = 2};
    cr_assert_eq(store_fixture_apply(&f, &limit).error, 0);
    uint64_t ino = waiting_file(1);
    file_of("successor", 2);
    const struct fs_outcome refused = op_create(&f, ROOT, "more", 0644, 0);
    cr_expect(refused.error == EDQUOT && refused.from == 0);
    come_back(ABSENT);
    made(op_write(&f, ino, 0, "D", 1, 0)); /* before its FS_HOLD */
    struct quota q;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_quota(f.reader, ROOT, &q), 0);
    store_read_end(f.reader);
    cr_expect_eq(quota_usage(&q, QUOTA_BYTES), 3 * CHUNK_SIZE);
    cr_expect_eq(quota_usage(&q, QUOTA_INODES), 3);
}
