/* Large records as heads and one-page pieces (fs/store/records/body.h). */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/prng.h"
#include "fs/store/records/local.h"
#include "fs/store/records/map.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/maintenance/repair.h"
#include "fs/store/maintenance/scrub.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"
#include "migrate/old_levels.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

enum { PAGE = 4096, FREE_DBI = 0 };

static struct store_fixture f, other;
static uint8_t data[MIB], got[4 * MIB];

static void setup(void)
{
    struct prng prng = {1};
    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (uint8_t)prng_below(&prng, 256);
    store_fixture_init(&f);
    store_fixture_require(&f, LEVEL_FIFTH);
}

static void restart_at(uint32_t level)
{
    store_fixture_deinit(&f);
    store_fixture_init_at(&f, 1, level);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
    if (other.store)
        store_fixture_deinit(&other);
}

TestSuite(bodies, .init = setup, .fini = teardown);

static uint64_t file_of(struct store_fixture *in, const char *name, size_t size)
{
    uint64_t ino = made(op_create(in, ROOT, name, 0644, 0));
    for (size_t at = 0; at < size; at += sizeof data) {
        size_t count = size - at < sizeof data ? size - at : sizeof data;
        cr_assert_eq(op_write(in, ino, at, data, count, 0).error, 0);
    }
    return ino;
}

static void delete(const char *name)
{
    uint64_t ino = store_fixture_find(&f, name);
    cr_assert_eq(op_unlink(&f, ROOT, name + 1).error, 0);
    op_forget(&f, ino);
    while (store_fixture_has_garbage(&f))
        op_reap(&f, 48);
}

static void expect_data(uint64_t ino, const uint8_t *bytes, size_t size)
{
    cr_assert_eq(store_fixture_read(&f, ino, got, sizeof got), size);
    cr_expect_eq(memcmp(got, bytes, size), 0);
}

static void copy(uint64_t from, uint64_t to, uint64_t size)
{
    struct fs_command c = {.op = FS_COPY, .from_ino = from, .ino = to, .size = size};
    cr_assert_eq(store_fixture_apply(&f, &c).offset, size);
}

struct survey {
    size_t records, largest;
};

static struct survey survey_of(MDB_dbi dbi)
{
    struct survey survey = {0};
    MDB_cursor *cursor;
    MDB_val key, value;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(mdb_cursor_open(f.reader->txn, dbi, &cursor), 0);
    for (; mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0; survey.records++)
        survey.largest = value.mv_size > survey.largest ? value.mv_size : survey.largest;
    mdb_cursor_close(cursor);
    store_read_end(f.reader);
    return survey;
}

static size_t body_records(void)
{
    return survey_of(f.store->local[LOCAL_BODIES]).records;
}

static void expect_one_page_values(void)
{
    for (int db = 0; db < DB_COUNT; db++)
        cr_expect_leq(survey_of(f.store->dbis[db]).largest, BODY_PIECE_SIZE, "database %d", db);
    cr_expect_leq(survey_of(f.store->local[LOCAL_BODIES]).largest, BODY_PIECE_SIZE);
    cr_expect_leq(survey_of(FREE_DBI).largest, BODY_PIECE_SIZE, "a list of free pages");
}

/* The pages that a commit frees can be used again after two checkpoints. */
static void settle(void)
{
    for (int i = 0; i < 3; i++) {
        op_chmod(&f, ROOT, 0755);
        store_fixture_checkpoint(&f);
    }
}

Test(bodies, a_store_below_level_5_has_no_local_tables)
{
    restart_at(LEVEL_FOURTH);
    file_of(&f, "a", 100000);
    cr_expect_not(local_exists(f.store));
    cr_expect_gt(survey_of(f.store->dbis[DB_CHUNKS]).largest, CHUNK_SIZE);
}

Test(bodies, no_value_exceeds_a_page_at_any_size)
{
    uint64_t ino = file_of(&f, "a", 0);
    for (size_t edge = BODY_PIECE_SIZE; edge < CHUNK_SIZE; edge += BODY_PIECE_SIZE) {
        const size_t sizes[] = {edge - 33, edge - 32, edge - 31,  edge - 1,
                                edge,      edge + 1,  edge + 256, edge + 257};
        for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
            uint64_t has = store_fixture_attr(&f, ino).size;
            op_write(&f, ino, has, data + has, sizes[i] - has, 0);
            expect_data(ino, data, sizes[i]);
            op_truncate(&f, ino, sizes[i] - 300);
            expect_data(ino, data, sizes[i] - 300);
            op_setxattr(&f, ino, "user.a", data, sizes[i], 0);
            expect_one_page_values();
        }
    }
    cr_expect(store_fixture_is_sound(&f));
    delete("/a");
    cr_expect_eq(body_records(), 0);
}

Test(bodies, a_head_takes_no_page_of_its_own)
{
    store_fixture_begin(&f);
    uint64_t ino = file_of(&f, "a", 3000);
    op_write(&f, ino, 3000, data + 3000, 3000, 0);
    store_fixture_commit(&f);
    MDB_stat stat;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(mdb_stat(f.reader->txn, f.store->dbis[DB_CHUNKS], &stat), 0);
    store_read_end(f.reader);
    cr_expect_eq(stat.ms_overflow_pages, 0);
    cr_expect(store_fixture_is_sound(&f));
}

Test(bodies, long_links_and_attributes_are_read_in_one_piece)
{
    char target[SYMLINK_MAX + 1] = {0};
    memset(target, 'x', SYMLINK_MAX);
    uint64_t link = made(op_symlink(&f, ROOT, "link", target)), ino = file_of(&f, "a", 0);
    op_setxattr(&f, ino, "user.a", data, XATTR_VALUE_SIZE_MAX, 0);
    expect_one_page_values();
    const char *found;
    const void *value;
    size_t found_size, size;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_readlink(f.reader, link, &found, &found_size), 0);
    cr_assert_eq(store_getxattr(f.reader, ino, "user.a", &value, &size), 0);
    cr_expect(found_size == SYMLINK_MAX && memcmp(found, target, found_size) == 0);
    cr_expect(size == XATTR_VALUE_SIZE_MAX && memcmp(value, data, size) == 0);
    store_read_end(f.reader);
    op_removexattr(&f, ino, "user.a");
    delete("/link");
    cr_expect_eq(body_records(), 0);
}

Test(bodies, a_large_file_fills_scattered_free_pages)
{
    enum { FILES = 1200, SIZE = 3000 };
    char name[16];
    restart_at(LEVEL_FIRST); /* each file takes a page of its own */
    for (int i = 0; i < FILES; i++) {
        snprintf(name, sizeof name, "%d", i);
        store_fixture_begin(&f);
        file_of(&f, name, SIZE);
        store_fixture_commit(&f);
        if (i % 100 == 0)
            store_fixture_checkpoint(&f);
    }
    store_fixture_raise(&f, test_level(LEVEL_FIFTH));
    for (int i = 0; i < FILES; i += 2) {
        snprintf(name, sizeof name, "/%d", i);
        delete(name);
        if (i % 100 == 0)
            store_fixture_checkpoint(&f);
    }
    settle();
    uint64_t size = store_file_size(f.store), room = store_free_bytes(f.store) / 8 * 7;
    cr_assert_gt(room, 2 * MIB);
    file_of(&f, "large", room);
    cr_expect_eq(store_file_size(f.store), size);
}

Test(bodies, a_slot_that_frees_many_pages_leaves_one_page_lists)
{
    uint64_t ino = file_of(&f, "a", 12 * MIB);
    op_truncate(&f, ino, 5000);
    expect_one_page_values();
    cr_expect_eq(body_records(), 2);
    expect_data(ino, data, 5000);
    cr_expect(store_fixture_is_sound(&f));
}

Test(bodies, a_batch_that_overwrites_many_pages_leaves_one_page_lists)
{
    uint64_t ino = file_of(&f, "a", 4 * MIB);
    size_t before = body_records();
    store_fixture_begin(&f);
    cr_expect_not(store_batch_is_full(f.store));
    for (size_t at = 0; at < 4 * MIB; at += MIB)
        op_write(&f, ino, at + 1, data, MIB - 1, 0);
    cr_expect(store_batch_is_full(f.store));
    store_fixture_commit(&f);
    expect_one_page_values();
    cr_expect_eq(body_records(), before);
    cr_assert_eq(store_fixture_read(&f, ino, got, sizeof got), 4 * MIB);
    for (size_t at = 0; at < 4 * MIB; at += MIB)
        cr_expect(got[at] == data[0] && memcmp(got + at + 1, data, MIB - 1) == 0);
    cr_expect(store_fixture_is_sound(&f));
}

Test(bodies, a_small_overwrite_replaces_only_its_pieces)
{
    uint64_t ino = file_of(&f, "a", MIB);
    const uint8_t *places[2][STORE_IOV_MAX];
    for (int round = 0; round < 2; round++) {
        struct iovec iov[STORE_IOV_MAX];
        int count = STORE_IOV_MAX;
        cr_assert_eq(store_read_begin(f.reader), 0);
        cr_assert_eq(store_read(f.reader, ino, 0, CHUNK_SIZE, iov, &count, NULL), CHUNK_SIZE);
        for (int i = 0; i < count; i++)
            places[round][i] = iov[i].iov_base;
        store_read_end(f.reader);
        op_write(&f, ino, 8 * KIB, data, PAGE, 0);
    }
    for (size_t i = 0; i < CHUNK_SIZE / BODY_PIECE_SIZE; i++)
        cr_expect_eq(places[0][i] != places[1][i], i == 2 || i == 3, "piece %zu", i);
}

/* The source is from before level 5, or from after it. Below LEVEL_EIGHTH, each shared body has a
 * record with its reference count. From then on, the files refer to one chunk record instead. */
static void expect_shared_copies(uint64_t from)
{
    enum { CHUNKS = MIB / CHUNK_SIZE, PIECES = MIB / CHUNK_SIZE * (CHUNK_SIZE / BODY_PIECE_SIZE) };
    uint64_t first = file_of(&f, "first", 0), second = file_of(&f, "second", MIB / 2);
    copy(from, first, MIB);
    copy(first, second, MIB);
    cr_expect_eq(body_records(), PIECES + (store_level(f.store) < LEVEL_EIGHTH ? CHUNKS : 0));
    cr_expect_eq(store_fixture_attr(&f, second).blocks, MIB / 512);
    op_write(&f, first, 10, "changed", sizeof "changed", 0);
    op_truncate(&f, from, CHUNK_SIZE + 5000);
    expect_data(from, data, CHUNK_SIZE + 5000);
    expect_data(second, data, MIB);
    cr_expect(store_fixture_is_sound(&f));
    delete("/from");
    delete("/second");
    memcpy(data + 10, "changed", sizeof "changed");
    expect_data(first, data, MIB);
    cr_expect_eq(body_records(), PIECES);
    delete("/first");
    cr_expect_eq(body_records(), 0);
}

Test(bodies, a_copy_shares_them_until_one_file_changes)
{
    expect_shared_copies(file_of(&f, "from", MIB));
    restart_at(LEVEL_FIFTH); /* for the reference counts of bodies */
    expect_shared_copies(file_of(&f, "from", MIB));
}

Test(bodies, a_copy_of_an_older_file_shares_them_too)
{
    restart_at(LEVEL_FIRST);
    uint64_t from = file_of(&f, "from", MIB);
    store_fixture_raise(&f, test_level(LEVEL_FIFTH));
    expect_shared_copies(from);
}

/* A host whose store has large pages keeps whole values at every feature level. */
Test(bodies, the_digest_does_not_depend_on_the_layout)
{
    store_fixture_init(&other);
    store_fixture_require(&other, LEVEL_FIFTH);
    struct store_fixture *both[] = {&f, &other};
    for (size_t i = 0; i < ARRAY_COUNT(both); i++) {
        MDB_dbi bodies = both[i]->store->local[LOCAL_BODIES];
        MDB_txn *pinned = both[i]->store->pinned;
        if (i == 1) { /* no tables, and none is created */
            both[i]->store->local[LOCAL_BODIES] = 0;
            both[i]->store->pinned = NULL;
        }
        uint64_t from = file_of(both[i], "from", 100000), to = file_of(both[i], "to", 40000);
        struct fs_command c = {.op = FS_COPY, .from_ino = from, .ino = to, .size = MIB};
        cr_assert_eq(store_fixture_apply(both[i], &c).offset, 100000);
        op_setxattr(both[i], to, "user.a", data, 10000, 0);
        both[i]->store->local[LOCAL_BODIES] = bodies;
        both[i]->store->pinned = pinned;
    }
    cr_expect_gt(body_records(), 0);
    cr_expect(same_digest(store_fixture_digest(&f), store_fixture_digest_recompute(&other)));
}

/* ---- corruption ---- */

static int read_all(uint64_t ino)
{
    struct iovec iov[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    const void *value;
    size_t size;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int64_t rc = store_read(f.reader, ino, 0, MIB, iov, &count, NULL);
    if (rc >= 0)
        rc = store_getxattr(f.reader, ino, "user.a", &value, &size);
    store_read_end(f.reader);
    return (int)rc;
}

static uint64_t make_both(void)
{
    store_fixture_init(&other);
    store_fixture_require(&other, LEVEL_FIFTH);
    struct store_fixture *both[] = {&f, &other};
    uint64_t ino = 0;
    for (size_t i = 0; i < ARRAY_COUNT(both); i++) {
        ino = file_of(both[i], "a", 100000);
        op_setxattr(both[i], ino, "user.a", data + 200000, 10000, 0);
    }
    return ino;
}

static int repair(void)
{
    struct damaged record;
    cr_assert(store_fixture_find_damaged(&f, &record));
    cr_assert_eq(store_read_begin(other.reader), 0);
    int64_t size = store_record(other.reader, &record, got, sizeof got);
    store_read_end(other.reader);
    cr_assert_gt(size, 0);
    return store_repair(f.store, &record, got, (size_t)size);
}

Test(bodies, a_corrupt_piece_or_tail_is_never_returned_and_is_repaired)
{
    uint64_t ino = make_both();
    const size_t places[] = {5000, CHUNK_SIZE - 40, 200000 + 9000};
    for (size_t i = 0; i < ARRAY_COUNT(places); i++) {
        store_fixture_flip(&f, data + places[i], 16, 3);
        cr_assert_eq(read_all(ino), -EBADMSG, "at %zu", places[i]);
        cr_assert_eq(repair(), 0);
        cr_expect_eq(read_all(ino), 0);
        cr_expect(store_fixture_is_sound(&f));
    }
    expect_data(ino, data, 100000);
}

/* Overwrites bytes from @offset on in the page that holds the second piece of the file. */
static void overwrite_page(uint64_t ino, off_t offset, const void *bytes, size_t size)
{
    struct iovec piece;
    int count = 1, fd;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_read(f.reader, ino, BODY_PIECE_SIZE, 1, &piece, &count, NULL), 1);
    store_read_end(f.reader);
    off_t at = ((const uint8_t *)piece.iov_base - f.store->map) / PAGE * PAGE;
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(pwrite(fd, bytes, size, at + offset), (ssize_t)size);
}

static void zero_page(uint64_t ino)
{
    static const uint8_t zeroes[PAGE];
    overwrite_page(ino, 0, zeroes, PAGE);
}

Test(bodies, a_zeroed_page_is_repaired)
{
    uint64_t ino = make_both();
    zero_page(ino);
    cr_assert_eq(read_all(ino), -EBADMSG);
    cr_assert_eq(repair(), 0);
    expect_data(ino, data, 100000);
    cr_expect(store_fixture_is_sound(&f));
}

Test(bodies, a_zeroed_page_that_a_scan_finds_is_repaired)
{
    zero_page(make_both());
    struct scrub scrub = {0};
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert(store_scrub(f.reader, &scrub, MIB));
    store_read_end(f.reader);
    cr_expect_eq(scrub.errors, 1);
    cr_assert_eq(repair(), 0);
    cr_expect(store_fixture_is_sound(&f));
}

Test(bodies, a_page_with_the_header_of_a_tree_page_is_not_freed)
{
    const uint16_t leaf_flags = 2;
    uint64_t ino = make_both();
    overwrite_page(ino, 10, &leaf_flags, sizeof leaf_flags);
    cr_assert_eq(read_all(ino), -EBADMSG);
    cr_expect(store_is_unsound(f.store));
    cr_expect_eq(repair(), -ESTALE);
}

Test(bodies, a_flipped_bit_in_the_flags_or_the_count_of_a_page_costs_nothing)
{
    const uint8_t intact[] = {4, 0, 1, 0, 0, 0};
    for (size_t bit = 0; bit < 8 * sizeof intact; bit++) {
        uint8_t byte = intact[bit / 8] ^ (uint8_t)(1 << bit % 8);
        uint64_t ino = file_of(&f, "a", 100000);
        overwrite_page(ino, (off_t)(10 + bit / 8), &byte, 1);
        if (bit % 3 > 0) /* otherwise the removal is the first to meet the header */
            expect_data(ino, data, 100000);
        delete("/a");
        cr_assert(store_fixture_is_sound(&f) && !store_fixture_has_damage(&f), "bit %zu", bit);
    }
}

Test(bodies, a_repair_refuses_another_version)
{
    uint64_t ino = make_both();
    store_fixture_flip(&f, data + 5000, 16, 3);
    cr_assert_eq(read_all(ino), -EBADMSG);
    op_write(&other, ino, 0, "later", 5, 0);
    cr_expect_eq(repair(), -ESTALE);
}

Test(bodies, a_write_does_not_give_corrupt_bytes_a_new_hash)
{
    uint64_t ino = make_both();
    store_fixture_flip(&f, data + 5000, 16, 3);
    uint8_t bytes[256];
    struct fs_command c = {
        .op = FS_WRITE, .ino = ino, .offset = 20000, .data = "x", .data_size = 1};
    struct command command = {.node = f.node, .epoch = f.epoch, .sequence = f.sequence + 1};
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    command.bytes = bytes;
    struct store_applied applied;
    cr_assert_eq(store_begin(f.store), 0);
    int rc = store_apply(f.store, f.slot + 1, 0, &command, &applied, NULL, NULL);
    bool stores_stub = store_level(f.store) >= LEVEL_LOST_CHUNKS;
    cr_expect_eq(rc, stores_stub ? 0 : -EBADMSG);
    cr_expect_eq(f.store->meta.stubs, stores_stub);
    store_abort(f.store);
}

Test(bodies, every_corrupt_field_of_a_head_is_detected)
{
    uint64_t ino = make_both();
    enum { TAIL = CHUNK_SIZE % BODY_PIECE_SIZE };
    for (size_t at = TAIL; at < TAIL + 36; at++) {
        store_fixture_flip(&f, data + CHUNK_SIZE - TAIL, TAIL, at);
        cr_expect_eq(read_all(ino), -EBADMSG, "byte %zu", at - TAIL);
        store_fixture_flip(&f, data + CHUNK_SIZE - TAIL, TAIL, at);
        cr_assert_eq(read_all(ino), 0);
    }
}

static void ignore(void *context, const char *text)
{
    (void)context, (void)text;
}

static uint64_t fsck_problems(void)
{
    store_fixture_checkpoint(&f);
    store_reader_free(f.reader);
    store_close(f.store);
    struct store_fsck fsck = {.say = ignore};
    cr_assert_eq(store_fsck(f.dir, &fsck), 0);
    f.reader = NULL;
    f.store = NULL;
    store_fixture_reopen(&f);
    return fsck.problems;
}

/* A sole host has no other way to get rid of the corrupt data. */
Test(bodies, a_file_with_a_zeroed_page_can_be_overwritten_and_deleted)
{
    uint64_t ino = file_of(&f, "a", 100000);
    zero_page(ino);
    cr_assert_eq(op_write(&f, ino, 0, data, CHUNK_SIZE, 0).error, 0);
    expect_data(ino, data, 100000);
    zero_page(ino);
    delete("/a");
    cr_expect_eq(body_records(), 0);
    cr_expect_eq(fsck_problems(), 0);
}

Test(bodies, fsck_finds_a_wrong_reference_count)
{
    copy(file_of(&f, "from", 100000), file_of(&f, "to", 0), 100000);
    cr_assert_eq(fsck_problems(), 0);
    cr_assert_eq(store_begin(f.store), 0);
    cr_assert_eq(body_share(f.store, (struct body){.number = 1}), 0);
    cr_assert_eq(store_commit(f.store), 0);
    cr_expect_eq(fsck_problems(), 1);
}

/* ---- freeing pages ---- */

static void write_store(uint64_t at, const void *bytes, size_t size)
{
    int fd;
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(pwrite(fd, bytes, size, (off_t)at), (ssize_t)size);
}

Test(bodies, a_deletion_frees_exactly_the_pages_of_the_file)
{
    uint64_t kept = file_of(&f, "kept", 0), gone = file_of(&f, "gone", 0);
    for (size_t at = 0; at < MIB; at += CHUNK_SIZE) {
        op_write(&f, kept, at, data + at, CHUNK_SIZE, 0);
        op_write(&f, gone, 4 * at, data, (size_t)4 * CHUNK_SIZE - at / 64, 0);
        op_write(&f, gone, 4 * at + at / 32, "scattered", sizeof "scattered", 0);
        store_fixture_checkpoint(&f);
    }
    delete("/gone");
    cr_assert_eq(fsck_problems(), 0);
    settle();
    uint64_t size = store_file_size(f.store), again = file_of(&f, "again", 3 * MIB);
    cr_expect_eq(store_file_size(f.store), size);
    expect_data(kept, data, MIB);
    cr_expect_eq(store_fixture_read(&f, again, got, sizeof got), 3 * MIB);
    cr_expect_eq(fsck_problems(), 0);
}

Test(bodies, a_reader_and_the_checkpoint_keep_a_deleted_file)
{
    uint64_t ino = file_of(&f, "a", MIB);
    store_fixture_checkpoint(&f);
    struct store_reader *reader;
    cr_assert_eq(store_reader_new(f.store, &reader), 0);
    cr_assert_eq(store_read_begin(reader), 0);
    delete("/a");
    file_of(&f, "b", 2 * MIB);
    struct iovec iov[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    cr_assert_eq(store_read(reader, ino, 0, MIB, iov, &count, NULL), MIB);
    const uint8_t *expected = data;
    for (int i = 0; i < count; expected += iov[i++].iov_len)
        cr_assert_eq(memcmp(iov[i].iov_base, expected, iov[i].iov_len), 0);
    store_read_end(reader);
    store_reader_free(reader);
    store_fixture_reopen(&f);
    expect_data(ino, data, MIB);
    cr_expect_eq(fsck_problems(), 0);
}

/* Makes the leaf name itself as the page of the given piece of the first body. */
static void misdirect_piece(uint8_t index)
{
    uint8_t bytes[10] = {[7] = 1, [9] = index};
    MDB_val key = {sizeof bytes, bytes}, value;
    MDB_cursor *cursor;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(mdb_cursor_open(f.reader->txn, f.store->local[LOCAL_BODIES], &cursor), 0);
    cr_assert_eq(mdb_cursor_get(cursor, &key, &value, MDB_SET_KEY), 0);
    uint64_t leaf = map_page_of(f.store, key.mv_data);
    write_store((uint64_t)((uint8_t *)key.mv_data - f.store->map) + key.mv_size, &leaf,
                sizeof leaf);
    mdb_cursor_close(cursor);
    store_read_end(f.reader);
}

Test(bodies, a_deletion_does_not_free_a_tree_page_that_a_corrupt_leaf_names)
{
    file_of(&f, "a", CHUNK_SIZE);
    misdirect_piece(4);
    uint64_t records = body_records();
    cr_assert_eq(store_begin(f.store), 0);
    cr_expect_eq(body_release(f.store, (struct body){1, CHUNK_SIZE / BODY_PIECE_SIZE *
                                                            (size_t)BODY_PIECE_SIZE}),
                 -EBADMSG);
    store_abort(f.store);
    struct store_damage damage;
    cr_expect(store_damage(f.store, &damage));
    cr_expect_eq(body_records(), records);
}

/* ---- reading from the disk ---- */

/* Pages that are being read do not count yet, so this waits until the number stays the same. */
static size_t pages_in_memory(void)
{
    static unsigned char states[16384];
    size_t count = store_file_size(f.store) / PAGE, found = 0, before;
    cr_assert_leq(count, sizeof states);
    do {
        usleep(100000);
        before = found;
        found = 0;
        cr_assert_eq(mincore((void *)(uintptr_t)f.store->map, count * PAGE, states), 0);
        for (size_t i = 0; i < count; i++)
            found += states[i] & 1;
    } while (found != before);
    return found;
}

static void evict(void)
{
    int fd;
    store_fixture_checkpoint(&f);
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(madvise((void *)(uintptr_t)f.store->map, store_file_size(f.store), MADV_DONTNEED),
                 0);
    cr_assert_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    if (getpagesize() != PAGE || pages_in_memory() > 0)
        cr_skip_test("the filesystem of the temporary directory keeps its files in memory");
}

static void read_at(uint64_t ino, uint64_t offset, uint64_t size)
{
    struct iovec iov[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_read(f.reader, ino, offset, size, iov, &count, NULL), (int64_t)size);
    store_read_end(f.reader);
}

Test(bodies, a_random_read_fetches_only_its_chunk)
{
    uint64_t ino = file_of(&f, "a", 16 * MIB);
    evict();
    for (uint64_t at = 15 * MIB; at > 5 * MIB; at -= MIB)
        read_at(ino, at, PAGE);
    cr_expect_leq(pages_in_memory() * PAGE, 70 * KIB * 10);
}

Test(bodies, a_sequential_read_fetches_what_follows)
{
    uint64_t ino = file_of(&f, "a", 16 * MIB);
    evict();
    for (uint64_t at = 0; at < 2 * MIB; at += 128 * KIB)
        read_at(ino, at, 128 * KIB);
    for (int tries = 0; tries < 100 && pages_in_memory() * PAGE < 3 * MIB; tries++)
        continue;
    cr_expect_geq(pages_in_memory() * PAGE, 3 * MIB);
}

Test(bodies, small_reads_of_checked_but_evicted_pages_fetch_what_follows)
{
    uint64_t ino = file_of(&f, "a", 16 * MIB);
    for (uint64_t at = 16 * MIB; at > 0; at -= CHUNK_SIZE)
        read_at(ino, at - CHUNK_SIZE, PAGE);
    evict();
    for (uint64_t at = 0; at < 2 * MIB; at += PAGE)
        read_at(ino, at, PAGE);
    for (int tries = 0; tries < 100 && pages_in_memory() * PAGE < 3 * MIB; tries++)
        continue;
    cr_expect_geq(pages_in_memory() * PAGE, 3 * MIB);
}

Test(bodies, unlinking_a_large_file_or_reaping_a_copy_reads_no_data)
{
    uint64_t ino = file_of(&f, "a", 4 * MIB);
    copy(ino, file_of(&f, "b", 0), 4 * MIB);
    evict();
    delete("/b");
    op_unlink(&f, ROOT, "a");
    op_forget(&f, ino);
    cr_expect_leq(pages_in_memory() * PAGE, MIB);
}
