/* backup/format/dump.h: a backup of the whole store. It has the header of
 * fs/store/maintenance/backup.h, and then the keys and values of all tables in frames
 * (backup/format/framing.h). File data comes last, so a truncated backup still describes the
 * files whose data it contains. */
#ifndef BACKUP_DUMP_H
#define BACKUP_DUMP_H

#include "fs/store/catch_up/view.h"
#include "fs/store/maintenance/backup.h"

/* Writes the state @v to @fd, which does not block, and sets *@size. The backup gets its end only
 * if the state passes audit_after_export(). Lost chunks are written as they are, and counted in
 * *@lost_chunks, unless all belong to deleted files; if that is nullptr, they are refused with
 * -EBADMSG. Returns 0; -EBADMSG; or an error of backup_put(). */
int dump_write(const struct view *v, int fd, const struct backup_header *h,
               const struct backup_patience *patience, uint64_t *size, uint64_t *lost_chunks);

#endif
