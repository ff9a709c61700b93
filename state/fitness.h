/* state/fitness.h: checks whether a directory is suitable as a state directory. */
#ifndef STATE_FITNESS_H
#define STATE_FITNESS_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "base/disk_space.h"

/* Checks the disk of the existing directory @dir. Returns 0, -ENOSPC if it is too small, or
 * -ENOTSUP if it is not a local disk. On error, @why describes the cause and the remedy. */
int fitness_check(const char *dir, char *why, size_t room);

struct fitness_space {
    struct disk_space disk;
    uint64_t floor; /* a host needs this many available bytes to participate */
};

/* Measures the disk of @dir. Returns 0 or -errno. */
int fitness_measure(const char *dir, struct fitness_space *space);

enum { FITNESS_FULL_SIZE = PATH_MAX + 128 };
/* Returns true, with the figures in @why, if the disk of @dir has less than that minimum. */
bool fitness_is_full(const char *dir, char *why, size_t room);
/* Returns the words to append to the advice to free space; they can be empty. */
const char *fitness_other_remedy(bool has_quota_group);

enum { FITNESS_NOTE_SIZE = 512 };
/* Returns true, with a sentence in @note, if @dir may have a limit that no measurement shows. */
bool fitness_has_unread_limit(const char *dir, char note[FITNESS_NOTE_SIZE]);

#endif
