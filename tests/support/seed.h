/* tests/support/seed.h: the seed of a random test (tests/README.md, "Seeds").
 *
 * A test never draws its own seed, because its result would then depend on chance. */
#ifndef TESTS_SUPPORT_SEED_H
#define TESTS_SUPPORT_SEED_H

#include <stdint.h>
#include <stdlib.h>

enum { TEST_SEED_DEFAULT = 1 };

/* The value of PAXFS_SEED, which scripts/test sets and prints. */
static inline uint64_t test_seed(void)
{
    const char *given = getenv("PAXFS_SEED");
    return given && *given ? strtoull(given, NULL, 0) : TEST_SEED_DEFAULT;
}

/* For a test that was written with the seed @usual: returns @usual in a default run, and another
 * value for each other seed. */
static inline uint64_t test_seed_from(uint64_t usual)
{
    return usual + test_seed() - TEST_SEED_DEFAULT;
}

#endif
