#include "tests/support/store_diff.h"

#include "base/assert.h"
#include "migrate/old_levels.h"

void store_diff_build_sums(struct store_fixture *f)
{
    int rc;
    while ((rc = store_update_sums(f->store)) > 0)
        continue;
    ASSERT(rc == 0);
}

void store_diff_init_fixture(struct store_fixture *f)
{
    store_fixture_init_cluster(f, FIXTURE_HOSTS);
    store_fixture_require(f, LEVEL_FIFTH);
    store_diff_build_sums(f);
}

static void update_sums(void *store)
{
    int rc = store_update_sums(store);
    ASSERT(rc >= 0);
}

void store_diff_begin(struct store_diff *t, struct store_fixture *from, struct store_fixture *to)
{
    struct diff_edges edges = {.context = from->store, .wake_store = update_sums};
    int rc = diff_donor_open(from->store, &edges, &t->donor);
    ASSERT(rc == 0);
    edges.context = to->store;
    rc = diff_begin(to->store, 1, &edges, &t->diff);
    ASSERT(rc == 0);
    t->bytes = 0;
}

int store_diff_ask(struct store_diff *t)
{
    t->question_size = diff_question(t->diff, t->question);
    if (t->question_size == 0)
        return 0;
    int rc = diff_donor_answer(t->donor, t->question, t->question_size, t->answer, &t->answer_size);
    t->bytes += t->question_size + t->answer_size;
    return rc ? rc : 1;
}

int store_diff_fetch(struct store_diff *t, uint32_t rounds)
{
    int rc = 0;
    while (rc == 0 && rounds-- > 0 && (rc = store_diff_ask(t)) > 0)
        rc = diff_take_answer(t->diff, t->answer, t->answer_size);
    return rc;
}

void store_diff_end(struct store_diff *t)
{
    diff_free(t->diff);
    diff_donor_close(t->donor);
}

int store_diff_run(struct store_diff *t, struct store_fixture *from, struct store_fixture *to)
{
    bool is_final = false;
    store_diff_begin(t, from, to);
    int rc = store_diff_fetch(t, UINT32_MAX);
    if (rc == 0)
        rc = diff_install(t->diff, NULL, NULL, &is_final);
    ASSERT(!is_final);
    store_diff_end(t);
    return rc;
}
