#include "fs/store/lmdb/transaction.h"

#include "fs/store/lmdb/page.h"

/* MDB_ID2 in midl.h. The first element has the length of the list, and the others are sorted. */
struct dirty_page {
    size_t number;
    const uint8_t *bytes;
};

/* The first fields of MDB_txn in mdb.c. */
struct fields {
    const void *parent, *child;
    size_t page_count, id;
    const MDB_env *env;
    const void *freed; /* NULL in a read transaction */
    const void *loose;
    int loose_count;
    const void *spilled;
    const struct dirty_page *dirty;
    const void *names;
    const uint8_t (*trees)[PAGE_TREE_SIZE];
};

/* MDB_cursor in mdb.c. */
struct cursor_fields {
    const void *next, *backup, *duplicates;
    const MDB_txn *txn;
    MDB_dbi dbi;
    const void *tree, *name, *tree_flags;
    uint16_t depth, top;
    unsigned flags;
    const uint8_t *pages[TRANSACTION_DEPTH_MAX];
    uint16_t indexes[TRANSACTION_DEPTH_MAX];
};
enum { CURSOR_IS_INITIALIZED = 1 };

struct cursor_path transaction_cursor_path(const MDB_cursor *cursor)
{
    const struct cursor_fields *c = (const struct cursor_fields *)cursor;
    return (struct cursor_path){c->flags & CURSOR_IS_INITIALIZED ? c->depth : 0, c->pages,
                                c->indexes};
}

static bool has_known_cursors(MDB_txn *txn, const void *main_tree)
{
    MDB_cursor *cursor;
    if (mdb_cursor_open(txn, TRANSACTION_MAIN_DBI, &cursor))
        return true; /* there is no memory */
    const struct cursor_fields *c = (const struct cursor_fields *)cursor;
    bool is_known = c->txn == txn && c->dbi == TRANSACTION_MAIN_DBI && c->tree == main_tree &&
                    c->depth == 0 && c->flags == 0;
    mdb_cursor_close(cursor);
    return is_known;
}

static const struct fields *fields_of(const MDB_txn *txn)
{
    return (const struct fields *)txn;
}

bool transaction_has_known_layout(MDB_txn *txn)
{
    const struct fields *f = fields_of(txn);
    MDB_stat names;
    return f->env == mdb_txn_env(txn) && f->id == mdb_txn_id(txn) &&
           mdb_stat(txn, TRANSACTION_MAIN_DBI, &names) == 0 &&
           page_tree_read(f->trees[TRANSACTION_MAIN_DBI]).entries == names.ms_entries &&
           page_tree_read(f->trees[TRANSACTION_FREE_DBI]).flags & MDB_INTEGERKEY &&
           has_known_cursors(txn, f->trees[TRANSACTION_MAIN_DBI]);
}

bool transaction_writes(const MDB_txn *txn)
{
    return fields_of(txn)->freed != NULL;
}

uint64_t transaction_page_count(const MDB_txn *txn)
{
    return fields_of(txn)->page_count;
}

uint64_t transaction_root(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_stat unused;
    if (mdb_stat(txn, dbi, &unused)) /* which also makes LMDB load the root */
        return PAGE_NONE;
    return page_tree_read(fields_of(txn)->trees[dbi]).root;
}

uint64_t transaction_dirty_count(const MDB_txn *txn)
{
    return transaction_writes(txn) ? fields_of(txn)->dirty[0].number : 0;
}

const uint8_t *transaction_dirty_page(const MDB_txn *txn, uint64_t number)
{
    const struct dirty_page *dirty = fields_of(txn)->dirty;
    for (uint64_t low = 1, end = transaction_dirty_count(txn) + 1; low < end;) {
        uint64_t middle = (low + end) / 2;
        if (dirty[middle].number == number)
            return dirty[middle].bytes;
        if (dirty[middle].number < number)
            low = middle + 1;
        else
            end = middle;
    }
    return NULL;
}
