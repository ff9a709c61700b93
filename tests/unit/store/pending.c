#include "fs/store/read/pending.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>

#include "fs/store/records/state.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

/* The tree: /x, /d, /d/f, /d/sub, /e, /e/g, /e/link (a second name of x). */
static struct {
    uint64_t x, d, f, sub, e, g;
} at;
static struct store_fixture fixture;
static struct pending *pending;

static void setup_at(uint32_t level)
{
    struct store_fixture *f = &fixture;
    store_fixture_init_at(f, 1, level);
    pending = pending_new();
    cr_assert_not_null(pending);
    at.x = made(op_create(f, FS_ROOT_INO, "x", 0644, 0));
    at.d = made(op_mkdir(f, FS_ROOT_INO, "d", 0755));
    at.f = made(op_create(f, at.d, "f", 0644, 0));
    at.sub = made(op_mkdir(f, at.d, "sub", 0755));
    at.e = made(op_mkdir(f, FS_ROOT_INO, "e", 0755));
    at.g = made(op_create(f, at.e, "g", 0644, 0));
    op_link(f, at.x, at.e, "link");
    pending_applied(pending, f->slot);
}

static void setup(void)
{
    setup_at(test_level(LEVEL_FIRST));
}

static void teardown(void)
{
    pending_free(pending);
    store_fixture_deinit(&fixture);
}

TestSuite(pending, .init = setup, .fini = teardown);

static struct fs_command named(struct fs_command c)
{
    if (c.name)
        c.name_size = (uint32_t)strlen(c.name);
    if (c.new_name)
        c.new_name_size = (uint32_t)strlen(c.new_name);
    return c;
}

static void put(uint64_t slot, struct fs_command c)
{
    static uint8_t bytes[COMMAND_SIZE_MAX];
    c = named(c);
    size_t size = fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_gt(size, 0);
    struct command command = {
        .refs = 1, .size = (uint32_t)size, .node = 1, .epoch = 1, .sequence = 1, .bytes = bytes};
    pending_put(pending, slot, &command);
}

static uint64_t next_slot(void)
{
    return fixture.slot + 1;
}

/* From a snapshot of now. */
static enum pending_verdict ask(struct read_set set)
{
    if (set.name)
        set.name_size = strlen(set.name);
    cr_assert_eq(store_read_begin(fixture.reader), 0);
    enum pending_verdict verdict = pending_check(pending, fixture.reader, &set);
    store_read_end(fixture.reader);
    return verdict;
}

static enum pending_verdict ask_ino(uint64_t ino)
{
    return ask((struct read_set){.inos = {ino}});
}

/* ---- each op against each read ---- */

enum { ROOT = 1, X, D, F, SUB, E, G, NONE }; /* inodes, as the table has them */

enum read_bit {
    INO_ROOT = 1 << 0,
    INO_X = 1 << 1,
    INO_D = 1 << 2,
    INO_F = 1 << 3,
    INO_SUB = 1 << 4,
    INO_E = 1 << 5,
    INO_G = 1 << 6,
    NAME_D_F = 1 << 7,    /* the name alone */
    NAME_D_NEW = 1 << 8,  /* which is not there */
    NAME_E_NEW = 1 << 9,  /* ... */
    NAME_E_G = 1 << 10,   /* the name alone */
    LOOKUP_D_F = 1 << 11, /* and the inode behind it */
    LIST_D = 1 << 12,
    LIST_E_PLUS = 1 << 13, /* and the inodes behind the names: g, x */
    INO_UNKNOWN = 1 << 14,
    NOTHING = 1 << 15, /* statfs */
    READS = 16,
};

static struct read_set read_of(int bit, uint64_t children[2])
{
    children[0] = at.g;
    children[1] = at.x;
    switch (1 << bit) {
    case INO_ROOT:
        return (struct read_set){.inos = {FS_ROOT_INO}};
    case INO_X:
        return (struct read_set){.inos = {at.x}};
    case INO_D:
        return (struct read_set){.inos = {at.d}};
    case INO_F:
        return (struct read_set){.inos = {0, at.f}};
    case INO_SUB:
        return (struct read_set){.inos = {at.sub}};
    case INO_E:
        return (struct read_set){.inos = {at.e}};
    case INO_G:
        return (struct read_set){.inos = {at.g}};
    case NAME_D_F:
        return (struct read_set){.parent = at.d, .name = "f"};
    case NAME_D_NEW:
        return (struct read_set){.parent = at.d, .name = "new"};
    case NAME_E_NEW:
        return (struct read_set){.parent = at.e, .name = "new"};
    case NAME_E_G:
        return (struct read_set){.parent = at.e, .name = "g"};
    case LOOKUP_D_F:
        return (struct read_set){.inos = {at.f}, .parent = at.d, .name = "f"};
    case LIST_D:
        return (struct read_set){.inos = {at.d}};
    case LIST_E_PLUS:
        return (struct read_set){.inos = {at.e}, .children = children, .child_count = 2};
    case INO_UNKNOWN:
        return (struct read_set){.inos = {1000000}};
    default:
        return (struct read_set){0};
    }
}

static uint64_t ino_of(uint64_t which)
{
    const uint64_t inos[] = {0, FS_ROOT_INO, at.x, at.d, at.f, at.sub, at.e, at.g};
    return which < ARRAY_COUNT(inos) ? inos[which] : which;
}

#define OF_D (INO_D | LIST_D)
#define OF_E (INO_E | LIST_E_PLUS)
#define OF_F (INO_F | LOOKUP_D_F)
#define OF_G (INO_G | LIST_E_PLUS)
#define OF_X (INO_X | LIST_E_PLUS)

Test(pending, each_command_is_waited_for_by_the_reads_that_it_touches_and_no_other)
{
    static const struct {
        const char *name;
        struct fs_command c;
        int touched;
    } cases[] = {
        {"create", {.op = FS_CREATE, .parent = D, .name = "new"}, OF_D | NAME_D_NEW | INO_UNKNOWN},
        {"create of what is there",
         {.op = FS_CREATE, .parent = D, .name = "f"},
         OF_D | NAME_D_F | LOOKUP_D_F | INO_UNKNOWN},
        {"create that empties",
         {.op = FS_CREATE, .parent = D, .name = "f", .flags = O_TRUNC},
         OF_D | NAME_D_F | OF_F | INO_UNKNOWN},
        {"mkdir", {.op = FS_MKDIR, .parent = E, .name = "new"}, OF_E | NAME_E_NEW | INO_UNKNOWN},
        {"mknod", {.op = FS_MKNOD, .parent = D, .name = "new"}, OF_D | NAME_D_NEW | INO_UNKNOWN},
        {"symlink",
         {.op = FS_SYMLINK, .parent = D, .name = "new", .data = "t", .data_size = 1},
         OF_D | NAME_D_NEW | INO_UNKNOWN},
        {"link", {.op = FS_LINK, .ino = X, .parent = D, .name = "new"}, OF_X | OF_D | NAME_D_NEW},
        {"unlink", {.op = FS_UNLINK, .parent = D, .name = "f"}, OF_D | NAME_D_F | OF_F},
        {"unlink of another name", {.op = FS_UNLINK, .parent = ROOT, .name = "x"}, INO_ROOT | OF_X},
        {"unlink of nothing", {.op = FS_UNLINK, .parent = D, .name = "new"}, OF_D | NAME_D_NEW},
        {"unlink in no directory", {.op = FS_UNLINK, .parent = X, .name = "f"}, OF_X},
        {"rmdir", {.op = FS_RMDIR, .parent = D, .name = "sub"}, OF_D | INO_SUB},
        {"rename",
         {.op = FS_RENAME, .parent = D, .name = "f", .new_parent = E, .new_name = "new"},
         OF_D | NAME_D_F | OF_F | OF_E | NAME_E_NEW},
        {"rename over",
         {.op = FS_RENAME, .parent = D, .name = "f", .new_parent = E, .new_name = "g"},
         OF_D | NAME_D_F | OF_F | OF_E | NAME_E_G | OF_G},
        {"rename of a directory",
         {.op = FS_RENAME, .parent = D, .name = "sub", .new_parent = E, .new_name = "new"},
         OF_D | INO_SUB | OF_E | NAME_E_NEW},
        {"exchange",
         {.op = FS_RENAME,
          .parent = ROOT,
          .name = "x",
          .new_parent = D,
          .new_name = "f",
          .flags = RENAME_EXCHANGE},
         INO_ROOT | OF_X | OF_D | NAME_D_F | OF_F},
        {"setattr", {.op = FS_SETATTR, .ino = D, .set = FS_SET_MODE}, OF_D},
        {"write", {.op = FS_WRITE, .ino = F, .data = "1", .data_size = 1}, OF_F},
        {"write to a child", {.op = FS_WRITE, .ino = X, .data = "1", .data_size = 1}, OF_X},
        {"fallocate", {.op = FS_FALLOCATE, .ino = G, .size = 1}, OF_G},
        {"setxattr", {.op = FS_SETXATTR, .ino = G, .name = "user.a"}, OF_G},
        {"removexattr", {.op = FS_REMOVEXATTR, .ino = SUB, .name = "user.a"}, INO_SUB},
        {"set-acl", {.op = FS_SET_ACL, .ino = G}, OF_G},
        {"tmpfile", {.op = FS_TMPFILE, .parent = D}, INO_UNKNOWN},
        {"copy", {.op = FS_COPY, .ino = G, .from_ino = F, .size = 1}, OF_G},
        {"read", {.op = FS_READ}, 0},
        {"forget", {.op = FS_FORGET}, 0},
        {"reap", {.op = FS_REAP, .deletions_max = 1}, 0},
        {"verify", {.op = FS_VERIFY, .nonce = 1}, 0},
        {"session", {.op = FS_SESSION_OPEN, .nonce = 1}, 0},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct fs_command c = cases[i].c;
        c.ino = ino_of(c.ino);
        c.parent = ino_of(c.parent);
        c.new_parent = ino_of(c.new_parent);
        put(next_slot(), c);
        for (int bit = 0; bit < READS; bit++) {
            uint64_t children[2];
            bool touched = cases[i].touched >> bit & 1;
            cr_expect_eq(ask(read_of(bit, children)), touched ? PENDING_TOUCHED : PENDING_CLEAR,
                         "%s, read %d", cases[i].name, bit);
        }
    }
}

/* ---- what is behind names ---- */

/* What its host does there from then on, ahead of the log, is in no slot yet. Red: the rules
 * "touch", "files" and "strays" of tests/model/claims.py. */
Test(pending, a_claim_is_waited_for_by_all_that_looks_into_the_directory)
{
    teardown();
    setup_at(LEVEL_FIRST); /* a file from this level has no parent pointer */
    uint64_t d = made(op_mkdir(&fixture, FS_ROOT_INO, "dir", 0755));
    uint64_t stray = made(op_create(&fixture, d, "stray", 0644, 0));
    store_fixture_raise(&fixture, test_level(LEVEL_THIRD));
    uint64_t file = made(op_create(&fixture, d, "f", 0644, 0));
    uint64_t linked = made(op_create(&fixture, d, "linked", 0644, 0));
    uint64_t sub = made(op_mkdir(&fixture, d, "sub", 0755));
    op_link(&fixture, linked, FS_ROOT_INO, "again");
    pending_applied(pending, fixture.slot);
    put(next_slot(), (struct fs_command){.op = FS_CLAIM, .ino = d});
    cr_expect_eq(ask_ino(d), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(file), PENDING_TOUCHED);
    cr_expect_eq(ask((struct read_set){.parent = d, .name = "new"}), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(stray), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(linked), PENDING_CLEAR, "no claim has it");
    cr_expect_eq(ask_ino(sub), PENDING_CLEAR, "a claim of its own");
    cr_expect_eq(ask((struct read_set){.parent = FS_ROOT_INO, .name = "dir"}), PENDING_CLEAR);
}

Test(pending, a_chain_of_names_is_found_at_its_first_link)
{
    uint64_t slot = next_slot();
    /* Only the first entry's name is in the snapshot. */
    put(slot,
        (struct fs_command){
            .op = FS_RENAME, .parent = at.d, .name = "f", .new_parent = at.d, .new_name = "b"});
    put(slot + 1, (struct fs_command){.op = FS_UNLINK, .parent = at.d, .name = "b"});
    cr_expect_eq(ask_ino(at.f), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(at.g), PENDING_CLEAR);
}

Test(pending, a_name_is_looked_up_in_the_snapshot_of_the_read)
{
    uint64_t before = at.f;
    op_rename(&fixture, at.e, "g", at.d, "f", 0); /* applied: the name is g's now */
    pending_applied(pending, fixture.slot);
    put(next_slot(), (struct fs_command){.op = FS_UNLINK, .parent = at.d, .name = "f"});
    cr_expect_eq(ask_ino(at.g), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(before), PENDING_CLEAR);
}

Test(pending, however_many_names_hide_something_each_is_looked_behind)
{
    enum { MANY = 100 };
    uint64_t slot = next_slot();
    for (uint64_t i = 0; i < MANY; i++)
        put(slot + i, (struct fs_command){
                          .op = FS_RENAME,
                          .parent = at.e,
                          .name = i == MANY - 1 ? "g" : "none",
                          .new_parent = at.e,
                          .new_name = "other",
                      });
    cr_expect_eq(ask_ino(at.g), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(at.f), PENDING_CLEAR);
    cr_expect_eq(pending_count(pending), MANY);
}

/* ---- coming and going ---- */

static struct fs_command write_to(uint64_t ino)
{
    return (struct fs_command){.op = FS_WRITE, .ino = ino, .data = "1", .data_size = 1};
}

Test(pending, what_the_snapshot_has_is_not_waited_for)
{
    put(next_slot(), write_to(at.f));
    op_write(&fixture, at.f, 0, "1", 1, 0);
    cr_expect_eq(ask_ino(at.f), PENDING_CLEAR, "committed, and not removed yet");
    pending_applied(pending, fixture.slot);
    cr_expect_eq(ask_ino(at.f), PENDING_CLEAR);
    cr_expect_eq(pending_count(pending), 0);
}

Test(pending, a_snapshot_older_than_what_was_removed_is_renewed)
{
    struct read_set set = {.inos = {at.f}};
    cr_assert_eq(store_read_begin(fixture.reader), 0);
    put(next_slot(), write_to(at.f));
    struct store_reader *old = fixture.reader;
    op_write(&fixture, at.f, 0, "1", 1, 0);
    cr_expect_eq(pending_check(pending, old, &set), PENDING_TOUCHED);
    pending_applied(pending, fixture.slot);
    cr_expect_eq(pending_check(pending, old, &set), PENDING_RENEW);
    store_read_end(old);
    cr_expect_eq(ask_ino(at.f), PENDING_CLEAR);
}

Test(pending, a_slots_entry_is_replaced_by_what_is_proposed_for_it_anew)
{
    uint64_t slot = next_slot();
    put(slot,
        (struct fs_command){
            .op = FS_RENAME, .parent = at.d, .name = "f", .new_parent = at.e, .new_name = "g"});
    put(slot, write_to(at.x));
    cr_expect_eq(ask_ino(at.x), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(at.f), PENDING_CLEAR);
    cr_expect_eq(ask_ino(at.d), PENDING_CLEAR);
    cr_expect_eq(ask((struct read_set){.parent = at.d, .name = "f"}), PENDING_CLEAR);
    cr_expect_eq(pending_count(pending), 1);

    pending_put(pending, slot, command_noop());
    cr_expect_eq(ask_ino(at.x), PENDING_CLEAR);

    struct command garbled = {
        .refs = 1, .size = 3, .node = 1, .epoch = 1, .sequence = 1, .bytes = (uint8_t *)"???"};
    put(slot, write_to(at.x));
    pending_put(pending, slot, &garbled);
    cr_expect_eq(ask_ino(at.x), PENDING_CLEAR);
}

Test(pending, slots_may_come_in_any_order_and_leave_gaps)
{
    uint64_t slot = next_slot();
    put(slot + 5, write_to(at.f));
    put(slot + 2, write_to(at.g));
    cr_expect_eq(ask_ino(at.f), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(at.g), PENDING_TOUCHED);
    cr_expect_eq(ask_ino(at.x), PENDING_CLEAR);
    cr_expect_eq(pending_count(pending), 2);
}

Test(pending, what_a_place_held_a_lap_ago_is_over)
{
    uint64_t slot = next_slot();
    put(slot, write_to(at.f));
    for (int i = 0; i < 2; i++)
        op_write(&fixture, at.f, 0, "1", 1, 0);
    pending_applied(pending, fixture.slot);
    put(slot + SLOTS_HELD_MAX + 1, write_to(at.g)); /* one further than the same place */
    cr_expect_eq(ask_ino(at.f), PENDING_CLEAR);
    cr_expect_eq(pending_count(pending), 1);
}

Test(pending, what_comes_late_for_an_applied_slot_is_ignored)
{
    put(fixture.slot + SLOTS_HELD_MAX, write_to(at.g));
    put(fixture.slot, write_to(at.f)); /* the same place */
    cr_expect_eq(pending_count(pending), 1);
    cr_expect_eq(ask_ino(at.f), PENDING_CLEAR);
    cr_expect_eq(ask_ino(at.g), PENDING_TOUCHED);
}

/* The loop hears of a commit, and the core proposes as far above it as it may, before the store
 * thread has said that the slots are applied. */
Test(pending, a_slot_that_takes_the_place_of_a_committed_one_ends_it)
{
    uint64_t slot = next_slot();
    for (uint64_t i = 0; i <= SLOTS_HELD_MAX; i++)
        put(slot + i, write_to(i == 0 ? at.f : at.g));
    cr_expect_eq(ask_ino(at.x), PENDING_RENEW, "nobody can tell what the first one touched");
    op_write(&fixture, at.f, 0, "1", 1, 0);
    cr_expect_eq(ask_ino(at.x), PENDING_CLEAR);
    cr_expect_eq(ask_ino(at.g), PENDING_TOUCHED);
    cr_expect_eq(pending_count(pending), SLOTS_HELD_MAX);
}

Test(pending, an_inode_that_was_found_ahead_of_the_log_is_none_of_those_to_be_made)
{
    const uint64_t made_ahead = 1000000;
    put(next_slot(), (struct fs_command){.op = FS_MKDIR, .parent = at.e, .name = "new"});
    cr_expect_eq(ask_ino(made_ahead), PENDING_TOUCHED);
    struct read_set found = {.inos = {made_ahead}, .has_them = true};
    cr_expect_eq(ask(found), PENDING_CLEAR);
}
