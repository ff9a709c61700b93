/* fs/store/stub_transfer/stub_stream.h: the state of a full store as a stream of records, with
 * stubs in place of chunks, from which a light store is built. See node/light/README.md.
 *
 * Functions return 0; -EBADMSG if the store or the stream is corrupt; or another -errno. Any thread
 * except the store thread. */
#ifndef FS_STORE_STUB_STREAM_H
#define FS_STORE_STUB_STREAM_H

#include "fs/store/catch_up/diff.h"
#include "fs/store/store.h"

/* Writes the latest commit to @fd, and blocks like store_export(). SIGPIPE must be ignored. Notes
 * any corruption that it finds. Each record is a step for @edges, and a point to stop at.
 * -EREMOTE: @s is a light store. */
int stub_export(struct store *s, const struct diff_edges *edges, int fd);

struct stub_import;

/* Replaces store_import_write() for @import, which belongs to a light store. */
int stub_import_begin(struct store_import *import, struct stub_import **out);
/* Takes the next bytes of the stream, which may end within a record. */
int stub_import_write(struct stub_import *i, const void *bytes, size_t size);
/* Completes and closes the file, which store_import_finish() must then verify. */
int stub_import_end(struct stub_import *i);
/* Call before the import is aborted. Accepts NULL. */
void stub_import_free(struct stub_import *i);

#endif
