#include <criterion/criterion.h>

#include "fs/writebehind/own_load.h"

/* Returns the time at which 16 concurrent changes of 64 KiB have ended. */
static uint64_t drain(struct own_load *l, uint64_t now_ns, uint64_t each_ms)
{
    for (int i = 0; i < 16; i++)
        own_load_add(l, 64 * KIB, now_ns);
    for (int i = 0; i < 16; i++) {
        now_ns += each_ms * NS_PER_MS;
        own_load_remove(l, 64 * KIB, now_ns);
    }
    return now_ns;
}

Test(own_load, is_heavy_on_an_unknown_link_only_while_it_is_large)
{
    struct own_load l = {0};
    own_load_add(&l, 64 * KIB, NS_PER_S);
    cr_expect_not(own_load_is_heavy(&l, NS_PER_S));
    own_load_add(&l, MIB, NS_PER_S);
    cr_expect(own_load_is_heavy(&l, NS_PER_S));
    own_load_remove(&l, MIB, 5 * NS_PER_S);
    cr_expect_not(own_load_is_heavy(&l, 5 * NS_PER_S));
}

Test(own_load, is_not_heavy_on_a_link_that_was_recently_fast)
{
    struct own_load l = {0};
    uint64_t now_ns = drain(&l, NS_PER_S, 1);
    own_load_add(&l, MIB, now_ns);
    cr_expect_not(own_load_is_heavy(&l, now_ns));
    cr_expect(own_load_is_heavy(&l, now_ns + 10 * NS_PER_S));
}

Test(own_load, is_heavy_again_after_one_slow_load)
{
    struct own_load l = {0};
    uint64_t now_ns = drain(&l, drain(&l, NS_PER_S, 1), 100);
    own_load_add(&l, MIB, now_ns);
    cr_expect(own_load_is_heavy(&l, now_ns));
}
