/* tests/unit/writebehind/write_buffer.c tests the outcomes together with their changes. */
#include "fs/writebehind/outcomes.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "tests/support/store_fixture.h"

static char dir[] = "/tmp/paxfs-outcomes.XXXXXX";
static MDB_env *env;
static MDB_txn *txn;
static struct outcomes a;

/* The next daemon starts. */
static void load(void)
{
    outcomes_free(&a);
    outcomes_init(&a);
    cr_assert_eq(mdb_dbi_open(txn, "answers", MDB_CREATE | MDB_INTEGERKEY, &a.dbi), 0);
    cr_assert_eq(outcomes_load(&a, txn), 0);
}

static void setup(void)
{
    cr_assert_not_null(mkdtemp(dir));
    cr_assert_eq(mdb_env_create(&env), 0);
    cr_assert_eq(mdb_env_set_maxdbs(env, 1), 0);
    cr_assert_eq(mdb_env_open(env, dir, MDB_NOSYNC, 0600), 0);
    cr_assert_eq(mdb_txn_begin(env, NULL, 0, &txn), 0);
    outcomes_init(&a);
    load();
}

static void teardown(void)
{
    outcomes_free(&a);
    mdb_txn_abort(txn);
    mdb_env_close(env);
    remove_tree(dir);
}

TestSuite(outcomes, .init = setup, .fini = teardown);

static void keep(uint64_t call, uint64_t position)
{
    const struct stored_outcome entry = {
        .call = call, .position = position, .outcome = {.offset = call}};
    cr_assert_eq(outcomes_keep(&a, txn, &entry), 0);
}

Test(outcomes, are_inherited_with_their_positions)
{
    keep(5, 70);
    load();
    const struct stored_outcome *found = outcomes_find(&a, 5);
    cr_assert_not_null(found);
    cr_expect(found->position == 70 && found->outcome.offset == 5 && found->outcome.from == 0);
    cr_expect_null(outcomes_find(&a, 6));
}

/* Enough records for several pages, in a different order than their positions. */
Test(outcomes, are_discarded_from_a_position_on)
{
    enum { COUNT = 500 };
    for (uint64_t call = 1; call <= COUNT; call++)
        keep(call, 1 + call * 7 % COUNT);
    load();
    cr_assert_eq(outcomes_discard(&a, txn, 100), 0);
    for (int daemon = 0; daemon < 2; daemon++) {
        for (uint64_t call = 1; call <= COUNT; call++)
            cr_assert_eq(outcomes_find(&a, call) != NULL, 1 + call * 7 % COUNT < 100);
        load();
    }
}

Test(outcomes, of_version_0_3_0_are_never_discarded_but_are_forgotten)
{
    keep(5, 0);
    load();
    cr_assert_eq(outcomes_discard(&a, txn, 1), 0);
    cr_expect_not_null(outcomes_find(&a, 5));
    cr_assert_eq(outcomes_forget(&a, txn, 0), 0);
    load();
    cr_expect_null(outcomes_find(&a, 5));
}

Test(outcomes, that_are_sent_during_a_removal_are_deleted_by_the_next)
{
    uint32_t count;
    keep(5, 1);
    keep(7, 2);
    outcomes_on_replied(&a, 5);
    cr_assert_eq(outcomes_remove(&a, txn, &count), 0);
    outcomes_on_replied(&a, 7);
    outcomes_removed(&a, count);
    cr_assert_eq(outcomes_remove(&a, txn, &count), 0);
    cr_expect_eq(count, 1);
    load();
    cr_expect_eq(a.inherited_count, 0);
}
