#include "fs/fuse/sqlite/instance.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/fuse/file_data.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/store/read/lock_query.h"

struct writer_locks {
    uint64_t node;
    struct locked_key writer;
    bool has_open_lock, has_lost_main_lock;
};

static void add_lock(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct writer_locks *w = context;
    if (!is_held || l->node != w->node || l->as.owner != w->writer.owner)
        return;
    if (l->as.flags & FS_LOCK_BROKEN)
        w->has_lost_main_lock |= sqlite_is_main_lock(&l->as);
    else
        w->has_open_lock |= ino == w->writer.ino && (l->as.flags & FS_LOCK_ONE_HOST);
}

/* The broken lock may be on another database of the process. True if that cannot be decided. */
static bool has_lost_main_file(struct store_reader *reader, struct writer_locks w)
{
    char name[FILE_NAME_MAX + 2]; /* of FILE-shm, after a slash */
    uint64_t dir;
    struct fs_attr file;
    if (store_name(reader, w.writer.ino, &dir, name) < 0)
        return true;
    size_t size = sqlite_main_name_size(name + 1);
    w.has_lost_main_lock = false;
    return size == 0 || store_lookup(reader, dir, name + 1, size, &file) < 0 ||
           store_file_locks(reader, file.ino, add_lock, &w) < 0 || w.has_lost_main_lock;
}

bool sqlite_instance_has_database(const struct frontend *f, struct store_reader *reader,
                                  struct locked_key writer)
{
    struct writer_locks w = {.node = f->config.node_id, .writer = writer};
    return store_locks(reader, add_lock, &w) == 0 && w.has_open_lock &&
           !(w.has_lost_main_lock && has_lost_main_file(reader, w));
}

/* The kernel has the latest index, unless it has written that page back and dropped it. An index
 * that cannot be read counts as having the commit. After a loss, the locks may be a successor's. */
static bool must_break(const struct sqlite_refusal *r, const void *cached, size_t size)
{
    struct look *look = &worker_self()->look;
    struct writer_locks w = {.node = r->frontend->config.node_id, .writer = r->writer};
    uint8_t index[SQLITE_INDEX_HEADERS_SIZE] = {};
    if (look_begin(look) < 0)
        return true;
    int64_t rc = 0;
    if (size == sizeof index)
        memcpy(index, cached, size);
    else
        rc = file_data_copy(look->both, r->writer.ino, 0, sizeof index, index);
    bool is_lost =
        store_file_locks(look->both, r->writer.ino, add_lock, &w) == 0 && !w.has_open_lock;
    look_end(look);
    return !is_lost && (rc < 0 || sqlite_committed_end(index) > r->offset);
}

static void on_broken(struct request *request, int, const struct fs_outcome *)
{
    struct sqlite_refusal *r = container_of(request, struct sqlite_refusal, request);
    struct frontend *f = r->frontend;
    free(request->bytes);
    r->done(f, r);
    frontend_unref(f);
}

static void on_index(struct kernel_retrieval *retrieval, const void *bytes, size_t size)
{
    struct sqlite_refusal *r = container_of(retrieval, struct sqlite_refusal, retrieval);
    struct frontend *f = r->frontend;
    if (!must_break(r, bytes, size)) {
        r->done(f, r);
        return;
    }
    const struct fs_command command = {
        .op = FS_LOCK_BREAK, .ino = r->writer.ino, .node = f->config.node_id};
    r->request = (struct request){.complete = on_broken, .patient = true, .skips_room_wait = true};
    int rc = request_encode(&r->request, &command);
    ASSERT(rc == 0); /* the next daemon then repeats the check */
    frontend_ref(f);
    f->config.backend.submit(f->config.backend.context, &r->request);
}

void sqlite_instance_check_refusal(struct frontend *f, struct sqlite_refusal *r)
{
    r->frontend = f;
    r->retrieval.done = on_index;
    uint64_t node = inode_refs_node(f->config.inodes, r->writer.ino);
    int rc = kernel_retrieve(&f->inodes, node, SQLITE_INDEX_HEADERS_SIZE, &r->retrieval);
    ASSERT(rc != -ENOMEM);
    if (rc < 0) /* no process has the index any longer, or the mount has ended */
        r->done(f, r);
}
