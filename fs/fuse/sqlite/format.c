#include "fs/fuse/sqlite/format.h"

#include <string.h>

bool sqlite_begins_database(const void *bytes, size_t size)
{
    return size >= SQLITE_MAGIC_SIZE && memcmp(bytes, "SQLite format 3", SQLITE_MAGIC_SIZE) == 0;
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
