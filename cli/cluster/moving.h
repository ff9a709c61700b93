/* cli/cluster/moving.h: change this host's own address, when `paxfs init` is run again
 * with a different --listen or --advertise, or by `paxfs member set-addr` on that host. */
#ifndef CLI_CLUSTER_MOVING_H
#define CLI_CLUSTER_MOVING_H

#include "cli/common/endpoint.h"

/* Make the daemon of @state_dir, member @name, listen on @e. A stopped daemon uses the
 * address at its next start. Fails if other hosts have joined, because they must be updated too.
 * Returns 0, or -errno after printing an error. */
int moving_first_host(const char *state_dir, const char *name, const struct endpoint *e);

/* Returns true if a daemon has ever started in @state_dir. A join must then not move the member,
 * because only a daemon can find out whether the directory is a copy (node/members/copies.h). */
bool moving_has_run(const char *state_dir);

/* A repeated join cannot change the addresses of member @c to @e. Returns -EEXIST after printing an
 * error if --advertise requests that. Otherwise returns 0, and sets @e to the addresses that
 * the member must keep, if any. @listen and @advertise are the options, or NULL. */
int moving_check_join(const char *state_dir, const struct config *c, const char *listen,
                      const char *advertise, struct endpoint *e);

/* Gives this host, of @config, the addresses @e. Returns false if its daemon listens, and the
 * caller must register the address. Otherwise sets the exit code @code. If the host has lost its
 * previous address and has the new one, this also starts the daemon, registers the address with the
 * cluster, and mounts as /etc/fstab specifies.
 *
 * The daemon does not use another address by itself: that is also how a clone of a virtual
 * machine boots, and a clone must not vote in the original's name. */
bool moving_this_host(const char *state_dir, struct config *config, const struct endpoint *e,
                      int *code);
/* To be called if the caller could not register the address. After a refusal, returns the daemon to
 * its addresses of @previous. If that fails or the registration @is_undecided, reports that the
 * listener has moved. */
void moving_failed(const char *state_dir, const struct config *previous, const struct endpoint *e,
                   bool is_undecided);

#endif
