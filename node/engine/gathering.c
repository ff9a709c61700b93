#include "node/engine/gathering.h"

#include "fs/touched.h"

/* A local access to a changed file waits as a read, which triggers gathering_on_read(). */
static bool could_wait(const struct gathering *g, const struct command *command, uint64_t node)
{
    struct fs_command c;
    if (command->node == node || fs_command_decode(command->bytes, command->size, &c) < 0)
        return false;
    if (c.op == FS_LOCK || c.op == FS_UNLOCK)
        return g->lock_ticks == 0;
    const struct touched touched = touched_by(&c);
    return c.op == FS_AHEAD || fs_command_asks_sync(&c) ||
           (touched.inos[0] != 0 && !touched.claimed);
}

void gathering_add(struct gathering *g, const struct command *command, uint64_t node)
{
    if (command->node == node && (fs_command_has_op(command->bytes, command->size, FS_LOCK) ||
                                  fs_command_has_op(command->bytes, command->size, FS_LOCK_STANDS)))
        g->lock_ticks = GATHERING_LOCK_TICKS;
    if (!could_wait(g, command, node)) {
        g->is_awaited = true;
    } else if (g->stream < GATHERING_STREAM) {
        g->is_awaited = true;
        g->stream++;
    }
    g->changes += fs_command_changes(command->bytes, command->size);
    g->bytes += command->size;
    g->has_news = true;
}

void gathering_on_tick(struct gathering *g)
{
    if (!g->has_news)
        g->stream = 0;
    g->has_news = false;
    g->lock_ticks -= g->lock_ticks > 0;
    g->is_awaited = true;
}

void gathering_on_read(struct gathering *g)
{
    g->stream = 0;
    g->is_awaited = true;
}

bool gathering_take(struct gathering *g)
{
    if (!g->is_awaited && g->changes < GATHERING_CHANGES_MAX && g->bytes < GATHERING_BYTES_MAX)
        return false;
    g->changes = g->bytes = 0;
    g->is_awaited = false;
    return true;
}
