/* tests/support/random/reached.h: the minimums of a random test (tests/README.md, "Minimums").
 *
 * A random test also passes if its histories no longer contain the situations that it was written
 * for. So it counts those situations, states a minimum for each, and fails unless reached_all(). */
#ifndef TESTS_SUPPORT_RANDOM_REACHED_H
#define TESTS_SUPPORT_RANDOM_REACHED_H

#include <stdint.h>

/* Print the count of @situation, and remember if it is below @minimum. */
void expect_reached(const char *situation, uint64_t count, uint64_t minimum);

/* The same for a field of the caller's variable `reached`. */
#define EXPECT_REACHED(counter, minimum) expect_reached(#counter, reached.counter, minimum)

/* Whether this process has stated a minimum, and has reached all of them. */
[[nodiscard]] bool reached_all(void);

#endif
