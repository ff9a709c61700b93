/* tests/differential/moves.h: performs concurrent steps, and records in shared memory which
 * directories they move, so that each ESTALE can be checked against stale_rule.h. */
#ifndef DIFFERENTIAL_MOVES_H
#define DIFFERENTIAL_MOVES_H

#include "differential/world.h"

struct moves;

/* Call before the workers are forked. Returns NULL without memory. */
struct moves *moves_new(void);
/* Performs @s on the cluster, and repeats it while it fails with ESTALE; @out is the last outcome.
 * Returns false, and prints the reason, if the rule rejects an ESTALE. */
bool moves_do_step(struct moves *m, struct world *w, const struct step *s, struct outcome *out);
/* Prints the numbers of moves and of accepted failures. */
void moves_print_totals(const struct moves *m);

#endif
