#include "node/report/busiest.h"

#include <limits.h>

#include "base/clock.h"
#include "fs/fuse/tables/activity.h"
#include "node/host/host.h"

enum { FILES_MAX = 5, NAMES_MAX = 4096 }; /* the loop reads at most so many names for each path */

static void pack_path(struct buffer *b, const struct host *h, uint64_t ino)
{
    char path[PATH_MAX];
    struct store_reader *reader;
    uint32_t names = NAMES_MAX;
    if (store_look(h->store, &reader) < 0)
        return;
    if (store_path(reader, ino, &names, path, sizeof path) == 0)
        pack_key_name(b, "path", path[0] ? path : "/");
    store_look_end(reader);
}

static void pack_entries(struct buffer *b, const struct host *h, const char *key,
                         const struct activity_entry *entries, uint32_t count)
{
    size_t array = pack_begin(b, key);
    for (const struct activity_entry *e = entries; e < entries + count && e->calls > 0; e++) {
        size_t map = pack_begin(b, NULL);
        pack_key_u64(b, "thread", e->thread);
        pack_key_u64(b, "inode", e->ino);
        pack_key_u64(b, "calls", e->calls);
        pack_key_u64(b, "bytes_read", e->bytes_read);
        pack_key_u64(b, "bytes_written", e->bytes_written);
        if (e->ino)
            pack_path(b, h, e->ino);
        pack_end_map(b, map);
    }
    pack_end_array(b, array);
}

void busiest_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    const struct host *h = host;
    struct activity counts;
    uint64_t viewer = admin_get_u64(params, "viewer", 0), now_ns = clock_now_ns();
    bool takes = admin_get_bool(params, "takes", false);
    if (activity_view(viewer, now_ns, takes ? &counts : NULL) < 0) {
        admin_reply_error(r, "too many instances of paxfs top are running; end one");
        return;
    }
    if (admin_get_bool(params, "leaves", false))
        activity_leave(viewer);
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL);
    if (takes) {
        pack_key_text(&b, "mount", h->mount.frontend ? h->mount.dir : NULL);
        pack_key_u64(&b, "elapsed_ms", (now_ns - counts.since_ns) / NS_PER_MS);
        pack_entries(&b, h, "threads", counts.threads, ACTIVITY_ENTRIES);
        pack_entries(&b, h, "files", counts.files, FILES_MAX);
    }
    pack_end_map(&b, map);
    admin_reply(r, &b);
    buffer_deinit(&b);
}
