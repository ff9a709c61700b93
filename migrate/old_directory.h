/* migrate/old_directory.h: converts the files of a state directory that lie beside its store and
 * its log. */
#ifndef MIGRATE_OLD_DIRECTORY_H
#define MIGRATE_OLD_DIRECTORY_H

#include <stdint.h>

/* To be called before @dir, which is marked with the feature level @level, is marked with the
 * floor. It can be repeated. Returns 0 or -errno. */
[[nodiscard]] int old_directory_convert(const char *dir, uint32_t level);

#endif
