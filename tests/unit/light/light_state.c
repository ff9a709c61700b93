/* The state directory of a light member: its kind, its cache size and the full members' names. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/disk.h"
#include "base/note.h"
#include "migrate/old_levels.h"
#include "rpc/codec.h"
#include "state/cache_size.h"
#include "state/config.h"
#include "state/full_members.h"
#include "state/known.h"
#include "tests/support/store_fixture.h"

static char dir[] = "/tmp/paxfs-light-XXXXXX", error[512];

static void setup(void)
{
    cr_assert_not_null(mkdtemp(dir));
}

static void teardown(void)
{
    disk_remove_tree(dir);
}

TestSuite(light_config, .init = setup, .fini = teardown);
TestSuite(cache_size, .init = setup, .fini = teardown);
TestSuite(full_members, .init = setup, .fini = teardown);

static void join(bool is_light)
{
    struct config c;
    cr_assert_eq(config_begin_join(dir, "web", "127.0.0.2:1", 7, &c, error, sizeof error), 0);
    struct peer_joined joined = {
        .members = {{.node_id = 1, .name = "n1", .address = "127.0.0.1:1"},
                    {.node_id = c.node_id, .name = "web", .address = "127.0.0.2:1"}},
        .is_light = is_light};
    config_note_members(&c, &joined);
    cr_assert_eq(config_finish_join(dir, &c), 0);
}

static bool config_contains(const char *wanted)
{
    char text[1024];
    cr_assert_eq(note_read(dir, "config", text, sizeof text), 0);
    return strstr(text, wanted) != NULL;
}

Test(light_config, the_kind_survives_a_rewrite_and_requires_its_feature_level)
{
    struct config c;
    join(true);
    cr_assert_eq(config_set_listen(dir, "127.0.0.3:1"), 0);
    cr_assert_eq(config_load(dir, &c, error, sizeof error), 0, "%s", error);
    cr_expect(c.is_light && !c.is_arbiter);
    cr_expect(config_is_light(dir));
    cr_expect(config_contains("\nlight=1\n"));
    cr_expect_str_eq(config_advise_role(&c), " --light");
    cr_expect_geq(c.level, LEVEL_FOURTEENTH, "an older program would accept the config");
}

Test(light_config, a_full_member_has_no_new_line)
{
    struct config c;
    cr_expect_not(config_is_light(dir));
    join(false);
    cr_expect_not(config_is_light(dir));
    cr_expect_not(config_contains("light"));
    cr_assert_eq(config_load(dir, &c, error, sizeof error), 0, "%s", error);
    cr_expect_eq(c.level, LEVEL_FLOOR);
}

static void expect_cache_size(const char *expected)
{
    char text[CACHE_SIZE_TEXT_SIZE];
    cr_assert_eq(cache_size_load(dir, text), 0);
    cr_expect_str_eq(text, expected);
}

Test(cache_size, is_saved_in_whole_chunks_with_the_largest_exact_unit)
{
    static const struct {
        const char *given, *saved;
        uint64_t bytes;
    } cases[] = {{"32K", "32K", 32 * KIB}, {"65535", "32K", 32 * KIB},
                 {"4096M", "4G", 4 * GIB}, {"1536M", "1536M", 1536 * MIB},
                 {"1T", "1T", 1024 * GIB}, {"auto", "auto", 0}};
    expect_cache_size("auto");
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint64_t bytes;
        cr_assert_eq(cache_size_parse(cases[i].given, &bytes), 0, "%s", cases[i].given);
        cr_expect_eq(bytes, cases[i].bytes, "%s", cases[i].given);
        cr_assert_eq(cache_size_save(dir, cases[i].given), 0);
        expect_cache_size(cases[i].saved);
    }
}

Test(cache_size, an_invalid_value_is_neither_saved_nor_loaded)
{
    static const char *const invalid[] = {"", "0", "32767", "1025G", "-1G", "4X", "16777217T"};
    char text[CACHE_SIZE_TEXT_SIZE];
    cr_assert_eq(cache_size_save(dir, "8G"), 0);
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_expect_eq(cache_size_save(dir, invalid[i]), -EINVAL, "%s", invalid[i]);
    expect_cache_size("8G");
    cr_assert_eq(note_write(dir, "cache-size", "1K\n"), 0);
    cr_expect_eq(cache_size_load(dir, text), -EBADMSG);
}

Test(cache_size, is_limited_by_the_disk)
{
    cr_expect_eq(cache_size_on_disk(0, 8 * GIB), 2 * GIB);
    cr_expect_eq(cache_size_on_disk(0, 100 * GIB), 4 * GIB);
    cr_expect_eq(cache_size_on_disk(50 * GIB, 100 * GIB), 50 * GIB);
    cr_expect_eq(cache_size_on_disk(50 * GIB, 8 * GIB), 8 * GIB);
    cr_expect_eq(cache_size_on_disk(0, 0), 32 * KIB);
}

/* The names are n1, n2 and so on, padded with zeros to @name_size. */
static void begin_voters(struct membership *m, uint32_t count, int name_size)
{
    struct member voters[VOTERS_MAX] = {0};
    for (uint32_t i = 0; i < count; i++) {
        voters[i].node = i + 1;
        snprintf(voters[i].name, sizeof voters[i].name, "n%0*u", name_size - 1, i + 1);
        snprintf(voters[i].address, sizeof voters[i].address, "127.0.0.%u:1", i + 1);
    }
    membership_begin(m, voters, count);
    membership_raise_level(m, test_level(LEVEL_FOURTEENTH));
}

Test(full_members, are_the_recorded_voters_that_have_the_files)
{
    struct membership m;
    char names[FULL_MEMBERS_SIZE];
    cr_expect_str_eq(full_members_read(dir, names), "");
    begin_voters(&m, 3, 2);
    m.members[0].is_arbiter = true;
    m.members[3] =
        (struct member){.node = 9, .role = MEMBER_LEARNER, .is_light = true, .name = "web"};
    cr_assert_eq(known_note(dir, &m, false), 0);
    cr_expect_str_eq(full_members_read(dir, names), " (n2, n3)");
}

Test(full_members, omit_a_voter_that_has_lost_its_log)
{
    struct membership m;
    char names[FULL_MEMBERS_SIZE];
    begin_voters(&m, 3, 2);
    cr_assert_eq(membership_return(&m, 2, 9, "n2", "127.0.0.2:1"), MEMBERSHIP_DONE);
    cr_expect_str_eq(full_members_list(&m, names), " (n1, n3)", "%s", names);
}

Test(full_members, the_longest_list_is_complete)
{
    struct membership m;
    char names[FULL_MEMBERS_SIZE];
    begin_voters(&m, VOTERS_MAX, MEMBER_NAME_MAX);
    full_members_list(&m, names);
    for (uint32_t i = 0; i < VOTERS_MAX; i++)
        cr_expect_not_null(strstr(names, m.members[i].name));
    cr_expect_eq(names[strlen(names) - 1], ')');
}
