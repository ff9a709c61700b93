/* The replicated record of jobs, and the protection of snapshots that are in use. */
#include <criterion/criterion.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/assert.h"
#include "fs/store/maintenance/rebase.h"
#include "fs/store/read/job_record.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "migrate/old_levels.h"
#include "tests/support/store_fixture.h"

#define DAY_NS (NS_PER_S * 24 * 3600)

static struct store_fixture f;
static struct job_record record;

static void setup_at(uint32_t level)
{
    store_fixture_init_at(&f, 1, level);
    struct fs_command one_hourly = {
        .op = FS_SNAPSHOT_SCHEDULE, .data = "\1\0\0\0\0\0\0", .data_size = 8};
    cr_assert_eq(store_fixture_apply(&f, &one_hourly).error, 0);
}

static void setup(void)
{
    setup_at(test_level(LEVEL_TWELFTH));
}

static void teardown(void)
{
    ASSERT(store_fixture_is_sound(&f));
    store_fixture_deinit(&f);
}

TestSuite(apply_job, .init = setup, .fini = teardown);

static struct fs_outcome create(enum tree_snapshot_rule rule)
{
    char name[32];
    struct fs_command c = {.op = FS_SNAPSHOT, .name = name, .flags = rule, .number = f.slot};
    c.name_size = (uint32_t)snprintf(name, sizeof name, "s%llu", (unsigned long long)f.slot);
    return store_fixture_apply(&f, &c);
}

static uint64_t create_hourly_after(uint64_t pause_ns)
{
    f.pause_ns = (f.store->meta.time_ns + pause_ns - store_fixture_time(f.slot)) / (f.slot + 1);
    struct fs_outcome outcome = create(TREE_SNAPSHOT_HOURLY);
    f.pause_ns = 0;
    cr_assert_eq(outcome.error, 0);
    return outcome.offset;
}

static bool exists(uint64_t slot)
{
    struct tree_snapshot t;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = store_snapshot_by_slot(f.reader, slot, &t);
    store_read_end(f.reader);
    return rc == 0;
}

static void pin(uint64_t slot)
{
    uint8_t data[PIN_SET_SIZE_MAX];
    struct writer w = writer_of(data, sizeof data);
    struct pin_set set = {.count = 0};
    pin_set_add(&set, slot);
    pin_set_encode(&w, &set);
    struct fs_command c = {.op = FS_SNAPSHOT_PIN, .data = data, .data_size = (uint32_t)w.size};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
}

static int step(enum job_step step, const char *path, struct job job)
{
    uint8_t data[JOB_SIZE_MAX];
    struct writer w = writer_of(data, sizeof data);
    if (snprintf(job.path, sizeof job.path, "%s", path) > JOB_PATH_MAX)
        memcpy(job.path + sizeof job.path - sizeof JOB_ELLIPSIS, JOB_ELLIPSIS, sizeof JOB_ELLIPSIS);
    if (!job.host[0])
        memcpy(job.host, f.store->membership.members[0].name, sizeof job.host);
    job.path_hash = XXH3_64bits(path, strlen(path));
    job_encode(&w, &job);
    struct fs_command c = {
        .op = FS_JOB, .flags = step, .data = data, .data_size = (uint32_t)w.size};
    int error = store_fixture_apply(&f, &c).error;
    cr_assert_eq(job_record_read_local(f.store, &record), 0);
    return error;
}

static void restore(const char *path, uint64_t snapshot, enum job_result result)
{
    const struct job job = {.token = f.slot, .snapshot = snapshot, .result = result};
    cr_assert_eq(step(JOB_BEGIN, path, job), 0);
    if (snapshot)
        cr_assert_eq(step(JOB_CHANGE, path, job), 0);
    cr_assert_eq(step(JOB_END, path, job), 0);
}

Test(apply_job, a_pin_lasts_until_it_is_withdrawn_or_a_day_old)
{
    uint64_t first = create_hourly_after(0);
    pin(first);
    uint64_t second = create_hourly_after(0), third = create_hourly_after(DAY_NS / 2);
    cr_expect(exists(first) && !exists(second));
    pin(third);
    create_hourly_after(0);
    cr_expect(!exists(first) && exists(third));
    create_hourly_after(DAY_NS);
    cr_expect(!exists(third));
}

Test(apply_job, a_pinned_snapshot_makes_no_room_in_a_full_table)
{
    pin(create_hourly_after(0));
    for (int i = 1; i < TREE_SNAPSHOTS_MAX; i++)
        cr_assert_eq(create(TREE_SNAPSHOT_MANUAL).error, 0);
    cr_expect_eq(create(TREE_SNAPSHOT_HOURLY).error, EOVERFLOW);
    pin(0);
    cr_expect_eq(create(TREE_SNAPSHOT_HOURLY).error, 0);
}

Test(apply_job, a_set_that_overflows_loses_no_pin)
{
    struct pin_set set = {.count = 0};
    for (uint64_t slot = 1; slot < PINS_MAX + 5; slot++)
        pin_set_add(&set, slot);
    for (uint64_t slot = 1; slot < PINS_MAX + 5; slot++)
        cr_expect(pin_set_has(&set, slot));
    cr_expect(!pin_set_has(&set, PINS_MAX + 5), "future snapshots would never expire");
}

Test(apply_job, an_interrupted_restore_keeps_its_source_for_two_weeks)
{
    uint64_t source = create_hourly_after(0);
    restore("/a", source, JOB_INTERRUPTED);
    create_hourly_after(13 * DAY_NS);
    cr_expect(exists(source));
    create_hourly_after(2 * DAY_NS);
    cr_expect(!exists(source));
    cr_expect_eq(step(JOB_CHANGE, "/a", (struct job){.snapshot = source}), ESTALE);
    cr_expect_eq(record.list.count, 1, "the files are still incomplete");
}

Test(apply_job, only_a_complete_restore_of_all_its_files_ends_an_interruption)
{
    uint64_t source = create_hourly_after(0);
    restore("/refused", 0, JOB_FAILED);
    cr_expect_eq(record.list.count, 0);
    restore("/ab/c", source, JOB_FAILED);
    restore("/ab/c", 0, JOB_FAILED);
    restore("/ab", 0, JOB_FAILED);
    restore("/ab/c/d", source, JOB_GOOD);
    restore("/a", source, JOB_GOOD);
    cr_expect_eq(record.list.count, 1);
    restore("", source, JOB_GOOD);
    cr_expect_eq(record.list.count, 0);
}

Test(apply_job, restores_of_the_same_files_exclude_each_other)
{
    cr_assert_eq(step(JOB_BEGIN, "/a/b", (struct job){.token = 1, .host = "removed"}), 0);
    cr_assert_eq(step(JOB_BEGIN, "/a/b", (struct job){.token = 2}), 0);
    cr_expect_eq(step(JOB_BEGIN, "/a/b", (struct job){.token = 2}), 0, "a repeated request");
    cr_expect_eq(step(JOB_END, "/a/b", (struct job){.token = 1}), ENOENT, "a late end");
    cr_expect_eq(step(JOB_BEGIN, "/a", (struct job){.token = 3}), EBUSY);
    cr_expect_eq(step(JOB_BEGIN, "/a/b/c", (struct job){.token = 3}), EBUSY);
    cr_expect_eq(step(JOB_BEGIN, "/a/bc", (struct job){.token = 3}), 0);
}

/* Returns the result of beginning a restore of @second while one of @first is running. */
static int begin_beside(const char *first, const char *second)
{
    cr_assert_eq(step(JOB_BEGIN, first, (struct job){.token = 1}), 0);
    int error = step(JOB_BEGIN, second, (struct job){.token = 2});
    cr_assert_eq(step(JOB_FORGET, "", (struct job){0}), 0);
    return error;
}

Test(apply_job, nested_restores_exclude_each_other_below_a_path_of_any_length)
{
    char outer[2 * JOB_PATH_MAX], inner[3 * JOB_PATH_MAX];
    snprintf(outer, sizeof outer, "/%0*d", JOB_PATH_MAX, 0);
    snprintf(inner, sizeof inner, "%s/inner", outer);
    teardown();
    setup_at(LEVEL_CONDITIONS - 1);
    cr_expect_eq(begin_beside(outer, inner), 0, "a finished feature level has changed");
    store_fixture_raise(&f, test_level(LEVEL_CONDITIONS));
    for (int size = JOB_PATH_MAX - 10; size < JOB_PATH_MAX + 3; size++) {
        snprintf(outer, sizeof outer, "/%0*d", size, 0);
        snprintf(inner, sizeof inner, "%s/inner", outer);
        cr_expect_eq(begin_beside(outer, inner), EBUSY, "%d", size);
        cr_expect_eq(begin_beside(inner, outer), EBUSY, "%d", size);
        outer[1] = 'x';
        cr_expect_eq(begin_beside(outer, inner), 0, "%d", size);
    }
}

Test(apply_job, a_truncated_path_displaces_a_similar_restore_but_does_not_complete_it)
{
    char path[2 * JOB_PATH_MAX], other[2 * JOB_PATH_MAX];
    snprintf(path, sizeof path, "/%0*d/a", JOB_PATH_MAX, 0);
    snprintf(other, sizeof other, "/%0*d/b", JOB_PATH_MAX, 0);
    store_fixture_require(&f, LEVEL_CONDITIONS);
    const struct job silent = {.token = 1, .host = "removed", .snapshot = create_hourly_after(0)};
    cr_assert_eq(step(JOB_BEGIN, path, silent), 0);
    cr_assert_eq(step(JOB_CHANGE, path, silent), 0);
    restore(other, silent.snapshot, JOB_GOOD);
    cr_expect_eq(step(JOB_CONFIRM, path, silent), ENOENT);
    cr_expect_eq(record.list.count, 1);
}

Test(apply_job, a_restore_displaces_the_overlapping_ones_of_a_silent_host)
{
    const struct job silent = {.token = 1, .host = "removed", .snapshot = create_hourly_after(0)};
    cr_assert_eq(step(JOB_BEGIN, "/a", silent), 0);
    cr_assert_eq(step(JOB_CHANGE, "/a", silent), 0);
    restore("/b", silent.snapshot, JOB_GOOD);
    cr_expect_eq(step(JOB_CONFIRM, "/a", silent), 0);
    restore("/a/b", silent.snapshot, JOB_GOOD);
    cr_expect_eq(step(JOB_CONFIRM, "/a", silent), ENOENT);
    cr_expect_eq(record.list.count, 1, "the rest of /a is still incomplete");
}

Test(apply_job, a_full_list_survives_and_a_new_cluster_keeps_only_restores)
{
    char path[JOB_PATH_MAX + 1];
    restore("/a", create_hourly_after(0), JOB_FAILED);
    for (int i = 1; i <= JOBS_MAX; i++) {
        snprintf(path, sizeof path, "%0*d", JOB_PATH_MAX, i);
        cr_assert_eq(step(JOB_EXPECT, path, (struct job){.kind = JOB_BACKUP}),
                     i < JOBS_MAX ? 0 : EOVERFLOW);
    }
    cr_expect(store_fixture_is_sound(&f));
    const struct member alone = f.store->membership.members[0];
    cr_assert_eq(store_rebase(f.store, &alone), 0);
    cr_assert_eq(job_record_read_local(f.store, &record), 0);
    cr_expect_eq(record.list.count, 1);
    cr_expect_str_eq(record.list.jobs[0].path, "/a");
}
