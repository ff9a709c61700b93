/* tests/unit/fuse/errno_name.c: the names are labels of a metric, so they must not change. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/text/errno_name.h"
#include "fs/fuse/tables/operations.h"

Test(errno_name, the_names_are_those_of_glibc)
{
    for (int error = 1; error < ERRNOS_MAX; error++) {
        if (strerrorname_np(error))
            cr_expect_str_eq(errno_name(error), strerrorname_np(error));
        else
            cr_expect_null(errno_name(error));
    }
    cr_expect_null(errno_name(0));
    cr_expect_null(errno_name(ERRNOS_MAX));
}
