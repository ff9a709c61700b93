/* migrate/backup/old_whole.h: reads a backup of the whole store from below feature level 8.
 *
 *   header   as today (fs/store/maintenance/backup.h)
 *   body     an LMDB file
 *   trailer  magic, size of the body; XXH3 of all preceding bytes
 *
 * Any thread. */
#ifndef MIGRATE_OLD_WHOLE_H
#define MIGRATE_OLD_WHOLE_H

#include "fs/store/maintenance/backup.h"

constexpr uint64_t OLD_WHOLE_TRAILER_MAGIC = 0x31646e65736678f0;
constexpr size_t OLD_WHOLE_TRAILER_SIZE = 8 + 8 + 8;

/* Receives the next piece of the body. Returns 0 or -errno. */
typedef int old_whole_take(void *context, const void *bytes, size_t size);

/* Reads the rest of @fd, a file or a pipe whose @header the caller has read. @take receives the
 * body before the trailer is verified. Returns 0; -EBADMSG with a message in @error; the error of
 * @take; or another -errno. */
[[nodiscard]] int old_whole_read(int fd, const uint8_t header[BACKUP_HEADER_SIZE],
                                 old_whole_take *take, void *context, char *error,
                                 size_t error_size);
/* Returns true if the backup in @bytes has a correct checksum. */
[[nodiscard]] bool old_whole_is_intact(const uint8_t *bytes, size_t size);

#endif
