/* Fails the calls that depend on a refused late change (fs/writebehind/refusals.h). */
#include "node/writebehind/writebehind_internal.h"

#include <errno.h>
#include <stdio.h>

#include "fs/store/dirent.h"
#include "fs/store/reader.h"

static bool has_name(struct store *store, uint64_t ino)
{
    struct store_reader *reader;
    struct fs_attr attr;
    if (store_look(store, &reader) < 0)
        return true;
    int rc = store_getattr(reader, ino, &attr);
    store_look_end(reader);
    return rc == 0 ? attr.nlink > 0 : rc != -ESTALE;
}

void writebehind_acknowledge_deleted(struct writebehind *w, uint64_t ino)
{
    if (!has_name(w->edges.store, ino))
        (void)refusals_acknowledge(w->refusals, ino, UINT64_MAX);
}

/* Returns 0 if the name does not exist. A queued change may have given it to another file. */
static uint64_t find_inode(struct writebehind *w, const struct dirent_name *name)
{
    struct store *on;
    struct store_reader *reader;
    struct dirent entry;
    int rc = -ENOENT;
    if (!write_buffer_is_empty(w->buffer) && write_buffer_begin(w->buffer, &on) == 0) {
        rc = dirent_get(on, on->txn, name, &entry);
        write_buffer_abort(w->buffer);
    } else if (store_look(w->edges.store, &reader) == 0) {
        rc = dirent_get(reader->s, reader->txn, name, &entry);
        store_look_end(reader);
    }
    return rc == 0 ? entry.ino : 0;
}

static int error_of_name(struct writebehind *w, uint64_t parent, const char *name, size_t size)
{
    uint64_t ino = find_inode(w, &(struct dirent_name){parent, name, size});
    return ino ? refusals_file_error(w->refusals, ino) : 0;
}

/* A program that ignores the result of close() must not publish an incomplete file. */
static int publishing_error(struct writebehind *w, const struct request *r)
{
    struct fs_command c;
    if (fs_command_decode(r->bytes, r->size, &c) < 0)
        return 0;
    if (c.op != FS_RENAME)
        return c.op == FS_LINK ? refusals_file_error(w->refusals, c.ino) : 0;
    int error = error_of_name(w, c.parent, c.name, c.name_size);
    if (error == 0 && (c.flags & RENAME_EXCHANGE))
        error = error_of_name(w, c.new_parent, c.new_name, c.new_name_size);
    return error;
}

bool writebehind_fails(struct writebehind *w, struct request *r)
{
    struct refusals *table = w->refusals;
    if (!refusals_exist(table))
        return false;
    int error = refusals_descriptor_error(table, r->early.ino, r->early.handle);
    if (error == 0)
        error = r->bytes ? publishing_error(w, r)
                         : refusals_fsync_error(table, r->synced_ino, r->early.handle);
    r->passing.outcome = (struct fs_outcome){.error = error};
    return error != 0;
}
