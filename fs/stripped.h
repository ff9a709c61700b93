/* fs/stripped.h: commands without file data, for light members.
 *
 * In a stripped command, each FS_WRITE has only the length of its data, also inside an FS_AHEAD. It
 * keeps its mask. In a light store it has the same effect as the original. A full store refuses it.
 * Pure. */
#ifndef FS_STRIPPED_H
#define FS_STRIPPED_H

#include "consensus/command.h"

/* Returns a stripped copy of @command, with one reference. Returns NULL if it has no file data or
 * is malformed, or if there is no memory. */
struct command *stripped_copy(const struct command *command);
/* Returns the number of bytes that were stripped from @command. */
uint64_t stripped_bytes(const struct command *command);

#endif
