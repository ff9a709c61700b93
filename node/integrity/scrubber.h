/* node/integrity/scrubber.h: a thread that checks all that is stored, slowly, after the start and
 * then once a week (node/integrity/scrub_schedule.h).
 * A pass continues where the previous daemon left it (node/integrity/scrub_position.h). */
#ifndef NODE_SCRUBBER_H
#define NODE_SCRUBBER_H

#include "fs/store/maintenance/scrub.h"

#define SCRUB_STEP_NS    (100 * NS_PER_MS)
#define SCRUB_STEP_BYTES MIB /* 10 MiB/s at most */
#define SCRUB_SAVE_STEPS 100 /* between two saves of the position */

struct scrubber;

/* NULL: no memory, or no thread. */
struct scrubber *scrubber_start(struct store *store, const char *state_dir, uint32_t save_steps);
/* How far it is. @s stays NULL where there is none. */
void scrubber_view(struct scrubber *s, struct scrub *view);
/* When this scrubber's last pass ended: its Unix time, and its age. False: none has. */
bool scrubber_last_end(struct scrubber *s, uint64_t *time_s, uint64_t *age_s);
/* This scrubber has made one pass from the beginning to the end. */
bool scrubber_has_read_all(struct scrubber *s);
void scrubber_stop(struct scrubber *s);

#endif
