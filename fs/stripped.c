#include "fs/stripped.h"

#include <stdlib.h>

#include "base/assert.h"
#include "fs/command.h"

/* Iterates over the changes in an FS_AHEAD, or over a single other command. */
struct changes {
    struct fs_command outer, current;
    uint64_t time_ns; /* of `current` in an FS_AHEAD */
    struct cursor rest;
    bool is_malformed;
};

static bool next_change(struct changes *c)
{
    if (c->rest.left == 0)
        return false;
    c->is_malformed = fs_ahead_take(&c->rest, &c->time_ns, &c->current) < 0;
    return !c->is_malformed;
}

static bool first_change(struct changes *c, const struct command *command)
{
    c->is_malformed =
        command_is_noop(command) || fs_command_decode(command->bytes, command->size, &c->outer) < 0;
    if (c->is_malformed)
        return false;
    bool is_list = c->outer.op == FS_AHEAD;
    c->current = c->outer;
    c->rest = cursor_of(c->outer.data, is_list ? c->outer.data_size : 0);
    return !is_list || next_change(c);
}

uint64_t stripped_bytes(const struct command *command)
{
    struct changes c;
    uint64_t bytes = 0;
    for (bool more = first_change(&c, command); more; more = next_change(&c))
        bytes += c.current.is_stripped ? c.current.data_size : 0;
    return bytes;
}

static uint32_t data_bytes(const struct command *command)
{
    struct changes c;
    uint32_t bytes = 0;
    for (bool more = first_change(&c, command); more; more = next_change(&c))
        bytes += c.current.op == FS_WRITE && !c.current.is_stripped ? c.current.data_size : 0;
    return c.is_malformed ? 0 : bytes;
}

/* Encodes the stripped @command in @out. Both @out and @list have its @size. */
static size_t encode_stripped(const struct command *command, uint8_t *out, uint8_t *list,
                              size_t size)
{
    struct changes c;
    size_t list_size = 0;
    for (bool more = first_change(&c, command); more; more = next_change(&c)) {
        c.current.is_stripped = c.current.op == FS_WRITE && c.current.data_size > 0;
        size_t change_size = fs_command_encode(&c.current, out, size);
        if (c.outer.op != FS_AHEAD)
            return change_size;
        list_size = fs_ahead_put(list, list_size, size, c.time_ns, out, change_size);
    }
    c.outer.data = list;
    c.outer.data_size = (uint32_t)list_size;
    return fs_command_encode(&c.outer, out, size);
}

static void release(struct command *copy)
{
    free(copy);
}

struct command *stripped_copy(const struct command *command)
{
    size_t size = command->size - data_bytes(command);
    /* A command without a sequence number is identified by its bytes. */
    if (size == command->size || command->sequence == 0)
        return NULL;
    struct command *copy = malloc(sizeof *copy + 2 * size);
    if (!copy)
        return NULL;
    uint8_t *bytes = (uint8_t *)(copy + 1);
    *copy = (struct command){.refs = 1,
                             .size = (uint32_t)encode_stripped(command, bytes, bytes + size, size),
                             .node = command->node,
                             .epoch = command->epoch,
                             .sequence = command->sequence,
                             .low = command->low,
                             .bytes = bytes,
                             .release = release};
    ASSERT(copy->size == size);
    return copy;
}
