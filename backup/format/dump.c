#include "backup/format/dump.h"

#include <errno.h>
#include <stdlib.h>

#include "backup/format/framing_writer.h"
#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/lmdb/lookahead.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/maintenance/loader.h"
#include "fs/store/maintenance/record_header.h"
#include "fs/store/records/head.h"
#include "fs/store/records/local.h"
#include "fs/store/records/tree.h"

static const uint8_t table_order[] = {DB_SESSIONS, DB_STALE,   DB_INODES,  DB_DIRENTS,
                                      DB_XATTRS,   DB_COOKIES, DB_ORPHANS, DB_LOCKS,
                                      DUMP_SUMS,   DB_CHUNKS,  DUMP_BODIES};

static_assert((int)DB_COUNT == DUMP_BODIES && DUMP_BODIES + LOCAL_COUNT == DUMP_TABLES &&
                  sizeof table_order == DUMP_TABLES - 1,
              "a new table needs a number and a place in backups");

struct dump {
    const struct store *store;
    MDB_txn *txn;
    unsigned tables; /* the store has those with lower numbers */
    int fd;
    const struct backup_patience *patience;
    uint64_t size;
    struct framing_writer writer;
};

static int put(void *dump, const uint8_t *bytes, size_t size)
{
    struct dump *d = dump;
    int rc = backup_put(d->fd, d->patience, bytes, size);
    d->size += rc ? 0 : size;
    return rc;
}

static int write_record(struct dump *d, unsigned table, MDB_val key, MDB_val value)
{
    uint8_t head[RECORD_HEADER_SIZE];
    record_header_encode((struct record_header){table, key.mv_size, value.mv_size}, head);
    const struct iovec parts[] = {
        {head, sizeof head}, {key.mv_data, key.mv_size}, {value.mv_data, value.mv_size}};
    bool is_file_data =
        (table == DB_CHUNKS || table == DUMP_BODIES) && value.mv_size > HEAD_SIZE_MAX;
    d->writer.subject = table;
    return framing_write_record(&d->writer, parts, ARRAY_COUNT(parts), is_file_data);
}

static int write_counts(struct dump *d)
{
    uint8_t counts[8 * DUMP_TABLES];
    struct writer w = writer_of(counts, sizeof counts);
    for (unsigned table = 1; table < d->tables; table++) {
        MDB_stat stat;
        int rc = mdb_stat(d->txn, dump_dbi(d->store, table), &stat);
        if (rc)
            return store_errno(rc);
        write_u64(&w, stat.ms_entries);
    }
    return write_record(d, DUMP_COUNTS, record_val("", 0), record_val(counts, w.size));
}

static int write_table(struct dump *d, unsigned table)
{
    MDB_cursor *cursor;
    MDB_val key = {0}, value;
    int rc = 0, code = tree_cursor_open(d->store, d->txn, dump_dbi(d->store, table), &cursor);
    if (code)
        return store_errno(code);
    struct lookahead ahead;
    uint64_t records = 0;
    lookahead_begin(&ahead, d->txn, dump_dbi(d->store, table), d->store->map, d->store->page_size);
    while (rc == 0 && (code = tree_cursor_get(d->store, cursor, &key, &value, MDB_NEXT)) == 0) {
        lookahead_after_records(&ahead, records++);
        rc = write_record(d, table, key, value);
    }
    mdb_cursor_close(cursor);
    return rc || code == MDB_NOTFOUND ? rc : store_errno(code);
}

static int write_tables(struct dump *d, const struct backup_header *h)
{
    uint8_t header[BACKUP_HEADER_SIZE];
    backup_header_encode(h, header);
    guard_begin(d->txn);
    int rc = framing_write_header(&d->writer, header, sizeof header);
    if (rc == 0)
        rc = write_counts(d);
    for (size_t i = 0; rc == 0 && i < sizeof table_order; i++)
        if (table_order[i] < d->tables)
            rc = write_table(d, table_order[i]);
    return rc;
}

int dump_write(const struct view *v, int fd, const struct backup_header *h,
               const struct backup_patience *patience, uint64_t *size, uint64_t *lost_chunks)
{
    struct dump *d = calloc(1, sizeof *d);
    if (!d)
        return -ENOMEM;
    d->store = v->source.s;
    d->txn = v->source.txn;
    d->tables = local_exists(d->store) ? DUMP_TABLES : DUMP_BODIES;
    d->fd = fd;
    d->patience = patience;
    d->writer.sink = (struct framing_sink){put, d};
    int rc = write_tables(d, h);
    struct audit_losses lost = {};
    if (rc == 0)
        rc = audit_after_export(v, patience->is_cancelled, &lost);
    if (lost_chunks)
        *lost_chunks = lost.affect_named_files ? lost.chunks : 0;
    else if (rc == 0 && lost.chunks > 0)
        rc = -EBADMSG;
    if (rc == 0)
        rc = framing_write_end(&d->writer);
    *size = d->size;
    free(d);
    return rc;
}
