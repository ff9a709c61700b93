/* migrate/old_marks.h: the mark that a truncation or an append stores in its inode.
 *
 * This program never reads a mark. But the mark is part of the digest, and the last release chooses
 * the mode of its descriptors by it, so commands store it below LEVEL_SETTLING.
 *
 * A mark is twice the last hour in which it is valid, counted from 1970, plus 1 for a truncation.
 * 0 is no mark. Pure. */
#ifndef MIGRATE_OLD_MARKS_H
#define MIGRATE_OLD_MARKS_H

#include <stdint.h>

constexpr uint32_t OLD_SHRUNK_HOURS = 8 * 24;
constexpr uint32_t OLD_LOG_HOURS = 1;

enum old_mark_cause { OLD_MARK_APPEND, OLD_MARK_TRUNCATION };

/* Returns the mark after a change at the feature level @level. */
[[nodiscard]] uint32_t old_mark_renew(uint32_t level, uint32_t mark, enum old_mark_cause cause,
                                      uint64_t time_ns);

#endif
