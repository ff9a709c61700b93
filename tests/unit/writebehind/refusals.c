/* Tests of fs/writebehind/refusals.h. */
#include <criterion/criterion.h>
#include <string.h>

#include "consensus/state/fences.h"
#include "fs/writebehind/refusals.h"

enum { INO = 7, HANDLE = 100 };

static struct refusals_memory memory;
static struct refusals *refusals;
static struct request request;

static void start(void)
{
    streams = refusals_new(&memory);
    request.early = (struct request_early){.role = STREAM_WRITE, .handle = HANDLE, .service = 5};
}

static void stop(void)
{
    refusals_free(streams);
}

static void restart(void)
{
    stop();
    start();
}

TestSuite(streams, .init = start, .fini = stop);

static const struct fs_command *write_at(uint64_t offset, const char *text)
{
    static struct fs_command c;
    c = (struct fs_command){.op = FS_WRITE, .ino = INO + request.early.handle - HANDLE};
    c.offset = offset;
    c.data = text;
    c.data_size = (uint32_t)strlen(text);
    request.call += 2;
    return &c;
}

static void append(struct stream_buffer *b, const struct fs_command *write)
{
    streams_append(streams, b, request.call, write);
}

static struct stream_buffer *open_with(const struct fs_command *write)
{
    struct stream_buffer *b = streams_open(streams, &request, write);
    if (b)
        append(b, write);
    return b;
}

static void expect_data(const struct stream_buffer *b, uint64_t offset, const char *data,
                        size_t size)
{
    const struct fs_command c = streams_command(streams, b);
    cr_expect(c.op == FS_WRITE && c.ino == INO && c.offset == offset && c.service == 5);
    cr_assert_eq(c.data_size, size);
    cr_expect_arr_eq(c.data, data, size);
}

Test(streams, only_a_contiguous_write_of_the_same_caller_continues_a_buffer)
{
    const struct stream_buffer *b = open_with(write_at(10, "abc"));
    cr_expect_eq(streams_growth(b, &request, write_at(13, "de")), 2);
    cr_expect_eq(streams_growth(b, &request, write_at(12, "de")), UINT64_MAX);
    cr_expect_eq(streams_growth(b, &request, write_at(14, "de")), UINT64_MAX);
    request.early.service++;
    cr_expect_eq(streams_growth(b, &request, write_at(13, "de")), UINT64_MAX);
}

Test(streams, a_short_hole_of_a_core_dump_is_filled_with_zeros_and_a_long_one_stays)
{
    request.early.role = STREAM_CORE_WRITE;
    streams_end(streams, open_with(write_at(0, "old data")), 0, 1);
    struct stream_buffer *b = open_with(write_at(8, "a"));
    cr_expect_eq(streams_growth(b, &request, write_at(11, "b")), 3);
    append(b, write_at(11, "b"));
    expect_data(b, 8, "a\0\0b", 4);
    cr_expect_eq(streams_growth(b, &request, write_at(13 + CHUNK_SIZE, "c")), UINT64_MAX);
}

Test(streams, the_next_daemon_finds_the_data_and_the_latest_write)
{
    struct stream_buffer *b = open_with(write_at(10, "abc"));
    append(b, write_at(13, "de"));
    restart();
    expect_data(streams_next(streams, 0), 10, "abcde", 5);
    cr_expect(streams_have(streams, INO, streams_first(streams)));
    cr_expect(streams_have_call(streams, HANDLE, request.call));
    cr_expect_not(streams_have_call(streams, HANDLE, request.call + 2));
}

Test(streams, a_write_that_a_crash_interrupts_is_undone)
{
    struct stream_buffer *b = open_with(write_at(10, "abc"));
    append(b, write_at(13, "de"));
    memory.streams[b->stream].call++; /* as before the last store */
    restart();
    expect_data(b, 10, "abc", 3);
    cr_expect_not(streams_have_call(streams, HANDLE, request.call));

    cr_assert(streams_open(streams, &request, write_at(13, "de")));
    restart();
    cr_expect_null(streams_next(streams, b->number), "an empty buffer is freed");
}

Test(streams, a_read_finds_a_buffer_that_has_ended_since_the_read_arrived)
{
    struct stream_buffer *b = open_with(write_at(0, "a"));
    uint64_t first = streams_first(streams);
    cr_expect_not(streams_have(streams, INO + 1, first));
    streams_end(streams, b, 0, 1);
    cr_expect(streams_have(streams, INO, first));
    cr_expect_not(streams_have(streams, INO, streams_first(streams)));
    while (++request.early.handle <= HANDLE + REFUSALS_MAX)
        streams_end(streams, open_with(write_at(0, "a")), 0, 1);
    cr_expect(streams_have(streams, INO, first), "even if its entry was reused");
}

Test(streams, an_error_lasts_until_it_is_acknowledged_and_its_descriptor_is_closed)
{
    streams_end(streams, open_with(write_at(0, "a")), EDQUOT, 50);
    streams_end(streams, open_with(write_at(1, "b")), EIO, 51);
    restart();
    cr_expect_eq(refusals_acknowledge(streams, INO, 49), 0, "a replayed truncation");
    cr_expect_eq(refusals_acknowledge(streams, INO + 1, 60), 0);
    cr_expect_eq(refusals_file_error(streams, INO), EDQUOT);
    cr_expect_eq(refusals_acknowledge(streams, INO, 60), 1);
    cr_expect_eq(refusals_file_error(streams, INO), 0);
    cr_expect_eq(streams_handle_error(streams, HANDLE), EDQUOT);
    streams_on_release(streams, HANDLE);
    cr_expect_not(refusals_exist(streams));
}

Test(streams, no_error_is_forgotten_to_make_room)
{
    struct refused_file list[REFUSALS_MAX];
    for (; request.early.handle < HANDLE + REFUSALS_MAX; request.early.handle++)
        streams_end(streams, open_with(write_at(0, "a")), ENOSPC, 1);
    refusals_on_mount_ended(streams);
    cr_expect_null(open_with(write_at(0, "a")));
    cr_expect_eq(refusals_list(streams, list), REFUSALS_MAX);
}

Test(streams, a_failed_core_dump_fails_only_its_descriptor)
{
    request.early.role = STREAM_CORE_WRITE;
    streams_end(streams, open_with(write_at(0, "a")), ENOSPC, 1);
    cr_expect_eq(streams_handle_error(streams, HANDLE), ENOSPC);
    cr_expect_eq(streams_handle_error(streams, HANDLE + 1), 0);
    cr_expect_eq(refusals_list(streams, (struct refused_file[REFUSALS_MAX]){0}), 0);
}

enum { SERVICE = 7 };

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
    return refusals_add(streams, &refusal);
}

static struct refused_file only_refusal(void)
{
    struct refused_file list[REFUSALS_MAX];
    cr_assert_eq(refusals_list(streams, list), 1);
    return list[0];
}

Test(streams, a_refused_late_change_fails_the_descriptors_that_were_open_for_writing)
{
    struct refusal refusal = refusal_of(INO, REFUSED_WRITER_UNAWARE, 50);
    refusal.error = ESTALE;
    refusal.open.has_writable = true;
    cr_assert(refusals_add(streams, &refusal));
    restart();
    cr_expect_eq(refusals_file_error(streams, INO), ESTALE);
    cr_expect_eq(refusals_acknowledge(streams, INO, 60), 1);
    cr_expect_eq(refusals_descriptor_error(streams, INO, HANDLE), ESTALE);
    cr_expect_eq(refusals_descriptor_error(streams, INO, HANDLE + 1), 0, "it was opened later");
    cr_expect_eq(refusals_descriptor_error(streams, 0, HANDLE), 0, "it is read-only");
    cr_expect_eq(refusals_descriptor_error(streams, INO + 1, HANDLE), 0);
    refusals_on_file_closed(streams, INO);
    cr_expect_not(refusals_exist(streams));
}

Test(streams, the_refused_late_changes_of_a_file_share_one_entry)
{
    for (uint64_t ino = INO; ino < INO + REFUSALS_MAX; ino++)
        cr_assert(refuse(ino, REFUSED_WRITER_UNAWARE, 30));
    cr_expect(refuse(INO, REFUSED_WRITER_UNAWARE, 51));
    cr_expect_not(refuse(INO + REFUSALS_MAX, REFUSED_WRITER_UNAWARE, 51));
}

Test(streams, a_full_table_forgets_the_oldest_refusals_of_earlier_outages_whose_writers_are_gone)
{
    struct refusal still_open = refusal_of(INO, REFUSED_WRITER_GONE, 10);
    still_open.open.has_writable = true;
    cr_assert(refusals_add(streams, &still_open));
    cr_assert(refuse(INO + 1, REFUSED_WRITER_FENCED, 10));
    cr_assert(refuse(INO + 2, REFUSED_WRITER_GONE, 30));
    cr_assert(refuse(INO + 3, REFUSED_WRITER_GONE, 20));
    uint64_t ino = INO + 4;
    while (ino < INO + REFUSALS_MAX)
        cr_assert(refuse(ino++, REFUSED_WRITER_GONE, 50));

    cr_expect(refuse(ino++, REFUSED_WRITER_GONE, 51));
    cr_expect_eq(refusals_file_error(streams, INO + 3), 0);
    cr_expect_eq(refusals_file_error(streams, INO + 2), EIO);
    cr_expect(refuse(ino++, REFUSED_WRITER_GONE, 52));
    cr_expect_eq(refusals_file_error(streams, INO + 2), 0);
    cr_expect_not(refuse(ino, REFUSED_WRITER_GONE, 53));
}

Test(streams, a_refusal_by_a_fence_fails_the_sync_of_a_later_descriptor_until_the_fence_ends)
{
    cr_assert(refuse(INO, REFUSED_WRITER_FENCED, 50));
    cr_expect_eq(refusals_fsync_error(streams, INO, HANDLE + 1), EIO);
    restart();
    refusals_on_unfenced(streams, INO, 49);
    refusals_on_unfenced(streams, INO + 1, 60);
    cr_expect(only_refusal().is_fenced);
    cr_expect_eq(refusals_fsync_error(streams, INO, HANDLE + 1), EIO);
    refusals_on_unfenced(streams, INO, 60);
    cr_expect_not(only_refusal().is_fenced);
    cr_expect_eq(refusals_fsync_error(streams, INO, HANDLE + 1), 0);
    cr_expect_eq(refusals_fsync_error(streams, INO, HANDLE), EIO, "it is older");
    cr_expect_eq(refusals_file_error(streams, INO), EIO);
}

Test(streams, a_file_with_refusals_of_two_services_awaits_the_end_of_every_fence)
{
    struct refusal other = refusal_of(INO, REFUSED_WRITER_FENCED, 52);
    other.service = SERVICE + 1;
    cr_assert(refuse(INO, REFUSED_WRITER_FENCED, 50));
    cr_assert(refuse(INO, REFUSED_WRITER_FENCED, 51));
    cr_expect_eq(only_refusal().service, SERVICE);
    cr_assert(refusals_add(streams, &other));
    cr_expect_eq(only_refusal().service, SERVICE_ANY);
}

Test(streams, a_fence_does_not_end_the_error_of_a_refusal_with_another_cause)
{
    const enum refused_writer writers[] = {REFUSED_WRITER_FENCED, REFUSED_WRITER_UNAWARE};
    for (size_t i = 0; i < 2; i++) {
        cr_assert(refuse(INO + i, writers[i], 50));
        cr_assert(refuse(INO + i, writers[1 - i], 51));
        refusals_on_unfenced(streams, INO + i, 60);
        cr_expect_eq(refusals_fsync_error(streams, INO + i, HANDLE + 1), EIO);
    }
}

Test(streams, a_refusal_fails_no_sync_of_the_next_mount_and_is_still_reported)
{
    cr_assert(refuse(INO, REFUSED_WRITER_UNAWARE, 50));
    refusals_on_mount_ended(streams);
    restart();
    cr_expect_eq(refusals_fsync_error(streams, INO, HANDLE), 0);
    cr_expect_eq(only_refusal().error, EIO);
    cr_assert(refuse(INO, REFUSED_WRITER_UNAWARE, 70));
    cr_expect_eq(refusals_fsync_error(streams, INO, HANDLE + 1), EIO);
}
