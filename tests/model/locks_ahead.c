/* Random histories of two hosts that lock files. One host has claimed some of the files and uses
 * write-behind. Each buffered outcome must equal the outcome at apply, and the locks must equal
 * those of a second store without write-behind. PAXFS_SEED=... replays a history. */
#include <criterion/criterion.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/prng.h"
#include "fs/store/claims.h"
#include "fs/writebehind/write_buffer.h"
#include "fs/store/read/lock_query.h"
#include "migrate/old_levels.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"

enum { HISTORIES = 3, STEPS = 2000, SERVICES = 2, BESIDE_FENCE_MIN = 5 };
enum { CLAIMER = 1, OTHER = 2, FILES = 3, PROCESSES = 4, UNSENT_MAX = 64 };

#define REPLAY "replay: PAXFS_SEED=0x%" PRIx64 " model_locks_ahead"

static struct store_fixture f, plain; /* `plain` has no claims */
static struct write_buffer *buffer;
static struct write_buffer_reader *reader;
static struct prng prng;
static int memory;
static bool has_lost; /* the buffer has locks of the claimer's expired session */
static uint64_t seed, dir, files[FILES], last_id;
static struct {
    uint64_t slots_at_current_level, buffered, buffered_at_current_level, refused;
    uint64_t expiries_with_changes, discarded, fenced, buffered_beside_fence;
} reached;

/* The buffered changes and their outcomes, by change number. */
static struct buffered {
    struct fs_command c;
    struct fs_outcome outcome;
} buffered[UNSENT_MAX];

static bool is_current_level(void)
{
    return store_level(f.store) == level_known();
}

static bool is_claimer_fenced(void)
{
    return fences_exist(&f.store->membership.members[CLAIMER - 1].fences);
}

static struct fs_command random_command(uint64_t node)
{
    static const enum fs_op ops[] = {FS_LOCK,       FS_LOCK,      FS_LOCK,        FS_LOCK,
                                     FS_UNLOCK,     FS_UNLOCK,    FS_UNLOCK,      FS_LOCK_LEAVE,
                                     FS_LOCK_LEAVE, FS_LOCK_DROP, FS_LOCK_CANCEL, FS_WRITE};
    uint64_t file = prng_below(&prng, FILES), process = 1 + prng_below(&prng, PROCESSES);
    uint64_t start = prng_below(&prng, 8);
    struct fs_command c = {.op = ops[prng_below(&prng, ARRAY_COUNT(ops))], .ino = files[file]};
    c.lock = (struct fs_lock){.owner = process,
                              .handle = 100 * node + 10 * process + file,
                              .id = ++last_id,
                              .start = start,
                              .end = start + prng_below(&prng, 4)};
    if (prng_below(&prng, 2))
        c.lock.flags |= FS_LOCK_EXCLUSIVE;
    if (prng_below(&prng, 4) == 0)
        c.lock.flags |= prng_below(&prng, 2) ? FS_LOCK_FLOCK : FS_LOCK_OPEN_FILE;
    c.lock.flags |= prng_below(&prng, 8) ? FS_LOCK_TRY : FS_LOCK_WAIT;
    if (c.op == FS_LOCK_CANCEL)
        c.lock.id -= 1 + prng_below(&prng, 8);
    if (c.op == FS_WRITE) {
        c.through = c.lock.handle;
        c.data = "x";
        c.data_size = 1;
    }
    if (store_level(f.store) >= LEVEL_SEVENTH) {
        c.has_service = prng_below(&prng, 4) != 0;
        c.service = (uint16_t)(1 + process % SERVICES);
        c.lock.flags |= (uint32_t)c.service << FS_LOCK_SERVICE_SHIFT;
    }
    return c;
}

/* ---- both stores ---- */

static void check_same(const struct fs_command *c, const struct fs_outcome *a,
                       const struct fs_outcome *b)
{
    cr_assert(a->error == b->error && a->verdict == b->verdict,
              "%s of lock %" PRIu64 ": %d, %u; without claims %d, %u\n" REPLAY, fs_op_name(c->op),
              c->lock.id, a->error, a->verdict, b->error, b->verdict, seed);
}

/* Both stores have sent the same notifications to waiters. */
static void check_notifications(void)
{
    cr_assert_eq(f.change_count, plain.change_count, REPLAY, seed);
    for (uint32_t i = 0; i < f.change_count; i++)
        cr_assert(f.changes[i].kind == plain.changes[i].kind &&
                      f.changes[i].nonce == plain.changes[i].nonce &&
                      f.changes[i].node == plain.changes[i].node,
                  REPLAY, seed);
}

/* Applies @c synchronously. Returns false if the other host's claim refuses it. */
static bool apply_synchronously(uint64_t node, const struct fs_command *c)
{
    store_fixture_as(&f, node);
    struct fs_outcome outcome = store_fixture_apply(&f, c);
    if (outcome.error == ERESTART)
        return false;
    store_fixture_as(&plain, node);
    struct fs_outcome expected = store_fixture_apply(&plain, c);
    check_same(c, &outcome, &expected);
    check_notifications();
    reached.fenced += outcome.error == FS_NEEDS_SERVICE;
    return true;
}

struct listed {
    uint64_t ino;
    struct lock l;
    bool is_held;
};
struct listing {
    uint32_t count;
    struct listed all[1024];
};

static void list_one(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct listing *list = context;
    cr_assert_lt(list->count, ARRAY_COUNT(list->all));
    list->all[list->count++] = (struct listed){ino, *l, is_held};
}

static void list_locks(struct store_fixture *of, bool with_buffer, struct listing *list)
{
    struct store_reader *both = of->reader;
    list->count = 0;
    cr_assert_eq(store_read_begin(of->reader), 0);
    if (with_buffer)
        cr_assert_eq(write_buffer_read_begin(reader, of->reader, &both), 0);
    cr_assert_eq(store_locks(both, list_one, list), 0);
    if (with_buffer)
        write_buffer_read_end(reader);
    store_read_end(of->reader);
}

static void check_listing(const struct listing *actual, const struct listing *wanted)
{
    cr_assert_eq(actual->count, wanted->count, REPLAY, seed);
    for (uint32_t i = 0; i < actual->count; i++) {
        const struct listed *a = &actual->all[i], *b = &wanted->all[i];
        cr_assert(a->ino == b->ino && a->is_held == b->is_held && a->l.node == b->l.node &&
                      a->l.as.id == b->l.as.id && a->l.as.start == b->l.as.start &&
                      a->l.as.end == b->l.as.end && a->l.as.flags == b->l.as.flags,
                  REPLAY, seed);
    }
}

/* ---- write-behind ---- */

static void open_buffer(void)
{
    cr_assert_eq(write_buffer_open(f.store, CLAIMER, memory, 16 * MIB, &buffer), 0);
    cr_assert_eq(write_buffer_reader_new(buffer, &reader), 0);
}

static void close_buffer(void)
{
    write_buffer_reader_free(reader);
    write_buffer_close(buffer);
}

static uint64_t unsent(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, CLAIMER);
    struct write_buffer_extent extent = write_buffer_extent(buffer);
    return t && extent.generation == t->number && extent.last > t->ahead ? extent.last - t->ahead
                                                                         : 0;
}

static void send_one(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, CLAIMER);
    const struct buffered *a = &buffered[(t->ahead + 1) % UNSENT_MAX];
    store_fixture_as(&f, CLAIMER);
    int error = op_ahead(&f, t->number, t->ahead + 1, &a->c).error;
    cr_assert_eq(error, 0, "%s with write-behind: error %d\n" REPLAY, fs_op_name(a->c.op), error,
                 seed);
    store_fixture_as(&plain, CLAIMER);
    struct fs_outcome expected = store_fixture_apply(&plain, &a->c);
    if (has_lost && a->c.op == FS_UNLOCK)
        expected.verdict = a->outcome.verdict; /* the remaining locks ended with the session */
    check_same(&a->c, &a->outcome, &expected);
    check_notifications();
}

static void send_all(void)
{
    static struct listing before, after;
    has_lost &= unsent() > 0;
    list_locks(&f, true, &before);
    bool is_whole = !has_lost;
    while (unsent() > 0)
        send_one();
    has_lost = false;
    list_locks(&f, false, &after);
    if (is_whole)
        check_listing(&after, &before);
    list_locks(&plain, false, &before);
    check_listing(&after, &before);
}

/* Returns false if the change must be synchronous. */
static bool try_write_behind(const struct fs_command *c)
{
    static uint8_t bytes[COMMAND_SIZE_MAX];
    struct store *on;
    struct buffered a = {.c = *c};
    uint64_t epoch;
    if (unsent() == UNSENT_MAX - 1 || write_buffer_begin(buffer, &on))
        return false;
    size_t size = fs_command_encode(c, bytes, sizeof bytes);
    cr_assert_eq(write_buffer_epoch(buffer, &epoch), 0);
    cr_assert_eq(write_buffer_apply(on, 1, bytes, size, &a.outcome), 0, REPLAY, seed);
    if (a.outcome.error || a.outcome.verdict == FS_LOCK_REFUSED) {
        write_buffer_abort(buffer);
        if (a.outcome.error == ERESTART)
            return false;
        reached.refused++;
        if (has_lost) /* the refusal may be due to an expired lock */
            return true;
        send_all(); /* so that @c follows all buffered changes */
        store_fixture_as(&plain, CLAIMER);
        struct fs_outcome expected = store_fixture_apply(&plain, c);
        check_same(c, &a.outcome, &expected);
        return true;
    }
    cr_assert_eq(write_buffer_commit(buffer, bytes, size), 0, REPLAY, seed);
    if (c->op == FS_LOCK)
        cr_assert_eq(a.outcome.epoch, epoch, REPLAY, seed);
    store_fixture_as(&f, CLAIMER);
    cr_assert_eq(epoch, f.epoch, REPLAY, seed);
    buffered[write_buffer_extent(buffer).last % UNSENT_MAX] = a;
    reached.buffered++;
    reached.buffered_at_current_level += is_current_level();
    reached.buffered_beside_fence += is_claimer_fenced();
    return true;
}

static void drop_sent(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, CLAIMER);
    if (t && t->number == write_buffer_extent(buffer).generation)
        cr_assert_eq(write_buffer_drop(buffer, t->ahead), 0, REPLAY, seed);
}

static void yield(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, CLAIMER);
    send_all();
    drop_sent();
    store_fixture_as(&f, CLAIMER);
    if (t)
        cr_assert_eq(op_yield(&f, t->number, t->ahead + 1).error, 0, REPLAY, seed);
}

/* ---- histories ---- */

static void expire_session(struct store_fixture *of)
{
    store_fixture_as(of, OTHER);
    cr_assert_eq(op_expire(of, CLAIMER, of->hosts[CLAIMER].epoch, UINT64_MAX).error, 0);
}

static void reopen_session(struct store_fixture *of)
{
    store_fixture_session_after(of, CLAIMER, 1, of->hosts[CLAIMER].epoch);
}

/* The expiry has ended @generation after @applied changes. The store must reject the @count later
 * ones, and the claimer runs them again synchronously. */
static void recover_from_expiry(uint64_t generation, uint64_t applied, uint64_t count)
{
    const uint64_t first = applied + 1;
    store_fixture_as(&f, CLAIMER);
    if (count > 0)
        cr_assert_eq(op_ahead(&f, generation, first, &buffered[first % UNSENT_MAX].c).error, ESTALE,
                     REPLAY, seed);
    cr_assert_eq(write_buffer_discard(buffer, first), 0, REPLAY, seed);
    for (uint64_t number = first; number < first + count; number++)
        cr_assert(apply_synchronously(CLAIMER, &buffered[number % UNSENT_MAX].c), REPLAY, seed);
    reached.discarded += count;
}

/* The claimer's session expires and is reopened. Below LEVEL_FOURTH, its buffered changes remain
 * valid. From that level on it loses its claims, so the other host can take its locks meanwhile. */
static void lose_session(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, CLAIMER);
    const struct host_term before = t ? *t : (struct host_term){.number = 0};
    const uint64_t count = unsent();
    const bool keeps_claims = store_level(f.store) < LEVEL_FOURTH;
    reached.expiries_with_changes += count > 0;
    expire_session(&f);
    expire_session(&plain);
    for (uint64_t i = keeps_claims ? 0 : prng_below(&prng, 12); i > 0; i--) {
        struct fs_command c = random_command(OTHER);
        cr_assert(apply_synchronously(OTHER, &c), REPLAY, seed);
    }
    reopen_session(&f);
    reopen_session(&plain);
    if (keeps_claims)
        has_lost |= count > 0;
    else if (t)
        recover_from_expiry(before.number, before.ahead, count);
}

/* Drops all locks on @file. Otherwise nearly every file would soon have waiters. */
static void close_everywhere(uint64_t file)
{
    send_all();
    for (uint64_t node = CLAIMER; node <= OTHER; node++)
        for (uint64_t process = 1; process <= PROCESSES; process++) {
            struct fs_command drop = {.op = FS_LOCK_DROP, .ino = files[file]};
            drop.lock.handle = 100 * node + 10 * process + file;
            cr_assert(apply_synchronously(node, &drop), REPLAY, seed);
        }
}

/* The claimer's services close all files, so that their fences can end. */
static void end_fences(void)
{
    static const uint8_t services[2 * (SERVICES + 1)] = {SERVICE_ANY, 0, 1, 0, 2, 0};
    for (uint64_t file = 0; file < FILES; file++)
        close_everywhere(file);
    store_fixture_as(&f, CLAIMER);
    const struct fs_command c = {
        .op = FS_FENCE_END, .epoch = f.epoch, .data = services, .data_size = sizeof services};
    cr_assert(apply_synchronously(CLAIMER, &c) && !is_claimer_fenced(), REPLAY, seed);
}

static void step(void)
{
    uint64_t chance = prng_below(&prng, 200);
    bool has_claims = claims_find_host(f.store->claims, CLAIMER) != NULL;
    if (chance < (unsent() > 1 ? 10 : 1)) {
        lose_session();
    } else if (chance < 12) {
        drop_sent();
    } else if (chance < 14) {
        struct fs_command breaks = {.op = FS_LOCK_BREAK, .ino = files[prng_below(&prng, FILES)]};
        (void)apply_synchronously(prng_below(&prng, 2) ? OTHER : CLAIMER, &breaks);
    } else if (chance < 26) {
        close_everywhere(prng_below(&prng, FILES));
    } else if (chance < 29 && is_claimer_fenced()) {
        end_fences();
    } else if (chance < (has_claims ? 33 : 60)) {
        store_fixture_as(&f, CLAIMER);
        (void)op_claim(&f, dir);
    }
    for (uint64_t i = prng_below(&prng, 6); i > 0 && unsent() > 0 && chance % 4 == 0; i--)
        send_one();
    uint64_t node = prng_below(&prng, 4) ? CLAIMER : OTHER;
    struct fs_command c = random_command(node);
    if (node == OTHER) {
        if (!apply_synchronously(OTHER, &c) && prng_below(&prng, 8) == 0) {
            yield();
            cr_assert(apply_synchronously(OTHER, &c), REPLAY, seed);
        }
    } else if (!try_write_behind(&c)) {
        send_all();
        cr_assert(apply_synchronously(CLAIMER, &c), REPLAY, seed);
    }
}

static void begin(struct store_fixture *of, uint32_t level)
{
    store_fixture_init_at(of, OTHER, level);
    dir = made(op_mkdir(of, FS_ROOT_INO, "dir", 0755));
    for (uint64_t i = 0; i < FILES; i++) {
        char name[] = {(char)('a' + i), '\0'};
        files[i] = made(op_create(of, i < FILES - 1 ? dir : FS_ROOT_INO, name, 0644, 0));
    }
}

/* Every third history rises through the feature levels that have changed locks or their claims. */
static void run_history(uint64_t index)
{
    const uint32_t rises[] = {LEVEL_FOURTH, LEVEL_SEVENTH, LEVEL_ELEVENTH, level_known()};
    const bool is_rising = index % 3 == 2;
    const uint64_t phases = ARRAY_COUNT(rises) + 1;
    begin(&f, is_rising ? LEVEL_THIRD : test_level(LEVEL_THIRD));
    begin(&plain, store_level(f.store));
    memory = memfd_create("ahead", MFD_CLOEXEC);
    open_buffer();
    for (uint64_t phase = 0; phase < phases; phase++) {
        const uint64_t first_slot = f.slot;
        for (uint64_t i = 0; i < STEPS / phases; i++)
            step();
        reached.slots_at_current_level += is_current_level() ? f.slot - first_slot : 0;
        if (is_rising && phase < ARRAY_COUNT(rises)) {
            yield();
            store_fixture_raise(&f, rises[phase]);
            store_fixture_raise(&plain, rises[phase]);
        }
    }
    send_all();
    cr_expect(store_fixture_is_sound(&f), REPLAY, seed);
    close_buffer();
    close(memory);
    store_fixture_deinit(&f);
    store_fixture_deinit(&plain);
}

Test(locks_ahead, match_synchronous_execution)
{
    seed = test_seed();
    fprintf(stderr, "locks_ahead seed=0x%" PRIx64 "\n", seed);
    prng.state = seed;
    const bool has_fences = test_level(LEVEL_THIRD) >= LEVEL_SEVENTH;
    for (uint64_t i = 0; i < HISTORIES; i++)
        run_history(i);
    for (uint64_t i = HISTORIES;
         has_fences && i < 10 && reached.buffered_beside_fence < BESIDE_FENCE_MIN; i++)
        run_history(i);
    if (!tests_oldest_levels()) {
        EXPECT_REACHED(slots_at_current_level, STEPS);
        EXPECT_REACHED(buffered_at_current_level, 190);
    }
    EXPECT_REACHED(buffered, HISTORIES * STEPS / 16 + 1);
    EXPECT_REACHED(refused, 25);
    EXPECT_REACHED(expiries_with_changes, 3);
    if (has_fences) {
        EXPECT_REACHED(discarded, 5);
        EXPECT_REACHED(fenced, 5);
        EXPECT_REACHED(buffered_beside_fence, BESIDE_FENCE_MIN);
    }
    cr_expect(reached_all(), REPLAY, seed);
}
