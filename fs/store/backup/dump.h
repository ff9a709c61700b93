/* fs/store/backup/dump.h: a backup of the whole store from LEVEL_EIGHTH on. It has the header of
 * fs/store/maintenance/backup.h, and then the keys and values of all tables in frames
 * (fs/store/backup/framing.h). File data comes last, so a truncated backup still describes the
 * files whose data it contains. */
#ifndef FS_BACKUP_DUMP_H
#define FS_BACKUP_DUMP_H

#include "fs/store/catch_up/view.h"
#include "fs/store/maintenance/backup.h"

/* A table has its number in enum db, or one of these. */
enum {
    DUMP_COUNTS = 0, /* the first record: the number of records in each table from 1 on */
    DUMP_BODIES = 10,
    DUMP_SUMS = 11,
    DUMP_TABLES,
};

static inline MDB_dbi dump_dbi(const struct store *s, unsigned table)
{
    return table < DUMP_BODIES ? s->dbis[table] : atomic_load(&s->local[table - DUMP_BODIES]);
}

/* Writes the state @v to @fd, which does not block, and sets *@size. The backup gets its end only
 * if the state passes audit_after_export(). Returns 0; -EBADMSG; or an error of backup_put(). */
int dump_write(const struct view *v, int fd, const struct backup_header *h,
               const struct backup_patience *patience, uint64_t *size);

#endif
