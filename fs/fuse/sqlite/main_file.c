#include "fs/fuse/sqlite/main_file.h"

#include <stdlib.h>
#include <unistd.h>

#include "fs/fuse/file_data.h"
#include "fs/fuse/sqlite/format.h"

static bool is_aligned(uint64_t offset)
{
    return offset % (uint64_t)sysconf(_SC_PAGESIZE) == 0;
}

bool sqlite_is_main_file(struct store_reader *reader, const struct fs_attr *attr)
{
    if (attr->size == 0 || !is_aligned(attr->size))
        return false;
    struct found found = {0};
    const struct iovec *first = found.u.data.pieces;
    uint32_t page_size = 0;
    if (file_data_read(reader, attr->ino, 0, SQLITE_PREFIX_SIZE, &found) == 0)
        page_size = sqlite_page_size(first->iov_base, first->iov_len);
    free(found.memory);
    return page_size > 0 && is_aligned(page_size);
}
