/* tests/unit/node/former.c: what a host had under another id is set aside whole, wherever that is
 * interrupted. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "state/former.h"
#include "tests/support/cut_short.h"
#include "tests/support/store_fixture.h"

static char dir[64], error[512];
static struct config c;

static const char *const moved[] = {"wal/segment.1", "store.7/data.mdb", "store.3.bad/data.mdb",
                                    "checkpoint", "life"};

/* In the state directory. */
static void run(const char *what, const char *name)
{
    char command[256];
    snprintf(command, sizeof command, "cd %s && %s %s", dir, what, name);
    cr_assert_eq(system(command), 0, "%s", command);
}

static bool is_there(const char *where, const char *name)
{
    char path[160];
    snprintf(path, sizeof path, "%s/%s%s", dir, where, name);
    return access(path, F_OK) == 0;
}

static void setup(void)
{
    snprintf(dir, sizeof dir, "/tmp/paxfs_former.XXXXXX");
    cr_assert(mkdtemp(dir));
    cr_assert_eq(config_parse_cluster(&c, "n1=10.0.0.1:1,n2=10.0.0.2:1", "n1", error, 512), 0);
    cr_assert_eq(config_init(dir, &c, error, sizeof error), 0, "%s", error);
    run("mkdir", "wal store.7 store.3.bad");
    for (size_t i = 0; i < ARRAY_COUNT(moved); i++)
        run("touch", moved[i]);
}

static void teardown(void)
{
    remove_tree(dir);
}

TestSuite(former, .init = setup, .fini = teardown);

static int set_aside(void)
{
    return former_set_aside(dir, &c);
}

static int remove_it(void)
{
    return former_remove(dir);
}

Test(former, is_set_aside_whole_wherever_that_is_interrupted)
{
    for (int step = 0; cut_short(step, set_aside); step++) {
        cr_assert_lt(step, 100);
        for (size_t i = 0; i < ARRAY_COUNT(moved); i++)
            cr_expect(is_there("", moved[i]) || is_there("former.new/", moved[i]) ||
                          is_there("former/", moved[i]),
                      "%s is lost at step %d", moved[i], step);
        if (is_there("former", "")) /* and only then may there be anything new beside it */
            cr_expect_not(is_there("", "wal") || is_there("", "checkpoint"), "step %d", step);
    }
    for (size_t i = 0; i < ARRAY_COUNT(moved); i++)
        cr_expect(is_there("former/", moved[i]), "%s", moved[i]);
    cr_expect(is_there("", "config"));
    struct config former;
    char path[96];
    snprintf(path, sizeof path, "%s/former", dir);
    cr_expect_eq(config_load(path, &former, error, sizeof error), 0, "%s", error);
    cr_expect_eq(former.node_id, c.node_id, "it is a state directory of its own");
}

Test(former, is_never_mixed_with_what_came_after)
{
    cr_assert_eq(set_aside(), 0);
    run("mkdir", "wal");
    run("touch", "wal/segment.2");
    cr_expect_eq(set_aside(), 0, "there is one");
    cr_expect(is_there("", "wal/segment.2"));
    cr_expect_not(is_there("former/", "wal/segment.2"));
    cr_expect_eq(former_wipe_present(dir), 0);
    cr_expect_not(is_there("", "wal"));
    cr_expect(is_there("", "config"));
    cr_expect(is_there("former/", "wal/segment.1"));
    cr_expect_eq(former_keep_log(dir), 0);
    cr_expect(is_there("former/", "wal/segment.1"));
    cr_expect_not(is_there("former/", "store.7"));
    for (int step = 0; cut_short(step, remove_it); step++)
        cr_assert_lt(step, 100);
    cr_expect_not(former_exists(dir));
    cr_expect_eq(former_remove(dir), 0, "again");
    cr_expect_eq(former_keep_log(dir), 0, "there is none");
}
