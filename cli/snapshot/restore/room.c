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
    int rc = admin_ask(state_dir, "restore_room", &params, -1, 0, response);
    buffer_deinit(&params);
    if (rc == 0 || response->code == ADMIN_UNKNOWN)
        return 0;
    asking_complain(state_dir, response);
    return -1;
}

int room_of_cluster(const char *state_dir, struct cluster_room *room)
{
    struct admin_response response;
    if (ask(state_dir, 0, 0, 0, &response) < 0)
        return -1;
    const msgpack_object *map = &response.result;
    int64_t limit = (int64_t)admin_get_u64(map, "limit_bytes", 0);
    *room =
        (struct cluster_room){.is_known = !response.error[0],
                              .is_limited = limit > 0,
                              .shares_data = admin_get_bool(map, "shares_data", false),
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
