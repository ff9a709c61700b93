/* Claims and write-behind changes in the replicated state. A name in brackets is the rule of
 * tests/model/claims.py that a test covers. */
#include <criterion/criterion.h>

#include <errno.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/read/claim_query.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"
#include "fs/store/maintenance/rebase.h"
#include "fs/store/records/watermark.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

/* Host 1 has claimed `dir`, which contains `file` and `sub`. `free` and `other` are unclaimed. */
static struct store_fixture f;
static uint64_t dir, file, sub, free_dir, other, generation;

static void print_problem(void *context, const char *message)
{
    (void)context;
    fprintf(stderr, "fsck: %s\n", message);
}

static void setup_at(uint32_t level)
{
    store_fixture_init_at(&f, FIXTURE_HOSTS, level);
    dir = made(op_mkdir(&f, ROOT, "dir", 0777));
    free_dir = made(op_mkdir(&f, ROOT, "free", 0777));
    other = made(op_create(&f, free_dir, "other", 0666, 0));
    file = made(op_create(&f, dir, "file", 0666, 0));
    cr_assert_eq(op_claim(&f, dir).error, 0);
    sub = made(op_mkdir(&f, dir, "sub", 0777));
    generation = f.store->claims->last;
}

static void setup(void)
{
    setup_at(test_level(LEVEL_THIRD));
}

/* The store must be consistent, and unchanged by a restart. */
static void teardown(void)
{
    struct store_digest digest = store_fixture_digest(&f);
    ASSERT(store_fixture_is_sound(&f));
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    ASSERT(same_digest(digest, store_fixture_digest(&f)));
    struct store_fsck k = {.say = print_problem};
    ASSERT(store_fsck(f.dir, &k) == 0);
    ASSERT(k.problems == 0);
    store_fixture_deinit(&f);
}

TestSuite(claims, .init = setup, .fini = teardown);

static const struct host_term *generation_of(uint64_t node)
{
    for (uint32_t i = 0; i < f.store->claims->count; i++)
        if (f.store->claims->terms[i].node == node)
            return &f.store->claims->terms[i];
    return NULL;
}

static struct fs_command named(enum fs_op op, uint64_t parent, const char *name)
{
    return (struct fs_command){
        .op = op, .parent = parent, .name = name, .name_size = (uint32_t)strlen(name)};
}

static struct fs_command renamed(uint64_t from, const char *name, uint64_t to, const char *new_name)
{
    struct fs_command c = named(FS_RENAME, from, name);
    c.new_parent = to;
    c.new_name = new_name;
    c.new_name_size = (uint32_t)strlen(new_name);
    return c;
}

/* Applies @c as write-behind change @number of host 1. */
static int write_behind(uint64_t number, struct fs_command c)
{
    store_fixture_as(&f, 1);
    return op_ahead(&f, generation, number, &c).error;
}

/* [refuse] */
Test(claims, refuse_the_changes_of_other_hosts_until_the_generation_ends)
{
    struct fs_command link = named(FS_LINK, free_dir, "again"), exchanged;
    link.ino = file;
    exchanged = renamed(free_dir, "other", dir, "file");
    exchanged.flags = RENAME_EXCHANGE;
    const struct {
        const char *what;
        struct fs_command c;
    } cases[] = {
        {"a new name", named(FS_CREATE, dir, "new")},
        {"an existing name", named(FS_CREATE, dir, "file")},
        {"a directory that the claimer created later", named(FS_MKDIR, sub, "new")},
        {"unlink", named(FS_UNLINK, dir, "file")},
        {"the removal of a claimed directory", named(FS_RMDIR, dir, "sub")},
        {"an unnamed file", {.op = FS_TMPFILE, .parent = dir}},
        {"rename out of the directory", renamed(dir, "file", free_dir, "file")},
        {"rename into the directory", renamed(free_dir, "other", dir, "file")},
        {"exchange", exchanged},
        {"rename of the directory", renamed(ROOT, "dir", ROOT, "moved")},
        {"rename of a directory into a subdirectory", renamed(ROOT, "free", sub, "free")},
        {"a hard link", link},
        {"a write to a file in the directory",
         {.op = FS_WRITE, .ino = file, .data = "x", .data_size = 1}},
        {"the attributes of the directory", {.op = FS_SETATTR, .ino = dir}},
        {"the source of a copy", {.op = FS_COPY, .ino = other, .from_ino = file, .size = 1}},
        {"a lock", {.op = FS_LOCK, .ino = file, .lock = {.end = 1, .handle = 1}}},
        {"a claim", {.op = FS_CLAIM, .ino = sub}},
    };
    store_fixture_as(&f, 2);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct host_term *t = claims_find(f.store->claims, generation);
        t->wanted = 0;
        struct fs_outcome refused = store_fixture_apply(&f, &cases[i].c);
        cr_expect(refused.error == ERESTART && refused.from == generation, "%s", cases[i].what);
        if (cases[i].c.op == FS_CLAIM && store_level(f.store) >= LEVEL_NINTH)
            cr_expect_eq(t->wanted, 0, "%s", cases[i].what);
        else
            cr_expect(t->wanted == dir || t->wanted == sub, "%s", cases[i].what);
    }
    cr_expect_eq(store_fixture_find(&f, "dir/new"), 0);
    cr_assert_eq(op_end(&f, generation, 0).error, 0);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_neq(store_fixture_apply(&f, &cases[i].c).error, ERESTART, "%s", cases[i].what);
}

Test(claims, are_not_recalled_by_a_claim_from_the_ninth_level_on)
{
    cr_assert_eq(op_yield(&f, generation, 1).error, 0);
    store_fixture_require(&f, LEVEL_NINTH);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    store_fixture_as(&f, 2);
    cr_expect_eq(op_claim(&f, dir).error, ERESTART);
    cr_expect_eq(generation_of(1)->wanted, 0);
    cr_expect_null(generation_of(2));
    cr_expect_eq(op_unlink(&f, dir, "file").error, ERESTART);
    cr_expect_eq(generation_of(1)->wanted, dir);
}

Test(claims, do_not_refuse_background_commands)
{
    op_unlink(&f, dir, "file");
    struct fs_attr before = store_fixture_attr(&f, sub);
    uint64_t reads[] = {sub, before.mtime_ns}; /* assumes a little-endian machine */
    struct fs_command read = {.op = FS_READ, .inos = (const uint8_t *)reads, .ino_count = 2};
    store_fixture_as(&f, 2);
    cr_expect_eq(op_forget(&f, file).error, 0);
    cr_expect_eq(op_reap(&f, 10).error, 0);
    cr_expect_eq(store_fixture_apply(&f, &read).error, 0);
    cr_expect_eq(store_fixture_attr(&f, sub).atime_ns, before.atime_ns,
                 "only the claimer updates the atime");
    cr_expect_eq(generation_of(1)->wanted, 0);
    store_fixture_as(&f, 1);
    cr_expect_eq(store_fixture_apply(&f, &read).error, 0);
    cr_expect_gt(store_fixture_attr(&f, sub).atime_ns, before.atime_ns);
}

/* [order], [term], [last], [still] */
Test(claims, write_behind_changes_apply_in_order_while_the_generation_is_open)
{
    cr_expect_eq(write_behind(2, named(FS_MKDIR, dir, "b")), EAGAIN, "change 1 is not applied yet");
    cr_expect_eq(write_behind(1, named(FS_MKDIR, dir, "a")), 0);
    cr_expect_eq(write_behind(1, named(FS_MKDIR, dir, "a")), EAGAIN, "a duplicate");
    cr_expect_eq(op_yield(&f, generation, 3).error, EAGAIN, "a yield must follow all changes");
    store_fixture_as(&f, 2);
    struct fs_command c = named(FS_MKDIR, dir, "b");
    cr_expect_eq(op_ahead(&f, generation, 2, &c).error, ESTALE, "the generation of another host");
    cr_expect_eq(op_want(&f, generation, sub).error, 0);
    cr_expect_eq(op_want(&f, generation, dir).error, 0);
    cr_expect_eq(generation_of(1)->wanted, sub, "the first recall is recorded");
    cr_expect_eq(op_end(&f, generation, 0).error, EAGAIN, "the generation has made progress");
    cr_expect_eq(write_behind(2, named(FS_MKDIR, dir, "b")), 0, "changes apply during a recall");
    cr_expect_eq(op_yield(&f, generation, 3).error, 0);
    cr_expect_eq(write_behind(3, named(FS_MKDIR, dir, "c")), ESTALE);
    cr_expect_eq(op_want(&f, generation, dir).error, ESTALE);
    cr_expect_eq(op_end(&f, generation, 2).error, ESTALE);
    cr_expect(store_fixture_find(&f, "dir/b") && !store_fixture_find(&f, "dir/c"));
    cr_expect_eq(generation_of(1)->ahead, 2, "the claimer can detect lost changes");
}

/* [fence] */
Test(claims, a_change_from_a_previous_incarnation_is_fenced)
{
    struct fs_command c = named(FS_MKDIR, dir, "late");
    uint8_t change[64], data[100], bytes[256];
    struct fs_command late = {.op = FS_AHEAD, .term = generation, .number = 1, .data = data};
    size_t size = fs_command_encode(&c, change, sizeof change);
    late.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, 1, change, size);
    struct command command = {
        .node = 1, .epoch = f.epoch, .sequence = f.sequence + 1, .low = 1, .bytes = bytes};
    command.size = (uint32_t)fs_command_encode(&late, bytes, sizeof bytes);
    store_fixture_session(&f, 1, 2);
    cr_expect_eq(store_fixture_apply_bytes(&f, &command).verdict, SESSION_FENCED);
    cr_expect_eq(write_behind(1, named(FS_MKDIR, dir, "new")), 0, "the generation continues");
}

Test(claims, a_failed_write_behind_change_ends_the_generation)
{
    const struct {
        const char *what;
        struct fs_command c;
        int error;
    } cases[] = {
        {"a change that fails", named(FS_MKDIR, dir, "sub"), EEXIST},
        {"not claimed", named(FS_MKDIR, free_dir, "new"), ERESTART},
        {"an unnamed file", {.op = FS_TMPFILE, .parent = dir}, EINVAL},
        {"a nested FS_AHEAD", {.op = FS_AHEAD, .term = generation}, EINVAL},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_expect_eq(write_behind(1, cases[i].c), cases[i].error, "%s", cases[i].what);
        cr_expect_eq(write_behind(1, named(FS_MKDIR, dir, "new")), ESTALE, "%s", cases[i].what);
        cr_assert_eq(op_claim(&f, dir).error, 0);
        cr_expect_eq(f.store->claims->last, ++generation);
    }
}

/* Applies @changes in one command, as the changes of host 1 from @number on. */
static int write_behind_batch(uint64_t number, const struct fs_command *changes, size_t count)
{
    static uint8_t change[COMMAND_SIZE_MAX], data[AHEAD_DATA_MAX];
    struct fs_command c = {.op = FS_AHEAD, .term = generation, .number = number, .data = data};
    for (size_t i = 0; i < count; i++) {
        size_t size = fs_command_encode(&changes[i], change, sizeof change);
        c.data_size = (uint32_t)fs_ahead_put(data, c.data_size, sizeof data,
                                             store_fixture_time(f.slot + 1) + i, change, size);
    }
    store_fixture_as(&f, 1);
    return store_fixture_apply(&f, &c).error;
}

Test(claims, a_batch_is_applied_up_to_its_first_failure)
{
    const struct fs_command changes[] = {named(FS_MKDIR, dir, "a"), named(FS_MKDIR, dir, "b"),
                                         named(FS_MKDIR, dir, "a"), named(FS_MKDIR, dir, "c")};
    cr_expect_eq(write_behind_batch(2, changes, 4), EAGAIN, "an earlier change is missing");
    cr_expect_eq(write_behind_batch(1, changes, 4), EEXIST);
    cr_expect(store_fixture_find(&f, "dir/b") && !store_fixture_find(&f, "dir/c"));
    cr_expect_eq(generation_of(1)->ahead, 2);
    cr_expect(generation_of(1)->is_over);
}

/* Stale data is recognized by its slot, which must be lower than the slot of the truncation. */
Test(claims, a_change_that_leaves_much_to_delete_starts_a_new_slot)
{
    static uint8_t data[3 * CHUNK_SIZE], read[sizeof data];
    memset(data, 1, sizeof data);
    const struct fs_command changes[] = {
        {.op = FS_WRITE, .ino = file, .data = data, .data_size = sizeof data},
        {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE, .size = 1},
        {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE, .size = sizeof data},
    };
    store_fixture_limit(&f, 1);
    cr_expect_eq(write_behind_batch(1, changes, 3), EAGAIN);
    cr_expect_eq(generation_of(1)->ahead, 1);
    cr_expect_eq(write_behind_batch(2, changes + 1, 2), 0);
    cr_expect_eq(generation_of(1)->ahead, 3);
    cr_expect_eq(store_fixture_read(&f, file, read, sizeof read), sizeof data);
    cr_expect(read[0] == 1 && read[2 * CHUNK_SIZE] == 0, "the truncated data must not reappear");
    store_fixture_limit(&f, SLOT_DELETIONS_MAX);
    cr_expect_eq(write_behind_batch(4, changes, 3), 0, "there is little to delete");
}

Test(claims, inode_numbers_are_not_reused_after_a_lost_change)
{
    uint64_t first = generation_of(1)->ino + 1;
    uint64_t now = made(op_mkdir(&f, free_dir, "now", 0777));
    cr_expect_eq(write_behind(1, (struct fs_command){.op = FS_SETATTR, .ino = dir}), 0);
    cr_expect_eq(write_behind(2, named(FS_CREATE, dir, "ahead")), 0);
    /* Below LEVEL_FOURTH, each change takes a number, even if it creates no inode. */
    uint64_t created = store_level(f.store) < LEVEL_FOURTH ? first + 1 : first;
    cr_expect_eq(store_fixture_find(&f, "dir/ahead"), created);
    cr_expect_eq(made(op_mkdir(&f, free_dir, "after", 0777)), now + 1);
    cr_assert_eq(op_end(&f, generation, 2).error, 0);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_expect_geq(generation_of(1)->ino, created + TERM_UNAPPLIED_MAX);
    cr_expect_lt(generation_of(1)->ino + TERM_CHANGES_MAX, now);
}

Test(claims, continue_above_the_numbers_of_a_generation_of_the_third_level)
{
    teardown();
    setup_at(LEVEL_THIRD);
    uint64_t base = generation_of(1)->ino;
    cr_expect_eq(write_behind(1, (struct fs_command){.op = FS_SETATTR, .ino = dir}), 0);
    cr_expect_eq(write_behind(2, named(FS_CREATE, dir, "old")), 0);
    cr_assert_eq(op_yield(&f, generation, 3).error, 0);
    store_fixture_raise(&f, test_level(LEVEL_FOURTH));
    cr_assert_eq(op_claim(&f, dir).error, 0);
    generation = f.store->claims->last;
    cr_expect_eq(write_behind(1, (struct fs_command){.op = FS_SETATTR, .ino = dir}), 0);
    cr_expect_eq(write_behind(2, named(FS_CREATE, dir, "new")), 0);
    cr_expect_eq(store_fixture_find(&f, "dir/old"), base + 2);
    cr_expect_eq(store_fixture_find(&f, "dir/new"), base + 2 + TERM_UNAPPLIED_MAX + 1);
}

Test(claims, adopt_unparented_files_in_batches)
{
    uint64_t old[CLAIM_ENTRIES_MAX + 1];
    uint32_t level = store_level(f.store);
    f.store->membership.level = LEVEL_SECOND;
    for (size_t i = 0; i < ARRAY_COUNT(old); i++) {
        char name[16];
        snprintf(name, sizeof name, "%zu", i);
        old[i] = made(op_create(&f, sub, name, 0666, 0));
    }
    op_link(&f, old[0], free_dir, "second name");
    f.store->membership.level = level;
    struct fs_command claim = {.op = FS_CLAIM, .ino = sub, .number = generation};
    claim.offset = store_fixture_apply(&f, &claim).offset;
    store_fixture_as(&f, 2);
    cr_expect_eq(op_chmod(&f, old[0], 0600).error, 0, "the file is in two directories");
    cr_expect_eq(op_chmod(&f, old[CLAIM_ENTRIES_MAX - 1], 0600).error, ERESTART);
    cr_expect_eq(op_chmod(&f, old[CLAIM_ENTRIES_MAX], 0600).error, 0);
    store_fixture_as(&f, 1);
    cr_expect_eq(store_fixture_apply(&f, &claim).offset, 0, "the scan is complete");
    store_fixture_as(&f, 2);
    cr_expect_eq(op_chmod(&f, old[CLAIM_ENTRIES_MAX], 0600).error, ERESTART);
}

/* Hosts that alternate in a directory begin hundreds of generations per second. */
Test(claims, short_generations_use_few_numbers_and_none_twice)
{
    enum { GENERATIONS = 2000 };
    for (int i = 0; i < GENERATIONS; i++) {
        const struct host_term last = *generation_of(1);
        cr_assert_eq(op_end(&f, last.number, 0).error, 0);
        cr_assert_eq(op_claim(&f, dir).error, 0);
        cr_assert_geq(generation_of(1)->ino, last.ino + TERM_UNAPPLIED_MAX);
        cr_assert_geq(generation_of(1)->cookie, last.cookie + TERM_UNAPPLIED_MAX);
        cr_assert_lt(generation_of(1)->ino + TERM_CHANGES_MAX, f.store->meta.next_ino);
    }
    cr_expect_lt(f.store->meta.next_ino, UINT64_C(2) * GENERATIONS * TERM_UNAPPLIED_MAX);
}

Test(claims, leave_half_of_all_numbers_to_synchronous_changes)
{
    cr_assert_eq(op_end(&f, generation, 0).error, 0);
    f.store->meta.next_ino = TERM_NUMBERS_END;
    cr_expect_eq(op_claim(&f, dir).error, EUSERS);
    cr_expect_eq(made(op_mkdir(&f, dir, "synchronous", 0777)), TERM_NUMBERS_END);
}

/* Otherwise later changes would refer to different data in the store than in the write buffer. */
Test(claims, a_write_behind_truncation_to_zero_always_gets_a_new_data_id)
{
    op_write(&f, file, 0, "old", 3, 0);
    struct fs_command empty = {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE};
    cr_expect_eq(write_behind(1, empty), 0);
    struct inode inode;
    cr_assert_eq(store_begin(f.store), 0);
    cr_assert_eq(inode_get(f.store, file, &inode), 0);
    store_abort(f.store);
    if (store_level(f.store) < LEVEL_FOURTH)
        cr_expect_eq(inode.data, generation_of(1)->ino + 1);
    else
        cr_expect_eq(inode.data, DATA_ID_OF_CHANGE | (generation * TERM_CHANGES_MAX + 1));
    cr_expect(store_fixture_has_garbage(&f));
}

Test(claims, a_write_behind_change_keeps_its_time_and_skips_the_space_check)
{
    uint64_t later = store_fixture_time(f.slot) + 5 * NS_PER_S;
    struct fs_command c = named(FS_CREATE, dir, "new");
    uint8_t change[64], data[100];
    struct fs_command buffered = {.op = FS_AHEAD, .term = generation, .number = 1, .data = data};
    size_t size = fs_command_encode(&c, change, sizeof change);
    buffered.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, later, change, size);
    op_set_capacity(&f, 1);
    cr_expect_eq(store_fixture_apply(&f, &buffered).error, 0);
    uint64_t new = store_fixture_find(&f, "dir/new");
    cr_expect_eq(store_fixture_attr(&f, new).mtime_ns, later);
    op_set_capacity(&f, 0);
    cr_expect_gt(made(op_create(&f, dir, "next", 0666, 0)), 0);
    cr_expect_gt(store_fixture_attr(&f, store_fixture_find(&f, "dir/next")).mtime_ns, later);
}

/* Whether a change of @ino by host 2 is refused. */
static bool is_claimed(uint64_t ino)
{
    store_fixture_as(&f, 2);
    int error = op_chmod(&f, ino, 0666).error;
    store_fixture_as(&f, 1);
    return error == ERESTART;
}

Test(claims, a_file_is_claimed_with_the_only_directory_that_has_its_names)
{
    uint64_t anonymous =
        made(store_fixture_apply(&f, &(struct fs_command){.op = FS_TMPFILE, .parent = free_dir}));
    cr_expect_not(is_claimed(anonymous));
    op_link(&f, anonymous, dir, "named");
    cr_expect(is_claimed(anonymous));

    op_link(&f, file, dir, "second");
    cr_expect(is_claimed(file));
    op_rename(&f, dir, "second", free_dir, "second", 0);
    cr_expect_not(is_claimed(file), "in two directories");
    op_unlink(&f, free_dir, "second");
    cr_expect_not(is_claimed(file), "the remaining parent is unknown");
    op_rename(&f, dir, "file", free_dir, "file", 0);
    op_rename(&f, free_dir, "file", dir, "file", 0);
    cr_expect(is_claimed(file));

    cr_expect_not(is_claimed(other));
    op_rename(&f, dir, "file", free_dir, "other", RENAME_EXCHANGE);
    cr_expect(is_claimed(other) && !is_claimed(file));
    op_unlink(&f, dir, "file");
    cr_expect_not(is_claimed(other), "the file has no name");
}

/* [look] */
Test(claims, are_visible_to_readers_of_a_snapshot)
{
    const struct {
        const char *what;
        struct read_set set;
        uint64_t dir; /* 0: unclaimed */
    } cases[] = {
        {"the directory", {.inos = {dir}}, dir},
        {"a file in it", {.inos = {file}}, dir},
        {"a name in it", {.parent = dir, .name = "x", .name_size = 1}, dir},
        {"an unclaimed file", {.inos = {other}, .parent = free_dir}, 0},
        {"a missing inode", {.inos = {9999}}, 0},
        {"a new subdirectory", {.inos = {free_dir, sub}}, sub},
        {"a claimed child in a listing", {.inos = {ROOT}, .children = &sub, .child_count = 1}, 0},
    };
    for (int is_over = 0; is_over < 2; is_over++) {
        struct claims generations;
        cr_assert_eq(store_read_begin(f.reader), 0);
        cr_expect_eq(store_may_be_claimed(f.reader), !is_over);
        cr_assert_eq(store_claims(f.reader, &generations), 0);
        for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
            struct claimed by = {0};
            bool waits = cases[i].dir && !is_over;
            cr_expect_eq(store_is_claimed(f.reader, &generations, &cases[i].set, &by), waits, "%s",
                         cases[i].what);
            if (waits)
                cr_expect(by.term == generation && by.dir == cases[i].dir, "%s", cases[i].what);
        }
        if (!is_over) {
            cr_assert_eq(op_end(&f, generation, 0).error, 0);
            cr_expect(store_may_be_claimed(f.reader), "the snapshot still has the claim");
        }
        store_read_end(f.reader);
    }
}

Test(claims, belong_to_the_current_generation_of_their_host)
{
    cr_expect_eq(op_claim(&f, ROOT).error, EINVAL);
    cr_expect_eq(op_claim(&f, file).error, EALREADY);
    struct fs_command first_claim = {.op = FS_CLAIM, .ino = free_dir};
    cr_expect_eq(store_fixture_apply(&f, &first_claim).error, ESTALE,
                 "the previous generation has not ended");
    cr_expect_eq(op_claim(&f, free_dir).error, 0);
    cr_expect_eq(f.store->claims->last, generation);
    cr_expect(is_claimed(other));
    store_fixture_as(&f, 2);
    uint64_t own = made(op_mkdir(&f, ROOT, "own", 0777));
    cr_expect_eq(op_claim(&f, own).error, 0);
    cr_expect_eq(f.store->claims->last, generation + 1);
    cr_expect_eq(op_end(&f, generation, 0).error, 0);
    cr_expect_not(is_claimed(other));
    cr_expect_eq(op_chmod(&f, own, 0700).error, ERESTART, "the generation of host 2 continues");
}

Test(claims, an_aborted_batch_leaves_the_generations_unchanged)
{
    cr_assert_eq(store_begin(f.store), 0);
    f.in_batch = true;
    cr_assert_eq(op_yield(&f, generation, 1).error, 0);
    store_abort(f.store);
    f.in_batch = false;
    f.slot--;
    cr_expect(claims_find(f.store->claims, generation) != NULL);
}

Test(claims, end_when_the_store_is_restored_as_a_new_cluster)
{
    const struct member alone = {.node = 77, .name = "new", .address = "10.0.0.1:7600"};
    cr_assert_eq(store_rebase(f.store, &alone), 0);
    store_fixture_reopen(&f);
    cr_expect_null(claims_find(f.store->claims, generation));
    cr_expect_eq(f.store->membership.ahead, AHEAD_ON, "the setting is preserved");
    store_fixture_session(&f, 77, 1);
    cr_expect_eq(op_chmod(&f, file, 0600).error, 0);
}

/* Otherwise a change could return under one feature level and be applied under another. */
Test(claims, end_before_the_level_rises)
{
    struct fs_command c = {.op = FS_RAISE_LEVEL, .level = test_level(LEVEL_FOURTH)};
    teardown();
    setup_at(c.level - 1);
    uint64_t ready[2 * FIXTURE_HOSTS]; /* assumes a little-endian machine */
    for (uint64_t i = 0; i < FIXTURE_HOSTS; i++) {
        ready[2 * i] = i + 1;
        ready[2 * i + 1] = 1;
    }
    c.data = ready;
    c.data_size = sizeof ready;
    cr_expect_eq(store_fixture_apply(&f, &c).error, EAGAIN);
    cr_expect_eq(generation_of(1)->wanted, ROOT);
    cr_assert_eq(op_end(&f, generation, 0).error, 0);
    cr_expect_eq(store_fixture_apply(&f, &c).error, 0);
}

static int set_write_behind(uint32_t flags)
{
    return store_fixture_apply(&f, &(struct fs_command){.op = FS_WORK_AHEAD, .flags = flags}).error;
}

Test(claims, are_made_only_while_write_behind_is_on)
{
    cr_expect_eq(set_write_behind(FS_WORK_ON), EALREADY);
    cr_expect_eq(generation_of(1)->wanted, 0);
    cr_expect_eq(set_write_behind(0), 0);
    cr_expect_eq(generation_of(1)->wanted, ROOT, "the generation is recalled");
    cr_expect_eq(op_claim(&f, free_dir).error, EPERM);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect_eq(op_claim(&f, free_dir).error, EPERM, "after a restart too");
    cr_expect_eq(set_write_behind(FS_WORK_ON | FS_WORK_UNLESS_DECIDED), EALREADY);
    cr_expect_eq(set_write_behind(FS_WORK_ON), 0);
    cr_expect_eq(op_claim(&f, free_dir).error, 0);
}

/* A cluster that was created before write-behind existed has no setting. */
Test(claims, are_not_made_while_write_behind_is_unset)
{
    f.store->membership.ahead = AHEAD_UNDECIDED;
    cr_expect_eq(op_claim(&f, free_dir).error, EPERM);
    cr_expect_eq(set_write_behind(FS_WORK_ON | FS_WORK_UNLESS_DECIDED), 0);
    cr_expect_eq(op_claim(&f, free_dir).error, 0);
}

Test(claims, are_invalid_below_level_3)
{
    uint32_t level = store_level(f.store);
    f.store->membership.level = LEVEL_SECOND;
    cr_expect_eq(op_claim(&f, free_dir).error, EINVAL);
    cr_expect_eq(op_end(&f, generation, 0).error, EINVAL);
    f.store->membership.level = level;
    cr_expect_eq(op_claim(&f, free_dir).error, 0);
}

/* Host 2 expires the session of host 1, unless that has used a sequence number above @sequence. */
static bool outlives_expiry(uint64_t sequence)
{
    uint64_t epoch = f.epoch;
    store_fixture_as(&f, 2);
    cr_assert_eq(op_expire(&f, 1, epoch, sequence).error, 0);
    store_fixture_as(&f, 1);
    return !generation_of(1)->is_over;
}

Test(claims, outlive_an_expired_session_at_level_3)
{
    teardown();
    setup_at(LEVEL_THIRD);
    cr_expect(outlives_expiry(f.sequence));
}

Test(claims, end_with_an_expired_session_at_level_4)
{
    teardown();
    setup_at(test_level(LEVEL_FOURTH));
    cr_expect(outlives_expiry(f.sequence - 1), "the session has not expired");
    cr_expect_not(outlives_expiry(f.sequence));
}

/* ---- single files ---- */

/* Host 1 has claimed only `file`. */
static void setup_file(void)
{
    setup_at(LEVEL_FILE_CLAIMS - 1);
    cr_assert_eq(op_yield(&f, generation++, 1).error, 0);
    store_fixture_raise(&f, test_level(LEVEL_FILE_CLAIMS));
    cr_assert_eq(op_claim(&f, file).error, 0);
}

TestSuite(file_claims, .init = setup_file, .fini = teardown);

/* The host for which a read of @ino waits, or 0. */
static uint64_t claimer_of(uint64_t ino)
{
    struct claimed by;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = store_is_claimed(f.reader, f.store->claims, &(struct read_set){.inos = {ino}}, &by);
    store_read_end(f.reader);
    return rc ? claims_find(f.store->claims, by.term)->node : 0;
}

/* [single] */
Test(file_claims, precede_the_claim_of_the_directory)
{
    const struct fs_command write = {.op = FS_WRITE, .ino = file, .data = "x", .data_size = 1};
    struct fs_command link = named(FS_LINK, dir, "again");
    link.ino = file;
    const struct fs_command cases[] = {
        write,
        link,
        named(FS_CREATE, dir, "file"),
        named(FS_UNLINK, dir, "file"),
        renamed(dir, "file", dir, "moved"),
        renamed(free_dir, "other", dir, "file"),
        {.op = FS_COPY, .ino = other, .from_ino = file, .size = 1},
        {.op = FS_LOCK, .ino = file, .lock = {.end = 1, .handle = 1}},
    };
    store_fixture_as(&f, 2);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_expect(claimer_of(file) == 1 && claimer_of(dir) == 2 && !generation_of(1)->wanted);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_eq(store_fixture_apply(&f, &cases[i]).error, ERESTART, "%zu", i);
    cr_expect_eq(generation_of(1)->wanted, file);
    cr_expect_eq(write_behind(1, write), 0);
}

/* [ended] */
Test(file_claims, pass_to_the_directory_only_with_a_command_that_delays_reads)
{
    uint64_t second = made(op_create(&f, dir, "second", 0666, 0));
    cr_assert_eq(op_claim(&f, second).error, 0);
    store_fixture_as(&f, 2);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_assert_eq(op_end(&f, generation, 0).error, 0);
    cr_expect(claimer_of(file) == 0 && claimer_of(second) == 0);
    cr_assert_eq(op_chmod(&f, file, 0600).error, 0);
    cr_expect(claimer_of(file) == 2 && claimer_of(second) == 0);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_expect_eq(claimer_of(second), 2);
}

/* [taken] */
Test(file_claims, are_refused_in_a_claimed_directory)
{
    cr_assert_eq(op_claim(&f, free_dir).error, 0);
    cr_expect_eq(op_claim(&f, other).error, EALREADY);
    store_fixture_as(&f, 2);
    cr_expect_eq(op_claim(&f, other).error, ERESTART);
    cr_expect_eq(op_claim(&f, file).error, ERESTART);
    cr_expect_eq(generation_of(1)->wanted, 0);
}

Test(file_claims, last_while_one_directory_has_all_names)
{
    struct fs_command move = renamed(dir, "file", ROOT, "moved"), link = named(FS_LINK, dir, "l");
    link.ino = file;
    cr_assert_eq(store_fixture_apply(&f, &move).error, 0);
    cr_expect_eq(claimer_of(file), 1);
    cr_assert_eq(store_fixture_apply(&f, &link).error, 0);
    cr_expect_eq(claimer_of(file), 0);
    cr_expect_eq(op_claim(&f, file).error, EINVAL);

    cr_assert_eq(op_claim(&f, other).error, 0);
    cr_assert_eq(op_unlink(&f, free_dir, "other").error, 0);
    cr_expect_eq(claimer_of(other), 0);
    cr_expect_eq(op_claim(&f, other).error, EINVAL);
}
