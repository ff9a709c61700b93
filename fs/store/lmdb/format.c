#include "fs/store/lmdb/format.h"

#include <errno.h>
#include <lmdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"

/* Development versions of LMDB 1.0 have the number 0.9.90. */
#if MDB_VERSION_MAJOR != 0 || MDB_VERSION_MINOR != 9 || MDB_VERSION_PATCH < 24 ||                  \
    MDB_VERSION_PATCH >= 90
#error "paxfs requires LMDB 0.9.24 or a later 0.9 release; see PAXFS_LMDB_SOURCE_DIR"
#endif

enum { MAGIC_AT_IN_LMDB_1 = 24 }; /* its page header also holds a transaction number */

struct empty_tree {
    uint32_t page_size; /* in the first tree only */
    uint16_t flags, depth;
    uint64_t branches, leaves, value_pages, entries, root;
};

struct meta_page {
    uint64_t number;
    uint16_t unused, flags;
    uint32_t bounds;
    uint32_t magic, format;
    uint64_t address, map_size;
    struct empty_tree freed, main;
    uint64_t last, transaction;
};
static_assert(sizeof(struct meta_page) == PAGE_META_SIZE, "the layout has no padding");

bool format_is_foreign(const uint8_t start[PAGE_META_SIZE])
{
    struct meta_page page;
    uint32_t later_magic;
    memcpy(&page, start, sizeof page);
    memcpy(&later_magic, start + MAGIC_AT_IN_LMDB_1, sizeof later_magic);
    if (page.magic == PAGE_META_MAGIC)
        return page.format != PAGE_META_FORMAT;
    return later_magic == PAGE_META_MAGIC;
}

const char *format_problem(void)
{
    return "the data is not in the file format of LMDB 0.9; use the paxfs build that wrote it";
}

int format_write_empty(int fd, uint32_t page_size)
{
    size_t size = 2 * (size_t)page_size;
    uint8_t *pages = calloc(1, size);
    if (!pages)
        return -ENOMEM;
    struct meta_page page = {
        .flags = PAGE_META_FLAG,
        .magic = PAGE_META_MAGIC,
        .format = PAGE_META_FORMAT,
        .map_size = size,
        .freed = {.page_size = page_size, .flags = MDB_INTEGERKEY, .root = PAGE_NONE},
        .main = {.root = PAGE_NONE},
        .last = 1,
    };
    for (; page.number < 2; page.number++)
        memcpy(pages + page.number * page_size, &page, sizeof page);
    ssize_t written = pwrite(fd, pages, size, 0);
    int rc = written < 0 ? -errno : 0;
    free(pages);
    return rc == 0 && (size_t)written < size ? -ENOSPC : rc;
}
