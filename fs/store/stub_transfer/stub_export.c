/* fs/store/stub_transfer/stub_export.c: the donor's side of stub_stream.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/store/digest.h"
#include "fs/store/lmdb/lookahead.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/maintenance/record_header.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/stub_transfer/stub_stream.h"

enum { BUFFER_SIZE = 64 << 10 };

struct stub_export {
    struct view view;
    const struct diff_edges *edges;
    FILE *out;
    uint64_t sum[2];  /* of the records so far, as this store has them */
    struct meta meta; /* of the light store */
};

static int write_record(FILE *out, enum db db, MDB_val key, MDB_val value)
{
    uint8_t header[RECORD_HEADER_SIZE];
    record_header_encode((struct record_header){db, key.mv_size, value.mv_size}, header);
    bool is_written = fwrite(header, 1, sizeof header, out) == sizeof header &&
                      fwrite(key.mv_data, 1, key.mv_size, out) == key.mv_size &&
                      fwrite(value.mv_data, 1, value.mv_size, out) == value.mv_size;
    return is_written ? 0 : -errno;
}

static int export_chunk(struct stub_export *e, struct record_cursor *cursor)
{
    const struct store *s = e->view.source.s;
    MDB_val key;
    struct record chunk;
    uint8_t stub[CHUNK_STUB_SIZE];
    int rc = record_cursor_peek(s, cursor, DB_CHUNKS, &key, &chunk, MDB_NEXT);
    if (rc)
        return rc;
    if (chunk.is_stub && e->view.meta.stubs == 0)
        return damage_note(s, DB_CHUNKS, key);
    term_add(e->sum, chunk.term);
    term_add(e->meta.sum, chunk_stub_difference(key, &chunk));
    size_t size = chunk_data_size(chunk.bytes, chunk.size);
    MDB_val reference = record_val(chunk.bytes, chunk.size);
    return write_record(e->out, DB_CHUNKS, key,
                        size ? chunk_stub_encode(size, chunk.slot, stub) : reference);
}

static int export_metadata(struct stub_export *e, struct record_cursor *cursor, enum db db)
{
    MDB_val key, value;
    int rc = record_cursor_get(e->view.source.s, cursor, db, &key, &value, MDB_NEXT);
    if (rc || (db == DB_SESSIONS && meta_is_key(key.mv_data, key.mv_size)))
        return rc;
    digest_add(e->sum, db, key, value);
    return write_record(e->out, db, key, value);
}

static int export_next(struct stub_export *e, struct record_cursor *cursor, enum db db)
{
    if (e->edges->stop && atomic_load(e->edges->stop))
        return -ECANCELED;
    range_count_step(e->edges->steps);
    return db == DB_CHUNKS ? export_chunk(e, cursor) : export_metadata(e, cursor, db);
}

static int export_table(struct stub_export *e, enum db db)
{
    const struct range_source *from = &e->view.source;
    struct record_cursor cursor;
    int rc = record_cursor_open(from->s, from->txn, db, &cursor);
    if (rc)
        return rc;
    struct lookahead ahead;
    lookahead_begin(&ahead, from->txn, from->s->dbis[db], from->s->map, from->s->page_size);
    for (uint64_t records = 0; rc == 0; records++) {
        lookahead_after_records(&ahead, records);
        rc = export_next(e, &cursor, db);
    }
    record_cursor_close(&cursor);
    return rc == -ENOENT ? 0 : rc;
}

/* The light sum is computed here, because the store's own scan may be incomplete. */
static int export_all(struct stub_export *e)
{
    e->meta = e->view.meta;
    e->meta.is_light = true;
    e->meta.stubs = 0;
    e->meta.light = (struct light_sum){.next = {0, 0}};
    int rc = 0;
    for (int db = DB_META + 1; rc == 0 && db < DB_COUNT; db++)
        rc = export_table(e, (enum db)db);
    if (rc == 0)
        rc = audit_sum(e->view.source.s, e->sum, &e->view.meta);
    if (rc)
        return rc;
    uint8_t meta[META_SIZE_MAX];
    return write_record(e->out, DB_META, record_val(META_KEY, sizeof META_KEY - 1),
                        record_val(meta, meta_encode(&e->meta, meta)));
}

static int export_buffered(struct stub_export *e, int fd)
{
    char buffer[BUFFER_SIZE];
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (copy < 0)
        return -errno;
    e->out = fdopen(copy, "w");
    if (!e->out) {
        close(copy);
        return -ENOMEM;
    }
    (void)setvbuf(e->out, buffer, _IOFBF, sizeof buffer);
    int rc = export_all(e);
    return fclose(e->out) != 0 && rc == 0 ? -errno : rc;
}

int stub_export(struct store *s, const struct diff_edges *edges, int fd)
{
    struct stub_export e = {.edges = edges};
    int rc = s->is_light ? -EREMOTE : view_open_latest(&e.view, s);
    if (rc == 0)
        rc = export_buffered(&e, fd);
    view_close(&e.view);
    return rc;
}
