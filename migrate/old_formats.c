#include "migrate/old_formats.h"

#include <stddef.h>

#include "base/limits.h"

static const uint32_t first_levels[PART_COUNT] = {
    [PART_LEVEL] = 2,
    [PART_AHEAD] = 3,
    [PART_FENCES] = 7,
    [PART_ARBITERS] = 8,
    [PART_STALE_ACCESS] = 12,
    [PART_LIGHT_MEMBERS] = 14,
    [PART_VACANCIES] = 15,
    [PART_RETIRED_NAMES] = 15,

    [PART_LOCAL_TABLES] = 5,
    [PART_LIGHT_DIGEST] = 14,
    [PART_ROOT_TIMES] = 15,
    [PART_FOUNDING_LEVEL] = 16,

    [PART_SNAPSHOT_BACKUPS] = 6,
    [PART_FRAMES] = 8,
};

uint32_t old_format_first_level(enum format_part part)
{
    return first_levels[part];
}

bool old_format_has(uint32_t level, enum format_part part)
{
    return level >= first_levels[part];
}

uint8_t old_format_of_membership(uint32_t level)
{
    /* Format n lacks the nth of these parts, and all later ones. */
    static const enum format_part parts[] = {PART_LEVEL, PART_AHEAD, PART_FENCES, PART_STALE_ACCESS,
                                             PART_RETIRED_NAMES};
    for (size_t i = 0; i < ARRAY_COUNT(parts); i++)
        if (!old_format_has(level, parts[i]))
            return (uint8_t)(i + 1);
    return 0;
}
