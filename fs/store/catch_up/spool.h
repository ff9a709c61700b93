/* fs/store/catch_up/spool.h: the file STATE/snapshot-diff, which collects the changes that turn
 * this host's store into a donor's.
 *
 * The file only grows. The entries of earlier attempts are never applied; they serve as a cache of
 * values by record hash, so an interrupted transfer resumes after a restart, and with any donor.
 * Every entry has a checksum, and the file may be lost or truncated between two attempts.
 *
 * Functions return 0 or -errno; -ENOSPC comes before the disk is full. */
#ifndef FS_DIFF_SPOOL_H
#define FS_DIFF_SPOOL_H

#include "fs/store/catch_up/diff.h"
#include "fs/store/records/range.h"

struct spool;

struct spool_change {
    enum db db; /* the tree */
    bool is_removal;
    MDB_val key, value;
};

/* Begins an attempt. */
int spool_open(const char *state_dir, const struct diff_edges *edges, struct spool **out);
void spool_close(struct spool *p);
void spool_delete(const char *state_dir);

int spool_put(struct spool *p, enum db db, MDB_val key, MDB_val value, uint64_t hash);
int spool_remove(struct spool *p, enum db db, MDB_val key);
/* Like spool_put(), with the value of an earlier attempt. -ENOENT: there is none with @hash. */
int spool_reuse(struct spool *p, enum db db, MDB_val key, uint64_t hash);
/* Writes the buffered entries to the file. */
int spool_flush(struct spool *p);
/* Reads the next change of this attempt, after spool_flush(). It is valid until the next call.
 * -ENOENT: there is no more. -EBADMSG: the file is corrupt. */
int spool_next(struct spool *p, struct spool_change *change);

#endif
