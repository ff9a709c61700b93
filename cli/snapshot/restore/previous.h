/* cli/snapshot/restore/previous.h: keeps the version that a restore replaces.
 *
 * Beside its path, that version would be served by a web server, or read as configuration. It
 * therefore stays in the private directory in which the copy was built (staging.h), which gets the
 * name .paxfs-previous-TIME-RANDOM. The version is renamed and not copied, so it also receives the
 * later writes of programs that have it open. Nothing deletes it automatically.
 *
 * A rename cannot leave a quota or a mount. The directory is made in the highest directory that
 * these allow, and that the user can write to.
 *
 * Functions return 0, or -1 after they have printed the error. */
#ifndef CLI_SNAPSHOT_RESTORE_PREVIOUS_H
#define CLI_SNAPSHOT_RESTORE_PREVIOUS_H

#include "cli/snapshot/place.h"
#include "cli/snapshot/restore/staging.h"

/* Sets @dir to the place of the private directory for @target, without its name. Cannot fail: the
 * last choice is the directory of @target. */
void previous_choose_place(const struct place *target, struct place *dir);
/* Opens the directory of the previous version @kept, so that it can be installed like a copy. */
[[nodiscard]] int previous_open(struct staging *s, const struct place *kept);
/* Moves the entry of @s to @target, whose directory is `s->parent`. With @may_replace, an existing
 * target takes its place in @s, which is then kept. */
[[nodiscard]] int previous_install(struct staging *s, const struct place *target, bool may_replace);

#endif
