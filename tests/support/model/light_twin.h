/* tests/support/model/light_twin.h: a light store that applies the slots of a store fixture.
 *
 * After each commit of the fixture, both stores must have reported the same verdicts, outcomes and
 * changes, and have the same light digest. At random, the twin aborts batches, returns to its
 * checkpoint, or is replaced by a transfer of stubs. It also repeats the fixture's scan
 * (fs/store/light_digest.h) in small steps between the slots, at every feature level. A failed
 * check aborts the program. */
#ifndef SUPPORT_LIGHT_TWIN_H
#define SUPPORT_LIGHT_TWIN_H

#include "tests/support/store_fixture.h"

enum twin_case {
    TWIN_PARTIAL_WRITE,
    TWIN_TRUNCATION,
    TWIN_HOLE,
    TWIN_STALE_RANGE_REAPED,
    TWIN_ALIGNED_COPY,
    TWIN_UNALIGNED_COPY,
    TWIN_CLONE,
    TWIN_SNAPSHOT_COPY,
    TWIN_SNAPSHOT_DELETION,
    TWIN_SYMLINK,
    TWIN_WRITE_BEHIND,
    TWIN_ENOSPC,
    TWIN_EDQUOT,
    TWIN_RISE_TO_CLONES,
    TWIN_CHANGE_DURING_SCAN,
    TWIN_DIGEST_COMPARISON,
    TWIN_ABORT,
    TWIN_RESTART,
    TWIN_TRANSFER,
    TWIN_CASES,
};

/* @f has its members, and no slot but that of store_fixture_init_cluster(). One at a time. */
void light_twin_attach(struct store_fixture *f, uint64_t seed);
/* Compares the holes and the space of all files, and runs store_fixture_problems() on both. */
void light_twin_check(void);
/* Runs light_twin_check(), and deletes the twin. */
void light_twin_detach(void);
/* The number of occurrences in all histories of this process. */
uint64_t light_twin_count(enum twin_case c);

#endif
