/* state/known.h: the file `members` in the state directory, a copy of the last known member
 * list. `config` lists only the founding members, and the store may be damaged. Without this file,
 * the founder of a cluster would then assume that it is alone, and would not fetch a snapshot. */
#ifndef STATE_KNOWN_H
#define STATE_KNOWN_H

#include "consensus/state/membership.h"

/* Returns an empty membership if the file is missing or damaged. */
void known_read(const char *state_dir, struct membership *m);
/* Writes @m durably if its members or addresses have changed. An arbiter needs its version too, to
 * ignore older records. Returns 0 or -errno. */
int known_note(const char *state_dir, const struct membership *m, bool keeps_version);

#endif
