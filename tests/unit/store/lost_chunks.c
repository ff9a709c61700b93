/* A full store whose file data is corrupt, beside an intact one that applies the same commands. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/prng.h"
#include "fs/store/chunk.h"
#include "fs/store/inode.h"
#include "fs/store/light_digest.h"
#include "fs/store/maintenance/rescue.h"
#include "fs/store/maintenance/damaged_files.h"
#include "fs/store/maintenance/import.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_diff.h"
#include "tests/support/store_ops.h"

enum { FILES = 3, SIZE = (3 * CHUNK_SIZE) + 1000, MARK_SIZE = 16, STEPS = 300 };

static struct store_fixture victim, intact;
static struct store_diff transfer;
static struct prng prng;
static uint64_t inos[FILES];
static uint8_t contents[FILES][SIZE];

static void fill(uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)prng_next(&prng);
}

static void make(struct store_fixture *f, uint32_t level)
{
    store_fixture_init_at(f, FIXTURE_HOSTS, level);
    for (int i = 0; i < FILES; i++) {
        inos[i] = made(op_create(f, FS_ROOT_INO, (char[]){(char)('a' + i), 0}, 0644, 0));
        op_write(f, inos[i], 0, contents[i], SIZE, 0);
    }
    store_diff_build_sums(f);
}

static void make_both(uint32_t level)
{
    prng = (struct prng){test_seed()};
    fill(&contents[0][0], sizeof contents);
    make(&victim, level);
    make(&intact, level);
}

static void setup()
{
    setenv("PAXFS_UNFINISHED", "1", 1);
    make_both(LEVEL_LOST_CHUNKS);
}

static void teardown()
{
    store_fixture_deinit(&victim);
    store_fixture_deinit(&intact);
}

TestSuite(lost, .init = setup, .fini = teardown);

static void corrupt(int file, size_t offset)
{
    store_fixture_flip(&victim, contents[file] + offset, MARK_SIZE, 0);
}

static void apply_both(const struct fs_command *c)
{
    const struct fs_outcome a = store_fixture_apply(&victim, c);
    const struct fs_outcome b = store_fixture_apply(&intact, c);
    cr_assert(a.error == b.error && a.offset == b.offset && same_attr(a.attr, b.attr));
}

static void write_both(int file, uint64_t offset, const void *bytes, uint32_t size)
{
    apply_both(&(struct fs_command){.op = FS_WRITE,
                                    .ino = inos[file],
                                    .offset = offset,
                                    .data = bytes,
                                    .data_size = size,
                                    .size = size});
}

/* Returns the size of the chunk, or -errno. */
static int read_chunk(struct store_fixture *f, int file, uint64_t index, uint8_t to[CHUNK_SIZE])
{
    struct inode inode;
    struct chunk_view view;
    cr_assert_eq(store_read_begin(f->reader), 0);
    cr_assert_eq(inode_read(f->store, f->reader->txn, inos[file], &inode), 0);
    int rc = chunk_read(f->store, f->reader->txn, inode.data, index, &view);
    cr_assert_eq(rc != 0, view.loss != CHUNK_NOT_LOST);
    if (rc == 0)
        chunk_view_copy(&view, view.size, to);
    store_read_end(f->reader);
    return rc ? rc : (int)view.size;
}

/* Every other chunk of @f must equal that of the intact store. */
static int count_lost(struct store_fixture *f)
{
    static uint8_t found[CHUNK_SIZE];
    static uint8_t wanted[CHUNK_SIZE];
    int lost = 0;
    for (int file = 0; file < FILES; file++) {
        for (uint64_t index = 0; index <= (uint64_t)SIZE * 2 / CHUNK_SIZE; index++) {
            int size = read_chunk(f, file, index, found);
            lost += size == -EBADMSG;
            cr_assert(size == -EBADMSG || (size == read_chunk(&intact, file, index, wanted) &&
                                           memcmp(found, wanted, (size_t)size) == 0));
        }
    }
    return lost;
}

static void expect_repair(struct store_fixture *f)
{
    (void)store_fixture_scrub(f);
    cr_assert_not(store_is_unsound(f->store));
    cr_assert_geq(rescue_lost_chunks(f->store, intact.store), 0);
    cr_assert_eq(f->store->meta.stubs, 0);
    cr_assert_not(store_fixture_has_damage(f));
    cr_assert(same_digest(store_fixture_digest(f), store_fixture_digest(&intact)));
    cr_assert_eq(count_lost(f), 0);
}

static void make_stub()
{
    corrupt(0, CHUNK_SIZE + 100);
    write_both(0, CHUNK_SIZE + 1, "x", 1);
    cr_assert_eq(victim.store->meta.stubs, 1);
}

static void flip_random_chunk()
{
    static uint8_t chunk[CHUNK_SIZE];
    static const uint8_t zeros[MARK_SIZE / 4];
    int size = read_chunk(&victim, (int)prng_below(&prng, FILES), prng_below(&prng, 4), chunk);
    if (size >= MARK_SIZE && !memmem(chunk, MARK_SIZE, zeros, sizeof zeros))
        store_fixture_flip(&victim, chunk, MARK_SIZE, 0);
}

static uint64_t random_offset()
{
    return (prng_below(&prng, 3) * CHUNK_SIZE) + (prng_below(&prng, 2) * prng_below(&prng, 9000));
}

static void apply_random_change(uint64_t *snapshot)
{
    static uint8_t bytes[CHUNK_SIZE + 9000];
    char name[32];
    int file = (int)prng_below(&prng, FILES);
    struct fs_command c = {.ino = inos[file], .offset = random_offset()};
    c.size = 1 + prng_below(&prng, sizeof bytes);
    switch (prng_below(&prng, 8)) {
    case 0:
        c = (struct fs_command){
            .op = FS_SETATTR, .ino = c.ino, .set = FS_SET_SIZE, .size = c.offset + 100};
        break;
    case 1:
        c.op = FS_FALLOCATE;
        c.mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
        break;
    case 2:
        c = (struct fs_command){.op = FS_SNAPSHOT, .name = name};
        *snapshot = intact.slot + 1;
        c.name_size = (uint32_t)snprintf(name, sizeof name, "s%llu", (unsigned long long)*snapshot);
        break;
    case 3:
    case 4:
    case 5:
        c.slot = prng_below(&prng, 2) * *snapshot;
        c.op = c.slot ? FS_SNAPSHOT_COPY : FS_COPY;
        c.from_ino = inos[prng_below(&prng, FILES)];
        c.from_offset = random_offset();
        break;
    default:
        fill(bytes, c.size);
        write_both(file, c.offset, bytes, (uint32_t)c.size);
        return;
    }
    apply_both(&c);
}

Test(lost, changes_have_the_outcomes_and_the_light_digest_of_an_intact_store)
{
    uint64_t snapshot = 0;
    uint64_t stubs_max = 0;
    for (int step = 1; step <= STEPS; step++) {
        flip_random_chunk();
        apply_random_change(&snapshot);
        (void)count_lost(&victim);
        uint64_t digests[2][2];
        light_digest_fold(&victim.store->meta, digests[0]);
        light_digest_fold(&intact.store->meta, digests[1]);
        cr_assert(digests[0][0] != 0 && memcmp(digests[0], digests[1], sizeof digests[0]) == 0);
        if (stubs_max < victim.store->meta.stubs)
            stubs_max = victim.store->meta.stubs;
        if (step % 20 == 0)
            expect_repair(&victim);
    }
    expect_reached("stubs at one time", stubs_max, 2);
    cr_expect(reached_all());
    cr_expect_eq(store_fixture_problems(&victim), 0);
}

Test(lost, a_change_stores_no_stub_below_the_feature_level)
{
    uint64_t blocks = 1000;
    teardown();
    make_both(LEVEL_LOST_CHUNKS - 1);
    corrupt(0, 100);
    store_fixture_begin(&victim);
    cr_expect_eq(chunk_write(victim.store, inos[0], 1, "x", 1, &blocks), -EBADMSG);
    store_fixture_abort(&victim);
}

Test(lost, a_stub_takes_only_its_own_version)
{
    make_stub();
    op_write(&intact, inos[0], CHUNK_SIZE + 2, "y", 1, 0);
    cr_expect_eq(rescue_lost_chunks(victim.store, intact.store), 0);
    op_write(&victim, inos[0], CHUNK_SIZE + 2, "y", 1, 0);
    expect_repair(&victim);
}

Test(lost, small_writes_restore_a_chunk_once_they_have_replaced_every_byte)
{
    make_stub();
    write_both(0, CHUNK_SIZE + 2, contents[1], CHUNK_SIZE - 2);
    cr_expect_eq(count_lost(&victim), 1);
    write_both(0, CHUNK_SIZE, "z", 1);
    cr_expect_eq(count_lost(&victim), 0);
    cr_expect(same_digest(store_fixture_digest(&victim), store_fixture_digest(&intact)));
}

Test(lost, a_masked_write_restores_only_its_new_bytes)
{
    static uint8_t data[CHUNK_SIZE];
    static uint8_t mask[CHUNK_SIZE / WRITE_MASK_GROUP + 1];
    teardown();
    make_both(LEVEL_MASKED_WRITES);
    corrupt(0, 100);
    memset(data + 1, 'm', CHUNK_SIZE - 1);
    apply_both(&(struct fs_command){.op = FS_WRITE,
                                    .ino = inos[0],
                                    .flags = FS_WRITE_MASKED,
                                    .data = data,
                                    .data_size = CHUNK_SIZE,
                                    .mask = mask});
    cr_expect_eq(count_lost(&victim), 1);
    write_both(0, 0, "z", 1);
    cr_expect_eq(count_lost(&victim), 0);
}

Test(lost, the_bytes_of_an_aborted_batch_restore_nothing)
{
    uint64_t blocks = 1000;
    make_stub();
    store_fixture_begin(&victim);
    victim.store->meta.applied++;
    cr_assert_eq(chunk_write(victim.store, inos[0], CHUNK_SIZE, "a", 1, &blocks), 0);
    store_fixture_abort(&victim);
    write_both(0, CHUNK_SIZE + 1, contents[1], CHUNK_SIZE - 1);
    cr_expect_eq(count_lost(&victim), 1);
}

Test(lost, a_stub_is_found_again_after_a_restart)
{
    static const _Atomic bool never;
    static struct damaged_files files;
    make_stub();
    op_link(&victim, inos[0], made(op_mkdir(&victim, FS_ROOT_INO, "d", 0755)), "other");
    op_unlink(&victim, FS_ROOT_INO, "a");
    store_fixture_checkpoint(&victim);
    store_fixture_reopen(&victim);
    cr_assert_not(store_fixture_has_damage(&victim));
    cr_assert_eq(damaged_files_find(victim.store, &never, &files), 0);
    cr_expect(store_fixture_has_damage(&victim));
    cr_assert_eq(files.count, 1);
    cr_expect_str_eq(files.list[0].path, "/d/other");
}

Test(lost, a_compaction_carries_stubs_and_corrupt_chunks)
{
    make_stub();
    corrupt(1, 100);
    store_copy_compact(victim.store);
    cr_expect_eq(lost_set_totals(damage_lost_chunks(victim.store)).count, 2);
    cr_expect_eq(count_lost(&victim), 2);
    expect_repair(&victim);
}

Test(lost, a_lost_chunk_does_not_stop_the_scan_for_the_light_digest)
{
    corrupt(0, 100);
    cr_assert_eq(count_lost(&victim), 1);
    store_fixture_begin(&victim);
    victim.store->meta.light = (struct light_sum){};
    cr_assert_eq(light_digest_step(victim.store, UINT64_MAX), 0);
    store_fixture_commit(&victim);
    cr_expect(store_fixture_is_scanned(&victim));
}

Test(lost, an_incremental_transfer_replaces_a_stub_with_a_later_one)
{
    struct store_fixture receiver;
    make(&receiver, LEVEL_LOST_CHUNKS);
    make_stub();
    store_fixture_install(&receiver, &victim);
    store_diff_build_sums(&receiver);
    write_both(0, CHUNK_SIZE + 2, "y", 1);
    cr_assert_eq(store_diff_run(&transfer, &victim, &receiver), 0);
    cr_expect_eq(count_lost(&receiver), 1);
    expect_repair(&receiver);
    store_fixture_deinit(&receiver);
}

Test(lost, a_transfer_keeps_the_store_that_has_an_earlier_version_of_a_stub)
{
    struct store_fixture receiver;
    make(&receiver, LEVEL_LOST_CHUNKS);
    make_stub();
    cr_assert_eq(store_diff_run(&transfer, &victim, &receiver), -ENODATA);
    store_fixture_install(&receiver, &victim);
    cr_expect(has_file(receiver.dir, "store.1.bad"));
    write_both(0, CHUNK_SIZE + 2, "y", 1);
    store_fixture_install(&receiver, &victim);
    store_fixture_reopen(&receiver);
    cr_expect(has_file(receiver.dir, "store.1.bad"));
    cr_expect_not(has_file(receiver.dir, "store.2.bad"), "it lacked the chunk too");
    store_fixture_deinit(&receiver);
}

static void install_with_corrupt_data(struct store *to, struct store *from)
{
    struct store_copy copy = store_copy_of(from);
    struct store_import *import;
    cr_assert_eq(store_import_begin(to, &import), 0);
    cr_assert_eq(store_import_write(import, copy.bytes, copy.size), 0);
    store_import_accept_corrupt_data(import);
    cr_assert_eq(store_import_finish(import, 0), 0);
    cr_assert_eq(store_import_install(to, import, nullptr, nullptr), 0);
    store_copy_free(&copy);
}

/* Only the victim applies @c, which moves its corrupt chunk to another key. */
static void check_rescue_after(const struct fs_command *c)
{
    corrupt(0, CHUNK_SIZE + 100);
    cr_assert_eq(store_fixture_apply(&victim, c).error, 0);
    cr_assert_eq(store_diff_run(&transfer, &victim, &intact), -EBADMSG, "a repair may succeed");
    cr_assert_eq(store_diff_run(&transfer, &victim, &intact), -ENODATA);
    install_with_corrupt_data(intact.store, victim.store);
    cr_expect_not(has_file(intact.dir, "store.1.bad"));
    cr_expect_eq(store_fixture_problems(&intact), 0);
    expect_repair(&victim);
}

Test(lost, a_transfer_keeps_a_chunk_that_a_copy_has_moved)
{
    check_rescue_after(
        &(struct fs_command){.op = FS_COPY, .ino = inos[1], .from_ino = inos[0], .size = SIZE});
}

Test(lost, a_transfer_keeps_a_chunk_that_a_snapshot_has_moved)
{
    apply_both(&(struct fs_command){.op = FS_SNAPSHOT, .name = "s", .name_size = 1});
    check_rescue_after(&(struct fs_command){.op = FS_WRITE,
                                            .ino = inos[0],
                                            .offset = CHUNK_SIZE,
                                            .data = contents[1],
                                            .data_size = CHUNK_SIZE,
                                            .size = CHUNK_SIZE});
}

Test(lost, a_transfer_keeps_the_receivers_copy_of_a_chunk_that_the_donor_lacks)
{
    make_stub();
    op_chmod(&victim, inos[1], 0600);
    cr_assert_eq(store_diff_run(&transfer, &victim, &intact), -ENODATA);
    store_fixture_install(&intact, &victim);
    cr_expect_eq(intact.store->meta.stubs, 0);
    cr_expect_eq(count_lost(&intact), 0);
    expect_repair(&victim);
    cr_expect_eq(store_fixture_problems(&intact), 0);
}
