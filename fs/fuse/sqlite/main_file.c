#include "fs/fuse/sqlite/main_file.h"

#include <unistd.h>

#include "fs/fuse/file_data.h"

static bool is_aligned(uint64_t offset)
{
    return offset % (uint64_t)sysconf(_SC_PAGESIZE) == 0;
}

/* Returns the number of bytes, which is 0 if this host cannot read them. */
static size_t read_prefix(struct store_reader *reader, uint64_t ino,
                          uint8_t prefix[SQLITE_PREFIX_SIZE])
{
    int64_t size = file_data_copy(reader, ino, 0, SQLITE_PREFIX_SIZE, prefix);
    return size < 0 ? 0 : (size_t)size;
}

bool sqlite_is_main_file(struct store_reader *reader, const struct fs_attr *attr)
{
    uint8_t prefix[SQLITE_PREFIX_SIZE] = {0};
    if (attr->size == 0 || !is_aligned(attr->size))
        return false;
    uint32_t page_size = sqlite_page_size(prefix, read_prefix(reader, attr->ino, prefix));
    return page_size > 0 && is_aligned(page_size);
}

enum sqlite_journal sqlite_read_journal_mode(struct store_reader *reader, uint64_t ino)
{
    uint8_t prefix[SQLITE_PREFIX_SIZE] = {0};
    return sqlite_journal_mode(prefix, read_prefix(reader, ino, prefix));
}
