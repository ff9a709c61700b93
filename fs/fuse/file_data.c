#include "fs/fuse/file_data.h"

#include <stdlib.h>
#include <string.h>

static void set_piece(struct found *found, const void *bytes, size_t size)
{
    found->u.data.pieces[0] = (struct iovec){(void *)(uintptr_t)bytes, size};
    found->u.data.count = size > 0;
}

static int read_cached(struct store_reader *reader, uint64_t ino, uint64_t offset, size_t size,
                       struct found *found)
{
    struct cached_read result;
    int rc = store_read_cached(reader, ino, offset, size, &result);
    found->memory = result.bytes;
    found->spans = result.spans;
    found->u.data.attr = result.attr;
    set_piece(found, result.bytes, result.size);
    return rc;
}

int file_data_read(struct store_reader *reader, uint64_t ino, uint64_t offset, size_t size,
                   struct found *found)
{
    if (store_has_cache(reader))
        return read_cached(reader, ino, offset, size, found);
    found->u.data.count = STORE_IOV_MAX;
    int64_t rc = store_read(reader, ino, offset, size, found->u.data.pieces, &found->u.data.count,
                            &found->u.data.attr);
    return rc < 0 ? (int)rc : 0;
}

int file_data_read_link(struct store_reader *reader, uint64_t ino, struct found *found)
{
    if (store_has_cache(reader))
        return read_cached(reader, ino, 0, SYMLINK_MAX, found);
    const char *target = NULL;
    size_t size = 0;
    int rc = store_readlink(reader, ino, &target, &size);
    set_piece(found, target, size);
    return rc;
}

int64_t file_data_copy(struct store_reader *reader, uint64_t ino, uint64_t offset, size_t size,
                       void *bytes)
{
    struct found found = {};
    size_t copied = 0;
    int rc = file_data_read(reader, ino, offset, size, &found);
    for (int i = 0; rc == 0 && i < found.u.data.count; i++) {
        const struct iovec *piece = &found.u.data.pieces[i];
        memcpy((uint8_t *)bytes + copied, piece->iov_base, piece->iov_len);
        copied += piece->iov_len;
    }
    free(found.memory);
    return rc < 0 ? rc : (int64_t)copied;
}

void file_data_from_reply(struct chunk_reply *reply, uint64_t offset, size_t size,
                          struct found *found)
{
    uint64_t left = offset < reply->file_size ? reply->file_size - offset : 0;
    found->u.data.attr.size = reply->file_size;
    set_piece(found, reply->bytes + offset % CHUNK_SIZE, size < left ? size : left);
}
