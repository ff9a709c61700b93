/* fs/store/maintenance/backup.h: a backup, as `paxfs backup` writes it and `paxfs restore` reads it: one state
 * of the store, as store_export() gives it, between a header and a trailer by which a file that is
 * another one, was cut, or was changed is known.
 *
 *   header   magic, version, cluster id, slot, time of that slot; XXH3 of those
 *   body     an LMDB file
 *   trailer  magic, size of the body; XXH3 of all before it
 *
 * From LEVEL_EIGHTH on, backup/format/dump.h replaces the body and the trailer.
 *
 * Integers are little-endian. Streaming over descriptors; any thread; 0 or -errno. */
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

enum { BACKUP_HEADER_SIZE = 8 + 4 + 3 * 8 + 8, BACKUP_TRAILER_SIZE = 8 + 8 + 8 };

struct backup_header {
    uint32_t level; /* that a program must know to read it (base/level.h); 0: the first */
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

/* Writes @bytes to @out, which does not block. Returns the errors of backup_write(). */
int backup_put(int out, const struct backup_patience *p, const uint8_t *bytes, size_t size);

/* Write a backup of what comes out of @in, until its end, to @out, which does not block. @is_whole
 * is asked at the end of @in: 0, or the error of who fed it, and then there is no trailer: what was
 * written is no backup. *@size: bytes written. 0; -ETIMEDOUT; -ECANCELED; -EPIPE; -errno. */
int backup_write(int in, int out, const struct backup_header *h, const struct backup_patience *p,
                 int (*is_whole)(void *context), void *context, uint64_t *size);

/* Read the backup in @fd, a file or a pipe; hand its body to @take (NULL: only check it) piece
 * by piece, before it is known whether the end is right. 0; -EBADMSG: no backup, or a damaged one:
 * @error is what a person reads; what @take returned; -errno.
 * The caller has read the first @start_size bytes of the header from @fd into @start. */
int backup_read_rest(int fd, const uint8_t *start, size_t start_size, struct backup_header *h,
                     int (*take)(void *context, const void *bytes, size_t size), void *context,
                     char *error, size_t error_size);

#endif
