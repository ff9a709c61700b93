/* tests/threads/chunk_cache_threads.c has the test with several threads. */
#include "fs/store/cache/chunk_cache.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/store/records/chunk_checksum.h"

enum { CELLS = 4 };

static char dir[] = "/tmp/paxfs-cache.XXXXXX";
static struct chunk_cache *cache;
static int file;
static uint8_t bytes[CHUNK_SIZE], found[CHUNK_SIZE];

static void setup(void)
{
    cr_assert_not_null(mkdtemp(dir));
    file = dup(STDERR_FILENO); /* the cache gets the lowest free descriptor */
    close(file);
    cr_assert_eq(chunk_cache_open(dir, (CELLS + 1) * CHUNK_SIZE - 1, &cache), 0);
    cr_assert_eq(rmdir(dir), 0, "the file still has a name");
}

static void teardown(void)
{
    chunk_cache_close(cache);
}

TestSuite(chunk_cache, .init = setup, .fini = teardown);

/* A letter stands for an entry that consists of that letter. */
static struct chunk_name name_of(char letter)
{
    return (struct chunk_name){1, (uint64_t)letter, 1};
}

static void put(const char *letters)
{
    for (; *letters; letters++) {
        uint8_t hash[CHUNK_HASH_SIZE];
        chunk_checksum(memset(bytes, *letters, CHUNK_SIZE), CHUNK_SIZE, hash);
        chunk_cache_put(cache, name_of(*letters), bytes, CHUNK_SIZE, hash);
    }
}

static bool get(char letter)
{
    if (!chunk_cache_get(cache, name_of(letter), CHUNK_SIZE, found))
        return false;
    cr_assert_eq(memcmp(found, memset(bytes, letter, CHUNK_SIZE), CHUNK_SIZE), 0, "wrong bytes");
    return true;
}

static void expect_entries(const char *letters, uint64_t errors)
{
    char present[32] = "";
    for (int letter = 'a'; letter <= 'z'; letter++)
        if (chunk_cache_has(cache, name_of((char)letter)))
            present[strlen(present)] = (char)letter;
    cr_expect_str_eq(present, letters);
    cr_expect_eq(chunk_cache_totals(cache).entries, strlen(letters));
    cr_expect_eq(chunk_cache_totals(cache).errors, errors);
}

Test(chunk_cache, a_disk_without_room_empties_the_cache_until_it_has_room_again)
{
    put("abc");
    chunk_cache_fit(cache, 0);
    expect_entries("abc", 0);
    chunk_cache_fit(cache, UINT64_MAX);
    put("d");
    expect_entries("", 0);
    cr_expect_eq(lseek(file, 0, SEEK_END), 0);
    chunk_cache_fit(cache, 0);
    put("abcde");
    expect_entries("bcde", 0);
}

Test(chunk_cache, opening_needs_a_valid_size_and_a_directory)
{
    cr_expect_eq(chunk_cache_open(dir, CHUNK_SIZE - 1, &cache), -EINVAL);
    cr_expect_eq(chunk_cache_open(dir, CHUNK_CACHE_SIZE_MAX + 1, &cache), -EINVAL);
    cr_expect_eq(chunk_cache_open(dir, CHUNK_SIZE, &cache), -ENOENT);
}

Test(chunk_cache, a_hit_needs_the_whole_name_and_the_size)
{
    put("a");
    for (uint64_t other = 2; other < 22; other++) { /* some of them share the entry's bucket */
        const struct chunk_name names[] = {{other, 'a', 1}, {1, other, 1}, {1, 'a', other}};
        for (size_t i = 0; i < 3; i++)
            cr_expect_not(chunk_cache_get(cache, names[i], CHUNK_SIZE, found));
    }
    cr_expect(get('a'));
    cr_expect_not(chunk_cache_get(cache, name_of('a'), CHUNK_SIZE - 1, found));
    cr_expect_eq(chunk_cache_totals(cache).hits, 1);
    cr_expect_eq(chunk_cache_totals(cache).misses, 61);
}

Test(chunk_cache, the_least_recently_used_entry_is_evicted)
{
    put("abcddd");
    expect_entries("abcd", 0);
    cr_expect(get('a'));
    put("e");
    expect_entries("acde", 0);
    put("fg");
    expect_entries("aefg", 0);
}

Test(chunk_cache, a_retired_entry_is_evicted_first_unless_it_is_used_again)
{
    put("abcd");
    chunk_cache_retire(cache, name_of('c'));
    chunk_cache_retire(cache, name_of('d'));
    chunk_cache_retire(cache, name_of('z'));
    cr_expect(get('d'));
    put("e");
    expect_entries("abde", 0);
}

Test(chunk_cache, the_file_is_bounded_and_private)
{
    struct stat s;
    put("abcdefghijklmnopqrstuvwxyz");
    expect_entries("wxyz", 0);
    cr_assert_eq(fstat(file, &s), 0);
    cr_expect_eq(chunk_cache_capacity(cache), CELLS);
    cr_expect_eq(s.st_size, CELLS * CHUNK_SIZE);
    cr_expect_eq(s.st_mode & 077, 0);
}

Test(chunk_cache, a_corrupt_entry_is_a_miss_and_can_be_entered_again)
{
    put("ab");
    cr_assert_eq(pwrite(file, "x", 1, CHUNK_SIZE - 1), 1);
    cr_expect_not(get('a'));
    expect_entries("b", 1);
    put("a");
    cr_expect(get('a') && get('b'));
}

Test(chunk_cache, a_truncated_entry_is_a_miss)
{
    put("abc");
    cr_assert_eq(ftruncate(file, 2 * CHUNK_SIZE - 1), 0);
    cr_expect(get('a') && !get('b') && !get('c'));
    expect_entries("a", 2);
}

Test(chunk_cache, a_failed_or_short_write_enters_nothing_and_loses_no_cell)
{
    struct rlimit usual;
    put("abcd");
    signal(SIGXFSZ, SIG_IGN);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &usual), 0);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){100, usual.rlim_max}), 0);
    put("ef");
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &usual), 0);
    expect_entries("cd", 2);
    put("efgh");
    cr_expect(get('e') && get('f') && get('g') && get('h'));
}
