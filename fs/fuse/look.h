/* fs/fuse/look.h: a read view, which is the state that this host's programs see: a snapshot of the
 * store with the write buffer (fs/writebehind/write_buffer.h) over it. One thread at a time. */
#ifndef FS_LOOK_H
#define FS_LOOK_H

#include "fs/writebehind/write_buffer.h"

struct look {
    struct store_reader *store;       /* its slot is checked against pending commands */
    struct store_reader *both;        /* the combined view, while it is open */
    struct write_buffer *layer;       /* NULL: there is no write-behind */
    struct write_buffer_reader *over; /* reads the buffer */
};

/* Prepares a reusable view. 0 or -errno. */
int look_init(struct look *l, struct store *store, struct write_buffer *layer);
void look_deinit(struct look *l);
/* 0 or -errno. -EAGAIN: the store lacks changes that have left the buffer. That can last a while
 * after a crash, when the store starts at its checkpoint. */
int look_begin(struct look *l);
void look_end(struct look *l);
/* Opens @l to read the attributes of @ino, or of its entry @name. Zeros if there are none. */
struct fs_attr look_attr(struct look *l, uint64_t ino, const char *name, size_t name_size);
/* The same for the attributes of @ino, with a view of its own. Sets *@slot to that of the store,
 * unless it is NULL. Returns as look_begin(). */
int look_read_attr(struct store *store, struct write_buffer *layer, uint64_t ino,
                   struct fs_attr *attr, uint64_t *slot);

/* Opens a view on the snapshot of @store, which the caller keeps. Returns as look_begin(). */
int look_from(struct look *l, struct store_reader *store, struct write_buffer *layer);
void look_from_end(struct look *l);

struct frontend_backend;
/* True if no host can have seen a newer state of @ino, and nothing read through @l is unconfirmed.
 * The caller must have checked read_may_begin() before it opened @l. */
bool look_is_current(const struct look *l, const struct frontend_backend *backend, uint64_t ino);

#endif
