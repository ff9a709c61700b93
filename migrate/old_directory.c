#include "migrate/old_directory.h"

#include "base/note.h"

/* Below this level, a program that keeps no list of incarnations could start in the directory. The
 * list may therefore have a gap, for which the host would be refused as a copy. */
constexpr uint32_t LISTS_EVERY_INCARNATION = 10;

int old_directory_convert(const char *dir, uint32_t level)
{
    return level < LISTS_EVERY_INCARNATION ? note_remove(dir, "incarnations") : 0;
}
