/* When the leader waits for the second command of a lock's hand-over. */
#include <criterion/criterion.h>

#include "fs/command.h"
#include "node/engine/lock_pairs.h"

enum { A = 2, B = 3, INO = 5, MANY = 20 };

static struct lock_pairs pairs;
static uint64_t now_ns = NS_PER_S;

/* Ends the burst after @event, as the loop does. Returns true if the flush is postponed. */
static bool waits_after(struct event event)
{
    event.now_ns = now_ns;
    lock_pairs_on_event(&pairs, &event);
    if (lock_pairs_wait_ns(&pairs, now_ns) > 0)
        return true;
    lock_pairs_on_event(&pairs, &(struct event){.kind = EVENT_FLUSH});
    return false;
}

static bool receive(struct message m)
{
    return waits_after((struct event){.kind = EVENT_MESSAGE, .message = {.message = &m}});
}

static bool submit(uint64_t node, enum fs_op op, uint64_t ino)
{
    uint8_t bytes[KIB];
    struct command command = {.node = node, .bytes = bytes}, *list = &command;
    const struct fs_command c = {.op = op, .ino = ino};
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    return receive((struct message){.kind = MESSAGE_SUBMIT, .submit = {1, &list}});
}

static bool pass(uint64_t ns)
{
    now_ns += ns;
    return waits_after((struct event){.kind = EVENT_APPLIED});
}

/* Returns the number of waits in MANY hand-overs. */
static int hand_over(uint64_t gap_ns, uint64_t second_node, uint64_t second_ino)
{
    int waits = 0;
    for (int i = 0; i < MANY; i++) {
        pass(LOCK_PAIR_NS);
        waits += submit(A, FS_LOCK, INO);
        pass(gap_ns);
        waits += submit(second_node, FS_UNLOCK, second_ino);
    }
    return waits;
}

static void begin_wait(void)
{
    hand_over(0, B, INO);
    cr_assert(submit(A, FS_UNLOCK, INO));
}

Test(lock_pairs, the_first_command_waits_for_the_second_after_four_pairs)
{
    cr_expect_eq(hand_over(LOCK_PAIR_NS - 1, B, INO), MANY - 4);
    begin_wait();
    cr_expect(receive((struct message){.kind = MESSAGE_P2B}));
    cr_expect_not(submit(B, FS_LOCK, INO));
}

Test(lock_pairs, long_critical_sections_one_host_and_separate_files_never_wait)
{
    cr_expect_eq(hand_over(LOCK_PAIR_NS, B, INO), 0);
    cr_expect_eq(hand_over(0, A, INO), 0);
    cr_expect_eq(hand_over(0, B, INO + 1), 0);
}

Test(lock_pairs, a_wait_is_bounded_and_misses_suspend_waiting)
{
    begin_wait();
    cr_expect(pass(LOCK_PAIR_NS - 1));
    cr_expect_not(pass(1));
    cr_expect_eq(hand_over(LOCK_PAIR_NS, B, INO), 2);
}

Test(lock_pairs, any_other_command_or_read_ends_a_wait)
{
    begin_wait();
    cr_expect_not(submit(B, FS_WRITE, INO));
    cr_expect_not(submit(A, FS_UNLOCK, INO), "the write may be undecided");
    begin_wait();
    cr_expect_not(submit(B, FS_LOCK, INO + 1));
    begin_wait();
    cr_expect_not(submit(A, FS_LOCK, INO));
    begin_wait();
    cr_expect_not(waits_after((struct event){.kind = EVENT_SUBMIT}));
    begin_wait();
    cr_expect_not(waits_after((struct event){.kind = EVENT_READ}));
    begin_wait();
    cr_expect_not(receive((struct message){.kind = MESSAGE_READ}));
}
