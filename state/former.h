/* state/former.h: what a host had under a node id that it can use no more: all of its state,
 * in STATE/former, which is a state directory itself: for a person to look into, and, should the
 * other hosts be lost too, to recover from (cli/offline/recover.h). There is one at most.
 * The daemon's lock is held, and neither store nor log is open. 0 or -errno; each can be run again
 * after a crash. */
#ifndef NODE_FORMER_H
#define NODE_FORMER_H

#include "state/config.h"

bool former_exists(const char *state_dir);
/* Move the state to STATE/former, with @c as its config; nothing if there is one already. */
int former_set_aside(const char *state_dir, const struct config *c);
/* Delete the state as it is now, not the former one. */
int former_wipe_present(const char *state_dir);
/* Delete the former files, which other members have. The former log remains. */
int former_keep_log(const char *state_dir);
int former_remove(const char *state_dir);

#endif
