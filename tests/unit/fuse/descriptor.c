#include <criterion/criterion.h>

#include "fs/fuse/cache/descriptor.h"

static bool has_all(unsigned facts, unsigned wanted)
{
    return (facts & wanted) == wanted;
}

/* The rules of the manual, written without the table's order. */
static bool should_be_direct(unsigned facts)
{
    bool loses_offset = has_all(facts, OPENER_USES_URING | KERNEL_LOSES_OFFSET);
    if (facts & (OPEN_EXECUTES | FILE_IN_SNAPSHOT))
        return false;
    if (facts & FILE_IN_STALE_VIEW)
        return !loses_offset;
    bool is_forced = facts & OPEN_APPENDS || has_all(facts, OPTION_CACHE_NONE | KERNEL_MAPS_DIRECT);
    bool is_useful = facts & (OPEN_WRITES | FILE_HAS_LOST_PAGES) ||
                     !(facts & (OPTION_CACHE_PAGES | FILE_IS_ELF));
    bool breaks_mmap = facts & OPEN_READS && !(facts & KERNEL_MAPS_DIRECT);
    bool breaks_uring = loses_offset || has_all(facts, OPENER_USES_URING | OPEN_O_DIRECT);
    return is_forced || (is_useful && !breaks_mmap && !breaks_uring);
}

static enum descriptor_mode expected_mode(unsigned facts)
{
    if (!should_be_direct(facts))
        return DESCRIPTOR_CACHED;
    bool is_parallel = has_all(facts, OPTION_PARALLEL | OPEN_O_DIRECT | KERNEL_ORDERS_WRITES);
    return is_parallel && !(facts & FILE_IN_STALE_VIEW) ? DESCRIPTOR_PARALLEL : DESCRIPTOR_DIRECT;
}

Test(descriptor, every_combination_of_facts_has_its_documented_mode)
{
    for (unsigned facts = 0; facts <= DESCRIPTOR_ALL_FACTS; facts++)
        if (descriptor_decide(facts) != expected_mode(facts))
            cr_assert_fail("facts %#x: mode %d", facts, descriptor_decide(facts));
}

/* These facts can therefore be examined one by one. */
Test(descriptor, the_opener_and_the_contents_never_matter_for_a_descriptor_that_is_cached_anyway)
{
    for (unsigned facts = 0; facts <= DESCRIPTOR_ALL_FACTS; facts++) {
        bool matters = descriptor_depends_on(facts, OPENER_USES_URING) ||
                       descriptor_depends_on(facts, FILE_IS_ELF);
        if (matters && descriptor_decide(facts) == DESCRIPTOR_CACHED)
            cr_assert_fail("facts %#x", facts);
    }
}
