/* The buffers and errors that a daemon inherits from the last release. */
#include "node/host/old_buffers.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stddef.h>

#include "consensus/state/fences.h"
#include "node/host/takeover_state.h"

/* The takeover state of that release has this in place of `refusals` and `old_buffers`. */
struct released {
    uint64_t last;
    struct released_stream {
        uint64_t handle, ino, last, call, last_handle;
        int error;
        uint64_t refused_slot;
        bool is_core, is_closed, is_acknowledged, lacks_write;
        uint8_t fence;
    } streams[128];
    struct released_buffer {
        uint64_t number, call, offset;
        uint32_t size, stream, uid, gid, flags;
        uint16_t service;
    } buffers[32];
    uint8_t data[32][MIB];
};
constexpr uint64_t RELEASED_LATE_HANDLE = UINT64_MAX;
enum : uint8_t { RELEASED_FENCE_NONE, RELEASED_FENCE_LASTS, RELEASED_FENCE_ENDED };

constexpr uint64_t INO = 7;
constexpr uint64_t SLOT = 50;
constexpr uint64_t NUMBER = 100;
constexpr uint64_t HANDLE = UINT64_C(1) << HANDLE_NUMBER_BITS | NUMBER;

static union {
    struct released old;
    struct {
        struct refusals_memory refusals;
        struct old_buffers buffers;
    };
} memory;
static struct refusals *refusals;

static void stop(void)
{
    refusals_free(refusals);
}

TestSuite(old_buffers, .fini = stop);

static void take_over(void)
{
    stop();
    old_buffers_refuse(&memory.buffers, &memory.refusals, SLOT);
    refusals = refusals_new(&memory.refusals);
    cr_assert_not_null(refusals);
}

static struct released_stream *add_stream(size_t index, uint64_t ino, uint64_t handle)
{
    memory.old.streams[index] = (struct released_stream){
        .handle = handle, .ino = ino, .last = ++memory.old.last, .call = 22, .last_handle = 4096};
    return &memory.old.streams[index];
}

static void add_buffer(size_t index, uint32_t stream)
{
    memory.old.buffers[index] = (struct released_buffer){
        .number = ++memory.old.last, .call = 23, .offset = 4096, .size = 10, .stream = stream};
}

Test(old_buffers, the_following_fields_of_the_takeover_state_keep_their_offsets)
{
    constexpr size_t start = offsetof(struct takeover_state, refusals);
    cr_expect_eq(offsetof(struct takeover_state, old_buffers) - start,
                 offsetof(struct released, buffers));
    cr_expect_eq(offsetof(struct takeover_state, is_parallel) - start, sizeof(struct released));
}

Test(old_buffers, a_descriptor_whose_buffers_were_sent_leaves_no_entry)
{
    add_stream(3, INO, HANDLE);
    take_over();
    cr_expect_not(refusals_exist(refusals));
    cr_expect_eq(memory.refusals.entries[3].use, 0);
}

Test(old_buffers, an_unsent_buffer_fails_its_descriptor_and_its_file)
{
    add_stream(0, INO + 1, HANDLE - 1);
    add_stream(127, INO, HANDLE);
    add_buffer(0, 127);
    add_buffer(31, 127);
    for (int i = 0; i < 2; i++) {
        take_over();
        cr_expect_eq(refusals_descriptor_error(refusals, INO, HANDLE), ECANCELED);
        cr_expect_eq(refusals_descriptor_error(refusals, INO, HANDLE + 1), 0);
        cr_expect_eq(refusals_fsync_error(refusals, INO, HANDLE + 1), ECANCELED);
        cr_expect_eq(refusals_write_error(refusals, INO), ECANCELED);
        cr_expect_eq(refusals_file_error(refusals, INO + 1), 0);
    }
    cr_expect_eq(refusals_acknowledge(refusals, INO, SLOT), 0, "a replayed truncation");
    cr_expect_eq(refusals_acknowledge(refusals, INO, SLOT + 1), 1);
    refusals_on_file_closed(refusals, INO);
    take_over();
    cr_expect_not(refusals_exist(refusals));
}

Test(old_buffers, the_error_of_a_refused_buffer_stays)
{
    struct released_stream *s = add_stream(1, INO, HANDLE);
    s->error = EDQUOT;
    s->refused_slot = SLOT - 10;
    add_buffer(2, 1);
    take_over();
    cr_expect_eq(refusals_descriptor_error(refusals, INO, HANDLE), EDQUOT);
    cr_expect_eq(refusals_acknowledge(refusals, INO, SLOT - 9), 1);
}

Test(old_buffers, the_unsent_buffer_of_a_closed_descriptor_fails_only_its_file)
{
    add_stream(1, INO, HANDLE)->is_closed = true;
    add_buffer(2, 1);
    take_over();
    cr_expect_eq(refusals_file_error(refusals, INO), ECANCELED);
    cr_expect_eq(refusals_acknowledge(refusals, INO, UINT64_MAX), 1);
    cr_expect_not(refusals_exist(refusals));
}

Test(old_buffers, the_unsent_buffer_of_a_core_dump_fails_only_its_descriptor)
{
    struct released_stream *s = add_stream(1, INO, HANDLE);
    s->is_core = s->is_acknowledged = true;
    add_buffer(2, 1);
    take_over();
    cr_expect_eq(refusals_descriptor_error(refusals, INO, HANDLE), ECANCELED);
    cr_expect_eq(refusals_file_error(refusals, INO), 0);
}

static void add_late_refusal(size_t index, uint64_t ino, uint8_t fence)
{
    memory.old.streams[index] = (struct released_stream){.handle = RELEASED_LATE_HANDLE,
                                                         .ino = ino,
                                                         .last_handle = NUMBER,
                                                         .error = EIO,
                                                         .refused_slot = SLOT,
                                                         .lacks_write = true,
                                                         .fence = fence};
}

/* That release has an entry for each descriptor of a file, and another for its late changes. */
Test(old_buffers, an_earlier_error_of_the_same_file_does_not_hide_an_unsent_buffer)
{
    struct released_stream *closed = add_stream(0, INO, HANDLE - 1);
    closed->error = ENOSPC;
    closed->is_closed = true;
    add_stream(1, INO, HANDLE);
    add_buffer(0, 1);
    add_late_refusal(2, INO + 1, RELEASED_FENCE_ENDED);
    memory.old.streams[2].is_acknowledged = true;
    add_stream(3, INO + 1, HANDLE + 1);
    add_buffer(1, 3);
    take_over();
    cr_expect_neq(refusals_descriptor_error(refusals, INO, HANDLE), 0);
    cr_expect_neq(refusals_descriptor_error(refusals, INO + 1, HANDLE + 1), 0);
    cr_expect_neq(refusals_fsync_error(refusals, INO + 1, HANDLE + 2), 0);
    cr_expect_eq(refusals_list(refusals, (struct refused_file[REFUSALS_MAX]){}), 2);
}

Test(old_buffers, the_refusals_of_late_changes_keep_their_meaning)
{
    struct refused_file list[REFUSALS_MAX];
    for (uint8_t fence = RELEASED_FENCE_NONE; fence <= RELEASED_FENCE_ENDED; fence++)
        add_late_refusal(fence, INO + fence, fence);
    take_over();
    cr_assert_eq(refusals_list(refusals, list), 3);
    for (uint8_t fence = RELEASED_FENCE_NONE; fence <= RELEASED_FENCE_ENDED; fence++) {
        uint64_t ino = INO + fence;
        cr_expect_eq(refusals_write_error(refusals, ino), EIO);
        cr_expect_eq(refusals_descriptor_error(refusals, ino, HANDLE), EIO);
        cr_expect_eq(refusals_descriptor_error(refusals, ino, HANDLE + 1), 0);
        cr_expect_eq(refusals_fsync_error(refusals, ino, HANDLE + 1),
                     fence == RELEASED_FENCE_ENDED ? 0 : EIO);
        cr_expect_eq(list[fence].is_fenced, fence == RELEASED_FENCE_LASTS);
    }
    cr_expect_eq(list[RELEASED_FENCE_LASTS].service, SERVICE_ANY);
}
