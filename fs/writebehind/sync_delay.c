#include "fs/writebehind/sync_delay.h"

#include <sys/param.h>

#include "fs/command.h"
#include "fs/stripped.h"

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

void sync_delay_add(struct sync_delay *d, const struct command *command, uint64_t now_ns)
{
    if (d->votes == 0)
        d->since_ns = now_ns;
    d->votes += MAX(fs_command_changes(command->bytes, command->size), 1);
    /* Decisions wait for a light member's lease, so its batches must end with the others'. */
    d->bytes += command->size + stripped_bytes(command);
}

bool sync_delay_take(struct sync_delay *d, uint64_t now_ns)
{
    bool may_wait = d->votes > 0 && !d->is_urgent && d->votes < SYNC_DELAY_VOTES &&
                    d->bytes < SYNC_DELAY_BYTES && now_ns < d->since_ns + SYNC_DELAY_NS;
    if (!may_wait)
        *d = (struct sync_delay){.votes = 0};
    return !may_wait;
}
