/* Tests of fs/writebehind/refusals.h. */
#include <criterion/criterion.h>
#include <errno.h>

#include "consensus/state/fences.h"
#include "fs/writebehind/refusals.h"

enum { INO = 7, HANDLE = 100, SERVICE = 5 };

static struct refusals_memory memory;
static struct refusals *refusals;

static void start(void)
{
    refusals = refusals_new(&memory);
}

static void stop(void)
{
    refusals_free(refusals);
}

static void restart(void)
{
    stop();
    start();
}

TestSuite(refusals, .init = start, .fini = stop);

/* The descriptors up to HANDLE are older than the refusal, and the outage began after slot 40. */
static struct refusal refusal_of(uint64_t ino, enum refused_writer writer, uint64_t slot)
{
    return (struct refusal){.ino = ino,
                            .slot = slot,
                            .error = EIO,
                            .writer = writer,
                            .service = SERVICE,
                            .open.last_handle = HANDLE,
                            .open_slot = 40};
}

static bool refuse(uint64_t ino, enum refused_writer writer, uint64_t slot)
{
    const struct refusal refusal = refusal_of(ino, writer, slot);
    return refusals_add(refusals, &refusal);
}

static struct refused_file only_refusal(void)
{
    struct refused_file list[REFUSALS_MAX];
    cr_assert_eq(refusals_list(refusals, list), 1);
    return list[0];
}

Test(refusals, a_refused_late_change_fails_the_descriptors_that_were_open_for_writing)
{
    struct refusal refusal = refusal_of(INO, REFUSED_WRITER_UNAWARE, 50);
    refusal.error = ESTALE;
    refusal.open.has_writable = true;
    cr_assert(refusals_add(refusals, &refusal));
    restart();
    cr_expect_eq(refusals_file_error(refusals, INO), ESTALE);
    cr_expect_eq(refusals_acknowledge(refusals, INO, 60), 1);
    cr_expect_eq(refusals_descriptor_error(refusals, INO, HANDLE), ESTALE);
    cr_expect_eq(refusals_descriptor_error(refusals, INO, HANDLE + 1), 0, "it was opened later");
    cr_expect_eq(refusals_descriptor_error(refusals, 0, HANDLE), 0, "it is read-only");
    cr_expect_eq(refusals_descriptor_error(refusals, INO + 1, HANDLE), 0);
    refusals_on_file_closed(refusals, INO);
    cr_expect_not(refusals_exist(refusals));
}

Test(refusals, only_a_later_slot_acknowledges_the_error_of_a_file)
{
    cr_assert(refuse(INO, REFUSED_WRITER_UNAWARE, 50));
    cr_expect_eq(refusals_acknowledge(refusals, INO, 49), 0, "a replayed truncation");
    cr_expect_eq(refusals_acknowledge(refusals, INO + 1, 60), 0);
    cr_expect_eq(refusals_file_error(refusals, INO), EIO);
    cr_expect_eq(refusals_acknowledge(refusals, INO, 60), 1);
    cr_expect_not(refusals_exist(refusals));
}

Test(refusals, the_refused_late_changes_of_a_file_share_one_entry)
{
    for (uint64_t ino = INO; ino < INO + REFUSALS_MAX; ino++)
        cr_assert(refuse(ino, REFUSED_WRITER_UNAWARE, 30));
    cr_expect(refuse(INO, REFUSED_WRITER_UNAWARE, 51));
    cr_expect_not(refuse(INO + REFUSALS_MAX, REFUSED_WRITER_UNAWARE, 51));
}

Test(refusals, a_full_table_forgets_the_oldest_refusals_of_earlier_outages_whose_writers_are_gone)
{
    struct refusal still_open = refusal_of(INO, REFUSED_WRITER_GONE, 10);
    still_open.open.has_writable = true;
    cr_assert(refusals_add(refusals, &still_open));
    cr_assert(refuse(INO + 1, REFUSED_WRITER_FENCED, 10));
    cr_assert(refuse(INO + 2, REFUSED_WRITER_GONE, 30));
    cr_assert(refuse(INO + 3, REFUSED_WRITER_GONE, 20));
    uint64_t ino = INO + 4;
    while (ino < INO + REFUSALS_MAX)
        cr_assert(refuse(ino++, REFUSED_WRITER_GONE, 50));

    cr_expect(refuse(ino++, REFUSED_WRITER_GONE, 51));
    cr_expect_eq(refusals_file_error(refusals, INO + 3), 0);
    cr_expect_eq(refusals_file_error(refusals, INO + 2), EIO);
    cr_expect(refuse(ino++, REFUSED_WRITER_GONE, 52));
    cr_expect_eq(refusals_file_error(refusals, INO + 2), 0);
    cr_expect_not(refuse(ino, REFUSED_WRITER_GONE, 53));
}

Test(refusals, a_refusal_by_a_fence_fails_the_sync_of_a_later_descriptor_until_the_fence_ends)
{
    cr_assert(refuse(INO, REFUSED_WRITER_FENCED, 50));
    cr_expect_eq(refusals_fsync_error(refusals, INO, HANDLE + 1), EIO);
    restart();
    refusals_on_unfenced(refusals, INO, 49);
    refusals_on_unfenced(refusals, INO + 1, 60);
    cr_expect(only_refusal().is_fenced);
    cr_expect_eq(refusals_fsync_error(refusals, INO, HANDLE + 1), EIO);
    refusals_on_unfenced(refusals, INO, 60);
    cr_expect_not(only_refusal().is_fenced);
    cr_expect_eq(refusals_fsync_error(refusals, INO, HANDLE + 1), 0);
    cr_expect_eq(refusals_fsync_error(refusals, INO, HANDLE), EIO, "it is older");
    cr_expect_eq(refusals_file_error(refusals, INO), EIO);
}

Test(refusals, a_file_with_refusals_of_two_services_awaits_the_end_of_every_fence)
{
    struct refusal other = refusal_of(INO, REFUSED_WRITER_FENCED, 52);
    other.service = SERVICE + 1;
    cr_assert(refuse(INO, REFUSED_WRITER_FENCED, 50));
    cr_assert(refuse(INO, REFUSED_WRITER_FENCED, 51));
    cr_expect_eq(only_refusal().service, SERVICE);
    cr_assert(refusals_add(refusals, &other));
    cr_expect_eq(only_refusal().service, SERVICE_ANY);
}

Test(refusals, a_fence_does_not_end_the_error_of_a_refusal_with_another_cause)
{
    const enum refused_writer writers[] = {REFUSED_WRITER_FENCED, REFUSED_WRITER_UNAWARE};
    for (size_t i = 0; i < 2; i++) {
        cr_assert(refuse(INO + i, writers[i], 50));
        cr_assert(refuse(INO + i, writers[1 - i], 51));
        refusals_on_unfenced(refusals, INO + i, 60);
        cr_expect_eq(refusals_fsync_error(refusals, INO + i, HANDLE + 1), EIO);
    }
}

Test(refusals, a_refusal_fails_no_sync_of_the_next_mount_and_is_still_reported)
{
    cr_assert(refuse(INO, REFUSED_WRITER_UNAWARE, 50));
    refusals_on_mount_ended(refusals);
    restart();
    cr_expect_eq(refusals_fsync_error(refusals, INO, HANDLE), 0);
    cr_expect_eq(only_refusal().error, EIO);
    cr_assert(refuse(INO, REFUSED_WRITER_UNAWARE, 70));
    cr_expect_eq(refusals_fsync_error(refusals, INO, HANDLE + 1), EIO);
}
