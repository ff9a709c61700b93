/* tests/support/random/store_contents.h: which kinds of records a store has.
 *
 * A random test uses this to count the situations that it has reached (reached.h) from the stored
 * state, rather than from the commands that should have led to them. */
#ifndef TESTS_SUPPORT_RANDOM_STORE_CONTENTS_H
#define TESTS_SUPPORT_RANDOM_STORE_CONTENTS_H

#include "tests/support/store_fixture.h"

enum store_content {
    CONTENT_SNAPSHOTS,
    CONTENT_QUOTAS,
    CONTENT_BARS,
    CONTENT_FENCES,
    CONTENT_REVOKED_LOCKS,
    CONTENT_SHARED_CHUNKS,
    CONTENT_MARKS,
    CONTENT_CLAIMS,
    CONTENT_JOBS,
    CONTENT_WRITERS,
    CONTENT_LEARNERS,
    CONTENT_COUNT
};

/* Returns a mask with the bit 1 << content for each content of the last commit. */
unsigned store_contents(struct store_fixture *f);

/* Returns a hash of the last commit, without the session of @node, the slot and its time. Every
 * command of @node changes those, even if it fails. */
uint64_t store_contents_hash(struct store_fixture *f, uint64_t node);

/* Adds 1 to the element of @cuts of each content in the mask @contents. */
void store_contents_count(uint64_t cuts[CONTENT_COUNT], unsigned contents);
/* States @minimum for each element of @cuts, under a name such as `cuts_with_snapshots`. */
void store_contents_expect(const uint64_t cuts[CONTENT_COUNT], uint64_t minimum);

#endif
