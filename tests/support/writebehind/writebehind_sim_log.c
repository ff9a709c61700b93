/* The simulated log, and the reference store that applies each slot when it passes. */
#include "tests/support/writebehind/writebehind_sim.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/writebehind/batch.h"
#include "tests/support/seed.h"

enum { CHECKPOINT_SLOTS = 100 };

struct sim sim;

static uint8_t kept[16 * MIB];
static size_t kept_size;

void sim_check(bool condition, const char *what)
{
    if (condition)
        return;
    fprintf(stderr, "FAILED: %s (slot %" PRIu64 ", call %" PRIu64 ")\n", what, sim.reference.slot,
            sim.call_count);
    fprintf(stderr, "replay: PAXFS_SEED=0x%" PRIx64 " model_writebehind (history 0x%" PRIx64 ")\n",
            test_seed(), sim.seed);
    abort();
}

bool sim_claims_files, sim_begins_old, sim_is_relaxed;

/* SIM_OVERWRITE and SIM_TOUCH begin with the ID 0. */
static void prepare_relaxed(struct store_fixture *f)
{
    for (int i = 0; i < SIM_DIRS; i++) {
        const struct fs_command touch = {
            .op = FS_SETATTR, .ino = sim.files[i], .set = FS_SET_ATIME};
        made(op_write(f, sim.files[i], 0, "00000000", 8, 0));
        made(store_fixture_apply(f, &touch));
    }
}

static void begin_store(struct store_fixture *f, unsigned flags)
{
    store_fixture_init_at_with(f, 2, sim_begins_old ? LEVEL_FLOOR : level_known(), flags);
    store_fixture_as(f, SIM_OTHER);
    for (int i = 0; i < SIM_DIRS; i++) {
        sim.dirs[i] = made(op_mkdir(f, FS_ROOT_INO, i ? "b" : "a", 0777));
        uint64_t home = sim_claims_files ? FS_ROOT_INO : sim.dirs[i];
        sim.files[i] = made(op_create(f, home, i ? "g" : "f", 0666, 0));
    }
    uint64_t home = sim_claims_files ? FS_ROOT_INO : sim.dirs[0];
    for (int i = 0; i < SIM_STREAMS; i++)
        sim.streams[i].ino = made(op_create(f, home, i ? "second" : "first", 0666, 0));
    if (sim_is_relaxed)
        prepare_relaxed(f);
    store_fixture_checkpoint(f);
}

void sim_log_init(unsigned store_flags)
{
    kept_size = 0;
    begin_store(&sim.own, store_flags);
    begin_store(&sim.reference, 0);
    sim.decided = sim.proposed = sim.reference.slot;
    sim.other_sequence = sim.reference.sequence;
    sim.ballot = (struct ballot){1, SIM_OTHER};
}

struct command sim_command_of(const struct sim_command *s)
{
    return (struct command){.refs = 1,
                            .node = s->node,
                            .epoch = s->epoch,
                            .sequence = s->sequence,
                            .low = s->low,
                            .size = s->size,
                            .bytes = s->bytes};
}

const struct host_term *sim_generation(void)
{
    return claims_find_host(sim.reference.store->claims, sim.node);
}

/* ---- proposals ---- */

const uint8_t *sim_keep(const void *bytes, size_t size)
{
    sim_check(size <= sizeof kept - kept_size, "the host never stops submitting commands");
    kept_size += size;
    return memcpy(kept + kept_size - size, bytes, size);
}

void sim_send(const struct sim_command *s)
{
    ASSERT(sim.sent_count < SIM_SENT_MAX);
    sim.sent[sim.sent_count++] = *s;
}

static void propose(const struct sim_command *s)
{
    sim_check(sim.proposed + 1 < SIM_SLOTS_MAX, "the host never stops submitting commands");
    sim.slots[++sim.proposed] = *s;
    if (sim.proposed > sim.ever_proposed)
        sim.ever_proposed = sim.proposed;
    sim_on_proposed(sim.proposed);
}

void sim_propose(uint32_t index, bool keeps)
{
    ASSERT(index < sim.sent_count);
    propose(&sim.sent[index]);
    if (!keeps)
        memmove(&sim.sent[index], &sim.sent[index + 1],
                (--sim.sent_count - index) * sizeof *sim.sent);
}

void sim_propose_other(const struct fs_command *c)
{
    uint8_t bytes[256];
    struct sim_command s = {.node = SIM_OTHER, .epoch = 1, .sequence = ++sim.other_sequence};
    s.low = s.sequence;
    s.size = (uint32_t)fs_command_encode(c, bytes, sizeof bytes);
    ASSERT(s.size > 0);
    s.bytes = sim_keep(bytes, s.size);
    propose(&s);
}

void sim_propose_end(void)
{
    const struct host_term *t = sim_generation();
    if (t)
        sim_propose_other(
            &(struct fs_command){.op = FS_END, .term = t->number, .number = t->ahead});
}

void sim_propose_other_claim(int dir)
{
    const struct host_term *t = claims_find_host(sim.reference.store->claims, SIM_OTHER);
    sim_propose_other(&(struct fs_command){.op = FS_CLAIM,
                                           .ino = sim_claims_files ? sim.files[dir] : sim.dirs[dir],
                                           .number = t ? t->number : 0});
}

void sim_propose_other_yield(void)
{
    const struct host_term *t = claims_find_host(sim.reference.store->claims, SIM_OTHER);
    if (t)
        sim_propose_other(
            &(struct fs_command){.op = FS_YIELD, .term = t->number, .number = t->ahead + 1});
}

void sim_propose_rise(void)
{
    struct ready_list ready;
    struct fs_command c = raise_level_command(sim.reference.store, level_known(), &ready);
    sim_propose_other(&c);
}

void sim_propose_expiry(void)
{
    const struct session *s = session_find(sim.reference.store->sessions, sim.node);
    if (s)
        sim_propose_other(&(struct fs_command){.op = FS_SESSION_EXPIRE,
                                               .node = sim.node,
                                               .epoch = s->epoch,
                                               .sequence = session_highest(s)});
}

/* ---- passing and deciding ---- */

static bool is_change_of_call(enum fs_op op)
{
    return op == FS_WRITE || op == FS_SYMLINK || op == FS_SETATTR || op == FS_RENAME;
}

/* Gives the data that the write @last has taken back to the previous change of its file. */
static void undo_join(struct fs_command *first, struct fs_command *last)
{
    bool is_call = last->ino == sim.files[0] || last->ino == sim.files[1];
    uint32_t own = is_call ? SIM_ID_SIZE : 1;
    sim_check(last->data_size >= own, "a write loses its data");
    if (last->data_size == own)
        return;
    struct fs_command *earlier = nullptr;
    for (struct fs_command *c = first; c < last; c++)
        earlier = c->ino == last->ino ? c : earlier;
    sim_check(earlier && earlier->op == FS_WRITE && earlier->data_size == 0,
              "a write takes data that is not that of the previous change of its file");
    earlier->offset = last->offset;
    earlier->data = last->data;
    earlier->data_size = last->data_size - own;
    last->offset += earlier->data_size;
    last->data = (const uint8_t *)last->data + earlier->data_size;
    last->data_size = own;
    sim.seen.joined++;
}

static void on_changes_applied(const struct fs_command *ahead)
{
    static struct fs_command changes[BATCH_CHANGES_MAX];
    size_t count = 0;
    uint64_t time_ns;
    for (struct cursor list = cursor_of(ahead->data, ahead->data_size); list.left > 0; count++) {
        ASSERT(count < BATCH_CHANGES_MAX);
        int rc = fs_ahead_take(&list, &time_ns, &changes[count]);
        ASSERT(rc == 0);
    }
    for (size_t i = count; i > 0; i--)
        if (changes[i - 1].op == FS_WRITE)
            undo_join(changes, &changes[i - 1]);
    for (size_t i = 0; i < count; i++)
        sim_calls_on_applied(&changes[i], ahead->term);
}

static void count_batch(const struct fs_command *ahead, int error)
{
    if (error == EAGAIN) {
        sim.overtaking_in = ahead->term;
        sim.overtaking = ahead->number;
    } else if (error == 0) {
        sim.seen.batches++;
        sim.seen.resent_batches +=
            ahead->term == sim.overtaking_in && ahead->number == sim.overtaking;
    }
}

static void pass_next(void)
{
    struct fs_command c;
    struct command command = sim_command_of(&sim.slots[sim.reference.slot + 1]);
    struct store_applied result = store_fixture_apply_bytes(&sim.reference, &command);
    int rc = fs_command_decode(command.bytes, command.size, &c), error = result.outcome.error;
    ASSERT(rc == 0);
    if (result.verdict != SESSION_NEW)
        return;
    if (c.op == FS_AHEAD) {
        sim_check(!error || error == EAGAIN || error == ESTALE,
                  "a buffered change fails when it is applied");
        if (fs_ahead_last(&c) > c.number)
            count_batch(&c, error);
        if (error == 0)
            on_changes_applied(&c);
    } else if (error == 0 && is_change_of_call(c.op)) {
        sim_calls_on_applied(&c, 0);
    } else if (error == 0 && c.op == FS_YIELD) {
        sim_streams_on_yield();
    } else if (sim_is_relaxed) {
        sim_early_on_command(&c, error);
    }
}

void sim_pass(uint64_t slot)
{
    while (sim.reference.slot < slot && sim.reference.slot < sim.proposed)
        pass_next();
}

void sim_decide(uint64_t slot)
{
    static uint64_t decisions;
    sim_pass(slot);
    for (; sim.decided < slot && sim.decided < sim.proposed; sim.decided++)
        decisions++;
    if (decisions >= CHECKPOINT_SLOTS && sim.decided == sim.reference.slot) {
        store_fixture_checkpoint(&sim.reference); /* to which sim_forget() goes back */
        decisions = 0;
    }
}

/* ---- new leaders ---- */

/* The core of a running daemon submits its commands again. */
static void free_slots_above(uint64_t slot)
{
    for (uint64_t i = slot + 1; i <= sim.proposed; i++)
        if (sim.slots[i].daemon == sim.daemon)
            sim_send(&sim.slots[i]);
    sim.proposed = slot;
    sim.ballot.round++;
    sim_set_lease(false);
}

void sim_elect(void)
{
    free_slots_above(sim.reference.slot);
}

void sim_forget(void)
{
    store_fixture_reopen(&sim.reference);
    store_fixture_begin(&sim.reference);
    while (sim.reference.slot < sim.decided) {
        struct command command = sim_command_of(&sim.slots[sim.reference.slot + 1]);
        (void)store_fixture_apply_bytes(&sim.reference, &command);
    }
    store_fixture_commit(&sim.reference);
    for (uint64_t id = 1; id <= sim.call_count; id++) {
        if (sim.calls[id].slot <= sim.decided)
            continue;
        sim.calls[id].slot = 0;
        sim.calls[id].was_forgotten = true;
    }
    free_slots_above(sim.decided);
}
