/* tests/unit/node/store_thread.c: the store thread stands still while a snapshot takes the store's
 * place. */
#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/disk.h"
#include "fs/store/lmdb/calls.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/records/state.h"
#include "node/engine/store_thread.h"
#include "state/shares.h"
#include "tests/support/store_fixture.h"
#include "tests/support/store_ops.h"

enum { ROOT = 1, NODE = 7 /* has no session */ };

static struct store_fixture f, donor;
static uint64_t base; /* the last slot of the set-up; the tests count their slots from it */
static struct store_thread *store_thread;
static struct pending *pending;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t moved = PTHREAD_COND_INITIALIZER;
static uint32_t paused, results;
static bool log_is_stuck, is_waited_for;
static uint64_t log_holds = UINT64_MAX; /* records up to this one */
static int failure;
/* Before their commit, and after it. */
static uint32_t truncations_told[2], moves_told[2], rights_told[2];

static void on_result(void *context, const struct command *command, uint64_t decided_ns,
                      const struct store_applied *result)
{
    (void)context, (void)command, (void)decided_ns, (void)result;
    pthread_mutex_lock(&lock);
    results++;
    pthread_mutex_unlock(&lock);
}

static void on_change(void *context, const struct fs_change *change)
{
    (void)context;
    if (change->kind == FS_RIGHTS_SET)
        rights_told[store_applied(f.store) >= change->slot]++;
    if (change->is_shrink)
        truncations_told[store_applied(f.store) >= change->slot]++;
}

static void before_commit(void *context, const struct fs_change *change)
{
    on_change(context, change);
    if (change->is_moved_dir)
        moves_told[store_applied(f.store) >= change->slot]++;
}

static void on_progress(void *context)
{
    (void)context;
    pthread_mutex_lock(&lock);
    pthread_cond_broadcast(&moved);
    pthread_mutex_unlock(&lock);
}

static bool wait_durable(void *context, uint64_t number)
{
    (void)context;
    pthread_mutex_lock(&lock);
    is_waited_for = true;
    pthread_cond_broadcast(&moved);
    while (log_is_stuck || number > log_holds)
        pthread_cond_wait(&moved, &lock);
    pthread_mutex_unlock(&lock);
    return true;
}

static void on_paused(void *context)
{
    (void)context;
    pthread_mutex_lock(&lock);
    paused++;
    pthread_cond_broadcast(&moved);
    pthread_mutex_unlock(&lock);
}

static void on_failure(void *context, const char *doing, int error)
{
    (void)context, (void)doing;
    failure = error;
}

static void start(const struct store_thread_bounds *bounds)
{
    struct store_thread_callbacks callbacks = {.pending = pending,
                                               .on_result = on_result,
                                               .on_change = on_change,
                                               .before_commit = before_commit,
                                               .on_progress = on_progress,
                                               .wait_durable = wait_durable,
                                               .on_paused = on_paused,
                                               .on_failure = on_failure};
    cr_assert_eq(store_thread_start(f.store, NODE, bounds, &callbacks, &store_thread), 0);
}

static void setup(void)
{
    store_fixture_init_cluster(&f, 3);
    store_fixture_checkpoint(&f);
    base = f.slot;
    store_fixture_init_cluster(&donor, 3);
    pending = pending_new();
    cr_assert_not_null(pending);
    start(&(struct store_thread_bounds){CHECKPOINT_BYTES, HELD_BACK_BYTES, UINT64_MAX});
}

static void teardown(void)
{
    ASSERT(failure == 0); /* an expectation would not count here */
    pending_free(pending);
    store_fixture_deinit(&f);
    store_fixture_deinit(&donor);
}

TestSuite(store_thread, .init = setup, .fini = teardown);

static uint64_t applied(void)
{
    return store_applied(f.store) - base;
}

static uint64_t checkpointed(void)
{
    return store_checkpointed(f.store) - base;
}

static uint8_t given[MIB]; /* a checkpoint is due after CHECKPOINT_BYTES of them */

static void give(uint64_t slot, uint32_t size)
{
    static struct command command = {.node = NODE, .epoch = 1, .sequence = 1, .bytes = given};
    command.size = size;
    atomic_store(&command.refs, 1000);
    struct pvalue p = {
        .slot = base + slot, .time_ns = store_fixture_time(base + slot), .command = &command};
    store_thread_apply(store_thread, &p, slot);
}

static void decide_one(uint64_t slot, uint32_t size)
{
    give(slot, size);
    store_thread_commit(store_thread, UINT64_MAX);
}

static void decide(uint64_t first, uint64_t last)
{
    for (uint64_t slot = first; slot <= last; slot++)
        give(slot, MIB);
    store_thread_commit(store_thread, UINT64_MAX);
}

static void wait_applied(uint64_t slot)
{
    pthread_mutex_lock(&lock);
    while (applied() < slot)
        pthread_cond_wait(&moved, &lock);
    pthread_mutex_unlock(&lock);
}

static void wait_paused(uint32_t count)
{
    pthread_mutex_lock(&lock);
    while (paused < count)
        pthread_cond_wait(&moved, &lock);
    pthread_mutex_unlock(&lock);
}

static void *export_donor(void *argument)
{
    int *fd = argument;
    int rc = store_export(donor.store, *fd);
    ASSERT(rc == 0);
    close(*fd);
    return NULL;
}

static void install_donor(void)
{
    int ends[2];
    pthread_t thread;
    struct store_import *import;
    cr_assert_eq(pipe(ends), 0);
    cr_assert_eq(pthread_create(&thread, NULL, export_donor, &ends[1]), 0);
    cr_assert_eq(store_import_begin(f.store, &import), 0);
    static char bytes[65536];
    ssize_t size;
    while ((size = read(ends[0], bytes, sizeof bytes)) > 0)
        cr_assert_eq(store_import_write(import, bytes, (size_t)size), 0);
    pthread_join(thread, NULL);
    close(ends[0]);
    cr_assert_eq(store_import_finish(import, 1), 0);
    cr_assert_eq(store_import_install(f.store, import, NULL, NULL), 0);
}

Test(store_thread, while_paused_it_changes_nothing_and_then_goes_on)
{
    decide(1, 3);
    wait_applied(3);
    store_thread_pause(store_thread);
    wait_paused(1);
    decide(4, 6);
    store_thread_tick(store_thread);
    cr_expect_eq(applied(), 3);
    cr_expect_eq(paused, 1);
    store_thread_resume(store_thread);
    wait_applied(6);
    store_thread_pause(store_thread); /* and again */
    wait_paused(2);
    store_thread_stop(store_thread); /* which ends the pause */
    cr_expect_eq(applied(), 6);
    cr_expect_eq(checkpointed(), 6);
}

Test(store_thread, who_pauses_right_after_another_resumed_is_told_too, .timeout = 300)
{
    store_thread_pause(store_thread);
    for (uint32_t i = 1; i <= 20; i++) {
        wait_paused(i);
        store_thread_resume(store_thread);
        store_thread_pause(store_thread);
    }
    wait_paused(21);
    store_thread_resume(store_thread);
    store_thread_stop(store_thread);
}

Test(store_thread, what_is_given_together_is_one_transaction)
{
    struct store_thread_view view;
    for (uint64_t first = 1; first <= 100; first += 5) {
        decide(first, first + 4);
        wait_applied(first + 4);
    }
    store_thread_pause(store_thread); /* by then it has counted the last */
    wait_paused(1);
    store_thread_view(store_thread, &view);
    cr_expect_eq(view.slots, 100);
    cr_expect_eq(view.transactions, 20);
    store_thread_resume(store_thread);
    store_thread_stop(store_thread);
}

static void apply_in_new_thread(const struct fs_command *c)
{
    start(&(struct store_thread_bounds){CHECKPOINT_BYTES, HELD_BACK_BYTES, UINT64_MAX});
    struct command command = {.refs = 2,
                              .node = f.node,
                              .epoch = f.epoch,
                              .sequence = ++f.sequence,
                              .bytes = given,
                              .size = (uint32_t)fs_command_encode(c, given, sizeof given)};
    store_thread_apply(store_thread, &(struct pvalue){.slot = ++f.slot, .command = &command}, 0);
    store_thread_stop(store_thread);
}

/* Otherwise a short READ could lower the kernel's size, and a drop raise it again. */
Test(store_thread, a_truncation_is_announced_before_a_read_can_find_it)
{
    store_thread_stop(store_thread);
    uint64_t ino = op_create(&f, ROOT, "f", 0644, 0).attr.ino;
    cr_assert_eq(op_truncate(&f, ino, 100).error, 0);
    const struct fs_command c = {.op = FS_SETATTR, .ino = ino, .set = FS_SET_SIZE, .size = 10};
    apply_in_new_thread(&c);
    cr_expect_eq(truncations_told[0], 1);
    cr_expect_eq(truncations_told[1], 1);
}

/* Otherwise a lookup of the new name could make mkdir fail with ESTALE instead of EEXIST. */
Test(store_thread, the_move_of_a_directory_is_announced_before_a_read_can_find_it)
{
    store_thread_stop(store_thread);
    made(op_mkdir(&f, ROOT, "d", 0755));
    const struct fs_command c = {.op = FS_RENAME,
                                 .parent = ROOT,
                                 .name = "d",
                                 .name_size = 1,
                                 .new_parent = made(op_mkdir(&f, ROOT, "to", 0755)),
                                 .new_name = "d",
                                 .new_name_size = 1};
    apply_in_new_thread(&c);
    cr_expect_eq(moves_told[0], 1);
    cr_expect_eq(moves_told[1], 0);
}

/* Otherwise a reply could show the new permissions while the kernel still checks the old ones. */
Test(store_thread, new_permissions_are_announced_before_a_read_can_find_them)
{
    store_thread_stop(store_thread);
    uint64_t ino = made(op_create(&f, ROOT, "f", 0644, 0));
    apply_in_new_thread(&(struct fs_command){.op = FS_SETATTR, .ino = ino, .set = FS_SET_MODE});
    cr_expect_eq(rights_told[0], 1);
    cr_expect_eq(rights_told[1], 1);
}

/* Else the pages that they write would need much memory. */
Test(store_thread, of_commands_with_many_changes_a_transaction_has_few)
{
    enum { CHANGES = 256, SLOTS = 40 };
    uint8_t data[CHANGES * 50], change[32];
    const struct fs_command c = {.op = FS_UNLINK, .parent = ROOT, .name = "a", .name_size = 1};
    struct fs_command ahead = {.op = FS_AHEAD, .term = 1, .number = 1, .data = data};
    size_t size = fs_command_encode(&c, change, sizeof change);
    for (int i = 0; i < CHANGES; i++)
        ahead.data_size =
            (uint32_t)fs_ahead_put(data, ahead.data_size, sizeof data, 1, change, size);
    size = fs_command_encode(&ahead, given, sizeof given);
    cr_assert_eq(fs_command_changes(given, size), CHANGES);
    for (uint64_t slot = 1; slot <= SLOTS; slot++)
        give(slot, (uint32_t)size);
    store_thread_commit(store_thread, UINT64_MAX);
    wait_applied(SLOTS);
    store_thread_pause(store_thread); /* by then it has counted the last */
    wait_paused(1);
    struct store_thread_view view;
    store_thread_view(store_thread, &view);
    cr_expect_eq(view.transactions, SLOTS * CHANGES / 1024);
    store_thread_resume(store_thread);
    store_thread_stop(store_thread);
}

Test(store_thread, what_an_installed_snapshot_holds_is_dropped_without_a_result)
{
    for (int i = 0; i < 8; i++) {
        char name[2] = {(char)('a' + i), '\0'};
        cr_assert_eq(op_create(&donor, ROOT, name, 0644, 0).error, 0);
    }
    uint64_t slot = store_applied(donor.store) - base;
    decide(1, 2);
    wait_applied(2);
    store_thread_pause(store_thread);
    wait_paused(1);
    decide(3, slot + 2); /* decided meanwhile: below and above what comes */
    install_donor();
    cr_expect_eq(applied(), slot);
    store_thread_resume(store_thread);
    wait_applied(slot + 2);
    store_thread_stop(store_thread);
    cr_expect_eq(results, 2 + 2);
}

Test(store_thread, a_stop_right_after_an_install_drops_them_too)
{
    for (int i = 0; i < 8; i++) {
        char name[2] = {(char)('a' + i), '\0'};
        cr_assert_eq(op_create(&donor, ROOT, name, 0644, 0).error, 0);
    }
    uint64_t slot = store_applied(donor.store) - base;
    store_thread_pause(store_thread);
    wait_paused(1);
    decide(1, slot - 1);
    install_donor();
    store_thread_stop(store_thread);
    cr_expect_eq(applied(), slot);
    cr_expect_eq(results, 0);
}

static void *unstick_log(void *argument)
{
    (void)argument;
    usleep(50 * 1000); /* the stop has begun by then, mostly */
    pthread_mutex_lock(&lock);
    log_is_stuck = false;
    log_holds = UINT64_MAX;
    pthread_cond_broadcast(&moved);
    pthread_mutex_unlock(&lock);
    return NULL;
}

Test(store_thread, a_checkpoint_is_due_when_much_of_the_file_waits_for_it)
{
    const uint64_t max = 4 * MIB, commit_max = MIB;
    store_thread_stop(store_thread);
    start(&(struct store_thread_bounds){CHECKPOINT_BYTES, max, UINT64_MAX});
    uint64_t before = 0, held_back = 0;
    for (uint64_t slot = 1; held_back >= before; slot++) { /* until one has begun */
        decide_one(slot, 100);
        wait_applied(slot);
        before = held_back;
        held_back = store_held_back(f.store);
        cr_assert_lt(held_back, max + commit_max);
    }
    store_thread_stop(store_thread);
}

Test(store_thread, a_commit_passes_only_the_slots_up_to_its_limit)
{
    for (uint64_t slot = 1; slot <= 3; slot++)
        give(slot, KIB);
    store_thread_commit(store_thread, base + 2);
    give(4, KIB);
    wait_applied(2);
    store_thread_pause(store_thread);
    wait_paused(1);
    cr_expect_eq(applied(), 2);
    store_thread_resume(store_thread);
    store_thread_commit(store_thread, base + 4);
    wait_applied(4);
    store_thread_stop(store_thread);
}

/* The command has no session, so it does not reach the files of this full store. */
Test(store_thread, stripped_bytes_make_a_checkpoint_due)
{
    const struct fs_command c = {.op = FS_WRITE, .ino = 5, .data_size = MIB, .is_stripped = true};
    const uint32_t size = (uint32_t)fs_command_encode(&c, given, sizeof given);
    store_thread_stop(store_thread);
    const uint64_t periodic_ns = clock_now_ns() + CHECKPOINT_INTERVAL_NS;
    start(&(struct store_thread_bounds){2 * MIB, HELD_BACK_BYTES, UINT64_MAX});
    for (uint32_t slot = 1; slot <= 4; slot++) {
        decide_one(slot, size);
        wait_applied(slot);
        store_thread_pause(store_thread); /* it waits for a checkpoint that has begun */
        wait_paused(slot);
        cr_expect_geq(checkpointed(), slot - 1);
        if (clock_now_ns() < periodic_ns)
            cr_expect_eq(checkpointed(), slot - slot % 2);
        store_thread_resume(store_thread);
    }
    store_thread_stop(store_thread);
}

Test(store_thread, what_is_decided_waits_for_a_checkpoint_that_takes_too_long)
{
    store_thread_stop(store_thread);
    start(&(struct store_thread_bounds){MIB, HELD_BACK_BYTES, 2 * MIB});
    log_is_stuck = true;
    for (uint64_t slot = 1; slot <= 3; slot++) { /* 1: it is due; 2 and 3: meanwhile */
        decide_one(slot, MIB);
        wait_applied(slot);
    }
    decide_one(4, MIB);
    usleep(100 * 1000); /* long enough to apply it */
    cr_expect_eq(applied(), 3);
    unstick_log(NULL);
    wait_applied(4);
    store_thread_stop(store_thread);
}

static void wait_checkpointed(uint64_t slot)
{
    pthread_mutex_lock(&lock);
    while (checkpointed() < slot)
        pthread_cond_wait(&moved, &lock);
    pthread_mutex_unlock(&lock);
}

/* What is missing is what a checkpoint holds back; and the log, on the same disk, waits too. */
Test(store_thread, where_room_is_missing_a_checkpoint_waits_for_no_more_than_it_covers,
     .timeout = 300)
{
    for (uint64_t slot = 1; slot <= 20; slot++) {
        decide_one(slot, 100);
        wait_applied(slot);
    }
    cr_assert_eq(mdb_env_set_mapsize(f.store->env, 1), 0); /* no more than there is by now */
    f.store->map = calls_last_map();                       /* LMDB has mapped the file again */
    guard_detach(f.store->env);
    cr_assert_eq(guard_attach(f.store->env, f.store->map, checksums_new(f.store->page_size)), 0);
    log_holds = 20;
    decide_one(21, 100);
    wait_checkpointed(20);
    wait_applied(21);
    unstick_log(NULL);
    store_thread_stop(store_thread);
    cr_expect_eq(checkpointed(), 21);
}

static _Atomic int refusals;

static int refuse_checkpoints(const char *action, const char *path)
{
    const char *file = strrchr(path, '/');
    bool is_one = strcmp(action, "write") == 0 && file && strcmp(file, "/checkpoint.new") == 0;
    return is_one && atomic_fetch_sub(&refusals, 1) > 0 ? -ENOSPC : 0;
}

Test(store_thread, a_checkpoint_without_room_for_its_file_is_written_later, .timeout = 300)
{
    store_thread_stop(store_thread);
    refusals = 2;
    disk_hook = refuse_checkpoints;
    start(&(struct store_thread_bounds){MIB, HELD_BACK_BYTES, 2 * MIB});
    for (uint64_t slot = 1; slot <= 8; slot++) {
        decide_one(slot, MIB);
        wait_applied(slot);
    }
    wait_checkpointed(1);
    store_thread_stop(store_thread);
    disk_hook = NULL;
    cr_expect_leq(refusals, 0);
    cr_expect_eq(checkpointed(), 8);
}

Test(store_thread, a_stop_writes_its_last_checkpoint_after_one_that_is_under_way)
{
    const uint64_t due = CHECKPOINT_BYTES / MIB;
    pthread_t thread;
    log_is_stuck = true;
    is_waited_for = false;
    decide(1, due);
    pthread_mutex_lock(&lock);
    while (!is_waited_for)
        pthread_cond_wait(&moved, &lock);
    pthread_mutex_unlock(&lock);
    decide(due + 1, due + 3);
    wait_applied(due + 3);
    cr_expect_eq(checkpointed(), 0);
    cr_assert_eq(pthread_create(&thread, NULL, unstick_log, NULL), 0);
    store_thread_stop(store_thread);
    pthread_join(thread, NULL);
    cr_expect_eq(checkpointed(), due + 3);
}
