#include "node/quota/quota_service.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/text/advice.h"
#include "fs/store/read/quota_query.h"
#include "node/host/operator.h"
#include "node/host/roster.h"
#include "node/quota/owner_service.h"

/* Finding a path searches each directory above it, and delays the loop. */
enum { PATH_ENTRIES_MAX = 200000, REPLY_ENTRIES_MAX = 20000 };

/* ---- the scan ---- */

static void on_scanned(void *service, int error, const struct fs_outcome *outcome)
{
    struct quota_service *s = service;
    s->is_scanning = false;
    if (error == 0 && outcome->error == 0)
        quota_service_tick(s);
}

void quota_service_tick(void *service)
{
    struct quota_service *s = service;
    struct host *h = s->host;
    struct store_reader *reader;
    uint64_t scanning = 0;
    if (s->is_scanning || !h->driver || h->stop_phase != STOP_NOT || !host_is_serving(h) ||
        store_look(h->store, &reader) < 0)
        return;
    s->is_scanning = store_quota_scanning(reader, &scanning) == 0 && scanning;
    store_look_end(reader);
    if (s->is_scanning)
        host_submit(h, &(struct fs_command){.op = FS_QUOTA_SCAN}, on_scanned, s);
}

/* ---- changes ---- */

static const char *explain(int error, char out[ADVICE_SIZE])
{
    static_assert(QUOTAS_MAX == 1024, "is in a message");
    switch (error) {
    case ENOENT:
        return advice_format(out, "quota: the directory has no quota of its own; see %s",
                             COMMAND("quota list"));
    case EPERM:
        return "quota: the quota is exclusive, and its removal would let every host write; run "
               "paxfs quota share first";
    case ENOTDIR:
        return "quota: only a directory can have a quota";
    case ESTALE:
        return "quota: the directory has been removed, or is in .paxfs; check the path";
    case EOVERFLOW:
        return "quota: the cluster has the maximum of 1024 quotas; remove one first";
    default:
        return advice_format(out, "quota: the change failed: %s; see %s", strerror(error),
                             COMMAND("status"));
    }
}

static void on_changed(void *request, int error, const struct fs_outcome *outcome)
{
    if (error) {
        operator_reply_error(request, error);
        return;
    }
    if (outcome->error && outcome->error != EBUSY) {
        int cause = outcome->error;
        admin_reply_failure(request, cause == EOVERFLOW ? ADMIN_LIMIT : ADMIN_REFUSED,
                            explain(cause, (char[ADVICE_SIZE]){0}));
        return;
    }
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL);
    pack_key_bool(&b, "busy", outcome->error == EBUSY);
    operator_pack_changed(&b, outcome->verdict);
    pack_end_map(&b, map);
    admin_reply(request, &b);
    buffer_deinit(&b);
}

static void submit(struct quota_service *s, struct admin_request *r, const struct fs_command *c)
{
    if (c->ino == 0)
        admin_reply_error(r, "quota: no directory was specified");
    else
        operator_submit(s->host, r, c, on_changed, r);
}

void quota_service_on_set(void *service, struct admin_request *r, const msgpack_object *params)
{
    const struct fs_command c = {.op = FS_QUOTA_SET,
                                 .ino = admin_get_u64(params, "inode", 0),
                                 .flags = (admin_get(params, "bytes") ? FS_QUOTA_BYTES : 0U) |
                                          (admin_get(params, "inodes") ? FS_QUOTA_INODES : 0U),
                                 .size = admin_get_u64(params, "bytes", 0),
                                 .offset = admin_get_u64(params, "inodes", 0)};
    submit(service, r, &c);
}

void quota_service_on_remove(void *service, struct admin_request *r, const msgpack_object *params)
{
    const struct fs_command c = {.op = FS_QUOTA_REMOVE, .ino = admin_get_u64(params, "inode", 0)};
    submit(service, r, &c);
}

/* ---- the list ---- */

static void pack_limit(struct buffer *b, const char *key, uint64_t limit)
{
    if (limit)
        pack_key_u64(b, key, limit);
    else
        pack_key_text(b, key, NULL);
}

/* Returns the number of directory entries that were searched for the path. */
static uint32_t pack_quota(struct buffer *b, const struct host *h, struct store_reader *reader,
                           const struct quota *q, bool is_counting, bool finds_path)
{
    char path[PATH_MAX];
    uint32_t entries = PATH_ENTRIES_MAX;
    size_t map = pack_begin(b, NULL);
    if (finds_path && store_path(reader, q->root, &entries, path, sizeof path) == 0)
        pack_key_name(b, "path", path[0] ? path : "/");
    else
        pack_key_text(b, "path", NULL);
    pack_key_u64(b, "inode", q->root);
    pack_key_u64(b, "used_bytes", quota_usage(q, QUOTA_BYTES));
    pack_limit(b, "limit_bytes", q->limit[QUOTA_BYTES]);
    pack_key_u64(b, "used_inodes", quota_usage(q, QUOTA_INODES));
    pack_limit(b, "limit_inodes", q->limit[QUOTA_INODES]);
    pack_key_bool(b, "counting", is_counting);
    owner_service_pack(b, h, &q->owner);
    size_t barred = pack_begin(b, "barred");
    EACH_SEAT (h, seat)
        if (quota_is_barred(q, h->membership.members[seat].node))
            pack_name(b, h->membership.members[seat].name);
    pack_end_array(b, barred);
    pack_end_map(b, map);
    return PATH_ENTRIES_MAX - entries;
}

/* Sets *@after to the last ID in the list, or to 0 if no quota follows. */
static int pack_page(struct buffer *b, const struct host *h, struct store_reader *reader,
                     uint64_t *after)
{
    struct quota q = {.id = *after};
    uint64_t scanning;
    int rc = store_quota_scanning(reader, &scanning);
    for (uint32_t entries = 0; rc == 0 && entries < REPLY_ENTRIES_MAX;) {
        rc = store_quota_next(reader, q.id, &q);
        if (rc == 0)
            entries += pack_quota(b, h, reader, &q, q.id == scanning, true);
    }
    *after = rc ? 0 : q.id;
    return rc == -ENOENT ? 0 : rc;
}

static int pack_one(struct buffer *b, const struct host *h, struct store_reader *reader,
                    uint64_t ino, bool finds_path)
{
    struct quota q;
    int rc = store_quota(reader, ino, &q);
    if (rc && rc != -EAGAIN)
        return rc == -ENODATA || rc == -ESTALE ? 0 : rc;
    (void)pack_quota(b, h, reader, &q, rc == -EAGAIN, finds_path);
    return 0;
}

void quota_service_on_list(void *service, struct admin_request *r, const msgpack_object *params)
{
    const struct quota_service *s = service;
    uint64_t ino = admin_get_u64(params, "inode", 0), after = admin_get_u64(params, "after", 0);
    struct store_reader *reader;
    struct buffer b = {0};
    int rc = store_look(s->host->store, &reader);
    if (rc == 0) {
        size_t map = pack_begin(&b, NULL), list = pack_begin(&b, "quotas");
        rc = ino ? pack_one(&b, s->host, reader, ino, admin_get_bool(params, "path", true))
                 : pack_page(&b, s->host, reader, &after);
        pack_end_array(&b, list);
        pack_key_u64(&b, "next", after);
        if (rc == 0) {
            uint64_t epoch = 0; /* of this host's session */
            rc = store_session_epoch(reader, s->host->config.node_id, &epoch);
            pack_key_u64(&b, "epoch", epoch);
        }
        pack_end_map(&b, map);
        store_look_end(reader);
    }
    if (rc)
        admin_reply_error(
            r, FORMATTED("quota: cannot read this host's store; see %s, or use another host",
                         COMMAND("status")));
    else
        admin_reply(r, &b);
    buffer_deinit(&b);
}
