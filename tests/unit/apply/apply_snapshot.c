/* The outcomes of the snapshot commands, retention, and what a snapshot costs. */
#include <criterion/criterion.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"
#include "migrate/old_levels.h"
#include "migrate/store/old_commands.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

enum { SIZE = 3 * CHUNK_SIZE, LIST_SIZE = 256 };

static struct store_fixture f;
static uint64_t file;
static uint8_t data[SIZE];

static void setup_at(uint32_t level)
{
    store_fixture_init_at(&f, 1, level);
    memset(data, 7, sizeof data);
    file = made(op_create(&f, ROOT, "file", 0644, 0));
    cr_assert_eq(op_write(&f, file, 0, data, SIZE, 0).error, 0);
}

static void setup(void)
{
    setup_at(test_level(LEVEL_SIXTH));
}

static void teardown(void)
{
    ASSERT(store_fixture_is_sound(&f)); /* an expectation would not count here */
    store_fixture_deinit(&f);
}

TestSuite(apply_snapshot, .init = setup, .fini = teardown);

static struct fs_outcome named(enum fs_op op, const char *name, enum tree_snapshot_rule rule,
                               uint64_t period)
{
    struct fs_command c = {.op = op, .name = name, .flags = rule, .number = period};
    c.name_size = (uint32_t)strlen(name);
    return store_fixture_apply(&f, &c);
}

static int create(const char *name)
{
    return named(FS_SNAPSHOT, name, TREE_SNAPSHOT_MANUAL, 0).error;
}

static int create_hourly(const char *name, uint64_t period)
{
    return named(FS_SNAPSHOT, name, TREE_SNAPSHOT_HOURLY, period).error;
}

static int delete_snapshot(const char *name)
{
    return named(FS_SNAPSHOT_DELETE, name, TREE_SNAPSHOT_MANUAL, 0).error;
}

static int schedule(uint16_t hourly, uint16_t daily)
{
    uint8_t counts[2 * (TREE_SNAPSHOT_RULES - 1)] = {0};
    struct writer w = writer_of(counts, sizeof counts);
    write_u16(&w, hourly);
    write_u16(&w, daily);
    struct fs_command c = {.op = FS_SNAPSHOT_SCHEDULE, .data = counts, .data_size = sizeof counts};
    return store_fixture_apply(&f, &c).error;
}

/* The names, oldest first, each followed by a space. */
static const char *list(void)
{
    static char names[LIST_SIZE];
    struct tree_snapshot t = {.watermark.slot = 0};
    size_t size = 0;
    names[0] = '\0';
    cr_assert_eq(store_read_begin(f.reader), 0);
    while (store_snapshot_after(f.reader, tree_snapshot_slot(&t), &t) == 0 && size < sizeof names)
        size += (size_t)snprintf(names + size, sizeof names - size, "%s ", t.name);
    store_read_end(f.reader);
    return names;
}

static void reap_all(void)
{
    while (store_fixture_has_garbage(&f))
        cr_assert_eq(op_reap(&f, SLOT_DELETIONS_MAX).error, 0);
}

static uint64_t space(void)
{
    return f.store->meta.space;
}

static struct fs_outcome copy_from(uint64_t slot, uint64_t from, uint64_t to)
{
    struct fs_command c = {
        .op = FS_SNAPSHOT_COPY, .slot = slot, .from_ino = from, .ino = to, .size = SIZE};
    return store_fixture_apply(&f, &c);
}

Test(apply_snapshot_level, the_commands_need_feature_level_6, .fini = teardown)
{
    setup_at(LEVEL_FIFTH);
    cr_expect_eq(create("a"), EINVAL);
    cr_expect_eq(schedule(1, 0), EINVAL);
}

Test(apply_snapshot, names_are_checked_and_unique)
{
    char name[TREE_SNAPSHOT_NAME_MAX + 2] = "";
    const char *const invalid[] = {".", "..", ".hidden", "-option", "two words", "line\n", "ä"};
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_expect_eq(create(invalid[i]), EINVAL, "%s", invalid[i]);
    memset(name, 'n', TREE_SNAPSHOT_NAME_MAX + 1);
    cr_expect_eq(create(name), EINVAL);
    name[TREE_SNAPSHOT_NAME_MAX] = '\0';
    cr_expect_eq(create(name), 0);
    cr_expect_eq(delete_snapshot(name), 0);

    cr_expect_eq(create("v1.2_rc+3@12:00-a"), 0);
    cr_expect_eq(create("v1.2_rc+3@12:00-a"), EEXIST);
    cr_expect_eq(delete_snapshot("v1"), ENOENT);
    cr_expect_eq(create(name), 0, "the name is free before the sweep");
}

Test(apply_snapshot, retention_counts_the_snapshots_of_one_rule)
{
    cr_expect_eq(create_hourly("h0", 10), EALREADY, "the rule is off");
    cr_assert_eq(schedule(2, 1), 0);
    cr_assert_eq(create("manual"), 0);
    cr_assert_eq(named(FS_SNAPSHOT, "d1", TREE_SNAPSHOT_DAILY, 1).error, 0);
    cr_assert_eq(create_hourly("h1", 11), 0);
    cr_expect_eq(create_hourly("again", 11), EALREADY, "a second leader submits the same period");
    cr_assert_eq(named(FS_SNAPSHOT_KEEP, "h1", TREE_SNAPSHOT_MANUAL, 0).error, 0);
    cr_assert_eq(create_hourly("h2", 12), 0);
    cr_assert_eq(create_hourly("future", 900000), 0);
    cr_expect_str_eq(list(), "manual d1 h1 h2 future ", "age expires nothing");
    cr_assert_eq(create_hourly("h3", 13), 0, "the clock was corrected");
    cr_expect_str_eq(list(), "manual d1 h1 future h3 ");
}

Test(apply_snapshot, a_scheduled_snapshot_that_fails_deletes_none)
{
    cr_assert_eq(schedule(1, 0), 0);
    cr_assert_eq(create_hourly("h1", 1), 0);
    made(op_create(&f, ROOT, "more", 0644, 0));
    cr_assert_eq(op_set_capacity(&f, space()).error, 0);
    cr_expect_eq(create_hourly("h2", 2), ENOSPC);
    cr_expect_str_eq(list(), "h1 ");
}

Test(apply_snapshot, a_full_table_accepts_only_a_snapshot_that_replaces_one)
{
    cr_expect_eq(schedule(TREE_SNAPSHOTS_MAX, 1), EOVERFLOW);
    cr_assert_eq(schedule(1, 1), 0);
    store_fixture_begin(&f);
    cr_assert_eq(create_hourly("h1", 1), 0);
    for (int i = 1; i < TREE_SNAPSHOTS_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "s%d", i);
        cr_assert_eq(create(name), 0);
    }
    store_fixture_commit(&f);
    cr_expect_eq(create("more"), EOVERFLOW);
    cr_expect_eq(named(FS_SNAPSHOT, "d1", TREE_SNAPSHOT_DAILY, 1).error, EOVERFLOW);
    cr_expect_eq(create_hourly("h2", 2), 0);
    cr_expect_eq(delete_snapshot("s1"), 0);
    cr_expect_eq(create("more"), 0);
}

Test(apply_snapshot, tags_rotate_and_skip_those_in_use)
{
    cr_assert_eq(create("first"), 0);
    uint32_t first = f.store->snapshots->newest.tag;
    cr_assert_eq(create("second"), 0);
    cr_assert_eq(delete_snapshot("second"), 0);
    cr_assert_eq(create("third"), 0);
    cr_expect_eq(f.store->snapshots->newest.tag, first + 2);
    f.store->snapshots->totals.last_tag = (1 << TREE_SNAPSHOT_TAG_BITS) - 1;
    cr_assert_eq(create("fourth"), 0);
    cr_expect_eq(f.store->snapshots->newest.tag, first + 1);
}

Test(apply_snapshot, only_the_first_overwrite_of_a_chunk_takes_space)
{
    cr_assert_eq(create("a"), 0);
    uint64_t before = space();
    cr_assert_eq(op_set_capacity(&f, before + space_of_chunk(CHUNK_SIZE)).error, 0);
    cr_expect_eq(op_write(&f, file, 0, "x", 1, 0).error, 0);
    cr_expect_eq(space(), before + space_of_chunk(CHUNK_SIZE));
    cr_expect_eq(op_write(&f, file, 1, "y", 1, 0).error, 0);
    cr_expect_eq(op_write(&f, file, CHUNK_SIZE, "z", 1, 0).error, ENOSPC);
    cr_expect_eq(op_truncate(&f, file, 2 * CHUNK_SIZE - 1).error, ENOSPC);
    bool has_restore_reserve = store_level(f.store) >= LEVEL_EIGHTH; /* it pays for a small chunk */
    cr_expect_eq(op_truncate(&f, file, CHUNK_SIZE + 1).error, has_restore_reserve ? 0 : ENOSPC);
    cr_expect_leq(space(), f.store->meta.capacity);
    cr_expect_eq(op_truncate(&f, file, CHUNK_SIZE).error, 0);
}

Test(apply_snapshot, a_temporary_file_leaves_nothing_behind)
{
    cr_assert_eq(create("a"), 0);
    uint64_t before = space(), ino = made(op_create(&f, ROOT, "temporary", 0644, 0));
    cr_assert_eq(op_write(&f, ino, 0, data, SIZE, 0).error, 0);
    cr_assert_eq(op_unlink(&f, ROOT, "temporary").error, 0);
    cr_assert_eq(op_forget(&f, ino).error, 0);
    cr_expect_eq(space(), before);
}

Test(apply_snapshot, a_file_is_restored_over_itself_and_after_its_deletion)
{
    uint8_t found[SIZE];
    uint64_t empty = space(), slot = named(FS_SNAPSHOT, "a", TREE_SNAPSHOT_MANUAL, 0).offset;
    cr_assert_eq(op_write(&f, file, CHUNK_SIZE, "changed", 7, 0).error, 0);
    cr_assert_eq(copy_from(slot, file, file).offset, SIZE);
    cr_expect_eq(store_fixture_read(&f, file, found, SIZE), SIZE);
    cr_expect_arr_eq(found, data, SIZE);

    cr_assert_eq(op_unlink(&f, ROOT, "file").error, 0);
    cr_assert_eq(op_forget(&f, file).error, 0);
    uint64_t restored = made(op_create(&f, ROOT, "file", 0644, 0));
    cr_assert_eq(copy_from(slot, file, restored).offset, SIZE);
    cr_expect_eq(copy_from(slot, restored, restored).error, ESTALE, "it is newer");

    cr_assert_eq(delete_snapshot("a"), 0);
    cr_expect_eq(copy_from(slot, file, restored).error, ESTALE);
    reap_all();
    uint64_t references = store_level(f.store) >= LEVEL_EIGHTH ? SIZE / CHUNK_SIZE : 0;
    cr_expect_eq(space(), empty + references * SPACE_REFERENCE);
    cr_expect_eq(store_fixture_read(&f, restored, found, SIZE), SIZE);
    cr_expect_arr_eq(found, data, SIZE);
}

static uint64_t backup_slot(void)
{
    struct store_reader *reader;
    struct tree_snapshot_totals stored;
    cr_assert_eq(store_look(f.store, &reader), 0);
    cr_assert_eq(store_snapshot_totals(reader, &stored), 0);
    store_look_end(reader);
    return stored.backup_slot;
}

Test(apply_snapshot, the_newest_backup_is_recorded_from_the_eighth_level_on)
{
    named(FS_SNAPSHOT, "old", TREE_SNAPSHOT_MANUAL, 0);
    uint64_t slot = named(FS_SNAPSHOT, "new", TREE_SNAPSHOT_MANUAL, 0).offset;
    cr_expect_eq(old_command_level(&(struct fs_command){.op = FS_SNAPSHOT_BACKED_UP}),
                 LEVEL_EIGHTH);
    store_fixture_require(&f, LEVEL_EIGHTH);
    cr_expect_eq(named(FS_SNAPSHOT_BACKED_UP, "none", TREE_SNAPSHOT_MANUAL, 0).error, ENOENT);
    cr_expect_eq(backup_slot(), 0);
    cr_expect_eq(named(FS_SNAPSHOT_BACKED_UP, "new", TREE_SNAPSHOT_MANUAL, 0).error, 0);
    cr_expect_eq(named(FS_SNAPSHOT_DELETE, "new", TREE_SNAPSHOT_MANUAL, 0).error, 0);
    cr_expect_eq(named(FS_SNAPSHOT_BACKED_UP, "old", TREE_SNAPSHOT_MANUAL, 0).error, 0);
    cr_expect_eq(backup_slot(), slot);
}

Test(apply_snapshot, a_late_deletion_spares_a_new_snapshot_of_the_same_name)
{
    const enum fs_op ops[] = {FS_SNAPSHOT_DELETE, FS_SNAPSHOT_EXPIRE};
    struct fs_command c = {.op = FS_SNAPSHOT_DELETE, .name = "s", .name_size = 1};
    teardown();
    setup_at(LEVEL_FOURTEENTH);
    c.slot = named(FS_SNAPSHOT, "s", TREE_SNAPSHOT_MANUAL, 0).offset;
    cr_expect_eq(store_fixture_apply(&f, &c).error, EINVAL);
    store_fixture_raise(&f, test_level(LEVEL_CONDITIONS));
    for (size_t i = 0; i < ARRAY_COUNT(ops); i++) {
        c.op = ops[i];
        cr_expect_eq(store_fixture_apply(&f, &c).error, 0);
        uint64_t newer = named(FS_SNAPSHOT, "s", TREE_SNAPSHOT_MANUAL, 0).offset;
        cr_expect_eq(store_fixture_apply(&f, &c).error, ENOENT);
        c.slot = newer;
    }
    cr_expect_eq(delete_snapshot("s"), 0, "an older client sends no slot");
}
