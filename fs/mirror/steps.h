/* fs/mirror/steps.h: single changes of the target. Each keeps the tree in memory up to date.
 * Functions return 0 or -errno. @e is an entry of the source, and @old one of the target. */
#ifndef FS_MIRROR_STEPS_H
#define FS_MIRROR_STEPS_H

#include "fs/mirror/plan.h"

int mirror_step_remove(struct mirror_worker *w, struct mirror_entry *old);
/* Gives @old a temporary name in its directory. */
int mirror_step_set_aside(struct mirror_worker *w, struct mirror_entry *old);
/* Renames the partner of @e to the place of @e. */
int mirror_step_move(struct mirror_worker *w, struct mirror_entry *e);
/* Creates the partner of @e, as a hard link if its file has one. A new directory stays private
 * until its attributes are copied. -EMLINK: the file was copied because it could not be linked. */
int mirror_step_create(struct mirror_worker *w, struct mirror_entry *e);
/* The same, but always as a new file, with @name. */
int mirror_step_create_copy(struct mirror_worker *w, struct mirror_entry *e, const char *name);
/* The two halves of restoring the data of the partner: the first frees space, the second uses it.
 */
int mirror_step_release_data(struct mirror_worker *w, const struct mirror_entry *e);
int mirror_step_copy_data(struct mirror_worker *w, const struct mirror_entry *e);
int mirror_step_copy_attributes(struct mirror_worker *w, const struct mirror_entry *e);

#endif
