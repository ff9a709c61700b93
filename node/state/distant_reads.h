/* node/state/distant_reads.h: the setting `distant-reads`, which `paxfs config` saves in the state
 * directory. */
#ifndef NODE_STATE_DISTANT_READS_H
#define NODE_STATE_DISTANT_READS_H

#include "consensus/links/lease_demand.h"

const char *distant_reads_name(enum distant_reads setting);
/* Returns 0 or -errno; -EINVAL if @name is not a value of the setting. */
int distant_reads_save(const char *state_dir, const char *name);
/* Returns DISTANT_READS_AUTO if no value is saved, or if the file is unreadable. */
enum distant_reads distant_reads_load(const char *state_dir);

#endif
