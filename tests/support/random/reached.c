#include "tests/support/random/reached.h"

#include <inttypes.h>
#include <stdio.h>

static uint32_t stated, missed;

void expect_reached(const char *situation, uint64_t count, uint64_t minimum)
{
    bool is_missed = count < minimum;
    stated++;
    missed += is_missed;
    fprintf(stderr, "%s %s: %" PRIu64 ", minimum %" PRIu64 "\n",
            is_missed ? "FAILED: too rarely reached" : "reached", situation, count, minimum);
}

bool reached_all(void)
{
    return stated > 0 && missed == 0;
}
