/* Commands without file data: their format, and their refusal by a full store. */
#include "fs/stripped.h"

#include <criterion/criterion.h>

#include "fs/store/claims.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

struct encoded {
    struct command command;
    uint8_t bytes[COMMAND_SIZE_MAX];
};

static struct encoded original, expected;
static uint8_t data[WRITE_SIZE_MAX + 1];

static struct command *encode(struct encoded *e, struct fs_command c)
{
    e->command =
        (struct command){.node = 2, .epoch = 3, .sequence = 5, .low = 4, .bytes = e->bytes};
    e->command.size = (uint32_t)fs_command_encode(&c, e->bytes, sizeof e->bytes);
    cr_assert_gt(e->command.size, 0);
    return &e->command;
}

static struct fs_command write_of(uint32_t size)
{
    return (struct fs_command){
        .op = FS_WRITE, .uid = 3, .gid = 4, .ino = 5, .offset = 6, .data = data, .data_size = size};
}

static struct fs_command without_data(struct fs_command c)
{
    c.is_stripped = true;
    c.data = NULL;
    return c;
}

/* The result is valid until the next call. */
static struct fs_command list_of(const struct fs_command *changes, size_t count, uint32_t flags)
{
    static struct encoded change;
    static uint8_t list[AHEAD_DATA_MAX];
    struct fs_command c = {.op = FS_AHEAD, .term = 7, .number = 1, .flags = flags, .data = list};
    for (size_t i = 0; i < count; i++) {
        size_t size = encode(&change, changes[i])->size;
        c.data_size =
            (uint32_t)fs_ahead_put(list, c.data_size, sizeof list, 9 + i, change.bytes, size);
        cr_assert_gt(c.data_size, 0);
    }
    return c;
}

static void expect_copy(const struct command *full, const void *bytes, size_t size)
{
    struct command *copy = stripped_copy(full);
    cr_assert_not_null(copy);
    cr_assert_eq(copy->size, size);
    cr_expect_arr_eq(copy->bytes, bytes, size);
    cr_expect(command_is_same(copy, full) && copy->low == full->low && copy->refs == 1);
    cr_expect_eq(copy->size + stripped_bytes(copy), full->size + stripped_bytes(full));
    cr_expect_null(stripped_copy(copy));
    command_unref(copy);
}

static void expect_no_copy(const struct command *command)
{
    cr_expect_null(stripped_copy(command));
    cr_expect_eq(stripped_bytes(command), 0);
}

/* ---- the format of feature level 14, which must never change ---- */

Test(format, of_a_write_with_all_optional_fields)
{
    static const char bytes[] = "\x02\xce"              /* version, code with `through` */
                                "\x08\0"                /* service */
                                "\x03\0\0\0\x04\0\0\0"  /* uid, gid */
                                "\x07\0\0\0\0\0\0\0"    /* through */
                                "\x05\0\0\0\0\0\0\0"    /* ino */
                                "\x01\0\0\0"            /* flags */
                                "\x06\0\0\0\0\0\0\0"    /* offset */
                                "\x03\x02\x01\0"        /* length */
                                "\x01\0\0\0\x09\0\0\0"; /* groups */
    struct fs_command c = write_of(0x10203);
    c.flags = FS_WRITE_APPEND;
    c.through = 7;
    c.has_service = true;
    c.service = 8;
    c.groups = (const uint8_t[]){9, 0, 0, 0};
    c.group_count = 1;
    expect_copy(encode(&original, c), bytes, sizeof bytes - 1);
}

Test(format, of_a_write_behind_command)
{
    static const char bytes[] = "\x01\x2c"             /* version, FS_AHEAD */
                                "\0\0\0\0\0\0\0\0"     /* uid, gid */
                                "\x07\0\0\0\0\0\0\0"   /* term */
                                "\x01\0\0\0\0\0\0\0"   /* number */
                                "\x2e\0\0\0"           /* size of the list */
                                "\x09\0\0\0\0\0\0\0"   /* time of the change */
                                "\x22\0\0\0"           /* size of the change */
                                "\x01\x4e"             /* version, code */
                                "\x03\0\0\0\x04\0\0\0" /* uid, gid */
                                "\x05\0\0\0\0\0\0\0"   /* ino */
                                "\0\0\0\0"             /* flags */
                                "\x06\0\0\0\0\0\0\0"   /* offset */
                                "\x03\x02\x01\0"       /* length */
                                "\x01\0\0\0";          /* FS_ASKS_SYNC */
    const struct fs_command c = write_of(0x10203);
    expect_copy(encode(&original, list_of(&c, 1, FS_ASKS_SYNC)), bytes, sizeof bytes - 1);
}

Test(format, rejects_an_invalid_length_and_missing_or_trailing_bytes)
{
    static const uint32_t lengths[] = {0, WRITE_SIZE_MAX + 1, UINT32_MAX};
    struct fs_command c;
    for (size_t i = 0; i < ARRAY_COUNT(lengths); i++) {
        const struct command *command = encode(&original, without_data(write_of(lengths[i])));
        cr_expect_eq(fs_command_decode(command->bytes, command->size, &c), -EBADMSG);
        expect_no_copy(command);
    }
    const size_t exact = encode(&original, without_data(write_of(8)))->size;
    for (size_t size = 0; size <= exact + 8; size++)
        cr_expect_eq(fs_command_decode(original.bytes, size, &c), size == exact ? 0 : -EBADMSG);
}

/* ---- copies ---- */

static void check_write(struct fs_command c)
{
    const struct command *stripped = encode(&expected, without_data(c));
    expect_copy(encode(&original, c), stripped->bytes, stripped->size);
    cr_expect_eq(stripped_bytes(stripped), c.data_size);
    cr_assert_eq(fs_command_decode(stripped->bytes, stripped->size, &c), 0);
    cr_assert(c.op == FS_WRITE && c.is_stripped && !c.data);

    static struct encoded restored;
    c.is_stripped = false;
    c.data = data;
    cr_expect(command_has_same_bytes(encode(&restored, c), &original.command));
}

Test(copy, of_a_write_lacks_only_the_data)
{
    static const uint8_t groups[] = {1, 0, 0, 0, 2, 0, 0, 0};
    for (unsigned variant = 0; variant < 64; variant++) {
        struct fs_command c = write_of(variant & 1 ? WRITE_SIZE_MAX : 1);
        c.through = variant & 2;
        c.has_service = variant & 4;
        c.service = 8;
        c.groups = groups;
        c.group_count = variant & 8 ? 2 : 0;
        c.flags = (variant & 16 ? FS_WRITE_APPEND : 0) | (variant & 32 ? FS_WRITE_MAPPED : 0);
        check_write(c);
    }
}

static const struct fs_command others[] = {
    {.op = FS_SYMLINK, .parent = 1, .name = "a", .name_size = 1, .data = "to", .data_size = 2},
    {.op = FS_SETXATTR, .ino = 5, .name = "user.a", .name_size = 6, .data = "v", .data_size = 1},
    {.op = FS_WRITE, .ino = 5},
};

Test(copy, of_a_list_keeps_its_other_changes_and_its_sync_request)
{
    for (uint32_t flags = 0; flags <= FS_ASKS_SYNC; flags++) {
        struct fs_command changes[] = {others[0], write_of(WRITE_SIZE_MAX),   others[1],
                                       others[2], without_data(write_of(20)), write_of(1)};
        encode(&original, list_of(changes, ARRAY_COUNT(changes), flags));
        changes[1].is_stripped = changes[5].is_stripped = true;
        encode(&expected, list_of(changes, ARRAY_COUNT(changes), flags));
        expect_copy(&original.command, expected.bytes, expected.command.size);
        cr_expect_eq(stripped_bytes(&expected.command), WRITE_SIZE_MAX + 21);
    }
}

Test(copy, needs_file_data_and_a_sequence_number)
{
    expect_no_copy(command_noop());
    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        expect_no_copy(encode(&original, others[i]));
    expect_no_copy(encode(&original, list_of(others, ARRAY_COUNT(others), 0)));
    expect_no_copy(encode(&original, list_of(NULL, 0, 0)));
    encode(&original, write_of(10))->sequence = 0;
    expect_no_copy(&original.command);
}

Test(copy, needs_a_well_formed_command)
{
    expect_no_copy(encode(&original, write_of(WRITE_SIZE_MAX + 1)));
    for (struct command *c = encode(&original, write_of(10)); c->size-- > 0;)
        expect_no_copy(c);
    struct fs_command changes[] = {write_of(10), {.op = FS_VERIFY}};
    expect_no_copy(encode(&original, list_of(changes, 2, 0)));
    /* A store applies the changes before the malformed one, so they count. */
    changes[0].is_stripped = true;
    cr_expect_eq(stripped_bytes(encode(&original, list_of(changes, 2, 0))), 10);
}

/* ---- a full store ---- */

static struct store_fixture f;
static struct fs_command file_write;
static uint64_t dir;

static void setup(void)
{
    store_fixture_init(&f);
    store_fixture_require(&f, LEVEL_FOURTEENTH);
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0777));
    file_write = write_of(10);
    file_write.ino = made(op_create(&f, dir, "file", 0666, 0));
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(full_store, .init = setup, .fini = teardown);

/* After the refusal, the slot and the sequence number are still free for @c itself. */
static void expect_refusal_of_copy(struct fs_command c)
{
    const struct store_digest before = store_fixture_digest(&f);
    struct command *copy = stripped_copy(encode(&original, c));
    struct store_applied applied;
    copy->node = f.node;
    copy->epoch = f.epoch;
    copy->sequence = copy->low = f.sequence + 1;
    store_fixture_begin(&f);
    int rc = store_apply(f.store, f.slot + 1, store_fixture_time(f.slot + 1), copy, &applied, NULL,
                         NULL);
    store_fixture_abort(&f);
    command_unref(copy);
    cr_expect_eq(rc, -ENODATA);
    cr_expect(same_digest(store_fixture_digest_recompute(&f), before));
    cr_expect_eq(store_fixture_apply(&f, &c).error, 0);
    cr_expect_eq(store_fixture_attr(&f, file_write.ino).size,
                 file_write.offset + file_write.data_size);
    cr_expect(store_fixture_is_sound(&f));
}

Test(full_store, refuses_a_stripped_write)
{
    expect_refusal_of_copy(file_write);
}

Test(full_store, refuses_a_list_with_a_stripped_write)
{
    const struct fs_command changes[] = {
        {.op = FS_MKDIR, .parent = dir, .name = "a", .name_size = 1}, file_write};
    cr_assert_eq(op_claim(&f, dir).error, 0);
    struct fs_command list = list_of(changes, ARRAY_COUNT(changes), 0);
    list.term = claims_find_host(f.store->claims, f.node)->number;
    expect_refusal_of_copy(list);
}
