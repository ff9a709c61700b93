#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/prng.h"
#include "fs/store/checkpoint.h"
#include "fs/store/environment.h"
#include "fs/store/lmdb/page.h"
#include "tests/support/random/reached.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

enum {
    FILES = 150,
    FLIPS = 250, /* of a run in CI; PAXFS_FLIPS=N: so many; PAXFS_ALL_BITS=1: each bit there is */
    HEAD_SIZE = 64, /* of a page, where half of them are: there more depends on each */
    BOUND_SIZE = 8, /* a value, an entry and an inode of it fit on one page many times */
};

static struct store_fixture f;
static struct store_digest expected;
static struct checkpoint checkpoint;
static char path[128];
static uint8_t *file; /* as it was written */
static size_t size;
static int fd;
static uint64_t used[1000]; /* the tree pages */
static size_t used_count;

static void name_of(char name[32], int i)
{
    snprintf(name, 32, "file-%d", i);
}

/* Trees of two levels, values on pages of their own, free pages in a list that takes some too. */
static void fill(void)
{
    static uint8_t data[200000];
    char name[32];
    memset(data, 'x', sizeof data);
    setenv("TMPDIR", "/dev/shm", 1); /* thousands of starts, each with syncs */
    store_fixture_init_cluster(&f, 3);
    for (int i = 0; i < FILES; i++) {
        name_of(name, i);
        uint64_t ino = made(op_create(&f, ROOT, name, 0644, 0));
        op_write(&f, ino, 0, data, i % 10 ? BOUND_SIZE : 40000, 0);
    }
    uint64_t ino = made(op_create(&f, ROOT, "gone", 0644, 0));
    for (int i = 0; i < 20; i++)
        op_write(&f, ino, (uint64_t)i * sizeof data, data, sizeof data, 0);
    op_setxattr(&f, ino, "user.a", data, 30000, 0);
    store_fixture_checkpoint(&f);
    op_unlink(&f, ROOT, "gone");
    op_forget(&f, ino);
    while (store_fixture_has_garbage(&f))
        op_reap(&f, 512);
    store_fixture_checkpoint(&f);
    op_setxattr(&f, ROOT, "user.b", "value", 5, 0); /* which frees pages that may be used again */
    store_fixture_checkpoint(&f);
}

static void close_store(void)
{
    store_reader_free(f.reader);
    store_close(f.store);
    f.reader = NULL;
    f.store = NULL;
}

static int check(struct pages_found *found)
{
    return environment_check_pages(fd, checkpoint.metas, checkpoint.page_size, found);
}

static void flip(size_t at, uint8_t bits)
{
    uint8_t other = file[at] ^ bits;
    cr_assert_eq(pwrite(fd, &other, 1, (off_t)at), 1);
}

/* Those whose number matters: the others are of former commits. */
static void find_used(void)
{
    struct pages_found found;
    struct page page;
    uint32_t page_size = checkpoint.page_size;
    for (uint64_t i = 2; i < size / page_size; i++) {
        if (page_read(file + i * page_size, page_size, i, &page))
            continue;
        flip(i * page_size, 1);
        if (check(&found))
            used[used_count++] = i;
        flip(i * page_size, 0);
    }
    cr_assert_eq(check(&found), 0);
    cr_assert_eq(found.pages, used_count);
}

static void setup(void)
{
    fill();
    expected = store_fixture_digest(&f);
    close_store();
    cr_assert_eq(checkpoint_load(f.dir, &checkpoint), 0);
    snprintf(path, sizeof path, "%s/store.1/data.mdb", f.dir);
    fd = open(path, O_RDWR);
    struct stat s;
    cr_assert(fd >= 0 && fstat(fd, &s) == 0);
    size = (size_t)s.st_size;
    file = malloc(size);
    cr_assert_eq(pread(fd, file, size, 0), s.st_size);
}

static void put_back(void)
{
    cr_assert_eq(pwrite(fd, file, size, 0), size);
    cr_assert_eq(ftruncate(fd, (off_t)size), 0);
    cr_assert_eq(checkpoint_save(f.dir, &checkpoint), 0);
}

static void teardown(void)
{
    free(file);
    checkpoint_free(&checkpoint);
    close(fd);
    remove_tree(f.dir);
}

TestSuite(pages, .init = setup, .fini = teardown, .timeout = 20000);

Test(pages, of_a_sound_store_are_found_sound)
{
    struct pages_found found;
    cr_expect_eq(check(&found), 0, "%s", found.problem);
    cr_expect_gt(found.pages, 15);
    cr_expect_gt(found.records, 4 * FILES);
}

Test(pages, that_a_cut_file_lacks_are_missed)
{
    struct pages_found found;
    cr_assert_eq(ftruncate(fd, (off_t)checkpoint.page_size * 4), 0);
    cr_expect_eq(check(&found), -EBADMSG);
    cr_expect_str_neq(found.problem, "");
}

Test(pages, that_are_damaged_let_no_store_open_and_say_where)
{
    char error[300];
    struct store *s;
    uint64_t root; /* of the tree of trees */
    struct page_meta one, other;
    cr_assert(page_meta_read(checkpoint.metas, &one));
    cr_assert(page_meta_read(checkpoint.metas + checkpoint.page_size, &other));
    root = one.transaction > other.transaction ? one.main.root : other.main.root;
    flip(root * checkpoint.page_size + 14, 0x02);
    cr_expect_eq(store_open(f.dir, &s, error, sizeof error), -EBADMSG);
    cr_expect(strstr(error, "is corrupt: page "), "%s", error);
}

/* ---- what was not reported has no meaning ---- */

static int apply(struct store *s, struct fs_command c)
{
    uint8_t bytes[500];
    struct command command = {.node = f.node,
                              .epoch = f.epoch,
                              .sequence = ++f.sequence,
                              .low = f.sequence,
                              .bytes = bytes,
                              .size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes)};
    struct store_applied applied;
    f.slot++;
    return store_apply(s, f.slot, store_fixture_time(f.slot), &command, &applied, NULL, NULL);
}

/* Every page is touched: files go, others grow. */
static int change_all(struct store *s)
{
    char name[32];
    int rc = store_begin(s);
    for (int i = 0; rc == 0 && i < FILES; i++) {
        name_of(name, i);
        struct fs_command c = {
            .op = FS_UNLINK, .parent = ROOT, .name = name, .name_size = (uint32_t)strlen(name)};
        struct fs_command write = {.op = FS_WRITE,
                                   .ino = ROOT + 1 + (uint64_t)i,
                                   .offset = 100,
                                   .data = name,
                                   .data_size = 5};
        rc = apply(s, i % 3 ? c : write);
    }
    if (rc)
        store_abort(s);
    return rc ? rc : store_commit(s);
}

static int checkpointed(struct store *s)
{
    struct store_checkpoint *c;
    int rc = store_checkpoint_begin(s, &c);
    return rc ? rc : store_checkpoint_finish(s, c);
}

/* No name is said not to be there. */
static int find_all(struct store_reader *reader)
{
    char name[32];
    struct fs_attr attr;
    for (int i = 0; i < FILES; i++) {
        name_of(name, i);
        int rc = store_lookup(reader, ROOT, name, strlen(name), &attr);
        if (rc)
            return rc;
    }
    return 0;
}

/* In a process of its own, whatever LMDB does. NULL: all is as it was, or is refused. */
static const char *use_store(void)
{
    char error[300];
    struct store *s;
    struct store_reader *reader;
    struct store_digest own, again;
    int rc = store_open(f.dir, &s, error, sizeof error);
    if (rc)
        return rc == -EBADMSG ? NULL : "open";
    if (store_reader_new(s, &reader) || store_read_begin(reader))
        return "read";
    rc = find_all(reader);
    if (rc == 0)
        rc = store_digest_recompute(reader, &own);
    store_read_end(reader);
    if (rc)
        return rc == -EBADMSG ? NULL : "a name, or record, is gone";
    if (memcmp(&own, &expected, sizeof own) != 0)
        return "another state";
    rc = change_all(s);
    if (rc)
        return rc == -EBADMSG ? NULL : "change";
    if (store_read_begin(reader) || store_digest(reader, &own) ||
        store_digest_recompute(reader, &again) || memcmp(&own, &again, sizeof own) != 0)
        return "another state after changes";
    store_read_end(reader);
    if (checkpointed(s))
        return "checkpoint";
    store_reader_free(reader);
    store_close(s);
    return store_open(f.dir, &s, error, sizeof error) ? "open again" : NULL;
}

static void expect_no_meaning(size_t at, uint8_t bits)
{
    pid_t child = fork();
    if (child == 0) {
        const char *wrong = use_store();
        if (wrong)
            fprintf(stderr, "byte %zu ^ %#x: %s\n", at, bits, wrong);
        _exit(wrong != NULL);
    }
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_expect_eq(status, 0, "byte %zu ^ %#x: page %zu at %zu, status %#x", at, bits,
                 at / checkpoint.page_size, at % checkpoint.page_size, status);
    put_back();
}

/* One that was reported may also be put right at once. */
static bool try_flip(size_t at, uint8_t bits)
{
    struct pages_found found;
    flip(at, bits);
    bool is_reported = check(&found) != 0;
    if (is_reported)
        flip(at, 0);
    else
        expect_no_meaning(at, bits);
    return is_reported;
}

static uint64_t number_from(const char *variable, uint64_t otherwise)
{
    const char *text = getenv(variable);
    return text ? strtoull(text, NULL, 0) : otherwise;
}

Test(pages, with_a_flipped_bit_are_reported_or_it_means_nothing, .timeout = 20000)
{
    find_used();
    bool all = getenv("PAXFS_ALL_BITS") != NULL;
    uint64_t seed = number_from("PAXFS_SEED", 1);
    struct prng random = {seed};
    size_t bits = used_count * checkpoint.page_size * 8, reported = 0;
    size_t tries = all ? bits : number_from("PAXFS_FLIPS", FLIPS);
    for (size_t i = 0; i < tries; i++) {
        size_t bit = all ? i : prng_below(&random, bits);
        size_t page = bit / 8 / checkpoint.page_size, at = bit / 8 % checkpoint.page_size;
        if (!all && i % 2)
            at %= HEAD_SIZE;
        reported += try_flip(used[page] * checkpoint.page_size + at, (uint8_t)(1u << bit % 8));
    }
    fprintf(stderr, "seed %#jx: %zu bits flipped, %zu reported\n", (uintmax_t)seed, tries,
            reported);
    expect_reached("reported flips", reported, tries / 10 + 1);
    expect_reached("unreported flips", tries - reported, tries / 10);
    cr_expect(reached_all());
}
