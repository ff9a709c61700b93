/* state/names, rpc/resolve: members that are addressed by host name. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/disk.h"
#include "state/names.h"

static char dir[] = "/tmp/paxfs-names-XXXXXX";

static void make_dir(void)
{
    cr_assert(mkdtemp(dir) != NULL);
}

static void remove_dir(void)
{
    disk_remove_tree(dir);
}

TestSuite(names, .init = make_dir, .fini = remove_dir);

Test(names, are_kept_until_an_address_replaces_them)
{
    struct names n;
    names_read(dir, &n);
    cr_expect_eq(n.count, 0);
    cr_expect_eq(names_note(dir, "n1", "10.0.0.1:7600"), 0);
    cr_expect_eq(names_note(dir, "n1", "one.example:7600"), 0);
    cr_expect_eq(names_note(dir, "n2", "two:7600"), 0);
    cr_expect_eq(names_note(dir, "n1", "uno:7600"), 0);
    names_read(dir, &n);
    cr_expect_eq(n.count, 2);
    cr_expect_str_eq(names_find(&n, "n1"), "uno:7600");
    cr_expect_str_eq(names_find(&n, "n2"), "two:7600");
    cr_expect_eq(names_note(dir, "n1", "[fd00::1]:7600"), 0);
    names_read(dir, &n);
    cr_expect_eq(names_find(&n, "n1"), NULL);
    cr_expect_eq(n.count, 1);
}

Test(names, resolve_to_canonical_addresses)
{
    static const struct {
        const char *text, *address;
    } cases[] = {
        {"10.0.0.1:7600", "10.0.0.1:7600"},
        {"[FD00::0:1]:7600", "[fd00::1]:7600"},
        {"localhost", NULL},
        {"localhost:0", NULL},
        {"localhost:99999", NULL},
        {":7600", NULL},
        {"fd00::1:7600", NULL},
    };
    char address[ADDRESS_MAX + 1];
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        int rc = resolve(cases[i].text, false, address);
        cr_expect_eq(rc, cases[i].address ? 0 : -EINVAL, "%s: %d", cases[i].text, rc);
        if (rc == 0)
            cr_expect_str_eq(address, cases[i].address);
    }
    cr_assert_eq(resolve("localhost:7600", true, address), 0);
    cr_expect(strcmp(address, "127.0.0.1:7600") == 0 || strcmp(address, "[::1]:7600") == 0, "%s",
              address);
}
