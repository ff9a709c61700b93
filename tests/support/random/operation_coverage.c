#include "tests/support/random/operation_coverage.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/level.h"
#include "tests/support/random/reached.h"

static bool stores_nothing(enum fs_op op)
{
    return op == FS_VERIFY; /* each replica only reports its digest */
}

void operation_coverage_add(struct operation_coverage *coverage, const struct decided_slot *slot)
{
    ASSERT(!stores_nothing(slot->op) || !slot->has_stored);
    coverage->succeeded[slot->op] += slot->has_succeeded;
    coverage->stored[slot->op] += slot->has_succeeded && slot->has_stored;
}

void operation_coverage_expect(const struct operation_coverage *coverage)
{
    const char *no_name = fs_op_name((enum fs_op)0); /* 0 is not an operation */
    for (unsigned code = 1; code <= UINT8_MAX; code++) {
        enum fs_op op = (enum fs_op)code;
        if (strcmp(fs_op_name(op), no_name) == 0 || fs_op_level(op) > level_known())
            continue;
        char name[64];
        snprintf(name, sizeof name, "operation %s", fs_op_name(op));
        expect_reached(name, (stores_nothing(op) ? coverage->succeeded : coverage->stored)[op], 1);
    }
}
