/* tests/unit/node/lease_hint.c: which daemon may rely on a recorded lease. */
#include "node/engine/lease_hint.h"

#include <criterion/criterion.h>

enum { NODE = 7, LIFE = 4 };

static const struct lease_memory lease = {.ballot = {.round = 3, .leader = 9}, .until_ns = 1000};
static struct lease_hint hint;
static struct lease_memory loaded;

Test(lease_hint, the_next_daemon_gets_the_last_lease)
{
    static const struct lease_memory leases[] = {
        {{3, 9}, 1000}, {{3, 9}, 2000}, {{4, 9}, 2000}, {{4, NODE}, 2000}, {{0, 0}, 0}};
    for (size_t i = 0; i < ARRAY_COUNT(leases); i++) {
        lease_hint_save(&hint, NODE, LIFE, &leases[i]);
        cr_assert(lease_hint_load(&hint, NODE, LIFE + 1, &loaded));
        cr_expect_arr_eq(&loaded, &leases[i], sizeof loaded);
    }
    lease_hint_save(&hint, NODE, LIFE + 1, &loaded);
    cr_expect(lease_hint_load(&hint, NODE, LIFE + 2, &loaded), "an unchanged lease passes on");
}

Test(lease_hint, a_daemon_in_between_voids_the_hint)
{
    lease_hint_save(&hint, NODE, LIFE, &lease);
    cr_expect_not(lease_hint_load(&hint, NODE, LIFE + 2, &loaded));
    cr_expect_not(lease_hint_load(&hint, NODE, LIFE, &loaded));
}

Test(lease_hint, a_new_node_id_voids_the_hint)
{
    lease_hint_save(&hint, NODE, LIFE, &lease);
    cr_expect_not(lease_hint_load(&hint, NODE + 1, LIFE + 1, &loaded));
}

Test(lease_hint, an_empty_or_half_written_hint_is_ignored)
{
    cr_expect_not(lease_hint_load(&hint, 0, 1, &loaded));
    lease_hint_save(&hint, NODE, LIFE, &lease);
    hint.life = 0;
    cr_expect_not(lease_hint_load(&hint, NODE, 1, &loaded));
    cr_expect_not(lease_hint_load(&hint, NODE, LIFE + 1, &loaded));
}
