#include "node/engine/gathering.h"

#include "base/cursor.h"
#include "fs/touched.h"

enum wait { NO_WAIT, WAIT_FOR_TICK, WAIT_LONG };

/* The space is reclaimed only after all hosts have applied the change, and a write that needs it
 * gives them little time (node/space/pending_space.c). */
static bool may_free_space(const struct gathering *g, const struct fs_command *c)
{
    (void)g;
    const struct touched touched = touched_by(c);
    return touched.names[0].is_hidden || c->op == FS_FALLOCATE ||
           (c->op == FS_SETATTR && (c->set & FS_SET_SIZE));
}

static bool is_cached(const struct gathering *g, const struct fs_command *c)
{
    return g->host.is_cached(g->host.context, c);
}

static bool is_in_series(const struct gathering *g)
{
    return g->removals > GATHERING_REMOVALS;
}

/* The claim has invalidated the directory, and follow_series() checks the files that lose names. */
static bool is_cached_under_claim(const struct gathering *g, const struct fs_command *c)
{
    return !(is_in_series(g) && touched_by(c).names[0].size > 0) && is_cached(g, c);
}

static bool is_urgent_own(const struct gathering *g, const struct fs_command *c)
{
    return may_free_space(g, c) && !g->host.may_defer(g->host.context, c, true);
}

static bool is_urgent_remote(const struct gathering *g, const struct fs_command *c)
{
    return may_free_space(g, c) && !g->host.may_defer(g->host.context, c, false);
}

/* Returns true if @holds for @c, or for one of its write-behind changes. */
static bool any_change(const struct gathering *g, const struct fs_command *c,
                       bool (*holds)(const struct gathering *, const struct fs_command *))
{
    if (c->op != FS_AHEAD)
        return holds(g, c);
    struct cursor changes = cursor_of(c->data, c->data_size);
    struct fs_command change;
    uint64_t time_ns;
    while (fs_ahead_take(&changes, &time_ns, &change) == 0) {
        if (holds(g, &change))
            return true;
    }
    return false;
}

static bool releases_orphans(const struct fs_command *c)
{
    return c->op == FS_FORGET && c->ino_count > 0;
}

/* The batch had @slot before its newest one, which is not counted yet. */
static bool has_earlier(const struct gathering *g, uint64_t slot)
{
    return slot >= g->last - g->count;
}

static bool is_due_anyway(const struct gathering *g)
{
    return g->is_awaited || g->ends_with_tick || g->host.is_watched(g->host.context);
}

/* Sets removal_slot if @c has removals that may wait long. The store lacks the latest slots, but a
 * large or held file still has its name there if all renames among them have passed this check. */
static void follow_series(struct gathering *g, const struct fs_command *c, bool is_own,
                          uint64_t now_ns)
{
    if (now_ns >= g->series_until_ns)
        g->removals = 0;
    if (!any_change(g, c, may_free_space))
        return;
    g->series_until_ns = now_ns + GATHERING_SERIES_NS;
    if (c->op != FS_AHEAD) {
        g->removals = 0;
    } else if (g->removals < GATHERING_REMOVALS) {
        g->removals++;
    } else if (g->applied >= g->unchecked_slot && !is_due_anyway(g)) {
        if (!any_change(g, c, is_own ? is_urgent_own : is_urgent_remote)) {
            g->removals++;
            g->removal_slot = g->last;
            return;
        }
        g->removals = 0;
    }
    g->unchecked_slot = g->last;
}

/* A change that lacks space is synchronous, so any such change may need the waiting removals. */
static bool is_space_due(const struct gathering *g, const struct fs_command *c)
{
    if (c->op == FS_AHEAD)
        return g->unchecked_slot == g->last;
    return may_free_space(g, c) || (touched_by(c).inos[0] != 0 && has_earlier(g, g->removal_slot));
}

/* Applying an FS_FORGET would apply further removals, which need another one. Only two can be in
 * flight (fs/fuse/tables/inode_reports.h), so the second one must not wait. */
static bool may_release_wait(const struct gathering *g, const struct fs_command *c)
{
    return is_in_series(g) && !has_earlier(g, g->forget_slot) && !is_due_anyway(g) &&
           c->ino_count <= GATHERING_CHANGES_MAX && g->host.may_defer(g->host.context, c, true);
}

static enum wait wait_of_own(const struct gathering *g, const struct fs_command *c)
{
    if (releases_orphans(c))
        return may_release_wait(g, c) ? WAIT_LONG : NO_WAIT;
    bool is_write_behind = c->op == FS_AHEAD || (c->op == FS_FORGET && fs_command_asks_sync(c));
    bool may_wait = is_write_behind && !g->host.is_watched(g->host.context) &&
                    !is_space_due(g, c) && g->host.is_answered(g->host.context, g->last, c);
    return may_wait ? WAIT_LONG : NO_WAIT;
}

/* A local access to a changed file waits as a read, which triggers gathering_on_read(). */
static enum wait wait_of_remote(const struct gathering *g, const struct fs_command *c,
                                uint64_t now_ns)
{
    const struct touched touched = touched_by(c);
    bool may_wait = c->op == FS_LOCK || c->op == FS_UNLOCK
                        ? g->lock_ticks == 0
                        : c->op == FS_AHEAD || c->op == FS_READ || fs_command_asks_sync(c) ||
                              releases_orphans(c) || c->op == FS_CLOSE ||
                              (touched.inos[0] != 0 && !touched.claimed);
    if (!may_wait)
        return NO_WAIT;
    bool is_observed = now_ns < g->read_until_ns || g->host.is_watched(g->host.context) ||
                       any_change(g, c, c->op == FS_AHEAD ? is_cached_under_claim : is_cached) ||
                       is_space_due(g, c);
    return is_observed ? WAIT_FOR_TICK : WAIT_LONG;
}

void gathering_add(struct gathering *g, const struct pvalue *decided, uint64_t now_ns)
{
    const struct command *command = decided->command;
    struct fs_command c;
    enum wait wait = NO_WAIT;
    g->last = decided->slot;
    if (fs_command_decode(command->bytes, command->size, &c) == 0) {
        bool is_own = command->node == g->node;
        if (is_own && (c.op == FS_LOCK || c.op == FS_LOCK_STANDS))
            g->lock_ticks = GATHERING_LOCK_TICKS;
        follow_series(g, &c, is_own, now_ns);
        wait = is_own ? wait_of_own(g, &c) : wait_of_remote(g, &c, now_ns);
        if (is_own && releases_orphans(&c))
            g->forget_slot = g->last;
    }
    if (wait == WAIT_FOR_TICK && g->stream < GATHERING_STREAM) {
        wait = NO_WAIT;
        g->stream++;
    }
    g->is_awaited |= wait == NO_WAIT;
    g->ends_with_tick |= wait == WAIT_FOR_TICK;
    g->has_news = true;

    struct gathered slot = {now_ns, fs_command_changes(command->bytes, command->size),
                            command->size};
    g->slots[g->last % GATHERING_CHANGES_MAX] = slot;
    g->count++;
    g->changes += slot.changes;
    g->bytes += slot.bytes;
    if (g->bytes >= GATHERING_BYTES_MAX) /* a file may have become large */
        g->unchecked_slot = g->last;
    g->is_awaited |= g->count >= GATHERING_CHANGES_MAX || g->changes >= GATHERING_CHANGES_MAX ||
                     g->bytes >= GATHERING_BYTES_MAX;
}

void gathering_on_tick(struct gathering *g)
{
    if (!g->has_news)
        g->stream = 0;
    g->has_news = false;
    g->lock_ticks -= g->lock_ticks > 0;
    g->is_awaited |= g->ends_with_tick;
}

void gathering_on_read(struct gathering *g, bool has_lease, uint64_t now_ns)
{
    if (has_lease && g->count > 0)
        g->read_until_ns = now_ns + GATHERING_READER_NS;
    g->stream = 0;
    g->is_awaited = true;
}

void gathering_on_submit(struct gathering *g, const struct command *command)
{
    struct fs_command c;
    g->is_awaited |= fs_command_has_op(command->bytes, command->size, FS_FORGET) &&
                     fs_command_decode(command->bytes, command->size, &c) == 0 &&
                     c.ino_count == 0 && !fs_command_asks_sync(&c);
}

void gathering_on_report(struct gathering *g, uint64_t slot)
{
    if (slot > g->applied_elsewhere)
        g->applied_elsewhere = slot;
}

void gathering_end(struct gathering *g)
{
    g->is_awaited = true;
}

uint64_t gathering_take(struct gathering *g, uint64_t now_ns)
{
    uint64_t first = g->last + 1 - g->count;
    bool is_due =
        g->is_awaited || g->applied_elsewhere >= g->last ||
        now_ns >= g->slots[first % GATHERING_CHANGES_MAX].decided_ns + GATHERING_WAIT_NS ||
        now_ns >= g->slots[g->last % GATHERING_CHANGES_MAX].decided_ns + GATHERING_PAUSE_NS;
    if (is_due || g->count == 0) {
        uint64_t through = g->count ? g->last : 0;
        g->count = g->changes = g->bytes = 0;
        g->is_awaited = g->ends_with_tick = false;
        return through;
    }
    /* Passing more than the other host has applied would make that host follow in turn. */
    for (uint64_t slot = first; slot <= g->applied_elsewhere; slot++) {
        g->count--;
        g->changes -= g->slots[slot % GATHERING_CHANGES_MAX].changes;
        g->bytes -= g->slots[slot % GATHERING_CHANGES_MAX].bytes;
    }
    return first <= g->applied_elsewhere ? g->applied_elsewhere : 0;
}
