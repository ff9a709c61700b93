#include "migrate/store/old_commands.h"

#include <sys/param.h>

static const uint8_t op_levels[] = {
    [FS_FOLLOW_CLOCKS] = 2,
    [FS_CLAIM] = 3,
    [FS_AHEAD] = 3,
    [FS_YIELD] = 3,
    [FS_WANT] = 3,
    [FS_END] = 3,
    [FS_WORK_AHEAD] = 3,
    [FS_RECORD_LOSS] = 4,
    [FS_ACKNOWLEDGE_LOSSES] = 4,
    [FS_QUOTA_SET] = 6,
    [FS_QUOTA_REMOVE] = 6,
    [FS_QUOTA_SCAN] = 6,
    [FS_SNAPSHOT] = 6,
    [FS_SNAPSHOT_DELETE] = 6,
    [FS_SNAPSHOT_KEEP] = 6,
    [FS_SNAPSHOT_SCHEDULE] = 6,
    [FS_SNAPSHOT_ACCESS] = 6,
    [FS_SNAPSHOT_COPY] = 6,
    [FS_FENCE] = 7,
    [FS_UNFENCE] = 7,
    [FS_FENCE_END] = 7,
    [FS_MOUNTED] = 7,
    [FS_SET_LOCK_TIMEOUT] = 7,
    [FS_QUOTA_OWNER] = 8,
    [FS_SNAPSHOT_BACKED_UP] = 8,
    [FS_SNAPSHOT_PIN] = 12,
    [FS_SNAPSHOT_EXPIRE] = 12,
    [FS_JOB] = 12,
    [FS_SET_STALE_ACCESS] = 12,
    [FS_QUOTA_BAR] = 13,
    [FS_QUOTA_UNBAR] = 13,
    [FS_REINVITE] = 15,
    [FS_UNINVITE] = 15,
    [FS_CLOSE] = 15,
    [FS_SKIP] = 16,
};

static uint32_t level_of_fields(const struct fs_command *c)
{
    bool names_slot = (c->op == FS_SNAPSHOT_DELETE || c->op == FS_SNAPSHOT_EXPIRE) && c->slot;
    bool needs_owner =
        (c->set & FS_SET_AS_OWNER) || (c->op == FS_SET_ACL && (c->flags & FS_ACL_AS_OWNER));
    if (c->late.generation)
        return 16;
    if (names_slot || (c->set & FS_SET_UNOPENED))
        return 15;
    if (c->op == FS_LOCK && c->name_size)
        return 11;
    if (c->has_service || c->lock.flags >= FS_LOCK_NO_FENCE)
        return 7;
    if (fs_command_asks_sync(c))
        return 5;
    return needs_owner || (c->lock.flags & FS_LOCK_PROBE) || c->group_count ? 4 : 0;
}

uint32_t old_command_level(const struct fs_command *c)
{
    uint32_t of_op = c->op < ARRAY_COUNT(op_levels) ? op_levels[c->op] : 0;
    uint32_t of_fields = level_of_fields(c);
    return MAX(of_op, of_fields);
}
