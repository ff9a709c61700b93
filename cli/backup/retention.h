/* cli/backup/retention.h: selects the backups that a directory keeps.
 *
 * A rule such as daily=7 keeps the last backup of each of the last 7 days that have one. The
 * present time is never used, and the order is that of creation. An outage therefore expires
 * nothing, and a backup with a wrong time displaces at most one other backup per rule. Pure. */
#ifndef CLI_BACKUP_RETENTION_H
#define CLI_BACKUP_RETENTION_H

#include "backup/format/lost_chunks.h"
#include "backup/format/tree_format.h"

enum retention_rule {
    RETENTION_LAST,
    RETENTION_HOURLY,
    RETENTION_DAILY,
    RETENTION_WEEKLY,
    RETENTION_MONTHLY,
    RETENTION_YEARLY,
    RETENTION_RULES
};

enum { RETENTION_COUNT_MAX = 100000, RETENTION_TEXT_SIZE = 128, BACKUP_NAME_SIZE = 64 };

struct retention {
    uint64_t keep[RETENTION_RULES];
};

struct backup_entry {
    char name[BACKUP_NAME_SIZE];
    unsigned chain, index;     /* the full backup of a chain has index 0 */
    struct tree_header header; /* if it is unreadable, only the snapshot's time is set */
    uint64_t bytes;
    bool is_damaged;
    bool is_missing;         /* only the inventory has it */
    struct lost_chunks lost; /* known once the file has been read */
    /* Set by retention_select(). */
    bool is_restorable; /* no file that it needs is missing or known to be damaged */
    bool is_kept;
};

/* Parses a list such as "last=3,daily=7". Returns false if it is invalid or keeps nothing. */
bool retention_parse(const char *text, struct retention *r);
const char *retention_format(const struct retention *r, char out[RETENTION_TEXT_SIZE]);
/* Halves each count, rounding up. Returns false if that changes nothing. */
bool retention_halve(struct retention *r);

/* @all is sorted by chain and index. A backup that cannot be restored is kept as long as a good one
 * would be, because it can be salvaged, but it never displaces a good one. Neither does an
 * incomplete backup. For each file that a kept backup lacks, the last earlier backup that does not
 * lack that file is kept too, even if it is incomplete itself. */
void retention_select(const struct retention *r, struct backup_entry *all, size_t count);

#endif
