/* Which changes share a slot, which writes are joined, and that the store gets the same result. */
#include "fs/writebehind/batch.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "fs/store/claims.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"

constexpr uint64_t FILE_INO = 7;
constexpr uint64_t OTHER_INO = 8;
constexpr uint64_t FIRST_NS = 2'000'000'000 * NS_PER_S;

static struct batch batch;
static uint8_t queue[2 * BATCH_SIZE_MAX];
static struct fs_command sent[BATCH_CHANGES_MAX];
static void *list;

static void clear(void)
{
    free(list);
    list = nullptr;
    batch = (struct batch){};
}

TestSuite(batch, .fini = clear);

static struct fs_command write_at(uint64_t ino, uint64_t offset, const char *text)
{
    return (struct fs_command){.op = FS_WRITE,
                               .ino = ino,
                               .offset = offset,
                               .data = text,
                               .data_size = (uint32_t)strlen(text),
                               .has_service = true};
}

/* Change number i has the time FIRST_NS + i. */
static bool add(struct fs_command change)
{
    uint8_t *bytes = queue + batch.size;
    size_t size =
        fs_ahead_encode(bytes, sizeof queue - batch.size, FIRST_NS + batch.count, &change);
    cr_assert_gt(size, 0);
    return batch_add(&batch, bytes, size);
}

/* Fills `sent` with the changes as another host decodes them. */
static void encode(void)
{
    list = batch_encode(&batch);
    cr_assert_not_null(list);
    struct cursor changes = cursor_of(list, batch.size);
    for (uint32_t i = 0; i < batch.count; i++) {
        uint64_t time_ns = 0;
        cr_assert_eq(fs_ahead_take(&changes, &time_ns, &sent[i]), 0);
        cr_expect_eq(time_ns, FIRST_NS + i);
    }
    cr_expect_eq(changes.left, 0);
}

static bool has_data(const struct fs_command *c, uint64_t offset, const char *text)
{
    return c->op == FS_WRITE && c->offset == offset && c->data_size == strlen(text) &&
           memcmp(c->data, text, c->data_size) == 0;
}

static bool is_empty(const struct fs_command *c)
{
    return c->op == FS_WRITE && c->data_size == 0;
}

/* ---- joining ---- */

Test(batch, the_last_of_successive_writes_takes_all_their_data)
{
    cr_assert(add(write_at(FILE_INO, 10, "ab")));
    cr_assert(add(write_at(FILE_INO, 12, "c")));
    cr_assert(add(write_at(FILE_INO, 13, "def")));
    encode();
    cr_expect(is_empty(&sent[0]) && is_empty(&sent[1]) && has_data(&sent[2], 10, "abcdef"));
}

/* Both writes have two bytes. */
static bool are_joined(struct fs_command first, struct fs_command second)
{
    clear();
    cr_assert(add(first) && add(second));
    encode();
    bool is_joined = is_empty(&sent[0]);
    cr_expect(is_joined ? has_data(&sent[1], first.offset, "abcd")
                        : has_data(&sent[0], first.offset, "ab") &&
                              has_data(&sent[1], second.offset, "cd"));
    return is_joined;
}

Test(batch, a_write_is_joined_only_at_the_end_of_the_previous_one)
{
    for (uint64_t offset = 8; offset <= 14; offset++)
        cr_expect_eq(are_joined(write_at(FILE_INO, 10, "ab"), write_at(FILE_INO, offset, "cd")),
                     offset == 12);
}

Test(batch, writes_are_joined_only_with_the_same_file_flags_and_caller)
{
    static const uint8_t groups[] = {1, 0, 0, 0, 2, 0, 0, 0};
    struct fs_command first = write_at(FILE_INO, 0, "ab"), same = write_at(FILE_INO, 2, "cd");
    first.groups = same.groups = groups;
    first.group_count = same.group_count = 1;
    struct fs_command others[] = {same, same, same, same, same, same, same, same, same, same};
    struct fs_command *other = others;
    other++->ino = OTHER_INO;
    other++->flags = FS_WRITE_APPEND;
    other++->flags = FS_WRITE_KILL_PRIV;
    other++->uid = 1;
    other++->gid = 1;
    other++->through = 1;
    other++->has_service = false;
    other++->service = 1;
    other++->group_count = 2;
    other->groups = groups + 4;
    cr_expect(are_joined(first, same));
    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        cr_expect_not(are_joined(first, others[i]), "difference %zu", i);
}

Test(batch, appends_are_joined_but_not_the_writeback_of_a_mapping)
{
    static const uint8_t mask[8] = {1};
    struct fs_command first = write_at(FILE_INO, 0, "ab"), second = write_at(FILE_INO, 2, "cd");
    first.flags = second.flags = FS_WRITE_APPEND;
    cr_expect(are_joined(first, second));
    first.flags = second.flags = FS_WRITE_MAPPED;
    cr_expect_not(are_joined(first, second));
    first.flags = second.flags = FS_WRITE_MAPPED | FS_WRITE_MASKED;
    first.mask = second.mask = mask;
    cr_expect_not(are_joined(first, second));
    cr_expect(sent[0].mask[0] == 1 && sent[1].mask[0] == 1);
}

Test(batch, files_that_are_written_in_turn_are_joined_separately)
{
    cr_assert(add(write_at(FILE_INO, 0, "a")) && add(write_at(OTHER_INO, 1, "x")));
    cr_assert(add(write_at(FILE_INO, 1, "b")) && add(write_at(OTHER_INO, 2, "y")));
    encode();
    cr_expect(is_empty(&sent[0]) && is_empty(&sent[1]));
    cr_expect(sent[2].ino == FILE_INO && has_data(&sent[2], 0, "ab"));
    cr_expect(sent[3].ino == OTHER_INO && has_data(&sent[3], 1, "xy"));
}

Test(batch, no_write_is_moved_behind_another_change_of_its_file)
{
    const struct fs_command between[] = {{.op = FS_SETATTR, .ino = FILE_INO, .set = FS_SET_MODE},
                                         write_at(FILE_INO, 0, "x")};
    for (size_t i = 0; i < ARRAY_COUNT(between); i++) {
        clear();
        cr_assert(add(write_at(FILE_INO, 0, "ab")) && add(between[i]));
        cr_assert(add(write_at(FILE_INO, 2, "cd")));
        encode();
        cr_expect(has_data(&sent[0], 0, "ab") && has_data(&sent[2], 2, "cd"));
        cr_expect(sent[1].op == between[i].op && sent[1].set == between[i].set);
    }
}

/* ---- limits ---- */

Test(batch, other_changes_need_a_slot_of_their_own)
{
    const struct fs_command others[] = {
        {.op = FS_SETATTR, .ino = FILE_INO, .set = FS_SET_SIZE | FS_SET_MODE},
        {.op = FS_FALLOCATE, .ino = FILE_INO, .size = 1},
        {.op = FS_UNLINK, .parent = FS_ROOT_INO, .name = "f", .name_size = 1}};
    cr_assert(add(write_at(FILE_INO, 0, "ab")));
    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        cr_expect_not(add(others[i]), "change %zu", i);
    cr_expect_eq(batch.count, 1);
}

Test(batch, the_number_of_changes_is_limited)
{
    for (uint32_t i = 0; i <= BATCH_CHANGES_MAX; i++)
        cr_assert_eq(add(write_at(FILE_INO, i, "a")), i < BATCH_CHANGES_MAX);
    encode();
    cr_expect_eq(sent[BATCH_CHANGES_MAX - 1].data_size, BATCH_CHANGES_MAX);
}

Test(batch, the_size_is_limited_and_a_refused_write_takes_no_data)
{
    static const uint8_t zeros[BATCH_SIZE_MAX];
    struct fs_command large = write_at(FILE_INO, 1, "");
    cr_assert(add(write_at(FILE_INO, 0, "a")));
    const size_t header_size = batch.size - 1;
    large.data = zeros;
    large.data_size = (uint32_t)(BATCH_SIZE_MAX - batch.size - header_size + 1);
    cr_expect_not(add(large));
    cr_expect_not(batch.changes[0].is_taken);
    large.data_size--;
    cr_assert(add(large));
    encode();
    cr_expect_eq(batch.size, BATCH_SIZE_MAX);
    cr_expect_eq(sent[1].data_size, 1 + large.data_size);
}

/* ---- the effect ---- */

constexpr size_t FILES = 3;
constexpr size_t ROUNDS = 12;
constexpr size_t FILE_ROOM = ROUNDS * BATCH_SIZE_MAX;

static struct prng prng;
static struct store_fixture together, singly;
static uint64_t files[FILES], ends[FILES], generation;

static void begin_store(struct store_fixture *f, uint32_t level)
{
    store_fixture_init_at(f, 2, level);
    uint64_t dir = made(op_mkdir(f, FS_ROOT_INO, "dir", 0777));
    for (size_t i = 0; i < FILES; i++)
        files[i] = made(op_create(f, dir, (const char[]){(char)('a' + i), 0}, 0666, 0));
    cr_assert_eq(op_claim(f, dir).error, 0);
    generation = f->store->claims->last;
}

/* The first file is appended to. Most writes continue the previous one, and many cross a chunk. */
static struct fs_command any_change(void)
{
    static uint8_t data[CHUNK_SIZE / 2];
    size_t file = prng_below(&prng, FILES);
    struct fs_command c = {.op = FS_SETATTR, .ino = files[file], .mode = 06777, .uid = 1};
    if (prng_below(&prng, 8) == 0) {
        c.set = prng_below(&prng, 2) ? FS_SET_MODE : FS_SET_MTIME;
        return c;
    }
    if (prng_below(&prng, 6) == 0)
        ends[file] = prng_below(&prng, 4 * CHUNK_SIZE);
    c = (struct fs_command){.op = FS_WRITE, .ino = files[file], .offset = ends[file], .uid = 1};
    c.flags = file == 0 ? FS_WRITE_APPEND : file == 1 ? FS_WRITE_KILL_PRIV : 0;
    c.data = memset(data, (int)prng_below(&prng, 256), sizeof data);
    c.data_size = 1 + (uint32_t)prng_below(&prng, prng_below(&prng, 2) ? 100 : sizeof data);
    ends[file] += c.data_size;
    return c;
}

static void apply(struct store_fixture *f, const void *changes, size_t size)
{
    const struct fs_command c = {.op = FS_AHEAD,
                                 .term = generation,
                                 .number = claims_find(f->store->claims, generation)->ahead + 1,
                                 .data = changes,
                                 .data_size = (uint32_t)size};
    cr_assert_eq(store_fixture_apply(f, &c).error, 0);
}

static void expect_same_file(uint64_t ino)
{
    static uint8_t got[FILE_ROOM], expected[FILE_ROOM];
    const struct fs_attr a = store_fixture_attr(&together, ino);
    const struct fs_attr b = store_fixture_attr(&singly, ino);
    cr_assert(a.size == b.size && a.blocks == b.blocks && a.mode == b.mode);
    cr_assert(a.mtime_ns == b.mtime_ns && a.ctime_ns == b.ctime_ns);
    cr_assert_eq(store_fixture_read(&together, ino, got, sizeof got), a.size);
    cr_assert_eq(store_fixture_read(&singly, ino, expected, sizeof expected), a.size);
    cr_assert_eq(memcmp(got, expected, a.size), 0);
}

/* Returns the number of joined writes. */
static uint32_t compare_one_batch(void)
{
    uint32_t joined = 0;
    clear();
    for (size_t start = 0; add(any_change()); start = batch.size)
        apply(&singly, queue + start, batch.size - start);
    encode();
    apply(&together, list, batch.size);
    for (uint32_t i = 0; i < batch.count; i++)
        joined += is_empty(&sent[i]);
    for (size_t i = 0; i < FILES; i++)
        expect_same_file(files[i]);
    cr_assert_eq(together.store->meta.space, singly.store->meta.space);
    cr_assert_eq(claims_find(together.store->claims, generation)->ahead,
                 claims_find(singly.store->claims, generation)->ahead);
    return joined;
}

Test(batch, the_store_has_the_same_files_as_after_a_slot_for_each_change)
{
    prng = (struct prng){test_seed()};
    for (uint32_t level = LEVEL_FLOOR; level <= level_known(); level++) {
        uint32_t joined = 0;
        begin_store(&together, level);
        begin_store(&singly, level);
        memset(ends, 0, sizeof ends);
        for (size_t i = 0; i < ROUNDS; i++)
            joined += compare_one_batch();
        expect_reached("joined writes", joined, 101);
        cr_expect(store_fixture_is_sound(&together));
        store_fixture_deinit(&together);
        store_fixture_deinit(&singly);
    }
    cr_expect(reached_all());
}
