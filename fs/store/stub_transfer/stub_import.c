/* fs/store/stub_transfer/stub_import.c: the receiver's side of stub_stream.h. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fs/store/maintenance/loader.h"
#include "fs/store/maintenance/record_header.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/range.h"
#include "fs/store/stub_transfer/stub_stream.h"

enum { LEAF_OVERHEAD = 18 }; /* bytes of a record besides its key and value */

struct stub_import {
    struct loader loader;
    struct record_header header; /* zero until it is complete */
    size_t size;                 /* of the incomplete record in `bytes` */
    enum db last_db;
    struct range_key last_key;
    bool has_meta; /* it ends the stream */
    uint8_t bytes[RECORD_HEADER_SIZE + RECORD_KEY_MAX + BODY_SIZE_MAX];
};

int stub_import_begin(struct store_import *import, struct stub_import **out)
{
    struct stub_import *i = calloc(1, sizeof *i);
    if (!i)
        return -ENOMEM;
    int rc = loader_open(&i->loader, import);
    if (rc == 0)
        rc = loader_create_local_tables(&i->loader);
    if (rc)
        stub_import_free(i);
    else
        *out = i;
    return rc;
}

static int take_header(struct stub_import *i)
{
    struct cursor c = cursor_of(i->bytes, i->size);
    struct record_header h = record_header_read(&c);
    if (h.table >= DB_COUNT || h.key_size == 0 || h.key_size > RECORD_KEY_MAX ||
        h.value_size > BODY_SIZE_MAX || i->has_meta)
        return -EBADMSG;
    if (h.table == DB_CHUNKS && (h.key_size != CHUNK_KEY_SIZE || h.value_size != CHUNK_STUB_SIZE))
        return -EBADMSG;
    i->header = h;
    return 0;
}

static int append(struct stub_import *i, enum db db, MDB_val key, MDB_val value)
{
    if (db < i->last_db ||
        (db == i->last_db && range_compare(range_key_val(&i->last_key), key) >= 0))
        return -EBADMSG;
    i->last_db = db;
    range_key_set(&i->last_key, key);
    const uint8_t *bytes = value.mv_data;
    size_t prefix_size = record_prefix_size(db);
    struct record_value parts = {.prefix = bytes,
                                 .rest =
                                     record_val(bytes + prefix_size, value.mv_size - prefix_size),
                                 .is_last = true};
    int rc = record_store(i->loader.store, range_db_of(db, key), key, NULL, &parts);
    return rc ? rc : loader_count_bytes(&i->loader, key.mv_size + value.mv_size + LEAF_OVERHEAD);
}

static int take_record(struct stub_import *i)
{
    enum db db = (enum db)i->header.table;
    MDB_val key = record_val(i->bytes + RECORD_HEADER_SIZE, i->header.key_size);
    MDB_val value = record_val(i->bytes + RECORD_HEADER_SIZE + key.mv_size, i->header.value_size);
    i->header = (struct record_header){0};
    i->size = 0;
    if (db != DB_META)
        return append(i, db, key, value);
    i->has_meta = meta_is_key(key.mv_data, key.mv_size);
    return i->has_meta ? record_put_unsummed(i->loader.store, DB_META, key, value) : -EBADMSG;
}

int stub_import_write(struct stub_import *i, const void *bytes, size_t size)
{
    struct cursor c = cursor_of(bytes, size);
    int rc = 0;
    while (rc == 0 && c.left > 0) {
        size_t wanted = RECORD_HEADER_SIZE + i->header.key_size + i->header.value_size;
        size_t count = MIN(wanted - i->size, c.left);
        memcpy(i->bytes + i->size, cursor_bytes(&c, count), count);
        i->size += count;
        if (i->size == wanted)
            rc = i->header.key_size ? take_record(i) : take_header(i);
    }
    return rc;
}

int stub_import_end(struct stub_import *i)
{
    int rc = i->has_meta && i->size == 0 ? loader_finish(&i->loader) : -EBADMSG;
    loader_close(&i->loader);
    return rc;
}

void stub_import_free(struct stub_import *i)
{
    if (i)
        loader_close(&i->loader);
    free(i);
}
