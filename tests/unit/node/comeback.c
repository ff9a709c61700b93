#include <criterion/criterion.h>

#include <stdlib.h>
#include <string.h>

#include "migrate/old_levels.h"
#include "node/members/comeback.h"
#include "tests/support/store_fixture.h"

static char dir[] = "/tmp/paxfs-comeback.XXXXXX";
static struct host host;
static struct comeback comeback = {.host = &host};
static const struct membership nobody;

static void setup(void)
{
    cr_assert(mkdtemp(dir));
    host.state_dir = dir;
    host.config =
        (struct config){.level = LEVEL_SECOND,
                        .cluster_id = 7,
                        .node_id = 1,
                        .name = "n1",
                        .listen = "127.0.0.1:7000",
                        .member_count = 2,
                        .members = {{"n1", "127.0.0.1:7000", 1}, {"n2", "127.0.0.2:7000", 2}}};
}

static void teardown(void)
{
    remove_tree(dir);
}

TestSuite(comeback, .init = setup, .fini = teardown);

Test(comeback, damage_found_while_it_asks_lets_nobody_in)
{
    char error[512] = "the log is damaged";
    for (int damages = 0; damages < 3; damages++) {
        cr_assert(comeback_begin(&comeback, &nobody, error, sizeof error));
        cr_assert_eq(comeback_resume(&comeback, error, sizeof error), 0);
        cr_expect(host.is_asking_back, "after damage %d", damages);
        cr_expect_eq(host.config.node_id, comeback.node);
        cr_expect_eq(host.config.level, LEVEL_SECOND, "a change would be written too early");
    }
    cr_expect_eq(comeback.former, 1);
}
