#include "fs/fuse/tables/page_bases.h"

#include <criterion/criterion.h>

#include <stdlib.h>
#include <string.h>

#include "fs/fuse/tables/overlaps.h"

constexpr uint64_t INO = 7;
constexpr size_t BLOCKS = 4;
constexpr size_t BLOCKS_MAX = 3;

static struct page_bases *table;

static void setup()
{
    table = page_bases_new(BLOCKS_MAX * BASE_BLOCK, false);
}

static void setup_light()
{
    table = page_bases_new(BLOCKS_MAX * BASE_BLOCK, true);
}

static void teardown()
{
    page_bases_free(table);
}

TestSuite(bases, .init = setup, .fini = teardown);
TestSuite(spares, .init = setup_light, .fini = teardown);

static struct base_range block(uint64_t index)
{
    return (struct base_range){INO, index * BASE_BLOCK, (index + 1) * BASE_BLOCK};
}

static const uint8_t *bytes_of(char value)
{
    static uint8_t bytes[BASE_BLOCK];
    return memset(bytes, value, sizeof bytes);
}

/* Another host changes the block @index, in which the store has @value. */
static bool change(uint64_t index, char value, uint64_t slot)
{
    page_bases_on_change(table, block(index), slot, 100);
    return page_bases_add(table, block(index), bytes_of(value));
}

/* @firsts has the first byte of each block, or '-' if the table lacks it. */
static void expect_bases(const char *firsts)
{
    static uint8_t bytes[BLOCKS * BASE_BLOCK];
    char found[BLOCKS + 1] = {};
    memset(bytes, '-', sizeof bytes);
    page_bases_read(table, (struct base_range){INO, 0, sizeof bytes}, bytes);
    for (size_t i = 0; i < BLOCKS; i++)
        found[i] = (char)bytes[i * BASE_BLOCK];
    cr_expect_str_eq(found, firsts);
}

Test(bases, the_oldest_base_stays_until_the_drop_of_the_latest_change)
{
    change(0, 'a', 1);
    change(1, 'b', 2);
    change(0, 'c', 3);
    expect_bases("ab--");
    page_bases_on_drop(table, INO, 2);
    expect_bases("a---");
    page_bases_on_drop(table, INO, 3);
    expect_bases("----");
    cr_expect_not(page_bases_have(table, INO));
}

Test(bases, a_fill_gives_a_base_only_while_a_change_awaits_its_drop)
{
    page_bases_on_fill(table, block(2), bytes_of('x'));
    change(0, 'a', 1);
    page_bases_on_fill(table, block(0), bytes_of('b'));
    page_bases_on_fill(table, block(1), bytes_of('c'));
    expect_bases("bc--");
    page_bases_on_drop(table, INO, 1);
    expect_bases("----");
}

Test(bases, a_write_of_this_host_changes_only_its_own_bytes)
{
    uint8_t found[4];
    change(0, 'a', 1);
    change(1, 'b', 1);
    page_bases_on_write(table, (struct base_range){INO, BASE_BLOCK - 1, BASE_BLOCK + 1},
                        (const uint8_t *)"xy");
    page_bases_read(table, (struct base_range){INO, BASE_BLOCK - 2, BASE_BLOCK + 2}, found);
    cr_expect_arr_eq(found, "axyb", sizeof found);
    page_bases_on_write(table, (struct base_range){INO, BASE_BLOCK, INT64_MAX}, nullptr);
    page_bases_read(table, (struct base_range){INO, BASE_BLOCK - 2, BASE_BLOCK + 2}, found);
    cr_expect_arr_eq(found, "ax\0\0", sizeof found);
    page_bases_forget(table, (struct base_range){INO, BASE_BLOCK + 5, BASE_BLOCK + 6});
    expect_bases("a---");
}

Test(bases, a_full_table_takes_no_more)
{
    for (uint64_t i = 0; i < BLOCKS; i++)
        cr_expect_eq(change(i, 'a', 1), i < BLOCKS_MAX);
    expect_bases("aaa-");
}

Test(bases, an_entry_is_returned_by_the_drop_of_its_change)
{
    struct overlap entry = {.ino = INO};
    change(0, 'a', 5);
    page_bases_attach(table, &entry, 5);
    cr_expect_null(page_bases_on_drop(table, INO, 4));
    cr_expect_eq(page_bases_on_drop(table, INO, 5), &entry);
}

static bool is_overdue(uint64_t before_ns)
{
    size_t count;
    struct base_file *files = page_bases_list(table, before_ns, &count);
    bool result = count == 1 && files[0].ino == INO && files[0].is_overdue;
    free(files);
    return result;
}

Test(bases, a_file_without_a_drop_is_overdue_once)
{
    change(0, 'a', 1);
    cr_expect_not(is_overdue(100));
    cr_expect(is_overdue(101));
    cr_expect_not(is_overdue(101));
}

Test(spares, outlast_drops_and_give_way_to_changes)
{
    page_bases_on_fill(table, block(0), bytes_of('a'));
    page_bases_on_fill(table, block(1), bytes_of('b'));
    page_bases_on_fill(table, block(2), bytes_of('c'));
    change(0, 'x', 1);
    cr_expect(change(3, 'd', 2));
    expect_bases("a-cd");
    page_bases_on_drop(table, INO, 1);
    expect_bases("a-cd");
    page_bases_on_unmapped(table, INO);
    expect_bases("---d");
}
