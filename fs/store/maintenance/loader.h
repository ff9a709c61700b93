/* fs/store/maintenance/loader.h: builds the file of a store import from raw keys and values
 * (backup/format/dump.h). It does not interpret them; store_import_finish() checks the result.
 * Functions return 0; -EBADMSG if a record is malformed; or another -errno. */
#ifndef FS_LOADER_H
#define FS_LOADER_H

#include "fs/store/records/state.h"
#include "fs/store/store.h"

#define LOADER_UNKNOWN UINT64_MAX

/* A table has its number in enum db, or one of these. */
enum {
    DUMP_COUNTS = 0, /* the first record: the number of records in each table from 1 on */
    DUMP_BODIES = 10,
    DUMP_SUMS = 11,
    DUMP_TABLES,
};

static inline MDB_dbi dump_dbi(const struct store *s, unsigned table)
{
    return table < DUMP_BODIES ? s->dbis[table] : atomic_load(&s->local[table - DUMP_BODIES]);
}

struct loader {
    struct store_import *import;
    struct store *store; /* has only its environment and tables */
    uint64_t batch_bytes;
    uint64_t loaded[DUMP_TABLES];
    uint64_t expected[DUMP_TABLES]; /* or LOADER_UNKNOWN */
    /* Optional. Returns 1 to load the record, whose value it may replace; 0 to drop it; -errno. */
    int (*filter)(void *context, unsigned table, MDB_val key, MDB_val *value);
    void *filter_context;
};

/* Nothing has been written to @import yet. Call loader_close() also after an error. */
int loader_open(struct loader *l, struct store_import *import);
/* Returns -EEXIST, and changes nothing, if the table has the key. */
int loader_put(struct loader *l, unsigned table, MDB_val key, MDB_val value);
/* Puts the records of one frame. */
int loader_put_frame(struct loader *l, const uint8_t *records, size_t size);
/* Creates the tables of fs/store/records/local.h, unless they exist. */
int loader_create_local_tables(struct loader *l);
/* Counts bytes that the caller has put into l->store itself. Commits if the batch is full. */
int loader_count_bytes(struct loader *l, size_t size);
/* Afterwards, l->store->txn is a read transaction. */
int loader_finish(struct loader *l);
void loader_close(struct loader *l);

static inline bool loader_has_all(const struct loader *l, unsigned table)
{
    return l->loaded[table] == l->expected[table];
}

#endif
