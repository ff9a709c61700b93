#include "fs/fuse/sqlite/main_file.h"

#include <stdlib.h>

#include "fs/fuse/file_data.h"
#include "fs/fuse/sqlite/format.h"

bool sqlite_is_main_file(struct store_reader *reader, const struct fs_attr *attr)
{
    if (attr->size == 0 || attr->size % SQLITE_PAGE_MIN != 0)
        return false;
    struct found found = {0};
    const struct iovec *first = found.u.data.pieces;
    bool is_main = file_data_read(reader, attr->ino, 0, SQLITE_MAGIC_SIZE, &found) == 0 &&
                   sqlite_begins_database(first->iov_base, first->iov_len);
    free(found.memory);
    return is_main;
}
