/* The table of the members' positions, and the losses that `paxfs recover` derives from it. */
#include <criterion/criterion.h>
#include <string.h>

#include "cli/offline/recover_loss.h"
#include "tests/support/store_ops.h"

/* n2 is outdated, and the last report of n1 is older than the arbiter's. */
static struct positions table = {
    .cluster_id = 7,
    .lowest_mark = 10,
    .at = {{"n1", .is_voter = true, .last = {1, 5, 80, 60 * NS_PER_S, 40}},
           {"n2", .is_voter = true, .last = {2, 5, 10, NS_PER_S, 50}},
           [3] = {"pi", .is_arbiter = true, .is_voter = true, .last = {3, 5, 90, 0, 50}},
           {"far", .last = {.node_id = 4}}}};

static bool reports(struct survivor s, const char *wanted)
{
    char text[RECOVER_LOSS_SIZE];
    return strstr(recover_loss_text(&table, &s, text), wanted) != NULL;
}

Test(positions, the_file_is_valid_only_for_its_cluster)
{
    static struct store_fixture f;
    struct positions read;
    store_fixture_init(&f);
    for (uint32_t i = 5; i < MEMBERS_MAX; i++) {
        table.at[i].is_light = i % 2;
        memset(table.at[i].name, 'a', MEMBER_NAME_MAX);
        memset(&table.at[i].last, 0xff, sizeof table.at[i].last);
    }
    cr_assert_eq(positions_write(f.dir, &table), 0);
    positions_read(f.dir, 7, &read);
    cr_expect_eq(read.lowest_mark, 10);
    cr_expect_eq(positions_arbiter(&read), 3);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        cr_expect_str_eq(read.at[i].name, table.at[i].name);
        cr_expect_eq(read.at[i].is_arbiter, table.at[i].is_arbiter);
        cr_expect_eq(read.at[i].is_light, table.at[i].is_light);
        cr_expect_eq(read.at[i].is_voter, table.at[i].is_voter);
        cr_expect_arr_eq(&read.at[i].last, &table.at[i].last, sizeof read.at[i].last);
    }
    positions_read(f.dir, 8, &read);
    cr_expect_eq(read.lowest_mark + positions_decided(&read), 0);
    store_fixture_deinit(&f);
}

Test(positions, an_old_report_does_not_bring_back_a_lost_store)
{
    struct peer_position old = table.at[0].last, blank = {.node_id = 1, .life = 6};
    cr_expect(positions_merge(&table, 3, &blank));
    cr_expect_not(positions_merge(&table, 3, &old));
    cr_expect_not(positions_merge(&table, 1, &blank));
    positions_credit_current_voter(&table, 1 << 1);
    cr_expect_eq(positions_newest(&table, UINT32_MAX), 1);
}

Test(positions, an_outdated_host_certainly_loses_what_the_arbiter_knows)
{
    struct survivor s = {.name = "n2", .kept = 12, .time_ns = NS_PER_S};
    cr_expect(reports(s, "certainly slots 13 to 90"));
    cr_expect(reports(s, "every change after 1970-01-01 00:00:01 UTC"));
    cr_expect(reports(s, "n1: slot 90, 78 ahead of this host"));
    cr_expect(reports(s, "n1 has the newest known data"));
    cr_expect(reports(s, "far: unknown"));
}

Test(positions, the_current_host_is_never_sent_to_the_outdated_one)
{
    cr_expect_not(reports((struct survivor){.name = "n1", .kept = 90}, "certainly"));
    struct survivor without_log = {.name = "n1", .kept = 30};
    cr_expect(reports(without_log, "certainly slots 31 to 90"));
    cr_expect(reports(without_log, "n2: slot 10, 20 behind this host"));
    cr_expect_not(reports(without_log, "has the newest"));
}

Test(positions, without_a_table_the_loss_is_unknown_except_on_a_sole_voter)
{
    table = (struct positions){0};
    cr_expect(reports((struct survivor){.name = "n1", .kept = 5}, "others: unknown"));
    cr_expect_not(
        reports((struct survivor){.name = "n1", .kept = 5, .is_sole_voter = true}, "lost"));
}

Test(positions, a_light_member_shows_a_loss_but_is_never_recommended)
{
    struct survivor s = {.name = "n2", .kept = 12};
    table.at[4] = (struct member_position){"web", .is_light = true, .last = {4, 5, 95, 0, 0}};
    table.at[3] = (struct member_position){0};
    cr_expect_eq(positions_newest(&table, 1 << 4), MEMBERS_MAX);
    cr_expect(reports(s, "certainly slots 13 to 95"));
    cr_expect(reports(s, "web (light, no file data): slot 95, 83 ahead of this host"));
    cr_expect(reports(s, "n1 has the newest known data"));
}
