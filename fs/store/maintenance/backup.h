/* fs/store/maintenance/backup.h: the header of a backup of the whole store (backup/format/dump.h),
 * and the output of all backups.
 *
 * The header has a magic, the feature level, the cluster ID, a slot and its time, and the XXH3 of
 * those. Integers are little-endian. Any thread. */
#ifndef FS_BACKUP_H
#define FS_BACKUP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BACKUP_MAGIC UINT64_C(0x316b7562736678f0) /* not text: no editor makes one */

/* The ends of error messages. */
#define BACKUP_REMEDY                                                                              \
    "; copy the file again, or extract or restore its undamaged files with --salvage"
#define BACKUP_MAGIC_REMEDY "; if its first bytes are damaged, extract or restore it with --salvage"

enum { BACKUP_HEADER_SIZE = 8 + 4 + 3 * 8 + 8 };

struct backup_header {
    uint32_t level; /* that a program must know to read it (base/level.h) */
    uint64_t cluster_id;
    uint64_t slot;    /* all that was applied up to this one is in it, perhaps more */
    uint64_t time_ns; /* of that slot */
};

void backup_header_encode(const struct backup_header *h, uint8_t bytes[BACKUP_HEADER_SIZE]);
/* Returns NULL, or an error message. Accepts any feature level. */
const char *backup_header_decode(const uint8_t bytes[BACKUP_HEADER_SIZE], struct backup_header *h);

/* How long one waits for the reader of a pipe. */
struct backup_patience {
    uint64_t idle_ns; /* while it takes nothing */
    const _Atomic bool *is_cancelled;
};

/* Writes @bytes to @out, which does not block. Returns 0; -ETIMEDOUT; -ECANCELED; or -errno. */
int backup_put(int out, const struct backup_patience *p, const uint8_t *bytes, size_t size);

#endif
