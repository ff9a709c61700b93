#include "fs/writebehind/sync_delay.h"

#include "fs/command.h"

bool sync_delay_applies(const struct command *command)
{
    struct fs_command c;
    return !command_is_noop(command) && fs_command_decode(command->bytes, command->size, &c) == 0 &&
           (c.op == FS_AHEAD || fs_command_asks_sync(&c));
}

bool sync_delay_is_ended_by(const struct command *command)
{
    struct fs_command c;
    return fs_command_decode(command->bytes, command->size, &c) == 0 && fs_command_asks_sync(&c);
}

static bool is_split_write(const struct command *command)
{
    const uint32_t size_min = WRITE_SIZE_MAX - 4 * KIB + 1; /* one byte of its first page */
    struct fs_command c;
    uint64_t time_ns;
    if (command->size < size_min || fs_command_decode(command->bytes, command->size, &c) < 0)
        return false;
    struct cursor changes = cursor_of(c.data, c.data_size);
    return fs_ahead_take(&changes, &time_ns, &c) == 0 && c.op == FS_WRITE &&
           c.data_size >= size_min && c.data_size < WRITE_SIZE_MAX;
}

void sync_delay_add(struct sync_delay *d, const struct command *command, uint64_t now_ns)
{
    if (d->votes++ == 0)
        d->since_ns = now_ns;
    bool expects_rest = d->bytes < SYNC_DELAY_BYTES && is_split_write(command);
    d->rest_ns = expects_rest ? now_ns + SYNC_DELAY_REST_NS : 0;
    d->bytes += command->size;
}

bool sync_delay_take(struct sync_delay *d, uint64_t now_ns)
{
    bool has_room = d->bytes < SYNC_DELAY_BYTES || now_ns < d->rest_ns;
    bool may_wait = d->votes > 0 && !d->is_urgent && d->votes < SYNC_DELAY_VOTES && has_room &&
                    now_ns < d->since_ns + SYNC_DELAY_NS;
    if (!may_wait)
        *d = (struct sync_delay){.votes = 0};
    return !may_wait;
}
