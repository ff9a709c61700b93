#include "node/locks/locks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/fuse/look.h"
#include "fs/store/read/lock_query.h"
#include "node/host/operator.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"
#include "base/text/advice.h"

struct listing {
    const struct host *host;
    locks_filter *filter; /* may be NULL */
    void *context;
    struct store_reader *reader;
    struct buffer entries;
    uint32_t count;  /* LOCKS_MAX at most: one answer has room for all */
    uint32_t room;   /* for the locks that do not count toward that limit */
    uint64_t now_ns; /* wall clock, as in the time of a lock */
};

static const char *kind_of(const struct lock *l)
{
    if (l->as.flags & FS_LOCK_FLOCK)
        return "flock";
    return l->as.flags & FS_LOCK_OPEN_FILE ? "ofd" : "fcntl";
}

static const char *state_of(const struct lock *l, bool is_held)
{
    if (l->as.flags & FS_LOCK_REVOKED)
        return "revoked";
    if (l->as.flags & FS_LOCK_SILENT)
        return "silent";
    if (l->as.flags & FS_LOCK_BROKEN)
        return "broken";
    return is_held ? "held" : "waiting";
}

static void list_one(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct listing *list = context;
    struct buffer *b = &list->entries;
    if (list->filter && !list->filter(list->context, list->reader, ino))
        return;
    list->count++;
    pack_map(b, 13);
    pack_key_u64(b, "inode", ino);
    pack_key_text(b, "state", state_of(l, is_held));
    pack_key_text(b, "kind", kind_of(l));
    pack_key_bool(b, "exclusive", l->as.flags & FS_LOCK_EXCLUSIVE);
    pack_key_bool(b, "one_host", l->as.flags & FS_LOCK_ONE_HOST);
    pack_key_u64(b, "start", l->as.start);
    pack_text(b, "end"); /* the last byte; nil: the end of the file, wherever it is */
    if (l->as.end == LOCK_END_MAX)
        pack_nil(b);
    else
        pack_u64(b, l->as.end);
    pack_key_text(b, "host", roster_name(list->host, l->node));
    pack_key_hex(b, "node_id", l->node);
    pack_key_u64(b, "pid", l->as.pid);
    pack_key_u64(b, "since_s",
                 list->now_ns > l->time_ns ? (list->now_ns - l->time_ns) / NS_PER_S : 0);
    pack_key_u64(b, "slot", l->slot);
    pack_key_text(b, "unit", l->unit[0] ? l->unit : NULL);
}

static void take_room(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    (void)ino, (void)is_held;
    struct listing *list = context;
    list->room -= list->room > 0 && !(l->as.flags & FS_LOCK_UNCOUNTED);
}

static void list_stored(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct listing *list = context;
    bool is_uncounted = l->as.flags & FS_LOCK_UNCOUNTED;
    uint32_t before = list->count;
    if (list->count < LOCKS_MAX && (!is_uncounted || list->room > 0))
        list_one(context, ino, l, is_held);
    list->room -= is_uncounted && list->count > before;
}

static void list_local(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    const struct listing *list = context;
    if (list->count < LOCKS_MAX)
        list_one(context, ino, l, is_held);
}

static void list_dependents(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    const struct listing *list = context;
    if (is_held)
        frontend_list_local_locks(list->host->mount.frontend, ino, l, list_local, context);
}

static int read_locks(struct listing *list)
{
    struct store_reader *stored;
    struct look look;
    int rc = store_look(list->host->store, &stored);
    if (rc < 0)
        return rc;
    /* A program can hold a lock that is still in the write buffer. After a crash, the store must
     * catch up before that buffer can be read. */
    bool has_buffer = look_from(&look, stored, writebehind_buffer(list->host->writebehind)) == 0;
    struct store_reader *reader = has_buffer ? look.both : stored;
    list->reader = reader;
    list->room = LOCKS_MAX;
    rc = store_locks(reader, take_room, list);
    if (rc == 0)
        rc = store_locks(reader, list_stored, list);
    if (rc == 0 && list->host->mount.frontend) {
        rc = store_locks(reader, list_dependents, list);
        frontend_list_local_waits(list->host->mount.frontend, list_local, list);
    }
    if (has_buffer)
        look_from_end(&look);
    store_look_end(stored);
    return rc;
}

int locks_pack(const struct host *h, struct buffer *b)
{
    return locks_pack_some(h, NULL, NULL, b);
}

int locks_pack_some(const struct host *h, locks_filter *filter, void *context, struct buffer *b)
{
    struct listing list = {h, filter, context, .now_ns = clock_wall_ns()};
    int rc = read_locks(&list);
    if (rc == 0) {
        pack_map(b, 1);
        pack_text(b, "locks");
        pack_array(b, list.count);
        if (list.entries.size)
            buffer_append(b, list.entries.bytes, list.entries.size);
    }
    buffer_deinit(&list.entries);
    return rc;
}

void locks_on_request(void *host, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct buffer b = {0};
    int rc = locks_pack(host, &b);
    if (rc < 0) {
        char error[ADMIN_ERROR_SIZE];
        snprintf(error, sizeof error, "locks: cannot read the lock table: %s; see %s",
                 strerror(-rc), COMMAND("status"));
        admin_reply_error(r, error);
    } else {
        admin_reply(r, &b);
    }
    buffer_deinit(&b);
}

struct breaking {
    struct host *host;
    struct admin_request *request;
    uint64_t ino;
};

static bool lacks_inode(const struct host *h, uint64_t ino)
{
    struct store_reader *reader;
    struct fs_attr attr;
    if (store_look(h->store, &reader) < 0)
        return false;
    int rc = store_getattr(reader, ino, &attr);
    store_look_end(reader);
    return rc == -ESTALE;
}

static void on_broken(void *context, int error, const struct fs_outcome *outcome)
{
    const struct breaking breaking = *(struct breaking *)context;
    struct admin_request *r = breaking.request;
    struct buffer b = {0};
    free(context);
    if (error || outcome->error) {
        operator_reply_error(r, error ? error : -outcome->error);
        return;
    }
    if (outcome->offset == 0 && lacks_inode(breaking.host, breaking.ino)) {
        admin_reply_error(r, FORMATTED("locks: no file outside .paxfs has the inode number %" PRIu64
                                       "; for the locked files, see %s",
                                       breaking.ino, COMMAND("locks")));
        return;
    }
    pack_map(&b, 1);
    pack_key_u64(&b, "broken", outcome->offset);
    admin_reply(r, &b);
    buffer_deinit(&b);
}

void locks_on_break(void *host, struct admin_request *r, const msgpack_object *params)
{
    struct fs_command c = {.op = FS_LOCK_BREAK, .ino = admin_get_u64(params, "inode", 0)};
    if (c.ino == 0) {
        admin_reply_error(r, "locks: no file was specified");
        return;
    }
    struct breaking *breaking = malloc(sizeof *breaking);
    ASSERT(breaking);
    *breaking = (struct breaking){host, r, c.ino};
    operator_submit(host, r, &c, on_broken, breaking);
}
