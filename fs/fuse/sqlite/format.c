#include "fs/fuse/sqlite/format.h"

#include <string.h>

enum { PENDING = SQLITE_MAIN_LOCK_FIRST, RESERVED, SHARED };

size_t sqlite_main_name_size(const char *name)
{
    const char *suffix = strrchr(name, '-');
    bool has_suffix = suffix && (strcmp(suffix, SQLITE_SHM_SUFFIX) == 0 ||
                                 strcmp(suffix, SQLITE_WAL_SUFFIX) == 0 ||
                                 strcmp(suffix, SQLITE_JOURNAL_SUFFIX) == 0);
    return has_suffix ? (size_t)(suffix - name) : 0;
}

bool sqlite_is_wal_name(const char *name)
{
    size_t size = sqlite_main_name_size(name);
    return size > 0 && strcmp(name + size, SQLITE_WAL_SUFFIX) == 0;
}

bool sqlite_is_main_lock(const struct fs_lock *l)
{
    return l->start >= SQLITE_MAIN_LOCK_FIRST && l->end <= SQLITE_MAIN_LOCK_LAST;
}

uint8_t sqlite_main_parts(const struct fs_lock *l)
{
    return (uint8_t)((l->start <= PENDING && l->end >= PENDING) |
                     (l->start <= RESERVED && l->end >= RESERVED) << 1 |
                     (l->start <= SQLITE_MAIN_LOCK_LAST && l->end >= SHARED) << 2);
}

bool sqlite_is_first_lock(const struct fs_lock *l)
{
    return !(l->flags & (FS_LOCK_EXCLUSIVE | FS_LOCK_FLOCK | FS_LOCK_WAIT)) &&
           ((l->start == PENDING && l->end == PENDING) ||
            (l->start == SHARED && l->end == SQLITE_MAIN_LOCK_LAST));
}

bool sqlite_excludes_readers(const struct fs_lock *l)
{
    return (l->flags & FS_LOCK_EXCLUSIVE) && (l->start != RESERVED || l->end != RESERVED);
}

static uint32_t decode_page_size(uint32_t stored)
{
    return stored == 1 ? SQLITE_PAGE_MAX : stored;
}

uint32_t sqlite_page_size(const uint8_t *bytes, size_t size)
{
    static const char magic[] = "SQLite format 3";
    if (size < SQLITE_PREFIX_SIZE || memcmp(bytes, magic, sizeof magic) != 0)
        return 0;
    return decode_page_size((uint32_t)bytes[sizeof magic] << 8 | bytes[sizeof magic + 1]);
}

enum sqlite_journal sqlite_journal_mode(const uint8_t *bytes, size_t size)
{
    enum { READ_VERSION_OFFSET = 19, WAL_VERSION = 2 };
    if (sqlite_page_size(bytes, size) == 0)
        return SQLITE_JOURNAL_UNKNOWN;
    return bytes[READ_VERSION_OFFSET] == WAL_VERSION ? SQLITE_JOURNAL_WAL : SQLITE_JOURNAL_ROLLBACK;
}

uint8_t sqlite_lock_mask(const struct fs_lock *l)
{
    uint8_t mask = 0;
    for (uint64_t byte = SQLITE_WRITE_BYTE; byte < SQLITE_OPEN_BYTE; byte++)
        if (l->start <= byte && byte <= l->end)
            mask |= (uint8_t)(1U << (byte - SQLITE_WRITE_BYTE));
    return l->flags & FS_LOCK_FLOCK ? 0 : mask;
}

bool sqlite_is_transaction_lock(const struct fs_lock *l)
{
    return l->start >= SQLITE_WRITE_BYTE && l->end < SQLITE_OPEN_BYTE;
}

/* In a FILE-wal with pages of @size bytes, one begins at @offset. */
static bool is_page(uint64_t offset, size_t size)
{
    const uint64_t first = SQLITE_WAL_HEADER_SIZE + SQLITE_FRAME_HEADER_SIZE;
    return size >= SQLITE_PAGE_MIN && size <= SQLITE_PAGE_MAX && (size & (size - 1)) == 0 &&
           offset >= first && (offset - first) % (SQLITE_FRAME_HEADER_SIZE + size) == 0;
}

static bool is_frame_header(uint64_t offset, size_t size)
{
    for (size_t page = SQLITE_PAGE_MIN; page <= SQLITE_PAGE_MAX; page *= 2)
        if (size == SQLITE_FRAME_HEADER_SIZE && is_page(offset + size, page))
            return true;
    return false;
}

/* Bytes 4 to 7 have the size of the database in a commit frame, and zeros in any other. */
static bool is_commit_header(const uint8_t *header)
{
    return header[4] || header[5] || header[6] || header[7];
}

static enum sqlite_write classify(struct sqlite_writer *w, uint64_t offset, const void *bytes,
                                  size_t size)
{
    if (w->commit_page)
        return offset == w->commit_page && is_page(offset, size) ? SQLITE_COMMIT_WRITE
                                                                 : SQLITE_OTHER_WRITE;
    if (is_page(offset, size)) {
        w->page_size = (uint32_t)size;
        w->pages_end = offset + size > w->pages_end ? offset + size : w->pages_end;
        return SQLITE_PAGE_WRITE;
    }
    if (!is_frame_header(offset, size))
        return SQLITE_OTHER_WRITE;
    if (offset < w->pages_end)
        return is_commit_header(bytes) ? SQLITE_COMMIT_WRITE : SQLITE_LAST_HEADER_WRITE;
    w->commit_page = is_commit_header(bytes) ? offset + size : 0;
    return SQLITE_FIRST_HEADER_WRITE;
}

/* After the commit frame, SQLite may rewrite checksums or add padding. Those writes look like new
 * frames, but the commit depends on them. */
enum sqlite_write sqlite_classify_write(struct sqlite_writer *w, uint64_t offset, const void *bytes,
                                        size_t size)
{
    bool restarts_file = offset == 0 && size == SQLITE_WAL_HEADER_SIZE && !w->commit_page;
    if (!w->is_uncommitted || restarts_file)
        return SQLITE_OTHER_WRITE;
    enum sqlite_write kind = classify(w, offset, bytes, size);
    w->is_uncommitted = kind != SQLITE_OTHER_WRITE && kind != SQLITE_COMMIT_WRITE;
    return kind;
}

/* The index has the byte order of its host. */
uint64_t sqlite_committed_end(const uint8_t index[static SQLITE_INDEX_HEADERS_SIZE])
{
    enum { PAGE_SIZE_OFFSET = 14, FRAMES_OFFSET = 16, COPY_SIZE = SQLITE_INDEX_HEADERS_SIZE / 2 };
    uint64_t end = 0;
    for (const uint8_t *copy = index; copy < index + SQLITE_INDEX_HEADERS_SIZE; copy += COPY_SIZE) {
        uint16_t stored_size;
        uint32_t frames;
        memcpy(&stored_size, copy + PAGE_SIZE_OFFSET, sizeof stored_size);
        memcpy(&frames, copy + FRAMES_OFFSET, sizeof frames);
        uint64_t frame_size = SQLITE_FRAME_HEADER_SIZE + decode_page_size(stored_size);
        if (frames > 0 && SQLITE_WAL_HEADER_SIZE + frames * frame_size > end)
            end = SQLITE_WAL_HEADER_SIZE + frames * frame_size;
    }
    return end;
}
