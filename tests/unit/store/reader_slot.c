/* The slot that a store reader remembers (fs/store/reader.c). */
#include <criterion/criterion.h>

#include "fs/store/records/state.h"
#include "tests/support/store_ops.h"

static size_t forced_id; /* 0: none */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
size_t __real_mdb_txn_id(MDB_txn *txn);
size_t __wrap_mdb_txn_id(MDB_txn *txn);
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

size_t __wrap_mdb_txn_id(MDB_txn *txn)
{
    return forced_id ? forced_id : __real_mdb_txn_id(txn);
}

static void expect_current_slot(struct store_fixture *f, struct store_reader *reader)
{
    cr_assert_eq(store_read_begin(reader), 0);
    cr_expect_eq(store_read_slot(reader), store_applied(f->store));
    store_read_end(reader);
}

/* Two commits during mdb_txn_renew() give the transaction the new data under the old ID. */
Test(reader_slot, is_read_again_if_commits_overtake_the_start_of_a_read)
{
    static struct store_fixture f;
    struct store_reader *reader;
    store_fixture_init_cluster(&f, 3);
    cr_assert_eq(store_reader_new(f.store, &reader), 0);
    expect_current_slot(&f, reader);
    made(op_create(&f, FS_ROOT_INO, "one", 0644, 0));
    made(op_create(&f, FS_ROOT_INO, "two", 0644, 0));
    forced_id = reader->commit;
    expect_current_slot(&f, reader);
    forced_id = 0;
    store_reader_free(reader);
    store_fixture_deinit(&f);
}
