/* tests/support/random/operation_coverage.h: a minimum for each operation of the replicated log.
 *
 * The operations come from the table in fs/command.c, so a new one has a minimum immediately. */
#ifndef TESTS_SUPPORT_RANDOM_OPERATION_COVERAGE_H
#define TESTS_SUPPORT_RANDOM_OPERATION_COVERAGE_H

#include "tests/support/random/decided_log.h"

struct operation_coverage {
    /* By operation code, which is one byte. */
    uint64_t succeeded[UINT8_MAX + 1];
    uint64_t stored[UINT8_MAX + 1]; /* of the commands that have succeeded */
};

void operation_coverage_add(struct operation_coverage *coverage, const struct decided_slot *slot);

/* States for each operation, including those of LEVEL_BEGUN, that it has succeeded and stored a
 * record at least once (reached.h). An operation that is listed as storing nothing must only have
 * succeeded. */
void operation_coverage_expect(const struct operation_coverage *coverage);

#endif
