/* fs/fuse/sqlite/format.h: the parts of SQLite's published file formats that paxfs relies on.
 *
 * Sources: https://sqlite.org/fileformat2.html and https://sqlite.org/walformat.html. Pure. */
#ifndef FS_FUSE_SQLITE_FORMAT_H
#define FS_FUSE_SQLITE_FORMAT_H

#include "fs/lock_table.h"

#define SQLITE_SHM_SUFFIX     "-shm"
#define SQLITE_WAL_SUFFIX     "-wal"
#define SQLITE_JOURNAL_SUFFIX "-journal"

/* If @name has one of these suffixes, returns the size of what precedes it. Otherwise 0. */
size_t sqlite_main_name_size(const char *name);
bool sqlite_is_wal_name(const char *name);

/* The locked bytes of the main file. A writer has an exclusive lock on some of them. */
enum { SQLITE_MAIN_LOCK_FIRST = 0x40000000, SQLITE_MAIN_LOCK_LAST = SQLITE_MAIN_LOCK_FIRST + 511 };

/* The range of @l has no other bytes. */
bool sqlite_is_main_lock(const struct fs_lock *l);
/* SQLite locks and unlocks them in three parts: the pending byte, the reserved byte, and the rest.
 * Returns a bit for each part that the range of @l touches. */
uint8_t sqlite_main_parts(const struct fs_lock *l);
/* @l can be the first lock of a connection: a non-blocking shared lock on the pending byte or, in
 * some ports to other languages, on the rest. */
bool sqlite_is_first_lock(const struct fs_lock *l);
/* @l, on the main file, admits no new reader. A lock on the reserved byte alone still does. */
bool sqlite_excludes_readers(const struct fs_lock *l);

enum { SQLITE_PREFIX_SIZE = 20, SQLITE_PAGE_MIN = 512 };

/* The page size in the first @size bytes of a main database file; 0 for any other file. */
uint32_t sqlite_page_size(const uint8_t *bytes, size_t size);

enum sqlite_journal {
    SQLITE_JOURNAL_UNKNOWN,
    SQLITE_JOURNAL_ROLLBACK,
    SQLITE_JOURNAL_WAL,
};

/* The journal mode in the same bytes. It is unknown for any other file, as for an encrypted one. */
enum sqlite_journal sqlite_journal_mode(const uint8_t *bytes, size_t size);

/* The locked bytes of FILE-shm. The eight before SQLITE_OPEN_BYTE are the transaction locks. */
enum {
    SQLITE_WRITE_BYTE = 120, /* the first of them; exclusive during a write transaction */
    SQLITE_OPEN_BYTE = 128,  /* shared by every process that has the database open */
};

/* The transaction locks in the range of @l, as a mask whose lowest bit is SQLITE_WRITE_BYTE. */
uint8_t sqlite_lock_mask(const struct fs_lock *l);
/* The range of @l has no other bytes. */
bool sqlite_is_transaction_lock(const struct fs_lock *l);

/* FILE-wal has a header, and then frames. SQLite writes a frame's header and its page separately.
 */
enum { SQLITE_WAL_HEADER_SIZE = 32, SQLITE_FRAME_HEADER_SIZE = 24, SQLITE_PAGE_MAX = 65536 };

/* Follows the writes to FILE-wal, from the grant of the write lock on. */
struct sqlite_writer {
    bool is_uncommitted;  /* all writes were understood, and no commit frame is complete */
    bool is_commit;       /* the previous write was the header of a commit frame */
    uint64_t page_offset; /* the end of the previous write, if that was a frame's header; or 0 */
};

enum sqlite_write {
    SQLITE_OTHER_WRITE,
    SQLITE_UNCOMMITTED_WRITE, /* a part of a frame that readers and recovery still ignore */
    SQLITE_COMMIT_WRITE,      /* it completes the first commit frame */
};

enum sqlite_write sqlite_classify_write(struct sqlite_writer *w, uint64_t offset, const void *bytes,
                                        size_t size);

#endif
