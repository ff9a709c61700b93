/* Every short history of the page cache (tests/model/page_cache/model.h). Each test states exactly
 * which documented exceptions its events cause. PAXFS_DEEPER adds one event to the histories. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "tests/model/page_cache/model.h"
#include "tests/support/random/reached.h"

#define READ       BIT(READ_FIRST)
#define STAT       BIT(FSTAT)
#define WRITES     (BIT(OVERWRITE) | BIT(APPEND))
#define TRUNCATION (BIT(READ_DURING_TRUNCATION) | BIT(OLD_MAPPING) | BIT(OLD_SIZE_DURING_RACE))

static void expect(unsigned expected, struct scenario s)
{
    s.name = criterion_current_test->name;
    s.depth += getenv("PAXFS_DEEPER") != NULL;
    unsigned found = explore(&s, expected);
    cr_assert_eq(found, expected, "found %#x instead of %#x", found, expected);
    cr_assert(reached_all());
}

Test(page_cache, reads_beside_writes_are_exact)
{
    expect(0, (struct scenario){.events = READ | STAT | WRITES | BIT(OVERWRITE_KEEPING_MTIME),
                                .depth = 3,
                                .states_min = 400000});
}

Test(page_cache, reads_beside_appends_are_exact)
{
    expect(0, (struct scenario){.events = BIT(READ_SECOND) | BIT(SEEK_TO_END) | BIT(APPEND),
                                .depth = 3,
                                .states_min = 40000});
}

Test(page_cache, an_overtaken_reply_delays_no_drop)
{
    expect(0, (struct scenario){.events = READ | STAT | WRITES,
                                .depth = 4,
                                .once = READ | STAT | WRITES,
                                .states_min = 700000});
}

Test(page_cache, reads_beside_own_writes_are_exact)
{
    expect(0, (struct scenario){.events =
                                    READ | STAT | BIT(OWN_APPEND) | BIT(OWN_PWRITE) | BIT(APPEND),
                                .depth = 3,
                                .is_writable = true,
                                .states_min = 200000});
}

Test(page_cache, an_open_keeps_no_old_pages)
{
    expect(0, (struct scenario){.events = READ | STAT | BIT(REOPEN) | WRITES,
                                .depth = 4,
                                .is_serial = true,
                                .states_min = 100000});
}

Test(page_cache, fstat_raises_the_size_of_a_direct_descriptor)
{
    expect(0, (struct scenario){.events = STAT | BIT(REOPEN) | BIT(APPEND) | BIT(OWN_APPEND),
                                .depth = 4,
                                .is_writable = true,
                                .states_min = 90000});
}

Test(page_cache, a_preempted_read_can_copy_padding)
{
    expect(BIT(PREEMPTED_READ), (struct scenario){.events = READ | STAT | BIT(APPEND),
                                                  .depth = 3,
                                                  .preempts = true,
                                                  .states_min = 100000});
}

Test(page_cache, a_truncation_races_with_two_threads)
{
    expect(TRUNCATION, (struct scenario){.events = READ | STAT | BIT(TRUNCATE) | BIT(APPEND),
                                         .depth = 3,
                                         .states_min = 100000});
}

Test(page_cache, a_truncation_races_with_one_thread)
{
    expect(TRUNCATION, (struct scenario){.events = READ | BIT(SEEK_TO_END) | BIT(TRUNCATE) | WRITES,
                                         .depth = 4,
                                         .is_serial = true,
                                         .states_min = 300000});
}

Test(page_cache, a_writable_mapping_gets_each_write)
{
    expect(BIT(OLD_MAPPING) | BIT(OLD_SIZE_DURING_RACE),
           (struct scenario){.events = STAT | BIT(TRUNCATE) | BIT(OVERWRITE),
                             .depth = 4,
                             .is_writable = true,
                             .states_min = 100000});
}

Test(page_cache, a_mapping_keeps_only_current_pages)
{
    expect(BIT(OLD_MAPPING), (struct scenario){.events = STAT | BIT(LOAD) | BIT(STORE) | WRITES,
                                               .depth = 4,
                                               .is_writable = true,
                                               .is_serial = true,
                                               .states_min = 100000});
}

Test(page_cache, new_permissions_delay_a_drop)
{
    expect(BIT(OLD_MAPPING) | BIT(OLD_PERMISSIONS),
           (struct scenario){
               .events = STAT | BIT(OVERWRITE) | BIT(CHMOD), .depth = 4, .states_min = 80000});
}

Test(page_cache, new_permissions_cause_no_wrong_read)
{
    expect(BIT(OLD_MAPPING) | BIT(OLD_PERMISSIONS) | BIT(OLD_SIZE_DURING_RACE),
           (struct scenario){.events = READ | STAT | BIT(APPEND) | BIT(CHMOD),
                             .depth = 4,
                             .once = READ | BIT(APPEND),
                             .states_min = 400000});
}

Test(page_cache, new_permissions_hide_no_append_from_a_seek)
{
    expect(0, (struct scenario){.events = BIT(SEEK_TO_END) | BIT(APPEND) | BIT(CHMOD),
                                .depth = 4,
                                .states_min = 70000});
}

Test(page_cache, a_late_setattr_reply_lowers_the_size)
{
    expect(BIT(LATE_SETATTR), (struct scenario){.events = READ | BIT(OWN_CHMOD) | BIT(APPEND),
                                                .depth = 3,
                                                .is_writable = true,
                                                .states_min = 80000});
}

Test(page_cache, an_own_truncation_races_with_fstat)
{
    expect(BIT(OLD_SIZE_DURING_RACE),
           (struct scenario){.events = STAT | BIT(OWN_TRUNCATE) | BIT(APPEND),
                             .depth = 4,
                             .is_writable = true,
                             .states_min = 100000});
}

Test(page_cache, an_own_truncation_needs_neither_a_slot_nor_a_clock)
{
    expect(BIT(OLD_SIZE_DURING_RACE),
           (struct scenario){.events = STAT | BIT(OWN_TRUNCATE) | BIT(APPEND),
                             .depth = 4,
                             .is_writable = true,
                             .hides_order = true,
                             .states_min = 100000});
}

Test(page_cache, a_file_that_grew_in_a_transfer_is_exact)
{
    expect(0, (struct scenario){
                  .events = READ | STAT | BIT(INSTALL_LONGER), .depth = 3, .states_min = 90000});
}

Test(page_cache, an_open_makes_up_for_a_first_reply_that_was_discarded)
{
    expect(
        BIT(OLD_SIZE_DURING_RACE),
        (struct scenario){.events = BIT(STAT_AND_REOPEN) | BIT(APPEND) | BIT(INSTALL_OVERWRITTEN),
                          .depth = 3,
                          .states_min = 10000});
}

Test(page_cache, the_first_call_after_a_transfer_can_lose_a_race)
{
    expect(BIT(FIRST_CALL_AFTER_OUTAGE),
           (struct scenario){.events = STAT | BIT(APPEND) | BIT(INSTALL_OVERWRITTEN),
                             .depth = 3,
                             .states_min = 10000});
}

Test(page_cache, a_truncation_races_with_a_sweep)
{
    expect(BIT(OLD_MAPPING) | BIT(OLD_SIZE_DURING_RACE),
           (struct scenario){.events = STAT | BIT(SEEK_TO_END) | BIT(TRUNCATE) |
                                       BIT(INSTALL_SHORTER) | BIT(TAKEOVER),
                             .depth = 4,
                             .is_serial = true,
                             .states_min = 40000});
}

Test(page_cache, the_first_read_after_a_takeover_can_lose_a_race)
{
    expect(BIT(FIRST_CALL_AFTER_OUTAGE) | BIT(PREEMPTED_READ),
           (struct scenario){
               .events = READ | BIT(APPEND) | BIT(TAKEOVER), .depth = 4, .states_min = 500000});
}

Test(page_cache, the_first_fstat_after_a_takeover_can_lose_a_race)
{
    expect(BIT(FIRST_CALL_AFTER_OUTAGE), (struct scenario){.events = STAT | WRITES | BIT(TAKEOVER),
                                                           .depth = 4,
                                                           .is_writable = true,
                                                           .is_serial = true,
                                                           .states_min = 30000});
}

Test(page_cache, the_first_call_after_a_takeover_finds_an_unrecorded_truncation)
{
    expect(BIT(OLD_MAPPING) | BIT(OLD_SIZE_DURING_RACE),
           (struct scenario){.events = BIT(SEEK_TO_END) | BIT(TRUNCATE) | BIT(LOSE_RECORD) |
                                       BIT(TAKEOVER),
                             .depth = 4,
                             .is_serial = true,
                             .states_min = 10000});
}

Test(page_cache, a_lock_shows_earlier_writes)
{
    expect(BIT(OLD_MAPPING),
           (struct scenario){.events = BIT(LOCK) | BIT(LOAD) | WRITES | BIT(OWN_APPEND),
                             .depth = 3,
                             .is_writable = true,
                             .states_min = 60000});
}

Test(page_cache, a_lock_shows_writes_after_a_truncation)
{
    expect(BIT(OLD_MAPPING) | BIT(OLD_SIZE_DURING_RACE),
           (struct scenario){.events = BIT(LOCK) | STAT | BIT(APPEND) | BIT(TRUNCATE),
                             .depth = 4,
                             .is_writable = true,
                             .states_min = 300000});
}

Test(page_cache, a_lock_shows_writes_after_an_outage)
{
    expect(0, (struct scenario){.events = BIT(LOCK) | BIT(REOPEN) | BIT(APPEND) | BIT(TAKEOVER) |
                                          BIT(INSTALL_LONGER),
                                .depth = 4,
                                .is_writable = true,
                                .is_serial = true,
                                .states_min = 100000});
}

Test(page_cache, a_lock_raises_the_size_after_appends_of_two_hosts)
{
    expect(0, (struct scenario){.events = BIT(LOCK) | BIT(APPEND) | BIT(OWN_APPEND),
                                .depth = 4,
                                .is_writable = true,
                                .states_min = 20000});
}
