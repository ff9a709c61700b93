/* fs/store/chunk_rewrite.h: restores a lost chunk that a program overwrites in small pieces.
 *
 * A change of a part of a lost chunk can only store a stub, which has no room for the new bytes.
 * They are therefore collected in memory, until they have replaced every missing byte. This serves
 * a few chunks at a time, and a restart forgets them. Store thread. */
#ifndef FS_STORE_CHUNK_REWRITE_H
#define FS_STORE_CHUNK_REWRITE_H

#include "fs/store/chunk_internal.h"
#include "fs/store/records/chunk_edit.h"

/* Applies @e to what is known of @old, whose kept bytes are lost; with @is_lost, so are the new
 * ones. Returns the chunk if all of its bytes are known now, and otherwise nullptr. */
const uint8_t *chunk_rewrite(struct store *s, const struct stored *old, const struct edit *e,
                             bool is_lost);

#endif
