/* mount-helper/cli/cluster/moving.h: change this host's own address, when `paxfs init` is run again
 * with a different --listen, or by `paxfs member set-addr` while the daemon is stopped or
 * waits for its address. */
#ifndef MOUNT_HELPER_MOVING_H
#define MOUNT_HELPER_MOVING_H

#include <stdbool.h>

/* Make the daemon of @state_dir, member @name, listen on @address. A stopped daemon uses the
 * address at its next start. Fails if other hosts have joined, because they must be updated too.
 * Returns 0, or -errno after printing an error. */
int moving_first_host(const char *state_dir, const char *name, const char *address);

/* If @name is this host and no daemon listens, saves @address, sets the exit code @code, and
 * returns true. If the host has lost its previous address and has the new one, also starts the
 * daemon, registers the address with the cluster, and mounts as /etc/fstab specifies.
 *
 * The daemon does not use another address by itself: that is also how a clone of a virtual
 * machine boots, and a clone must not vote in the original's name. */
bool moving_stopped_host(const char *state_dir, const char *name, const char *address, int *code);

#endif
