/* mount-helper/holder/displaced.h: finds a daemon whose state directory is no longer at its path.
 *
 * A daemon continues in its directory when that is covered, renamed or replaced (base/anchor.h).
 * Its socket and its locks are then out of reach, so a command would see no daemon, and could
 * create or start a second state. These functions find the directory through the descriptor of the
 * holder or the daemon. They consider only processes that processes_is_trusted() accepts. */
#ifndef MOUNT_HELPER_HOLDER_DISPLACED_H
#define MOUNT_HELPER_HOLDER_DISPLACED_H

#include "state/cover.h"

/* Like mountinfo_resolve(), but also accepts the missing path of a displaced directory. */
int displaced_resolve(const char *given, char *out);

/* Returns the name that displaced_resolve() has turned into @state_dir, such as a symbolic link, or
 * nullptr. A command that starts a daemon passes it on in the environment. */
#define DISPLACED_ALIAS_VARIABLE "PAXFS_STATE_ALIAS"
[[nodiscard]] const char *displaced_alias(const char *state_dir);

/* Returns true, with the cause and the remedy in @text, if a daemon's directory was displaced from
 * the resolved @state_dir, or was deleted. */
bool displaced_explain(const char *state_dir, char text[COVER_TEXT_SIZE]);

/* Returns true if the directory was displaced and still exists. This process then uses it instead
 * of whatever is at the resolved @state_dir. */
bool displaced_follow(const char *state_dir);

/* Follows the directory, and prints the explanation as a warning, once. */
void displaced_warn(const char *state_dir);

/* Returns true, after printing an error, if @verb must not run because @given is displaced. */
bool displaced_refuses(const char *verb, const char *given);

#endif
