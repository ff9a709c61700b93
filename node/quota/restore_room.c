#include "node/quota/restore_room.h"

#include <errno.h>
#include <sys/param.h>

#include "base/text/advice.h"
#include "fs/store/read/quota_query.h"
#include "fs/store/read/room_query.h"
#include "node/host/host.h"
#include "node/space/pending_space.h"

static int pack_cluster(struct buffer *b, const struct pending_space *v,
                        struct store_reader *reader)
{
    const struct host *h = v->host;
    struct store_room room;
    struct store_usage usage;
    int rc = store_room(reader, &room);
    if (rc == 0)
        rc = store_usage(reader, &usage);
    if (rc)
        return rc;
    pack_key_u64(b, "limit_bytes", room.limit);
    pack_key_u64(b, "used_bytes", room.used);
    pack_key_u64(b, "snapshot_bytes", room.snapshot_price);
    pack_key_u64(b, "snapshots", room.snapshot_count);
    pack_key_u64(b, "deleting", room.deleting_count);
    pack_key_bool(b, "held", pending_space_is_held(h, reader));
    if (usage.capacity && volume_purge_works(&v->purge, h))
        pack_key_u64(b, "free_before_purge_bytes", usage.capacity - MIN(usage.capacity, room.used));
    pack_key_bool(b, "shares_data", true); /* only the last release's command reads it */
    return 0;
}

static int pack_file(struct buffer *b, const struct host *h, struct store_reader *reader,
                     const msgpack_object *params)
{
    struct store_file_room room;
    uint64_t ino = admin_get_u64(params, "inode", 0);
    bool is_excluded;
    int rc = store_file_room(reader, ino, admin_get_u64(params, "start", 0),
                             admin_get_u64(params, "end", 0), &room);
    if (rc == 0)
        rc = store_quota_excludes(reader, ino, h->config.node_id, &is_excluded);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    pack_key_u64(b, "quota", room.quota);
    pack_key_bool(b, "excluded", is_excluded);
    pack_key_bool(b, "new", room.is_new);
    pack_key_u64(b, "freed_bytes", room.freed);
    pack_key_u64(b, "freed_shared_bytes", room.freed_shared);
    pack_key_u64(b, "references", room.references);
    pack_key_u64(b, "next", room.next);
    return 0;
}

void restore_room_on_request(void *pending_space, struct admin_request *r,
                             const msgpack_object *params)
{
    const struct pending_space *v = pending_space;
    const struct host *h = v->host;
    struct store_reader *reader;
    struct buffer b = {0};
    int rc = h->driver && h->stop_phase == STOP_NOT ? store_look(h->store, &reader) : -EAGAIN;
    if (rc == 0) {
        size_t map = pack_begin(&b, NULL);
        rc = admin_get_u64(params, "inode", 0) ? pack_file(&b, h, reader, params)
                                               : pack_cluster(&b, v, reader);
        pack_end_map(&b, map);
        store_look_end(reader);
    }
    if (rc)
        admin_reply_error(
            r, FORMATTED(
                   "snapshot restore: cannot read this host's store; see %s, or use another host",
                   COMMAND("status")));
    else
        admin_reply(r, &b);
    buffer_deinit(&b);
}
