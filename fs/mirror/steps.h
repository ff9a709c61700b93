/* fs/mirror/steps.h: single changes of the target. Each keeps the tree in memory up to date.
 * Functions return 0 or -errno. @e is an entry of the source, and @old one of the target. */
#ifndef FS_MIRROR_STEPS_H
#define FS_MIRROR_STEPS_H

#include "fs/mirror/plan.h"

/* A temporary name for the entry @name. The first MIRROR_PREFIX_SIZE bytes depend only on @name. */
enum { MIRROR_PREFIX_SIZE = 22 };
struct mirror_temporary {
    char name[MIRROR_PREFIX_SIZE + 9];
};
struct mirror_temporary mirror_temporary_of(const char *name, uint32_t number);

int mirror_step_remove(struct mirror_worker *w, struct mirror_entry *old);
/* Renames the partner of @e to the place of @e, in one call. An occupant is overwritten, or gets
 * the partner's previous name if one of them is a directory. */
int mirror_step_move(struct mirror_worker *w, struct mirror_entry *e);
/* Creates the partner of @e, as a hard link if its file has one. If it gets a temporary name,
 * `is_moved` is set. A new directory stays private until its attributes are copied. -EMLINK: the
 * file was copied because it could not be linked. */
int mirror_step_create(struct mirror_worker *w, struct mirror_entry *e);
/* The same, but always as a new file, with @name. */
int mirror_step_create_copy(struct mirror_worker *w, struct mirror_entry *e, const char *name);
/* Restores the data of the partner; see mirror_contents_is_atomic(). */
int mirror_step_copy_data(struct mirror_worker *w, const struct mirror_entry *e);
int mirror_step_copy_attributes(struct mirror_worker *w, const struct mirror_entry *e);

#endif
