/* cli/common/own_state.h: finds a state directory of this host, also after it was
 * moved. Nothing is printed. Each @out has PATH_MAX bytes, and receives a path without symbolic
 * links. */
#ifndef CLI_COMMON_OWN_STATE_H
#define CLI_COMMON_OWN_STATE_H

#include <stdint.h>

/* Finds the default state directory. That is HOST_STATE_DIR, unless /etc/fstab mounts the same node
 * from another directory, or HOST_STATE_DIR has no state and /etc/fstab names exactly one state
 * directory. Returns false if there is none. */
bool own_state_default(char *out);

/* Finds the state directory of cluster @cluster_id among the caller's mounts, the entries of
 * /etc/fstab and HOST_STATE_DIR. If the directory @previous still has a state, it must be the same
 * node. Returns false unless it has a running daemon. */
bool own_state_moved_from(const char *previous, uint64_t cluster_id, char *out);

/* Returns true if HOST_STATE_DIR is a symbolic link whose target is missing. */
bool own_state_is_unmounted(void);

#define OWN_STATE_UNMOUNTED                                                                        \
    HOST_STATE_DIR " is a symbolic link to a missing directory; mount the disk that has it"

#endif
