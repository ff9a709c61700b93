/* migrate/old_formats.h: the parts that the stored formats lacked below the floor.
 *
 * A store keeps the formats of its feature level until it rises, also when today's daemon writes
 * it. The membership record must do so, because it is part of the digest. Pure; any thread. */
#ifndef MIGRATE_OLD_FORMATS_H
#define MIGRATE_OLD_FORMATS_H

#include <stdint.h>

enum format_part {
    /* The membership record (consensus/state/membership_codec.c). */
    PART_LEVEL, /* and the correction of the clocks */
    PART_AHEAD,
    PART_FENCES, /* and the lock timeout */
    PART_ARBITERS,
    PART_STALE_ACCESS,
    PART_LIGHT_MEMBERS,
    PART_VACANCIES,
    PART_RETIRED_NAMES,
    /* The store. */
    PART_LOCAL_TABLES, /* the bodies of large records, and the range sums */
    PART_LIGHT_DIGEST,
    PART_ROOT_TIMES,     /* of a root directory that was never modified */
    PART_FOUNDING_LEVEL, /* a cluster can begin at this level, so slot 1 dates its root */
    /* Backups. */
    PART_SNAPSHOT_BACKUPS,
    PART_FRAMES,
    PART_COUNT,
};

/* The feature level of a membership record, a founder or a joining host that states none. */
constexpr uint32_t OLD_UNSTATED_LEVEL = 1;

[[nodiscard]] uint32_t old_format_first_level(enum format_part part);
/* Returns true if the formats of the feature level @level have @part. */
[[nodiscard]] bool old_format_has(uint32_t level, enum format_part part);
/* Returns the first byte of a membership record at @level, or 0 if it has none of the old formats.
 */
[[nodiscard]] uint8_t old_format_of_membership(uint32_t level);

#endif
