/* The local record of write-behind losses. */
#include <criterion/criterion.h>

#include <string.h>

#include "node/writebehind/losses.h"
#include "tests/support/store_fixture.h"

static struct store_fixture f;
static struct host host;
static struct losses losses;

static void setup(void)
{
    store_fixture_init(&f);
    host.store = f.store;
    host.state_dir = f.dir;
    memcpy(host.config.name, "n1", sizeof "n1");
    losses_open(&losses, &host);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(losses, .init = setup, .fini = teardown);

static struct losses_view view(void)
{
    struct losses_view v;
    losses_view(&losses, &v);
    return v;
}

Test(losses, a_host_without_a_loss_reports_none_and_writes_no_file)
{
    losses_tick(&losses);
    cr_expect_eq(view().count, 0);
    cr_expect_not(has_file(f.dir, "losses"));
}

Test(losses, a_loss_survives_a_restart_and_is_counted_once)
{
    losses_record(&losses, 7, 3);
    struct loss before = view().losses[0];
    losses_open(&losses, &host);
    cr_assert_eq(view().count, 1);
    losses_record(&losses, 7, 3);
    struct losses_view v = view();
    cr_expect_eq(v.count, 1);
    cr_expect_eq(v.own_changes_total, 3);
    cr_expect_str_eq(v.losses[0].host, "n1");
    cr_expect_eq(v.losses[0].time_ns, before.time_ns);
    cr_expect_eq(v.losses[0].changes, 3);
}

Test(losses, a_closed_loss_is_not_reported_again_after_a_restart)
{
    losses_record(&losses, 7, 3);
    losses.own.losses[0].is_closed = true;
    losses_record(&losses, 8, 2); /* saves both entries */
    losses_open(&losses, &host);
    losses_record(&losses, 7, 3);
    struct losses_view v = view();
    cr_assert_eq(v.count, 1);
    cr_expect_eq(v.losses[0].generation, 8);
    cr_expect_eq(v.own_changes_total, 5);
}

Test(losses, a_full_file_still_accounts_for_every_change)
{
    for (uint64_t i = 0; i < LOSSES_MAX + 3; i++)
        losses_record(&losses, UINT64_MAX - i, 2);
    losses_open(&losses, &host);
    cr_expect_eq(view().count, LOSSES_MAX);
    cr_expect_eq(view().changes, UINT64_C(2) * (LOSSES_MAX + 3));
}

Test(losses, a_failed_write_is_retried)
{
    host.state_dir = "/dev/null";
    losses_record(&losses, 7, 3);
    cr_expect_eq(view().count, 1);
    host.state_dir = f.dir;
    losses_tick(&losses);
    losses_open(&losses, &host);
    cr_expect_eq(view().changes, 3);
}
