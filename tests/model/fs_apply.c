/* Random histories, from a seed that is printed, against a store and the model; and the same slots
 * against a second store with other batches, restarts and checkpoints. PAXFS_SEED=... replays one.
 *
 * Each test has one history of its own. It names the feature level of its variant in the suite
 * `oldest-levels`. */
#include <criterion/criterion.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/orphans/holders.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/records/state.h"
#include "fs/store/versions.h"
#include "migrate/old_levels.h"
#include "tests/support/fs_history.h"
#include "tests/support/model/fs_model.h"
#include "tests/support/model/fs_model_history.h"
#include "tests/support/model/light_twin.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_ops.h"

enum { SLOTS = 5000, NODES = 3, RETRIES = 64, REAPS_MAX = 2000, AHEAD_MAX = 12 };
enum {
    SLOTS_MAX = 3 * SLOTS, /* of a history that lacks a rare situation */
    RARE_MIN = 5,
    SLOTS_PER_LEVEL = SLOTS / 32,      /* while the feature level rises */
    REMOVAL_SLOT = SLOTS - 3 * WINDOW, /* from which on the last host is to be removed */
};

#define PAUSE_NS (1800 * NS_PER_S) /* between two slots, so that marks expire */

/* A decided slot, kept so that the second store gets it, too, and again after each restart. */
struct decided {
    uint64_t node, epoch, sequence, low;
    uint8_t *bytes;
    uint32_t size;
};

struct client {
    uint64_t epoch, sequence, life;
};

static struct decided slots[SLOTS_MAX + REAPS_MAX + 1];
static struct store_applied results[SLOTS_MAX + REAPS_MAX + 1];
static uint64_t deletions_max;
static struct client clients[NODES + 1];
static uint64_t slot_count;
static uint8_t encoded[COMMAND_SIZE_MAX];
static uint64_t seed;
static uint64_t capacity;          /* as the state has it */
static uint32_t level, last_level; /* of the state, now and at the end of the history */
static bool is_host_removed;

static struct {
    uint64_t slots_at_current_level, full, refused_by_claims, write_behind, member_changes;
    uint64_t fenced[MODEL_FENCES], ended_fences, cut_mappings, masked_writes;
    uint64_t shared_chunks, unshared_chunks, marks, file_claims;
    uint64_t waiting_files, reclaimed_files, preallocated_writes, released_ranges;
    uint64_t tight_copies; /* their clones fit only as references */
} reached;

static uint64_t time_of(uint64_t slot)
{
    return store_fixture_time(slot) + slot * PAUSE_NS;
}

#define REPLAY "replay: PAXFS_SEED=0x%" PRIx64 " model_fs_apply"

static struct command command_of(const struct decided *d)
{
    return (struct command){.size = d->size,
                            .node = d->node,
                            .epoch = d->epoch,
                            .sequence = d->sequence,
                            .low = d->low,
                            .bytes = d->bytes};
}

static void decide(uint64_t node, uint64_t epoch, uint64_t sequence, uint64_t low,
                   const struct fs_command *c)
{
    struct decided *d = &slots[++slot_count];
    ASSERT(slot_count <= SLOTS_MAX + REAPS_MAX);
    free(d->bytes);
    size_t size = fs_command_encode(c, encoded, sizeof encoded);
    ASSERT(size > 0);
    *d = (struct decided){node, epoch, sequence, low, malloc(size), (uint32_t)size};
    ASSERT(d->bytes != NULL);
    memcpy(d->bytes, encoded, size);
}

static struct store_applied apply_last(struct store_fixture *f)
{
    struct command command = command_of(&slots[slot_count]);
    results[slot_count] = store_fixture_apply_bytes(f, &command);
    reached.slots_at_current_level += level == level_known();
    return results[slot_count];
}

static void open_client(struct store_fixture *f, struct model *m, uint64_t node, uint64_t life)
{
    struct fs_command open = {.op = FS_SESSION_OPEN, .nonce = life};
    bool is_new_life = life != clients[node].life;
    decide(node, is_new_life ? 0 : clients[node].epoch, 0, 0, &open);
    struct store_applied applied = apply_last(f);
    cr_assert(applied.verdict == SESSION_NEW && applied.outcome.epoch > clients[node].epoch);
    clients[node] = (struct client){applied.outcome.epoch, 0, life};
    model_session(m, node, applied.outcome.epoch, is_new_life);
}

static bool same_outcome(const struct fs_outcome *a, const struct fs_outcome *b)
{
    return a->error == b->error && a->offset == b->offset && a->epoch == b->epoch &&
           a->verdict == b->verdict && a->from == b->from && same_attr(a->attr, b->attr);
}

static bool exists(void *context, uint64_t ino)
{
    return store_fixture_exists(context, ino);
}

/* ---- claims ---- */

static void claim(struct store_fixture *f, struct model *m, struct fs_history *h, uint64_t node)
{
    const struct host_term *t = claims_find_host(f->store->claims, node);
    struct fs_command c = {.op = FS_CLAIM, .ino = h->dirs[prng_below(&h->prng, 8)]};
    c.number = t ? t->number : 0;
    uint64_t file = prng_below(&h->prng, 4) ? 0 : model_choose_file(m, &h->prng);
    c.ino = file ? file : c.ino;
    uint64_t sequence = ++clients[node].sequence;
    decide(node, clients[node].epoch, sequence, sequence, &c);
    int error = apply_last(f).outcome.error;
    model_reconcile(m, exists, f);
    int expected = model_claim(m, c.ino, node);
    cr_assert_eq(error, expected, "slot %" PRIu64 " claim: error %d, not %d\n" REPLAY, slot_count,
                 error, expected, seed);
    reached.file_claims += file && error == 0;
}

/* A term ends, by its host or by another one; or it goes on, since the number is of before. */
static void end_claims(struct store_fixture *f, struct model *m, struct fs_history *h,
                       uint64_t node)
{
    const struct host_term *t = claims_find_host(f->store->claims, node);
    if (!t)
        return;
    bool is_late = prng_below(&h->prng, 4) == 0, yields = prng_below(&h->prng, 2);
    struct fs_command c = {.op = yields ? FS_YIELD : FS_END, .term = t->number};
    c.number = t->ahead + yields + is_late;
    uint64_t by = yields ? node : 1 + node % NODES, sequence = ++clients[by].sequence;
    decide(by, clients[by].epoch, sequence, sequence, &c);
    cr_assert_eq(apply_last(f).outcome.error, is_late ? EAGAIN : 0, REPLAY, seed);
    if (!is_late)
        model_end_claims(m, node);
}

/* Changes that are made ahead: change n, the first one being 0, ends at ends[n] of the data. */
struct together {
    uint32_t count, ends[AHEAD_MAX];
    uint8_t data[AHEAD_DATA_MAX];
    int error;            /* of the last one */
    uint32_t inode_count; /* that they create */
};

/* @c is made ahead, if it fits, and the model does it: it is change @number of @t. */
static bool add_ahead(struct together *all, struct model *m, struct fs_history *h,
                      const struct host_term *t, uint64_t number, const struct fs_command *c)
{
    static uint8_t change[COMMAND_SIZE_MAX];
    uint64_t time_ns = time_of(slot_count + 1) - prng_below(&h->prng, 1000);
    size_t size = fs_command_encode(c, change, sizeof change);
    uint32_t used = all->count ? all->ends[all->count - 1] : 0;
    size = fs_ahead_put(all->data, used, sizeof all->data, time_ns, change, size);
    if (size == 0)
        return false;
    all->ends[all->count++] = (uint32_t)size;
    uint64_t ino = t->ino + (t->is_dense ? all->inode_count + 1 : number);
    struct fs_outcome expected = model_apply(m, t->node, time_ns, c, ino);
    all->inode_count += model_has(m, ino);
    all->error = expected.error;
    fs_history_note(h, &expected);
    return true;
}

/* They are decided in one slot; what wants a slot of its own then gets one. */
static void decide_ahead(struct store_fixture *f, const struct host_term *t,
                         const struct together *all)
{
    uint64_t first = t->ahead + 1, done = 0;
    int error;
    do {
        uint32_t start = done ? all->ends[done - 1] : 0;
        struct fs_command c = {.op = FS_AHEAD, .term = t->number, .number = first + done};
        c.data = all->data + start;
        c.data_size = all->ends[all->count - 1] - start;
        uint64_t sequence = ++clients[t->node].sequence;
        decide(t->node, clients[t->node].epoch, sequence, sequence, &c);
        error = apply_last(f).outcome.error;
        cr_assert(error != EAGAIN || t->ahead >= c.number, "slot %" PRIu64 "\n" REPLAY, slot_count,
                  seed);
        done = t->ahead + 1 - first;
    } while (error == EAGAIN);
    cr_assert_eq(error, all->error, "slot %" PRIu64 " ahead: error %d, model says %d\n" REPLAY,
                 slot_count, error, all->error, seed);
    cr_assert_eq(done, all->count - (error != 0), REPLAY, seed);
}

/* What may follow @c in the same slot: often it cuts off what that has written. */
static struct fs_command next_ahead(struct fs_history *h, const struct fs_command *c)
{
    if (c->op != FS_WRITE || c->data_size == 0 || prng_below(&h->prng, 2))
        return fs_history_next(h);
    return (struct fs_command){.op = FS_SETATTR,
                               .ino = c->ino,
                               .set = FS_SET_SIZE,
                               .size = 1 + prng_below(&h->prng, c->offset + c->data_size)};
}

/* The write buffer checks the fences, so the store never gets a change that one of them refuses. */
static bool may_write_behind(const struct model *m, uint64_t node, const struct fs_command *c)
{
    struct fs_outcome refusal;
    return c->op != FS_LOCK && c->op != FS_COPY && !model_preallocates(m, c) &&
           model_claimer(m, node, c) == node &&
           model_find_fence(m, node, time_of(slot_count + 1), c, &refusal) == MODEL_NO_FENCE;
}

/* @c, for which @node has claimed all that it needs, is made ahead, and perhaps others after it. */
static void command_ahead(struct store_fixture *f, struct model *m, struct fs_history *h,
                          uint64_t node, struct fs_command c)
{
    static struct together all;
    const struct host_term *t = claims_find_host(f->store->claims, node);
    cr_assert(t != NULL, REPLAY, seed);
    model_set_capacity(m, 0);
    all.count = all.inode_count = 0;
    bool fits = true;
    for (uint64_t tries = 1 + prng_below(&h->prng, 3 * AHEAD_MAX); tries > 0; tries--) {
        if (may_write_behind(m, node, &c))
            fits = add_ahead(&all, m, h, t, t->ahead + 1 + all.count, &c);
        if (!fits || all.error || all.count == AHEAD_MAX)
            break;
        c = next_ahead(h, &c);
    }
    decide_ahead(f, t, &all);
    reached.write_behind += all.count - (all.error != 0);
    if (all.error)
        model_end_claims(m, node);
}

/* ---- files ---- */

static void check_outcome(const struct fs_command *c, const struct fs_outcome *actual,
                          const struct fs_outcome *expected)
{
    cr_assert(same_outcome(actual, expected) && actual->attr.mark == expected->attr.mark,
              "slot %" PRIu64 " %s: error %d, model says %d (ino %lu, %lu)\n" REPLAY, slot_count,
              fs_op_name(c->op), actual->error, expected->error, actual->attr.ino,
              expected->attr.ino, seed);
}

/* Applies @c to the model, and checks that it stays within the capacity. */
static struct fs_outcome expect_outcome(struct model *m, uint64_t node, const struct fs_command *c,
                                        uint64_t ino_made)
{
    uint64_t before = model_may_lack_space(m, c) ? model_space(m) : UINT64_MAX;
    uint64_t references = model_reference_count(m, c->ino);
    uint64_t limit = model_space_limit(m, c), preallocated = model_preallocated_chunks(m, c->ino);
    uint64_t excess = 0; /* what preallocation.h allows */
    struct fs_outcome o = model_apply(m, node, time_of(slot_count), c, ino_made);
    if (c->op == FS_FALLOCATE || c->op == FS_COPY)
        excess = model_preallocated_chunks(m, c->ino) * VERSION_OVERHEAD;
    reached.preallocated_writes += preallocated && c->op == FS_WRITE && !o.error;
    reached.released_ranges += model_preallocated_chunks(m, c->ino) < preallocated;
    if (before != UINT64_MAX)
        cr_assert(model_space(m) <= MAX(before, limit) + excess,
                  "slot %" PRIu64 " exceeds the capacity\n" REPLAY, slot_count, seed);
    reached.shared_chunks += model_reference_count(m, c->ino) > references;
    reached.unshared_chunks += model_reference_count(m, c->ino) < references;
    reached.marks += o.attr.mark != 0;
    reached.ended_fences += c->op == FS_FENCE_END && !o.error;
    reached.masked_writes += c->mask && c->data_size > 0 && !o.error;
    reached.cut_mappings += c->op == FS_WRITE && (c->flags & FS_WRITE_MAPPED) && !o.error &&
                            c->offset + c->data_size > o.attr.size;
    return o;
}

/* @node's next command; the model does it, too. */
static void command(struct store_fixture *f, struct model *m, struct fs_history *h, uint64_t node,
                    struct fs_command c)
{
    uint64_t claimer = model_claimer(m, node, &c);
    if (may_write_behind(m, node, &c) && prng_below(&h->prng, 4)) {
        command_ahead(f, m, h, node, c);
        return;
    }
    /* What waits to be freed takes space that the model knows nothing of. */
    bool knows_space = !store_fixture_has_garbage(f) && model_doomed_count(m) == 0 &&
                       model_waiting(m).files == 0;
    model_set_capacity(m, knows_space ? capacity : 0);
    uint64_t sequence = ++clients[node].sequence;
    uint64_t low = sequence > 20 ? sequence - prng_below(&h->prng, 20) : 1;
    decide(node, clients[node].epoch, sequence, low, &c);
    struct store_applied applied = apply_last(f);
    cr_assert_eq(applied.verdict, SESSION_NEW);
    struct fs_outcome expected;
    enum model_fence fence = model_find_fence(m, node, time_of(slot_count), &c, &expected);
    reached.fenced[fence]++;
    if (fence != MODEL_NO_FENCE) {
        check_outcome(&c, &applied.outcome, &expected);
        return;
    }
    if (claimer == MODEL_OTHERS)
        cr_assert_neq(applied.outcome.error, 0, "slot %" PRIu64 "\n" REPLAY, slot_count, seed);
    if (claimer == MODEL_OTHERS && applied.outcome.error == ERESTART) {
        reached.refused_by_claims++;
        return;
    }
    bool frees = c.op == FS_REAP || c.op == FS_FORGET;
    if (!frees)
        model_reconcile(m, exists, f);
    reached.full += applied.outcome.error == ENOSPC;
    if (applied.outcome.error == ENOSPC && capacity &&
        (!knows_space || model_may_lack_space(m, &c)))
        return;
    if (c.op <= FS_REMOVEXATTR && model_is_doomed(m, c.ino))
        return; /* nobody asks for such a one, and how much of it is left is the store's affair */
    expected = expect_outcome(m, node, &c, applied.outcome.attr.ino);
    if (frees)
        model_reconcile(m, exists, f);
    results[slot_count] = applied; /* to the block, also when it is repeated */
    if (store_fixture_has_garbage(f) && applied.outcome.attr.blocks > expected.attr.blocks)
        applied.outcome.attr.blocks = expected.attr.blocks;
    check_outcome(&c, &applied.outcome, &expected);
    fs_history_note(h, &applied.outcome);
}

static void change_as(struct store_fixture *f, struct model *m, struct fs_history *h, uint64_t node)
{
    struct fs_command c = fs_history_next(h);
    model_vary_change(m, &h->prng, node, &c);
    command(f, m, h, node, c);
}

static void lock_as(struct store_fixture *f, struct model *m, struct fs_history *h, uint64_t node)
{
    struct fs_command c;
    if (model_choose_lock(m, &h->prng, &c))
        command(f, m, h, node, c);
}

static void release_as(struct store_fixture *f, struct model *m, struct fs_history *h,
                       uint64_t node)
{
    struct fs_command c;
    if (model_choose_release(m, &h->prng, node, &c))
        command(f, m, h, node, c);
}

/* Many files have too little data to share. */
static void fill_source(struct store_fixture *f, struct model *m, struct fs_history *h,
                        uint64_t node, const struct fs_command *copy)
{
    struct fs_command fill = {.op = FS_WRITE, .ino = copy->from_ino, .offset = copy->from_offset};
    fill.data = h->data;
    fill.data_size = CHUNK_SIZE;
    command(f, m, h, node, fill);
}

static void one_copy(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    struct fs_command c;
    uint64_t node = 1 + prng_below(&h->prng, NODES);
    if (!model_choose_copy(m, &h->prng, &c))
        return;
    if (prng_below(&h->prng, 4) == 0)
        fill_source(f, m, h, node, &c);
    command(f, m, h, node, c);
}

static void one_command(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    uint64_t node = 1 + prng_below(&h->prng, NODES);
    struct fs_command c = fs_history_next(h);
    if (model_has_fenced_service(m, node) && prng_below(&h->prng, 2))
        release_as(f, m, h, node);
    model_vary_change(m, &h->prng, node, &c);
    for (uint64_t claimer = 1; claimer <= NODES; claimer++)
        if (model_claimer(m, claimer, &c) == claimer && prng_below(&h->prng, 4))
            node = claimer; /* as it is mostly: who claims a directory works there */
    command(f, m, h, node, c);
}

/* A slot that was decided before is decided again: as a retry, or from a life that has ended. */
static void one_retry(struct store_fixture *f, struct fs_history *h)
{
    uint64_t back = 1 + prng_below(&h->prng, slot_count < RETRIES ? slot_count : RETRIES);
    struct decided old = slots[slot_count - back + 1];
    uint64_t first = slot_count - back + 1;
    if (old.sequence == 0)
        return;
    struct fs_command c;
    ASSERT(fs_command_decode(old.bytes, old.size, &c) == 0);
    decide(old.node, old.epoch, old.sequence, old.low, &c);
    struct store_applied applied = apply_last(f);
    if (old.epoch != clients[old.node].epoch)
        cr_assert_eq(applied.verdict, SESSION_FENCED, REPLAY, seed);
    else if (applied.verdict == SESSION_REPEATED)
        cr_assert(same_outcome(&applied.outcome, &results[first].outcome), REPLAY, seed);
    else
        cr_assert_eq(applied.verdict, SESSION_SETTLED, REPLAY, seed);
    if (results[first].verdict != SESSION_FENCED && applied.verdict == SESSION_REPEATED)
        results[slot_count].outcome = applied.outcome;
}

/* A command that no file depends on, whatever its answer. */
static struct fs_outcome command_apart(struct store_fixture *f, uint64_t node,
                                       const struct fs_command *c)
{
    uint64_t sequence = ++clients[node].sequence;
    decide(node, clients[node].epoch, sequence, sequence, c);
    struct store_applied applied = apply_last(f);
    cr_assert_eq(applied.verdict, SESSION_NEW, REPLAY, seed);
    cr_assert_eq(applied.outcome.error, 0, REPLAY, seed);
    return applied.outcome;
}

/* A change of members, mostly sensible: there are few nodes, names and secrets. The hosts stay,
 * because a removed one can change nothing. */
static void one_member_command(struct store_fixture *f, struct fs_history *h)
{
    static const uint8_t ops[] = {FS_INVITE,  FS_INVITE, FS_JOIN,    FS_JOIN,        FS_PROMOTE,
                                  FS_PROMOTE, FS_REMOVE, FS_REPLACE, FS_SET_ADDRESS, FS_RETURN};
    struct fs_command c = {.op = ops[prng_below(&h->prng, sizeof ops)]};
    uint8_t secret[SECRET_SIZE] = {(uint8_t)prng_below(&h->prng, 8)};
    static uint8_t last_invited;
    if (c.op == FS_INVITE)
        last_invited = secret[0];
    else if (c.op == FS_JOIN && prng_below(&h->prng, 4))
        secret[0] = last_invited;
    char name[16], address[32];
    c.node = 1 + prng_below(&h->prng, 12);
    c.name = name;
    c.name_size = (uint32_t)snprintf(name, sizeof name, "g%d", secret[0]);
    c.data = secret;
    c.data_size = sizeof secret;
    c.address = address;
    c.address_size = (uint32_t)snprintf(address, sizeof address, "10.0.0.%" PRIu64 ":7600",
                                        1 + prng_below(&h->prng, 20));
    c.former = 1 + prng_below(&h->prng, 12); /* or `learner` */
    c.node += c.op == FS_RETURN && c.node == c.former;
    if ((c.op == FS_REMOVE || c.op == FS_REPLACE) && c.node <= NODES)
        c.node += NODES;
    if (c.op == FS_JOIN || c.op == FS_RETURN)
        c.level = level;
    if (c.op == FS_INVITE) {
        c.flags = (uint32_t)prng_below(&h->prng, 2);
        c.good_for_ns = prng_below(&h->prng, 1000 * PAUSE_NS);
        c.replaces = prng_below(&h->prng, 2) * c.node;
    }
    struct fs_outcome o = command_apart(f, 1 + prng_below(&h->prng, NODES), &c);
    cr_assert_neq(o.verdict, MEMBERSHIP_OUTDATED, REPLAY, seed);
    reached.member_changes += o.verdict == MEMBERSHIP_DONE;
}

/* Fails while an earlier change of voters is not in effect yet. */
static void remove_host(struct store_fixture *f, struct model *m)
{
    struct fs_outcome o = command_apart(f, 1, &(struct fs_command){.op = FS_REMOVE, .node = NODES});
    is_host_removed = o.verdict == MEMBERSHIP_DONE;
    if (is_host_removed)
        model_remove_member(m, NODES, time_of(o.from));
}

static void set_capacity(struct store_fixture *f, uint64_t node, uint64_t bytes)
{
    capacity = bytes;
    command_apart(f, node, &(struct fs_command){.op = FS_SET_CAPACITY, .capacity = bytes});
}

/* The capacity changes: to none, to less than is used, or to a little more. */
static void one_capacity(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    static const uint64_t more[] = {0, 500, 5000, 100000, 1000000};
    uint64_t bytes = model_space(m) + more[prng_below(&h->prng, ARRAY_COUNT(more))];
    if (prng_below(&h->prng, 3) == 0)
        bytes = prng_below(&h->prng, 2) * bytes / 2;
    set_capacity(f, 1 + prng_below(&h->prng, NODES), bytes);
}

static uint64_t reclaim(struct store_fixture *f, uint64_t node, uint64_t bytes)
{
    const struct fs_command c = {.op = FS_RECLAIM, .size = f->store->meta.space - bytes};
    return command_apart(f, node, &c).offset;
}

/* The other hosts delete and close files, and then need a part of the space that counts as free. */
static void wait_for_absent(struct store_fixture *f, struct model *m, struct fs_history *h,
                            uint64_t absent)
{
    uint64_t inos[FORGET_INOS_MAX], other = 1 + absent % NODES;
    struct fs_command forget = {.op = FS_FORGET, .inos = (const uint8_t *)inos};
    for (uint64_t node = other; node != absent; node = 1 + node % NODES) {
        forget.ino_count = model_list_orphans(m, node, inos);
        command(f, m, h, node, forget);
    }
    while (store_fixture_has_garbage(f))
        command(f, m, h, other, (struct fs_command){.op = FS_REAP, .deletions_max = 100});
    struct holder_table t;
    const bool was_in_batch = f->in_batch;
    if (!was_in_batch)
        store_fixture_begin(f);
    cr_assert_eq(holder_table_get(f->store, &t), 0);
    if (!was_in_batch)
        store_fixture_abort(f);
    const struct model_waiting w = model_waiting(m);
    cr_assert(t.waiting.files == w.files && t.waiting.space >= w.space_min &&
                  t.waiting.space <= w.space_max,
              "slot %" PRIu64 ": %" PRIu64 " files of %" PRIu64 " bytes wait, not %" PRIu64 " of %" PRIu64 " to %" PRIu64 "\n" REPLAY, slot_count, t.waiting.files, t.waiting.space, w.files, w.space_min, w.space_max, seed);
    const uint64_t bytes = prng_below(&h->prng, t.waiting.space / 2 + 1);
    const uint64_t count = reclaim(f, other, bytes);
    cr_assert(count == model_reclaim(m, exists, f) && (count > 0) == (bytes > 0),
              "slot %" PRIu64 ": other files were reclaimed\n" REPLAY, slot_count, seed);
    reached.waiting_files += w.files;
    reached.reclaimed_files += count;
}

/* The host uses all files that have waited for it. None may be reclaimed before it has said so. */
static void resume_orphans(struct store_fixture *f, struct model *m, uint64_t node)
{
    uint64_t inos[FORGET_INOS_MAX];
    struct fs_command hold = {.op = FS_HOLD, .inos = (const uint8_t *)inos};
    cr_assert_eq(reclaim(f, node, 1), 0, REPLAY, seed);
    hold.ino_count = model_list_orphans(m, node, inos);
    command_apart(f, node, &hold);
}

/* A host takes locks, and its session is ended by another host, which may take them over. Then the
 * host comes back, with or without a restart. */
static void one_expiry(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    uint64_t node = 1 + prng_below(&h->prng, NODES);
    uint64_t other = 1 + node % NODES;
    struct client *gone = &clients[node];
    for (uint64_t i = prng_below(&h->prng, 4); i > 0; i--)
        lock_as(f, m, h, node);
    struct fs_command c = {.op = FS_SESSION_EXPIRE,
                           .node = node,
                           .epoch = gone->epoch - (prng_below(&h->prng, 5) == 0),
                           .sequence = gone->sequence - (prng_below(&h->prng, 5) == 0)};
    if (c.epoch == 0 || c.sequence > gone->sequence)
        return;
    bool ends = c.epoch == gone->epoch && c.sequence == gone->sequence;
    command_apart(f, other, &c);
    if (!ends)
        return;
    model_session_expire(m, node);
    if (level >= LEVEL_ABSENT_FILES)
        model_begin_absence(m, node, f->store->meta.next_ino);
    for (uint64_t i = prng_below(&h->prng, 6); i > 0; i--)
        (prng_below(&h->prng, 2) ? lock_as : change_as)(f, m, h, other);
    /* A removed host that returns before the sweep would keep its files for one more session. */
    if (level >= LEVEL_ABSENT_FILES && (is_host_removed || prng_below(&h->prng, 4)))
        wait_for_absent(f, m, h, node);
    open_client(f, m, node, prng_below(&h->prng, 3) ? gone->life : 100 + slot_count);
    if (level >= LEVEL_ABSENT_FILES)
        resume_orphans(f, m, node);
    for (uint64_t i = prng_below(&h->prng, 8); i > 0; i--)
        change_as(f, m, h, node);
}

/* An administrator fences a host. It tries changes until it is unfenced and has mounted again. */
static void one_host_fence(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    uint64_t node = 1 + prng_below(&h->prng, NODES), other = 1 + node % NODES;
    const char name[] = {'n', '0', (char)('0' + node)};
    struct fs_command c = {.op = FS_FENCE, .node = node, .name = name, .name_size = sizeof name};
    command(f, m, h, other, c);
    open_client(f, m, node, clients[node].life);
    change_as(f, m, h, node);
    c.op = FS_UNFENCE;
    command(f, m, h, other, c);
    change_as(f, m, h, node);
    command(f, m, h, node, (struct fs_command){.op = FS_MOUNTED});
}

static void compare(struct store_fixture *f, struct model *m)
{
    char why[256];
    model_reconcile(m, exists, f);
    cr_assert_eq(store_read_begin(f->reader), 0);
    bool same = model_compare(m, f->reader, store_fixture_has_garbage(f), why, sizeof why);
    store_read_end(f->reader);
    cr_assert(same, "slot %" PRIu64 ": %s\n" REPLAY, slot_count, why, seed);
    struct store_digest kept = store_fixture_digest(f), is = store_fixture_digest_recompute(f);
    cr_assert_eq(memcmp(&kept, &is, sizeof kept), 0, "slot %" PRIu64 " digest\n" REPLAY, slot_count,
                 seed);
    cr_assert(store_fixture_has_sound_bodies(f), "slot %" PRIu64 "\n" REPLAY, slot_count, seed);
}

/* Frees all garbage. */
static void reap_all(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    for (int i = 0; store_fixture_has_garbage(f); i++) {
        cr_assert_lt(i, REAPS_MAX, REPLAY, seed);
        command(f, m, h, 1, (struct fs_command){.op = FS_REAP, .deletions_max = 100});
    }
    model_reconcile(m, exists, f);
    cr_assert_eq(model_doomed_count(m), 0, REPLAY, seed);
}

/* Copies to an emptied file while less than a page is free. The model knows the free space only if
 * there is no garbage. */
static void one_tight_copy(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    struct fs_command c;
    const uint64_t node = 1 + prng_below(&h->prng, NODES - 1), previous = capacity;
    if (!model_choose_copy(m, &h->prng, &c))
        return;
    set_capacity(f, node, 0);
    fill_source(f, m, h, node, &c);
    command(f, m, h, node, (struct fs_command){.op = FS_SETATTR, .ino = c.ino, .set = FS_SET_SIZE});
    reap_all(f, m, h);
    const uint64_t references = model_reference_count(m, c.ino), room = prng_below(&h->prng, 4096);
    set_capacity(f, node, model_space(m) + room);
    command(f, m, h, node, c);
    reached.tight_copies += model_reference_count(m, c.ino) > references &&
                            results[slot_count].outcome.attr.blocks * 512 > 4096;
    set_capacity(f, node, previous);
}

static void raise_level(struct store_fixture *f, struct model *m, struct fs_history *h, uint32_t to)
{
    for (uint64_t node = 1; node <= NODES; node++)
        while (claims_find_host(f->store->claims, node))
            end_claims(f, m, h, node);
    struct ready_list ready;
    struct fs_command c = raise_level_command(f->store, to, &ready);
    command_apart(f, 1, &c);
    model_raise_level(m, to, time_of(slot_count));
    struct fs_command on = {.op = FS_WORK_AHEAD, .flags = FS_WORK_ON};
    if (level < LEVEL_THIRD && to >= LEVEL_THIRD)
        command_apart(f, 1, &on);
    level = to;
}

static void step(struct store_fixture *f, struct model *m, struct fs_history *h)
{
    uint64_t chance = prng_below(&h->prng, 200), node = 1 + prng_below(&h->prng, NODES);
    bool is_removing = slot_count >= REMOVAL_SLOT && !is_host_removed;
    if (chance == 0)
        open_client(f, m, node, 100 + slot_count);
    else if (chance < 20)
        one_retry(f, h);
    else if (chance < 24)
        one_expiry(f, m, h);
    else if (chance < 36 && is_removing)
        remove_host(f, m);
    else if (chance < 36 && level == last_level) /* a member without a session prevents a rise */
        one_member_command(f, h);
    else if (chance >= 36 && chance < 38)
        one_capacity(f, m, h);
    else if (chance >= 38 && chance < 58 && level >= LEVEL_THIRD)
        (chance < 56 ? claim : end_claims)(f, m, h, node);
    else if (chance >= 58 && chance < 64)
        (chance < 60 ? lock_as : release_as)(f, m, h, node);
    else if (chance == 64 && level >= LEVEL_SEVENTH && !is_host_removed)
        one_host_fence(f, m, h);
    else if (chance >= 65 && chance < 80 && level >= LEVEL_EIGHTH)
        (slot_count < SLOTS ? one_copy : one_tight_copy)(f, m, h);
    else
        one_command(f, m, h);
}

static bool lacks_rare_situation(void)
{
    if (level >= LEVEL_ABSENT_FILES && reached.reclaimed_files < RARE_MIN)
        return true;
    if (level >= LEVEL_PREALLOCATION &&
        MIN(reached.preallocated_writes, reached.released_ranges) < RARE_MIN)
        return true;
    if (level >= LEVEL_LOST_LOCKS && (reached.fenced[MODEL_BARRED_FILE] < RARE_MIN ||
                                      reached.fenced[MODEL_ENDED_MOUNT] < RARE_MIN))
        return true;
    return level >= LEVEL_FIFTEENTH &&
           (reached.fenced[MODEL_FENCED_FILE] < RARE_MIN || reached.shared_chunks < RARE_MIN ||
            reached.tight_copies < RARE_MIN);
}

static void expect_situations(void)
{
    if (!tests_oldest_levels())
        EXPECT_REACHED(slots_at_current_level, SLOTS / 6);
    EXPECT_REACHED(full, 30);
    EXPECT_REACHED(member_changes, 4);
    if (level >= LEVEL_THIRD) {
        EXPECT_REACHED(refused_by_claims, 21);
        EXPECT_REACHED(write_behind, 21);
    }
    if (level >= LEVEL_FIFTEENTH) {
        EXPECT_REACHED(fenced[MODEL_FENCED_FILE], RARE_MIN);
        EXPECT_REACHED(fenced[MODEL_FENCED_SERVICE], 12);
        EXPECT_REACHED(fenced[MODEL_FENCED_HOST], 2);
        EXPECT_REACHED(fenced[MODEL_REMOVED_HOST], 10);
        EXPECT_REACHED(ended_fences, 2);
        EXPECT_REACHED(cut_mappings, 4);
        EXPECT_REACHED(shared_chunks, RARE_MIN);
        EXPECT_REACHED(tight_copies, RARE_MIN);
        EXPECT_REACHED(unshared_chunks, 3);
        EXPECT_REACHED(file_claims, 6);
    }
    if (level >= LEVEL_MARKS && level < LEVEL_SETTLING)
        EXPECT_REACHED(marks, 30);
    if (level >= LEVEL_MASKED_WRITES)
        EXPECT_REACHED(masked_writes, 8);
    if (level >= LEVEL_PREALLOCATION) {
        EXPECT_REACHED(preallocated_writes, RARE_MIN);
        EXPECT_REACHED(released_ranges, RARE_MIN);
    }
    if (level >= LEVEL_ABSENT_FILES) {
        EXPECT_REACHED(waiting_files, RARE_MIN);
        EXPECT_REACHED(reclaimed_files, 2);
    }
    if (level >= LEVEL_LOST_LOCKS) {
        EXPECT_REACHED(fenced[MODEL_BARRED_FILE], RARE_MIN);
        EXPECT_REACHED(fenced[MODEL_ENDED_MOUNT], RARE_MIN);
    }
    cr_expect(reached_all(), REPLAY, seed);
}

static void run_history(struct store_fixture *f, struct model *m, struct fs_history *h,
                        uint32_t first_level)
{
    level = LEVEL_FIRST;
    /* Descending: the table in memory is then in another order than one read back from the store.
     */
    for (uint64_t node = NODES; node > 0; node--)
        open_client(f, m, node, node);
    if (first_level > LEVEL_FIRST)
        raise_level(f, m, h, first_level);
    while (slot_count < (lacks_rare_situation() ? SLOTS_MAX : SLOTS)) {
        bool batch = prng_below(&h->prng, 3) > 0 && !f->in_batch;
        if (batch)
            store_fixture_begin(f);
        if (level < last_level && slot_count >= level * SLOTS_PER_LEVEL)
            raise_level(f, m, h, level + 1);
        step(f, m, h);
        if (f->in_batch && prng_below(&h->prng, 6) == 0)
            store_fixture_commit(f);
        if (!f->in_batch && prng_below(&h->prng, 40) == 0)
            compare(f, m);
    }
    if (f->in_batch)
        store_fixture_commit(f);
    compare(f, m);
    expect_situations();
    reap_all(f, m, h);
    compare(f, m);
}

/* A store at slot 0. */
static void init_bare(struct store_fixture *f)
{
    store_fixture_init_blank(f);
    store_fixture_begin_members(f, NODES);
    store_fixture_limit(f, deletions_max);
    f->pause_ns = PAUSE_NS;
}

/* Back at the last checkpoint, or at the beginning. */
static void restart(struct store_fixture *f)
{
    store_fixture_reopen(f);
    if (store_membership_version(f->store) == 0)
        store_fixture_begin_members(f, NODES);
}

/* Go on with another store, which is given the state. */
static void move_on(struct store_fixture *f)
{
    struct store_fixture next;
    store_fixture_init_blank(&next);
    store_fixture_install(&next, f);
    store_fixture_limit(&next, deletions_max);
    next.pause_ns = PAUSE_NS;
    store_fixture_deinit(f);
    *f = next;
}

static struct fs_history history;

/* History @index rises from @first to @last, one feature level at a time. Once per process. */
static struct store_digest run_first(uint64_t index, uint32_t first, uint32_t last)
{
    seed = test_seed();
    fprintf(stderr, "%s seed=0x%" PRIx64 "\n", criterion_current_test->name, seed);
    uint64_t from_seed = seed + (index << 32);
    last_level = last;
    static struct store_fixture f;
    fs_history_init(&history, from_seed);
    /* Files here have a dozen chunks: so few deletions leave garbage of every kind. */
    deletions_max =
        prng_below(&history.prng, 3) ? 1 + prng_below(&history.prng, 6) : SLOT_DELETIONS_MAX;
    init_bare(&f);
    struct model *m = model_new();
    light_twin_attach(&f, from_seed);
    run_history(&f, m, &history, first);
    light_twin_detach();
    struct store_digest digest = store_fixture_digest(&f);
    model_free(m);
    store_fixture_deinit(&f);
    return digest;
}

static void expect_model(uint64_t index, uint32_t oldest)
{
    run_first(index, test_level(oldest), test_level(oldest));
}

Test(fs_apply, does_what_the_model_does)
{
    expect_model(0, LEVEL_FIRST);
}

Test(fs_apply, does_what_the_model_does_with_claims_and_changes_made_ahead)
{
    expect_model(1, LEVEL_THIRD);
}

Test(fs_apply, does_what_the_model_does_when_expiry_ends_claims)
{
    expect_model(2, LEVEL_FOURTH);
}

Test(fs_apply, does_what_the_model_does_with_bodies)
{
    expect_model(3, LEVEL_FIFTH);
}

/* The same slots with other batches, checkpoints, snapshots and power cuts (a reopen goes back to
 * the last checkpoint, from which the log is replayed). */
static struct store_digest run_second(struct prng *prng)
{
    static struct store_fixture f;
    init_bare(&f);
    uint64_t slot = 0;
    while (slot < slot_count) {
        uint64_t batch = 1 + prng_below(prng, 50);
        store_fixture_begin(&f);
        for (uint64_t i = 0; i < batch && slot < slot_count; i++) {
            struct command command = command_of(&slots[++slot]);
            struct store_applied applied = store_fixture_apply_bytes(&f, &command);
            cr_assert_eq(applied.verdict, results[slot].verdict);
            cr_assert(same_outcome(&applied.outcome, &results[slot].outcome),
                      "slot %" PRIu64 "\n" REPLAY, slot, seed);
        }
        bool aborts = prng_below(prng, 10) == 0;
        if (aborts) {
            store_abort(f.store);
            f.in_batch = false;
            slot = f.slot = store_applied(f.store);
            continue;
        }
        store_fixture_commit(&f);
        if (prng_below(prng, 10) == 0)
            store_fixture_checkpoint(&f);
        if (prng_below(prng, 40) == 0)
            move_on(&f);
        if (prng_below(prng, 25) == 0)
            restart(&f);
        slot = f.slot;
    }
    struct store_digest digest = store_fixture_digest(&f);
    struct store_digest is = store_fixture_digest_recompute(&f);
    cr_assert_eq(memcmp(&digest, &is, sizeof is), 0, REPLAY, seed);
    store_fixture_deinit(&f);
    return digest;
}

static void expect_one_digest(uint64_t index, uint32_t first_level, uint32_t last)
{
    struct store_digest first = run_first(index, first_level, last);
    struct prng prng = {seed ^ 1};
    struct store_digest second = run_second(&prng);
    cr_assert_eq(memcmp(&first, &second, sizeof first), 0, REPLAY, seed);
}

Test(fs_apply, gives_one_digest_wherever_batches_end_and_restarts_fall)
{
    expect_one_digest(4, test_level(LEVEL_THIRD), test_level(LEVEL_THIRD));
}

Test(fs_apply, gives_one_digest_with_bodies)
{
    expect_one_digest(5, test_level(LEVEL_FIFTH), test_level(LEVEL_FIFTH));
}

Test(fs_apply, fences_ended_mounts_and_bars_files_as_the_model_does)
{
    setenv("PAXFS_UNFINISHED", "1", 1);
    expect_one_digest(7, LEVEL_LOST_LOCKS, LEVEL_LOST_LOCKS);
}

Test(fs_apply, does_what_the_model_does_and_gives_one_digest_while_the_level_rises)
{
    expect_one_digest(6, LEVEL_FIRST, level_known());
}
