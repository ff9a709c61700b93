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

/* FILE-wal has a header, and then frames. SQLite writes a frame's header and its page separately:
 * up to version 3.54 the header first, and from 3.55 on usually the page first. */
enum { SQLITE_WAL_HEADER_SIZE = 32, SQLITE_FRAME_HEADER_SIZE = 24, SQLITE_PAGE_MAX = 65536 };

/* FILE-shm begins with two copies of the index's header, which a commit writes one by one. */
enum { SQLITE_INDEX_HEADERS_SIZE = 96 };

/* The end of the last committed frame in FILE-wal according to either copy, or 0. */
uint64_t sqlite_committed_end(const uint8_t index[static SQLITE_INDEX_HEADERS_SIZE]);

/* Follows the writes to FILE-wal, from the grant of the write lock on. */
struct sqlite_writer {
    bool is_uncommitted;  /* all writes were understood, and no commit frame is complete */
    uint32_t page_size;   /* 0 until a page is written */
    uint64_t pages_end;   /* of the highest page that was written */
    uint64_t commit_page; /* the offset of the page that a commit frame still lacks; or 0 */
};

enum sqlite_write {
    SQLITE_OTHER_WRITE,
    /* Parts of frames that readers and recovery still ignore: */
    SQLITE_PAGE_WRITE,
    SQLITE_FIRST_HEADER_WRITE, /* it precedes its page */
    SQLITE_LAST_HEADER_WRITE,  /* its page may have been written */
    /* It may complete the first commit frame: */
    SQLITE_COMMIT_WRITE,
};

enum sqlite_write sqlite_classify_write(struct sqlite_writer *w, uint64_t offset, const void *bytes,
                                        size_t size);

#endif
