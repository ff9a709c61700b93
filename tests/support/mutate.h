/* tests/support/mutate.h: inputs for the fuzz programs, and their main().
 *
 * A fuzz program defines LLVMFuzzerTestOneInput and calls fuzz_main(); built with PAXFS_LIBFUZZER
 * it leaves main() to libFuzzer. */
#ifndef TESTS_SUPPORT_MUTATE_H
#define TESTS_SUPPORT_MUTATE_H

#include <stddef.h>
#include <stdint.h>

#include "base/prng.h"
#include "rpc/frame.h"
#include "tests/support/random/reached.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size);

/* Make a directory in $TMPDIR, or in memory; its name to @dir. */
void fuzz_directory(char *dir, size_t size);

/* Change @b a little: bits, bytes, runs inserted, removed or repeated, the end cut off. */
void mutate(struct buffer *b, struct prng *r);

/* Count one result of the code under test. */
void fuzz_count_input(bool is_accepted);
/* State the minimums of those counts. */
void fuzz_expect_inputs(uint64_t accepted_min, uint64_t refused_min);

/* Give the first @count seed inputs to LLVMFuzzerTestOneInput unchanged. */
void fuzz_unchanged(uint32_t count, void (*seed_input)(uint32_t index, struct buffer *out));

/* Mutations of @seed_input(i), i below @inputs, given to LLVMFuzzerTestOneInput. Arguments:
 * --seed N, --count N. Prints the seed first, and with a crash the line that replays it.
 *
 * A run of at least @count inputs then calls @state_minimums, and returns 1 if it has missed one
 * (tests/support/random/reached.h). */
int fuzz_main(int argc, char **argv, uint32_t inputs, uint64_t count,
              void (*seed_input)(uint32_t index, struct buffer *out), void (*state_minimums)(void));

#endif
