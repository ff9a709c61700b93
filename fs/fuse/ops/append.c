#include "fs/fuse/ops/append.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/assert.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/system/caller.h"

void append_on_installed(struct frontend *f)
{
    struct store_reader *reader;
    struct store_usage usage = {.next_ino = UINT64_MAX};
    if (store_look(f->config.store, &reader) == 0) {
        (void)store_usage(reader, &usage);
        store_look_end(reader);
    }
    doubted_sizes_set_limit(&f->doubted_sizes, usage.next_ino);
}

static int read_attr(const struct frontend *f, uint64_t ino, struct fs_attr *attr)
{
    struct store_reader *reader;
    struct look view;
    bool is_empty = write_buffer_is_empty(f->config.layer); /* first, as in look_begin() */
    int rc = store_look(f->config.store, &reader);
    if (rc < 0)
        return rc;
    rc = look_from(&view, reader, is_empty ? NULL : f->config.layer);
    if (rc == 0) {
        rc = store_getattr(view.both, ino, attr);
        look_from_end(&view);
    }
    store_look_end(reader);
    return rc;
}

/* The doubt is recorded before the commit, so it is read after the store. */
static bool may_be_at_cached_size(const struct call *c)
{
    struct fs_attr attr;
    return read_attr(c->frontend, c->u.change.ino, &attr) != 0 || attr.size == c->u.change.offset ||
           doubted_sizes_has(&c->frontend->doubted_sizes, c->u.change.ino);
}

/* A call is cancelled before an early reply, so a wrong result after that reply has no effect. */
static void examine(struct request *r)
{
    const struct call *c = container_of(r, struct call, request);
    if (!may_be_at_cached_size(c) || !caller_appends(c->caller, &c->is_claimable))
        return;
    struct fs_command write;
    uint8_t *bytes = r->bytes;
    int rc = fs_command_decode(bytes, r->size, &write);
    ASSERT(rc == 0);
    write.flags |= FS_WRITE_APPEND;
    rc = request_encode(r, &write);
    ASSERT(rc == 0); /* the write would overwrite data otherwise */
    free(bytes);
}

void append_prepare(struct call *c, struct fs_command *write)
{
    struct frontend *f = c->frontend;
    if (c->u.change.open_flags & O_APPEND) {
        write->flags |= caller_writes_in_place(c->caller) ? 0 : FS_WRITE_APPEND;
        return;
    }
    if (frontend_is_inherited(f, write->ino))
        doubted_sizes_add(&f->doubted_sizes, write->ino);
    /* An examined write can use write-behind despite the doubt. */
    if (doubted_sizes_has(&f->doubted_sizes, write->ino))
        write->flags |= caller_appends(c->caller, NULL) ? FS_WRITE_APPEND : 0;
    else
        c->request.append = (struct request_append){examine, &f->doubted_sizes};
}
