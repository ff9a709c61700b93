/* node/integrity/scrub_position.h: the file STATE/scrub, from which an interrupted pass of the
 * scrubber continues. The position is a key, so it stays meaningful when the store is replaced. */
#ifndef NODE_INTEGRITY_SCRUB_POSITION_H
#define NODE_INTEGRITY_SCRUB_POSITION_H

#include "fs/store/maintenance/scrub.h"

/* Returns false, and leaves @scrub at the beginning, if the file is missing or invalid. */
bool scrub_position_load(const char *state_dir, struct scrub *scrub);
/* These return 0 or -errno. */
int scrub_position_save(const char *state_dir, const struct scrub *scrub);
int scrub_position_remove(const char *state_dir);

#endif
