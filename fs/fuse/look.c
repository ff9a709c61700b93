#include "fs/fuse/look.h"

#include <errno.h>

#include "fs/fuse/frontend.h"

enum { SNAPSHOTS_MAX = 3 };

int look_init(struct look *l, struct store *store, struct write_buffer *layer)
{
    *l = (struct look){.layer = layer};
    int rc = store_reader_new(store, &l->store);
    if (rc == 0 && layer)
        rc = write_buffer_reader_new(layer, &l->over);
    if (rc)
        look_deinit(l);
    return rc;
}

void look_deinit(struct look *l)
{
    write_buffer_reader_free(l->over);
    store_reader_free(l->store);
    *l = (struct look){.store = NULL};
}

int look_begin(struct look *l)
{
    /* Checked first: changes that have left the buffer by now are in every later snapshot. */
    bool is_ahead = l->over && !write_buffer_is_empty(l->layer);
    int rc = -EAGAIN;
    for (int i = 0; i < SNAPSHOTS_MAX && rc == -EAGAIN; i++) {
        rc = store_read_begin(l->store);
        l->both = l->store;
        if (rc != 0 || !is_ahead)
            continue;
        rc = write_buffer_read_begin(l->over, l->store, &l->both);
        if (rc)
            store_read_end(l->store);
    }
    return rc;
}

void look_end(struct look *l)
{
    if (l->both != l->store)
        write_buffer_read_end(l->over);
    l->both = NULL;
    store_read_end(l->store);
}

int look_from(struct look *l, struct store_reader *store, struct write_buffer *layer)
{
    *l = (struct look){.store = store, .both = store, .layer = layer};
    int rc = layer ? write_buffer_reader_new(layer, &l->over) : 0;
    if (rc == 0 && layer)
        rc = write_buffer_read_begin(l->over, store, &l->both);
    if (rc)
        write_buffer_reader_free(l->over);
    return rc;
}

void look_from_end(struct look *l)
{
    if (l->both != l->store)
        write_buffer_read_end(l->over);
    write_buffer_reader_free(l->over);
}

struct fs_attr look_attr(struct look *l, uint64_t ino, const char *name, size_t name_size)
{
    struct fs_attr attr;
    if (look_begin(l) < 0)
        return (struct fs_attr){0};
    int rc = name ? store_lookup(l->both, ino, name, name_size, &attr)
                  : store_getattr(l->both, ino, &attr);
    look_end(l);
    return rc < 0 ? (struct fs_attr){0} : attr;
}

int look_read_attr(struct store *store, struct write_buffer *layer, uint64_t ino,
                   struct fs_attr *attr, uint64_t *slot)
{
    struct look look;
    int rc = look_init(&look, store, layer);
    if (rc == 0)
        rc = look_begin(&look);
    if (rc == 0) {
        rc = store_getattr(look.both, ino, attr);
        if (slot)
            *slot = store_read_slot(look.store);
        look_end(&look);
    }
    look_deinit(&look);
    return rc;
}

bool look_is_current(const struct look *l, const struct frontend_backend *backend, uint64_t ino)
{
    const struct read_set set = {.inos = {ino}};
    struct claimed by;
    if (write_buffer_read_is_unconfirmed(l->both))
        return false;
    if (backend->read_is_claimed(backend->context, l->both, &set, &by))
        return false;
    return backend->read_verdict(backend->context, l->store, &set) == PENDING_CLEAR;
}
