/* mount-helper/kept_options.h: the options that an administrator has chosen for a mount point, so
 * that mounting it again does not drop them.
 *
 * STATE/mount-options records the last mount: its directory, its options, and the options that
 * /etc/fstab had at that time. If the entry has changed since, it is the newer choice. */
#ifndef MOUNT_HELPER_KEPT_OPTIONS_H
#define MOUNT_HELPER_KEPT_OPTIONS_H

#include "mount-helper/options.h"

/* Records a mount or a remount. A failure only prints a warning. */
void kept_options_save(const char *state_dir, const char *dir, const struct mount_options *o);
/* The entry now has the options @listed. If they are those of the last mount, it is recorded, so
 * that undoing the edit counts as a change. */
void kept_options_note_fstab(const char *state_dir, const char *dir, const char *listed);
/* Sets @dir (PATH_MAX bytes) to the directory of the last mount. False if none is recorded. */
bool kept_options_last_dir(const char *state_dir, char *dir);
/* Sets @o to the options of the last mount. False if none on @dir is recorded. */
bool kept_options_of_last(const char *state_dir, const char *dir, struct mount_options *o);

/* Sets @out to the options of the last mount on @dir or of /etc/fstab, plus the flags of a mount
 * that is still there. Options without an effect on the mount are omitted. */
void kept_options_find(const char *state_dir, const char *dir, char out[OPTIONS_TEXT_SIZE]);
/* Sets @out to the flags of the mount of @state_dir on @dir, dead or alive, or to "". */
void kept_options_of_kernel(const char *state_dir, const char *dir, char out[OPTIONS_TEXT_SIZE]);
/* Whether adding the options @given to those of the existing mount on @dir would change nothing. */
bool kept_options_are_in_effect(const char *state_dir, const char *dir, const char *given);

/* Sets @out to the options of @kept that @given does not override, followed by @given. The option
 * `defaults` overrides all. */
void kept_options_merge(const char *kept, const char *given, char out[OPTIONS_TEXT_SIZE]);
/* Parses a list, and ignores the options that only mount(8) knows. */
struct mount_options kept_options_parse(const char *list);
bool kept_options_have_same_effect(const char *one, const char *other);

#endif
