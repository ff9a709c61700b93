/* cli/common/host.h: what is taken where a person gives nothing: where this host keeps its
 * state, and where the others reach it. */
#ifndef MOUNT_HELPER_HOST_H
#define MOUNT_HELPER_HOST_H

#include <stdbool.h>

#include "base/limits.h"
#include "base/text/advice.h"

#define HOST_PORT      "7600"

/* Is there something that began as a state directory at HOST_STATE_DIR? */
bool host_has_state(void);

/* The address to listen on where a person gives none: that by which this host reaches @peer
 * ("IPV4:PORT", "[IPV6]:PORT"), or, where that is NULL, the world. 0; -EADDRNOTAVAIL: it has none
 * that others can dial. */
int host_address(const char *peer, char out[ADDRESS_MAX + 1]);

/* Returns true if this host lacks the IP of @address, but has another one in the same network. */
bool host_has_replaced(const char *address);

/* Returns 0 if the daemon of @state_dir is running or could listen on @address, or -errno. */
int host_try_listen(const char *state_dir, const char *address);
/* The same check with an error message for @verb. @state_dir is the value of --state, or NULL. With
 * --state the daemon starts later, so a missing address causes only a warning. */
bool host_can_listen(const char *verb, const char *state_dir, const char *address);

/* Sets the port in @address for a host that joins the cluster of @member ("IP:PORT"): that member's
 * port, unless it is in use here. If @state_dir has already joined, its port is kept. */
void host_choose_port(const char *state_dir, const char *member, char address[ADDRESS_MAX + 1]);

/* Returns the bytes of files that a new state directory on the disk of @dir can hold, at least 1;
 * 0: unknown. */
uint64_t host_capacity(const char *dir);

/* Prints notes on a limit that paxfs cannot read, and on a state that a new @state_dir hides. */
void host_note_disk(const char *state_dir, bool is_new);

/* Prints the command that mounts the absolute @state_dir, on a mount point that is not in use. */
void host_suggest_mount(const char *state_dir);

/* May this user have HOST_STATE_DIR? Else says what to do, for @verb. */
bool host_is_for_user(const char *verb);

/* Let the daemon of HOST_STATE_DIR run, so that the others reach it: from now on, and, where it is
 * a service, from each boot on. Complains by itself. 0 or
 * -errno. */
int host_start_daemon(void);

#endif
