#include "fs/fuse/tables/locked.h"

#include <criterion/criterion.h>
#include <string.h>

static struct takeover_mount kept;

/* Simulates a crash: the next daemon starts from the current takeover state. */
static struct locked *next(struct locked *l)
{
    static struct takeover_mount left;
    memcpy(&left, &kept, sizeof kept);
    locked_free(l);
    memcpy(&kept, &left, sizeof kept);
    struct locked *after = locked_new(&kept);
    cr_assert_eq(locked_restore(after), 0);
    return after;
}

Test(locked, the_next_daemon_inherits_the_held_locks)
{
    const struct locked_key held = {1, 10, 100}, asked = {1, 11, 101}, lost = {2, 0, 102};
    struct locked *l = locked_new(&kept);
    locked_ask(l, held);
    locked_answer(l, held, 3);
    locked_tell(l, held);
    locked_ask(l, asked);
    locked_ask(l, lost);
    locked_answer(l, lost, 2);
    locked_tell(l, lost);
    locked_lose(l, 2);

    l = next(l);
    struct locked_fence fence = locked_look(l, 1, 100);
    cr_expect(fence.is_locked && !fence.is_lost);
    cr_expect_eq(fence.epoch, 3);
    cr_expect(locked_look(l, 2, 102).is_lost, "the handle stays fenced");
    cr_expect(!locked_has(l, asked), "a waiter's request is resent");
    cr_expect(locked_drop(l, 1, 100));
    cr_expect(locked_drop(l, 2, 102));

    l = next(l);
    cr_expect(!locked_has(l, held) && !locked_has(l, lost));
    locked_free(l);
}

/* The reply may be sent by a different thread than the one that detects the end of the session. */
Test(locked, a_lock_of_an_ended_session_is_lost_even_if_its_reply_is_late)
{
    const struct locked_key early = {1, 10, 100}, late = {1, 11, 101};
    struct locked *l = locked_new(NULL);
    locked_ask(l, early);
    locked_ask(l, late);
    locked_lose(l, 3);
    locked_answer(l, early, 3);
    locked_answer(l, late, 4);
    cr_expect(locked_look(l, 1, 100).is_lost);
    cr_expect(!locked_look(l, 1, 101).is_lost);
    locked_free(l);
}

/* locked_retire() leaves such an entry. */
Test(locked, an_inherited_loss_fails_all_handles_that_were_open)
{
    const struct locked_key held = {1, 10, 100};
    kept.locks[0] = (struct takeover_lock){.is_taken = true,
                                           .ino = 1,
                                           .owner = UINT64_MAX,
                                           .handle = 102,
                                           .epoch = 1,
                                           .is_told = true,
                                           .is_lost = true};
    struct locked *l = locked_new(&kept);
    cr_assert_eq(locked_restore(l), 0);
    locked_ask(l, held);
    locked_answer(l, held, 3);
    locked_drop(l, 1, 102);
    locked_nothing_left(l, 1, 102);
    locked_leave(l, 1, 10);
    for (int daemon = 0; daemon < 2; daemon++) {
        cr_expect(locked_look(l, 1, 100).is_lost && locked_look(l, 1, 102).is_lost);
        cr_expect(!locked_look(l, 1, 102).is_locked);
        cr_expect(!locked_look(l, 1, 103).is_lost, "a handle that was opened later");
        cr_expect(!locked_look(l, 3, 100).is_lost, "another file");
        l = next(l);
    }
    locked_free(l);
}

/* There are more files than buckets, so some share one. */
Test(locked, the_entries_of_different_files_are_independent)
{
    enum { FILES = 10000 };
    struct locked *l = locked_new(NULL);
    struct locked_key key;
    for (uint64_t ino = 1; ino <= FILES; ino++)
        cr_assert_eq(locked_ask(l, (struct locked_key){ino, 10, 100}), 0);
    for (uint64_t ino = 1; ino <= FILES; ino += 2)
        cr_assert(locked_drop(l, ino, 100));
    for (uint64_t ino = 1; ino <= FILES; ino++)
        cr_assert_eq(locked_has_owner(l, ino, 10), ino % 2 == 0);
    uint64_t taken = 0;
    while (locked_take(l, &key))
        taken += key.ino % 2 == 0;
    cr_expect_eq(taken, FILES / 2);
    locked_free(l);
}
