/* tests/differential/descriptors.h: steps on descriptors that stay open while other hosts change
 * their files. They use O_DIRECT, AIO and io_uring, and include writes that fail.
 *
 * A failed write must change nothing, so it is performed only on the cluster. The caller of the
 * program causes the fault: it receives "fault HOST" on standard output, replies with the expected
 * errno on standard input, receives "heal HOST" after the write, and replies with 0. */
#ifndef DIFFERENTIAL_DESCRIPTORS_H
#define DIFFERENTIAL_DESCRIPTORS_H

#include "differential/trial.h"

/* A sequence in which @faults writes need a fault from the caller. */
void descriptors_make(uint64_t seed, uint32_t hosts, uint32_t faults, struct sequence *q);
/* As world_do(), for the operations from OP_IO_OPEN on. */
void descriptors_do(struct world *w, const struct step *s, enum side side, struct outcome *out);

#endif
