#include "rpc/render/tree_snapshot_summary.h"

#include <inttypes.h>

#include "base/text/units.h"
#include "fs/tree_snapshot.h"

bool tree_snapshot_summary(const msgpack_object *snapshots, char *out, size_t room)
{
    char held[UNITS_TEXT_SIZE], reserved[UNITS_TEXT_SIZE], time[UNITS_TEXT_SIZE];
    uint64_t count = admin_get_u64(snapshots, "count", 0);
    bool is_deleting = admin_get_u64(snapshots, "deleting", 0) > 0;
    units_bytes(admin_get_u64(snapshots, "held_bytes", 0), held);
    if (count == 0) {
        snprintf(out, room, "%s of deleted snapshots are being freed", held);
        return is_deleting;
    }
    snprintf(out, room, "snapshots: %" PRIu64 ", the newest from %s; %s held%s, %s reserved", count,
             units_time(admin_get_u64(snapshots, "newest_time_s", 0), time), held,
             is_deleting ? " (a deletion is in progress)" : "",
             units_bytes(admin_get_u64(snapshots, "reserved_bytes", 0), reserved));
    return true;
}

bool tree_snapshot_undo(const msgpack_object *snapshots, char *out, size_t room)
{
    char time[UNITS_TEXT_SIZE], size[UNITS_TEXT_SIZE];
    const uint64_t automatic = admin_get_u64(snapshots, "automatic_count", 0);
    const uint64_t oldest_s = admin_get_u64(snapshots, "oldest_time_s", 0);
    if (oldest_s == 0) {
        snprintf(out, room,
                 "no snapshot; an automatic one is created each hour while less than %d %% of "
                 "the space is in use",
                 TREE_SNAPSHOT_YIELD_PERCENT);
        return admin_get_array(snapshots, "automatic_rules")->size > 0;
    }
    const int length = snprintf(out, room, "reaches back to %s", units_time(oldest_s, time));
    if (automatic > 0 && (size_t)length < room)
        snprintf(out + length, room - (size_t)length,
                 "; automatic snapshots: %" PRIu64 ", whose %s count as free", automatic,
                 units_bytes(admin_get_u64(snapshots, "automatic_bytes", 0), size));
    return true;
}
