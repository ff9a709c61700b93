/* migrate/store/old_space.h: copies and snapshots under OLD_UNSHARED_SPACE (migrate/old_rules.h).
 * The functions run in the open batch. */
#ifndef MIGRATE_OLD_SPACE_H
#define MIGRATE_OLD_SPACE_H

#include "fs/store/chunk.h"

/* Like chunk_write() of the first @size bytes of @source to the start of chunk @index, but the two
 * chunks get one body. Only this host shares the bytes, so both chunks are charged. Returns 1; 0 if
 * these chunks cannot share a body; or -errno. */
[[nodiscard]] int old_space_share(struct store *s, struct chunk_source source, uint64_t data,
                                  uint64_t index, size_t size, uint64_t *blocks);
/* Call after each successful command that began under the rule. If the command has ended the rule,
 * this creates the restore reserve of the existing snapshots. Returns 0 or -errno. */
[[nodiscard]] int old_space_convert(struct store *s);

#endif
