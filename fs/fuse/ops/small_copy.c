/* fs/fuse/ops/small_copy.c: copy_file_range() of a small file as a read and a write. FS_COPY is
 * synchronous, because another host may change the source until it is applied, but a write can use
 * write-behind. `cp -r` within a mount copies every file this way. */
#include "fs/fuse/frontend_ops.h"

#include <stdlib.h>
#include <unistd.h>

#include "fs/fuse/file_data.h"
#include "fs/store/read/claim_query.h"

/* Above this size, sending the data to each host costs about as much as a synchronous copy. */
#define SMALL_SIZE_MAX (128 * KIB)

static bool is_claimed_here(const struct frontend *f, struct store_reader *reader, uint64_t ino)
{
    struct claims claims;
    struct claimed by;
    return store_may_be_claimed(reader) && store_claims(reader, &claims) == 0 &&
           store_is_claimed(reader, &claims, &(struct read_set){.inos = {ino}}, &by) == 1 &&
           claims_find(&claims, by.term)->node == f->config.node_id;
}

static bool is_small_and_dense(struct store_reader *reader, uint64_t ino)
{
    struct fs_attr attr;
    return store_getattr(reader, ino, &attr) == 0 && attr.size <= SMALL_SIZE_MAX &&
           store_seek(reader, ino, 0, SEEK_HOLE) == (int64_t)attr.size;
}

/* Returns NULL if the range is empty or not cached, or if memory runs out. */
static uint8_t *read_source(struct store_reader *reader, const struct fs_command *c, uint32_t *size)
{
    struct found found = {.error = 0};
    const struct iovec *pieces = found.u.data.pieces;
    uint64_t wanted = c->size < SMALL_SIZE_MAX ? c->size : SMALL_SIZE_MAX;
    int rc = file_data_read(reader, c->from_ino, c->from_offset, wanted, &found);
    int count = rc ? 0 : found.u.data.count;
    uint8_t *bytes = count > 0 ? malloc(found.u.data.attr.size - c->from_offset) : NULL;
    *size = 0;
    for (int i = 0; bytes && i < count; i++) {
        memcpy(bytes + *size, pieces[i].iov_base, pieces[i].iov_len);
        *size += (uint32_t)pieces[i].iov_len;
    }
    free(found.memory);
    return bytes;
}

void *small_copy_as_write(const struct frontend *f, struct fs_command *command)
{
    const struct frontend_backend *backend = &f->config.backend;
    struct look *look = &worker_self()->look;
    uint8_t *bytes = NULL;
    uint32_t size = 0;
    if (!f->config.layer || command->from_ino == command->ino ||
        !backend->read_may_begin(backend->context) || look_begin(look) < 0)
        return NULL;
    if (is_claimed_here(f, look->both, command->ino) &&
        is_small_and_dense(look->both, command->from_ino) &&
        look_is_current(look, backend, command->from_ino))
        bytes = read_source(look->both, command, &size);
    look_end(look);
    if (bytes)
        *command = (struct fs_command){.op = FS_WRITE,
                                       .ino = command->ino,
                                       .through = command->through,
                                       .offset = command->offset,
                                       .data = bytes,
                                       .data_size = size,
                                       .size = size,
                                       .flags = command->flags | FS_WRITE_COPIED};
    return bytes;
}
