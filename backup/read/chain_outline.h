/* backup/read/chain_outline.h: makes the outline (backup/format/outline.h) of a chain of any
 * format, and finds the files whose data it lacks. */
#ifndef BACKUP_CHAIN_OUTLINE_H
#define BACKUP_CHAIN_OUTLINE_H

#include "backup/read/chain.h"
#include "backup/read/wanted.h"

struct chain_outline {
    struct outline outline;
    struct store_reader *reader; /* of the names and attributes */
};

/* Reads and verifies all of @c, which must stay open. @dir is an empty, temporary directory.
 * Returns 0 or -errno. If the backup is at fault, @error has a message; otherwise it is empty.
 * Call chain_outline_close() also after an error. */
[[nodiscard]] int chain_outline_open(struct chain_outline *o, struct chain *c, struct wanted *w,
                                     const char *dir, chain_progress *progress, char *error,
                                     size_t error_size);
/* Adds the files at or below the result of wanted_find() that lack data to `c->lost` and
 * `c->losses`. Returns 0 or -errno. */
[[nodiscard]] int chain_outline_find_lost(const struct chain_outline *o, struct chain *c,
                                          const struct fs_attr *attr, const char *found);
void chain_outline_close(struct chain_outline *o);

#endif
