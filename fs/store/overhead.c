#include "fs/store/overhead.h"

#include "fs/store/records/local.h"

static uint64_t bytes_of(MDB_txn *txn, MDB_dbi dbi)
{
    MDB_stat tree;
    if (mdb_stat(txn, dbi, &tree))
        return 0;
    return (tree.ms_branch_pages + tree.ms_leaf_pages + tree.ms_overflow_pages) * tree.ms_psize;
}

void overhead_measure(struct store *s)
{
    MDB_txn *txn;
    if (s->over || mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn))
        return;
    uint64_t used = 0;
    for (int db = DB_META + 1; db < DB_COUNT; db++) /* DB_META is in the tree of the sessions */
        used += bytes_of(txn, s->dbis[db]);
    for (int table = 0; local_exists(s) && table < LOCAL_COUNT; table++)
        used += bytes_of(txn, s->local[table]);
    mdb_txn_abort(txn);
    atomic_store(&s->overhead, used > s->committed.space ? used - s->committed.space : 0);
}

uint64_t store_overhead(const struct store *s)
{
    return atomic_load(&s->overhead);
}
