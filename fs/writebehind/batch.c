#include "fs/writebehind/batch.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

static bool has_same_author(const struct fs_command *a, const struct fs_command *b)
{
    return a->uid == b->uid && a->gid == b->gid && a->through == b->through &&
           a->has_service == b->has_service && a->service == b->service &&
           a->group_count == b->group_count &&
           (a->group_count == 0 ||
            memcmp(a->groups, b->groups, a->group_count * sizeof(uint32_t)) == 0);
}

/* The writeback of a mapping does not store all of its data. */
static bool continues(const struct fs_command *earlier, const struct fs_command *write)
{
    return earlier->op == FS_WRITE && write->op == FS_WRITE && write->flags == earlier->flags &&
           !(write->flags & (FS_WRITE_MAPPED | FS_WRITE_MASKED)) &&
           write->offset == earlier->offset + earlier->data_size && has_same_author(earlier, write);
}

static struct batched *find_last(struct batch *b, uint64_t ino)
{
    for (uint32_t i = b->count; i > 0; i--)
        if (b->changes[i - 1].change.ino == ino)
            return &b->changes[i - 1];
    return nullptr;
}

bool batch_add(struct batch *b, const void *bytes, size_t size)
{
    struct batched next = {};
    struct cursor data = cursor_of(bytes, size);
    if (b->count == BATCH_CHANGES_MAX || b->size + size > BATCH_SIZE_MAX ||
        fs_ahead_take(&data, &next.time_ns, &next.change) < 0 ||
        !fs_command_can_be_late(&next.change))
        return false;
    struct batched *previous = find_last(b, next.change.ino);
    if (previous && continues(&previous->change, &next.change)) {
        previous->is_taken = true;
        next.joined = previous;
    }
    b->changes[b->count++] = next;
    b->size += size;
    return true;
}

/* Returns the write of @last with the data that it takes, which is collected before @end. */
static struct fs_command join(const struct batched *last, uint8_t *end)
{
    struct fs_command write = last->change;
    uint8_t *start = end;
    for (const struct batched *part = last; part; part = part->joined) {
        start -= part->change.data_size;
        memcpy(start, part->change.data, part->change.data_size);
        write.offset = part->change.offset;
    }
    write.data = start;
    write.data_size = (uint32_t)(end - start);
    return write;
}

void *batch_encode(const struct batch *b)
{
    uint8_t *list = malloc(2 * b->size); /* the second half is for join() */
    size_t size = 0;
    if (!list)
        return nullptr;
    for (const struct batched *c = b->changes; c < b->changes + b->count; c++) {
        struct fs_command change = c->change;
        if (c->is_taken)
            change.data_size = 0;
        else if (c->joined)
            change = join(c, list + 2 * b->size);
        size += fs_ahead_encode(list + size, b->size - size, c->time_ns, &change);
    }
    ASSERT(size == b->size);
    return list;
}
