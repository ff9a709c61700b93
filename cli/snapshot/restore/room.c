#include "cli/snapshot/restore/room.h"

#include "cli/common/asking.h"

static int ask(const char *state_dir, uint64_t ino, uint64_t start, uint64_t end,
               struct admin_response *response)
{
    struct buffer params = {0};
    pack_map(&params, 3);
    pack_key_u64(&params, "inode", ino);
    pack_key_u64(&params, "start", start);
    pack_key_u64(&params, "end", end);
    int rc = asking_call(state_dir, "restore_room", &params, response);
    buffer_deinit(&params);
    return rc < 0 ? -1 : 0;
}

int room_of_cluster(const char *state_dir, struct cluster_room *room)
{
    struct admin_response response;
    if (ask(state_dir, 0, 0, 0, &response) < 0)
        return -1;
    const msgpack_object *map = &response.result;
    int64_t limit = (int64_t)admin_get_u64(map, "limit_bytes", 0);
    *room =
        (struct cluster_room){.is_limited = limit > 0,
                              .is_deleting_snapshots = admin_get_u64(map, "deleting", 0) > 0,
                              .available = limit - (int64_t)admin_get_u64(map, "used_bytes", 0),
                              .snapshot_price = (int64_t)admin_get_u64(map, "snapshot_bytes", 0),
                              .snapshot_count = admin_get_u64(map, "snapshots", 0)};
    admin_response_deinit(&response);
    return 0;
}

int room_of_file(const char *state_dir, uint64_t ino, uint64_t start, uint64_t end,
                 struct file_room *room)
{
    room->freed = 0;
    room->references = 0;
    do {
        struct admin_response response;
        if (ask(state_dir, ino, start, end, &response) < 0)
            return -1;
        room->quota = admin_get_u64(&response.result, "quota", 0);
        room->is_excluded = admin_get_bool(&response.result, "excluded", false);
        room->is_new = admin_get_bool(&response.result, "new", false);
        room->freed += (int64_t)admin_get_u64(&response.result, "freed_bytes", 0);
        room->references += admin_get_u64(&response.result, "references", 0);
        start = admin_get_u64(&response.result, "next", 0);
        admin_response_deinit(&response);
    } while (start > 0);
    return 0;
}
