/* Pages that are damaged while the store is open (fs/store/lmdb/guard.h). */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/prng.h"
#include "fs/store/lmdb/transaction.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/maintenance/scrub.h"
#include "fs/store/reader.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/record.h"
#include "migrate/old_levels.h"
#include "tests/support/random/reached.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

enum {
    PAGE = 4096,
    FILES = 120,
    PAGES_MAX = 1000,
    RESULTS_MAX = 10 * FILES,
    FLIPS = 4, /* for each page; PAXFS_FLIPS sets a different number */
    SPARSE = 200000,
};

struct used_page {
    uint64_t number;
    size_t value_size; /* 0 for a tree page */
    MDB_dbi dbi;
};

struct results {
    size_t count;
    struct {
        int64_t code;
        uint64_t hash;
    } of[RESULTS_MAX];
};

static struct store_fixture f;
static uint64_t inodes[FILES];
static uint8_t *earlier, *current; /* copies of the file */
static size_t earlier_size, current_size;
static struct used_page used[PAGES_MAX];
static size_t used_count;
static struct results expected;
static const _Atomic bool never = false;

static const char *name_of(int i)
{
    static char name[64];
    (void)snprintf(name, sizeof name, "a-file-with-a-rather-long-name-%03d", i);
    return name;
}

static void write_files(uint8_t content)
{
    static uint8_t data[5000];
    memset(data, content, sizeof data);
    for (int i = 0; i < FILES; i++) {
        size_t size = i % 20 == 0 ? 3000 : i % 3 == 0 ? sizeof data : 100;
        op_write(&f, inodes[i], 0, data, size, 0);
        op_write(&f, inodes[i], SPARSE, data, 10, 0);
        op_setxattr(&f, inodes[i], "user.a", data, i % 20 == 0 ? 3000 : 40, 0);
    }
}

static uint8_t *copy_file(size_t *size)
{
    *size = store_file_size(f.store);
    uint8_t *copy = calloc(1, *size);
    int fd;
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_gt(pread(fd, copy, *size, 0), 0);
    return copy;
}

static void write_page(uint64_t number, const uint8_t *bytes)
{
    int fd;
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(pwrite(fd, bytes, PAGE, (off_t)(number * PAGE)), PAGE);
}

static void add_used(uint64_t number, size_t value_size, MDB_dbi dbi)
{
    cr_assert_lt(used_count, PAGES_MAX);
    if (number != PAGE_NONE)
        used[used_count++] = (struct used_page){number, value_size, dbi};
}

static void find_used_pages(void)
{
    free(current);
    current = copy_file(&current_size);
    used_count = 0;
    cr_assert_eq(store_read_begin(f.reader), 0);
    for (MDB_dbi dbi = 0; dbi < 2 + DB_COUNT + LOCAL_COUNT; dbi++)
        add_used(transaction_root(f.reader->txn, dbi), 0, dbi);
    store_read_end(f.reader);
    for (size_t i = 0; i < used_count; i++) {
        struct page p = page_view(current + used[i].number * PAGE, PAGE);
        for (uint32_t k = 0; used[i].value_size == 0 && k < p.count; k++) {
            struct page_node n = page_node(&p, k);
            if (p.is_branch || !n.value)
                add_used(p.is_branch ? n.below : n.pages, n.value_size, used[i].dbi);
        }
    }
}

/* ---- every kind of read ---- */

static void add_result(struct results *r, int64_t code, const void *bytes, size_t size)
{
    cr_assert_lt(r->count, RESULTS_MAX);
    r->of[r->count].code = code;
    r->of[r->count++].hash = code < 0 ? 0 : XXH3_64bits(bytes, size);
}

static int add_entry(void *context, const struct store_dirent *entry)
{
    uint64_t *hash = context;
    *hash = XXH3_64bits_withSeed(entry->name, entry->name_size, *hash + entry->ino);
    return 0;
}

static void read_data(struct results *r, uint64_t ino, uint64_t offset)
{
    struct iovec parts[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    uint64_t hash = 0;
    int64_t rc = store_read(f.reader, ino, offset, 5000, parts, &count, NULL);
    for (int i = 0; rc > 0 && i < count; i++)
        hash = XXH3_64bits_withSeed(parts[i].iov_base, parts[i].iov_len, hash);
    add_result(r, rc, &hash, sizeof hash);
}

static void read_all(struct results *r)
{
    uint64_t listing = 0;
    r->count = 0;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = store_readdir(f.reader, ROOT, 0, add_entry, &listing);
    add_result(r, rc, &listing, sizeof listing);
    for (int i = 0; i < FILES; i++) {
        struct fs_attr attr = {0};
        const void *value = NULL;
        size_t size = 0;
        char names[64] = "";
        rc = store_lookup(f.reader, ROOT, name_of(i), strlen(name_of(i)), &attr);
        add_result(r, rc, (uint64_t[]){attr.ino, attr.size, attr.ctime_ns}, 3 * sizeof(uint64_t));
        read_data(r, inodes[i], 0);
        read_data(r, inodes[i], SPARSE);
        add_result(r, store_seek(f.reader, inodes[i], CHUNK_SIZE, SEEK_DATA), "", 0);
        rc = store_getxattr(f.reader, inodes[i], "user.a", &value, &size);
        add_result(r, rc, value, size);
        add_result(r, store_listxattr(f.reader, inodes[i], names, sizeof names), names, 8);
    }
    store_read_end(f.reader);
}

static void setup(void)
{
    setenv("TMPDIR", "/dev/shm", 1);
    store_fixture_init(&f);
    store_fixture_require(&f, LEVEL_FIFTH);
    for (int i = 0; i < FILES; i++)
        inodes[i] = made(op_create(&f, ROOT, name_of(i), 0644, 0));
    while (store_update_sums(f.store) > 0)
        continue;
    write_files('a');
    store_fixture_checkpoint(&f);
    earlier = copy_file(&earlier_size);
    store_fixture_begin(&f);
    write_files('b');
    store_fixture_commit(&f);
    /* An orphan, and a truncation whose chunks remain. */
    uint64_t ino = made(op_create(&f, ROOT, "orphan", 0644, 0));
    for (uint64_t i = 0; i < 8; i++)
        op_write(&f, ino, i * CHUNK_SIZE, "x", 1, 0);
    store_fixture_limit(&f, 2);
    op_truncate(&f, ino, 1);
    op_unlink(&f, ROOT, "orphan");
    store_fixture_checkpoint(&f);
    find_used_pages();
    read_all(&expected);
}

static void teardown(void)
{
    free(earlier);
    free(current);
    store_fixture_deinit(&f);
}

TestSuite(open_pages, .init = setup, .fini = teardown);

static bool is_noted(void)
{
    struct store_damage damage;
    return store_damage(f.store, &damage);
}

static void scrub(void)
{
    struct scrub s = {0};
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert(store_scrub(f.reader, &s, UINT64_MAX));
    store_read_end(f.reader);
}

/* No read may be wrong with @bytes in the place of the page. Returns true if a scrub finds them. */
static bool try_page(uint64_t number, const uint8_t *bytes)
{
    static struct results got;
    write_page(number, bytes);
    read_all(&got);
    for (size_t i = 0; i < got.count; i++)
        if (got.of[i].code != -EBADMSG &&
            memcmp(&got.of[i], &expected.of[i], sizeof got.of[i]) != 0)
            cr_assert_fail("page %ju: read %zu is wrong, and returned %jd", (uintmax_t)number, i,
                           (intmax_t)got.of[i].code);
    damage_forget(f.store);
    scrub();
    bool is_found = is_noted();
    write_page(number, current + number * PAGE);
    damage_forget(f.store);
    return is_found;
}

/* The byte is not padding. Sums are verified when they are used, and are rebuilt if corrupt. */
static bool must_be_found(const struct used_page *u, size_t at)
{
    if (u->value_size)
        return at < 8 || (at >= 10 && at < PAGE_HEAD_SIZE + u->value_size);
    struct page p = page_view(current + u->number * PAGE, PAGE);
    for (uint32_t i = 0; i < p.count; i++) {
        struct page_node n = page_node(&p, i);
        size_t start = (size_t)(n.key - p.bytes), size = n.key_size;
        size += n.value && u->dbi != f.store->local[LOCAL_SUMS] ? n.value_size : 0;
        if (at >= start - 8 && at < start + size)
            return true;
    }
    return at < PAGE_HEAD_SIZE + 2 * p.count && at / 2 != 4;
}

static void try_flips(void)
{
    const char *setting = getenv("PAXFS_FLIPS");
    size_t flips = setting ? strtoul(setting, NULL, 0) : FLIPS;
    struct prng random = {1};
    struct {
        uint64_t flips_in_tree_pages, flips_in_value_pages; /* without those in padding */
    } reached = {0};
    for (const struct used_page *u = used; u < used + used_count; u++) {
        for (size_t i = 0; i < (u->value_size ? 2 : flips); i++) {
            uint8_t bytes[PAGE];
            memcpy(bytes, current + u->number * PAGE, PAGE);
            size_t at = prng_below(&random, i % 2 ? 24 : PAGE);
            if (i % 4 == 2) { /* the head or the key of a node */
                struct page p = page_view(bytes, PAGE);
                struct page_node n = page_node(&p, (uint32_t)prng_below(&random, p.count));
                at = (size_t)(n.key - bytes) - 8 + prng_below(&random, 8 + n.key_size);
            }
            bytes[at] ^= (uint8_t)(1 << prng_below(&random, 8));
            const bool matters = must_be_found(u, at);
            cr_assert(try_page(u->number, bytes) || !matters, "byte %zu of page %ju in tree %u", at,
                      (uintmax_t)u->number, u->dbi);
            reached.flips_in_tree_pages += matters && u->value_size == 0;
            reached.flips_in_value_pages += matters && u->value_size != 0;
        }
    }
    EXPECT_REACHED(flips_in_tree_pages, 60);
    EXPECT_REACHED(flips_in_value_pages, 100);
    cr_expect(reached_all());
}

Test(open_pages, a_flipped_bit_in_a_page_that_was_written_is_found)
{
    try_flips();
}

Test(open_pages, a_flipped_bit_in_a_page_that_was_walked_is_found)
{
    store_fixture_reopen(&f);
    find_used_pages();
    try_flips();
}

/* Both are tree pages with the same last key, or hold a value in the same way. */
static bool resembles(const uint8_t *bytes, uint64_t number, const struct used_page *u)
{
    const uint8_t *own = current + u->number * PAGE;
    struct page a, b = page_view(own, PAGE);
    if (u->value_size)
        return u->value_size < BODY_PIECE_SIZE && page_is_of_value(bytes, number, 1) &&
               bytes[PAGE_HEAD_SIZE + u->value_size - 9] == 'a';
    if (page_read(bytes, PAGE, number, &a) || a.is_branch != b.is_branch)
        return false;
    struct page_node x = page_node(&a, a.count - 1), y = page_node(&b, b.count - 1);
    return x.key_size == y.key_size && memcmp(x.key, y.key, x.key_size) == 0;
}

/* Calls @try with earlier versions of @u, as if LMDB had reused their pages for it. */
static size_t each_earlier_version(const struct used_page *u, size_t most,
                                   void (*try)(const struct used_page *u, const uint8_t *bytes))
{
    size_t count = 0;
    for (uint64_t i = earlier_size / PAGE; i-- > 2 && count < most;) {
        uint8_t bytes[PAGE];
        memcpy(bytes, earlier + i * PAGE, PAGE);
        if (!resembles(bytes, i, u) ||
            memcmp(bytes + 8, current + u->number * PAGE + 8, PAGE - 8) == 0)
            continue;
        memcpy(bytes, &u->number, sizeof u->number);
        try(u, bytes);
        count++;
    }
    return count;
}

static void expect_found(const struct used_page *u, const uint8_t *bytes)
{
    const uint8_t *own = current + u->number * PAGE;
    bool differs = false;
    for (size_t at = 0; at < PAGE && !differs; at++)
        differs = bytes[at] != own[at] && must_be_found(u, at);
    cr_assert(try_page(u->number, bytes) || !differs, "page %ju in tree %u", (uintmax_t)u->number,
              u->dbi);
}

Test(open_pages, a_lost_write_is_found)
{
    static const uint8_t zeros[PAGE];
    size_t count = 0;
    for (const struct used_page *u = used; u < used + used_count; u++) {
        expect_found(u, zeros);
        count += each_earlier_version(u, u->value_size ? 8 : 3, expect_found);
    }
    cr_expect_gt(count, 50);
}

Test(open_pages, a_lost_write_of_the_meta_page_is_found)
{
    MDB_envinfo info;
    cr_assert_eq(mdb_env_info(f.store->env, &info), 0);
    uint64_t number = info.me_last_txnid % 2;
    cr_expect(try_page(number, earlier + number * PAGE));
}

static const struct used_page *leaf_of(MDB_dbi dbi, size_t skipped)
{
    for (const struct used_page *u = used; u < used + used_count; u++)
        if (u->dbi == dbi && !u->value_size &&
            !page_view(current + u->number * PAGE, PAGE).is_branch && skipped-- == 0)
            return u;
    cr_assert_fail("tree %u has too few leaves", dbi);
    return NULL;
}

static void put_in_place(const struct used_page *u, const uint8_t *bytes)
{
    write_page(u->number, bytes);
}

Test(open_pages, a_write_lost_before_the_start_is_found_by_the_audit)
{
    cr_assert_eq(store_audit(f.store, &never), 0);
    cr_assert_eq(each_earlier_version(leaf_of(f.store->dbis[DB_INODES], 1), 1, put_in_place), 1);
    store_fixture_reopen(&f);
    cr_expect_eq(store_audit(f.store, &never), -EBADMSG);
    cr_expect(is_noted());
}

/* ---- changes ---- */

static void flip_first_node(const struct used_page *leaf, size_t offset_from_key)
{
    uint8_t bytes[PAGE];
    memcpy(bytes, current + leaf->number * PAGE, PAGE);
    struct page p = page_view(bytes, PAGE);
    bytes[(size_t)(page_node(&p, 0).key - bytes) + offset_from_key] ^= 1;
    write_page(leaf->number, bytes);
}

Test(open_pages, no_page_is_taken_from_a_corrupt_free_list)
{
    flip_first_node(leaf_of(TRANSACTION_FREE_DBI, 0), 0);
    cr_assert_eq(store_begin(f.store), 0);
    cr_expect_eq(store_commit(f.store), -EBADMSG);
    cr_expect(is_noted());
}

Test(open_pages, a_corrupt_leaf_is_not_merged_into_its_sibling)
{
    MDB_dbi dbi = f.store->dbis[DB_COOKIES];
    struct page leaf = page_view(current + leaf_of(dbi, 1)->number * PAGE, PAGE);
    flip_first_node(leaf_of(dbi, 0), 15);
    cr_assert_eq(store_begin(f.store), 0);
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < leaf.count; i++) {
        struct page_node n = page_node(&leaf, i);
        rc = record_remove(f.store, DB_COOKIES, record_val(n.key, n.key_size),
                           record_val(n.value, n.value_size - 8));
    }
    store_abort(f.store);
    cr_expect_eq(rc, -EBADMSG);
}

/* Other records stay readable, and the damaged one can be repaired without a new store. */
Test(open_pages, a_corrupt_value_is_damage_of_its_record_alone)
{
    struct damaged record;
    flip_first_node(leaf_of(f.store->dbis[DB_INODES], 1), 8 + 20);
    scrub();
    cr_expect(store_damaged(f.store, &record));
}
