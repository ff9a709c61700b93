/* migrate/store/old_commands.h: the feature levels, up to the floor, that added commands and their
 * fields. A store below such a level fails the command with EINVAL, as the programs that could not
 * decode it did. Pure; any thread. */
#ifndef MIGRATE_OLD_COMMANDS_H
#define MIGRATE_OLD_COMMANDS_H

#include "fs/command.h"

/* Returns the first feature level that has the operation, the flags and the optional fields of @c,
 * or 0 if all levels have them. For levels above the floor, see fs_command_level(). */
[[nodiscard]] uint32_t old_command_level(const struct fs_command *c);

#endif
