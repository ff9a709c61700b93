/* fs/fuse/ops/mixed_copy.c: keeps a copy from losing data that still has good copies.
 *
 * A copy that is not aligned builds a chunk from up to three others. If each host has lost a
 * different one of them, every host stores a stub, which no repair can fill. So the host that
 * submits such a copy must have all of them. */
#include "fs/fuse/frontend_ops.h"

#include <errno.h>

#include "fs/store/read/tree_snapshot_query.h"

/* Reads the whole chunk: a smaller read can succeed although other bytes of it are lost. */
static bool is_lost(struct store_reader *reader, uint64_t ino, uint64_t offset)
{
    struct iovec pieces[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    uint64_t start = offset - (offset % CHUNK_SIZE);
    int64_t rc = store_read(reader, ino, start, CHUNK_SIZE, pieces, &count, nullptr);
    return rc == -EBADMSG || rc == -EIO;
}

/* Byte @at of the copy is in a chunk of the target that keeps some of its own bytes. */
static bool is_edge_lost(struct store_reader *source, struct store_reader *target,
                         const struct fs_command *c, uint64_t at)
{
    return is_lost(target, c->ino, c->offset + at) ||
           is_lost(source, c->from_ino, c->from_offset + at);
}

static bool has_lost_input(struct store_reader *source, struct store_reader *target,
                           const struct fs_command *c)
{
    struct fs_attr from;
    struct fs_attr to;
    if (store_getattr(source, c->from_ino, &from) || store_getattr(target, c->ino, &to) ||
        c->from_offset >= from.size || c->size == 0)
        return false;
    uint64_t size = from.size - c->from_offset < c->size ? from.size - c->from_offset : c->size;
    size = size < COPY_SIZE_MAX ? size : COPY_SIZE_MAX;
    uint64_t end = c->offset + size;
    if ((c->offset % CHUNK_SIZE != 0 && is_edge_lost(source, target, c, 0)) ||
        (end % CHUNK_SIZE != 0 && end < to.size && is_edge_lost(source, target, c, size - 1)))
        return true;
    if (c->from_offset % CHUNK_SIZE == c->offset % CHUNK_SIZE)
        return false;
    for (uint64_t at = c->from_offset - (c->from_offset % CHUNK_SIZE); at < c->from_offset + size;
         at += CHUNK_SIZE)
        if (is_lost(source, c->from_ino, at))
            return true;
    return false;
}

bool mixed_copy_has_lost_input(const struct fs_command *command)
{
    struct look *look = &worker_self()->look;
    struct tree_snapshot snapshot;
    struct tree_snapshot_view view;
    if (look_begin(look) < 0)
        return false;
    struct store_reader *source = look->both;
    if (command->op != FS_COPY)
        source = store_snapshot_by_slot(look->store, command->slot, &snapshot) == 0
                     ? store_snapshot_view(look->store, &snapshot, &view)
                     : nullptr;
    bool has = source && has_lost_input(source, look->both, command);
    look_end(look);
    return has;
}
