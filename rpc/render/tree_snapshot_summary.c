#include "rpc/render/tree_snapshot_summary.h"

#include <inttypes.h>

#include "base/text/units.h"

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
