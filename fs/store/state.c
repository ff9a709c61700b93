#include "fs/store/records/state.h"

#include <errno.h>
#include <string.h>

#include "base/disk.h"
#include "fs/store/chunk.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/lmdb/transaction.h"
#include "fs/store/overhead.h"
#include "fs/store/records/tree.h"
#include "fs/store/store.h"

enum {
    CHECKPOINT_ROOM = 1 << 20, /* the checkpoint file contains two LMDB pages */
    IMPORT_RESERVE_PART = 16,  /* of a small disk */
};

void store_count_pages(struct store *s)
{
    MDB_envinfo info;
    if (mdb_env_info(s->env, &info) == 0)
        atomic_store(&s->pages, info.me_last_pgno + 1);
    overhead_measure(s);
}

/* LMDB lists free pages by the transaction that freed them. Each list begins with its length. */
void store_count_freed(struct store *s)
{
    MDB_txn *txn;
    MDB_cursor *cursor;
    MDB_val key, value;
    size_t count = 0;
    if (mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn))
        return; /* it is a hint */
    if (mdb_cursor_open(txn, TRANSACTION_FREE_DBI, &cursor) == 0) {
        if (mdb_cursor_get(cursor, &key, &value, MDB_LAST) == 0)
            memcpy(&count, value.mv_data, sizeof count);
        mdb_cursor_close(cursor);
    }
    mdb_txn_abort(txn);
    atomic_fetch_add(&s->pages_held_back, count);
}

void store_count_free(struct store *s, MDB_txn *txn)
{
    MDB_cursor *cursor;
    MDB_val key, value;
    uint64_t pages = 0;
    guard_begin(txn);
    if (tree_check(s, txn, TRANSACTION_FREE_DBI) ||
        mdb_cursor_open(txn, TRANSACTION_FREE_DBI, &cursor))
        return; /* it is a hint */
    while (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0) {
        size_t count;
        memcpy(&count, value.mv_data, sizeof count);
        pages += count;
    }
    mdb_cursor_close(cursor);
    atomic_store(&s->pages_free, pages);
}

uint64_t store_applied(const struct store *s)
{
    return atomic_load(&s->applied);
}

uint64_t store_time_ns(const struct store *s)
{
    return atomic_load(&s->time_ns);
}

uint64_t store_checkpointed(const struct store *s)
{
    return atomic_load(&s->checkpointed);
}

uint64_t store_held_back(const struct store *s)
{
    return atomic_load(&s->pages_held_back) * atomic_load(&s->page_size);
}

bool store_has_room(const struct store *s)
{
    return disk_has_room(s->state_dir, CHECKPOINT_ROOM) == 0;
}

uint64_t store_import_reserve(const char *state_dir)
{
    uint64_t part = disk_size(state_dir) / IMPORT_RESERVE_PART;
    return part < STORE_IMPORT_ROOM ? part : STORE_IMPORT_ROOM;
}

uint64_t store_file_size(const struct store *s)
{
    return atomic_load(&s->pages) * atomic_load(&s->page_size);
}

bool store_has_large_pages(const struct store *s)
{
    return atomic_load(&s->page_size) > FORMAT_PAGE_SIZE;
}

uint64_t store_capacity(const struct store *s, uint64_t disk_bytes)
{
    /* An eighth of the map is for freed pages that cannot be reused yet, and for deletions. */
    uint64_t map_bytes = atomic_load(&s->map_size) / 8 * 7;
    uint64_t bytes = disk_bytes < map_bytes ? disk_bytes : map_bytes;
    if (!store_has_large_pages(s))
        return bytes;
    /* A full chunk takes one page more than its data, and its price assumes a small page. */
    return bytes / (CHUNK_SIZE + atomic_load(&s->page_size)) * (CHUNK_SIZE + FORMAT_PAGE_SIZE);
}

uint64_t store_free_bytes(const struct store *s)
{
    return atomic_load(&s->pages_free) * atomic_load(&s->page_size);
}

bool store_has_garbage(const struct store *s)
{
    return s->committed.garbage > 0 && !s->cannot_reap;
}
