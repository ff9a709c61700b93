/* tests/differential/together.h: the same steps without anything to compare with: many processes do
 * them at once, in one directory, from all mounts. What each is told depends on the others; but no
 * step may fail as on a broken disk, and at the end all hosts must see one tree. */
#ifndef DIFFERENTIAL_TOGETHER_H
#define DIFFERENTIAL_TOGETHER_H

#include "differential/moves.h"
#include "differential/trial.h"

/* Do the steps of @q; false, and a line printed, when one was told what it must never be.
 * @successes counts the steps without an error. */
bool together_run(struct world *w, const struct sequence *q, atomic_ulong *progress,
                  struct moves *moves, atomic_ulong successes[OP_COUNT]);
/* When all have ended. */
bool together_is_one_tree(struct world *w);

#endif
