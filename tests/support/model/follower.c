#include "tests/support/model/follower.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "migrate/old_levels.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_diff.h"
#include "tests/support/store_ops.h"

struct followed_slot {
    struct command command;
    uint8_t *bytes;
    struct fs_outcome outcome;
    struct store_digest digest;
};

void follower_init(struct follower *f, struct store_fixture *first, uint64_t seed, uint64_t *events)
{
    *f = (struct follower){.first = first, .prng = {seed}};
    f->events = events;
    store_fixture_init_blank(&f->replica);
    store_fixture_begin_members(&f->replica, FIXTURE_HOSTS);
    store_fixture_limit(&f->replica, first->deletions_max);
    store_fixture_checkpoint(&f->replica);
}

void follower_deinit(struct follower *f)
{
    for (uint64_t slot = 1; slot <= f->first->slot; slot++)
        free(f->slots[slot].bytes);
    free(f->slots);
    store_fixture_deinit(&f->replica);
}

void follower_record(struct follower *f, const struct command *command,
                     const struct fs_outcome *outcome)
{
    uint64_t slot = f->first->slot;
    struct followed_slot *slots = f->slots;
    if ((slot & (slot - 1)) == 0)
        slots = realloc(f->slots, 2 * slot * sizeof *slots);
    uint8_t *bytes = malloc(command->size);
    ASSERT(slots && bytes);
    memcpy(bytes, command->bytes, command->size);
    slots[slot] = (struct followed_slot){*command, bytes, *outcome, store_fixture_digest(f->first)};
    slots[slot].command.bytes = bytes;
    f->slots = slots;
}

static bool happens(struct follower *f, enum follower_event event, uint64_t one_in)
{
    bool is_now = prng_below(&f->prng, one_in) == 0;
    f->events[event] += is_now;
    return is_now;
}

static void transfer(struct follower *f)
{
    static struct store_diff diff;
    if (happens(f, FOLLOWER_FULL_TRANSFER, 16)) {
        store_fixture_install(&f->replica, f->first);
    } else if (store_level(f->replica.store) >= LEVEL_FIFTH &&
               happens(f, FOLLOWER_INCREMENTAL_TRANSFER, 6)) {
        store_diff_build_sums(f->first);
        store_diff_build_sums(&f->replica);
        int rc = store_diff_run(&diff, f->first, &f->replica);
        ASSERT(rc == 0 || rc == -EXDEV); /* a full transfer would be better */
        f->events[FOLLOWER_INCREMENTAL_TRANSFER] -= rc != 0;
        f->replica.slot = store_applied(f->replica.store);
    }
}

static bool apply_batch(struct follower *f)
{
    struct store_fixture *r = &f->replica;
    bool is_same = true;
    store_fixture_begin(r);
    for (uint64_t n = 1 + prng_below(&f->prng, 40); is_same && n && r->slot < f->first->slot; n--) {
        const struct followed_slot *s = &f->slots[r->slot + 1];
        struct fs_outcome o = store_fixture_apply_bytes(r, &s->command).outcome;
        is_same = o.error == s->outcome.error && o.offset == s->outcome.offset &&
                  same_attr(o.attr, s->outcome.attr);
    }
    if (is_same && happens(f, FOLLOWER_ABORT, 8)) {
        store_fixture_abort(r);
    } else {
        store_fixture_commit(r);
    }
    return is_same;
}

static bool has_same_digest(struct follower *f)
{
    uint64_t slot = f->replica.slot;
    return slot == 0 || same_digest(store_fixture_digest(&f->replica), f->slots[slot].digest);
}

uint64_t follower_catch_up(struct follower *f)
{
    struct store_fixture *r = &f->replica;
    if (r->slot > FIXTURE_HOSTS && r->slot < f->first->slot)
        transfer(f);
    while (has_same_digest(f)) {
        if (r->slot == f->first->slot)
            return 0;
        if (!apply_batch(f))
            break;
        if (happens(f, FOLLOWER_COMPACTION, 40))
            store_copy_compact(r->store);
        if (happens(f, FOLLOWER_RESTART, 30))
            store_fixture_reopen(r);
    }
    return r->slot;
}
