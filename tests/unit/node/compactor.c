/* The compactor, driven as the node does it: this thread is the store thread and the loop. */
#include "node/transfer/compactor.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/disk.h"
#include "node/transfer/backlog.h"
#include "tests/support/cut_short.h"
#include "tests/support/store_ops.h"

enum { FILES = 16, CHANGES = 10 };

static struct store_fixture f;
static uint8_t data[WRITE_SIZE_MAX];

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;

static void wake(void *context)
{
    (void)context;
    pthread_mutex_lock(&lock);
    pthread_mutex_unlock(&lock);
    pthread_cond_broadcast(&changed);
}

static void command_free(struct command *c)
{
    free(c);
}

/* The fixture's command lives only as long as its call. */
static void keep(void *context, uint64_t slot, const struct command *command)
{
    struct command *c = malloc(sizeof *c + command->size);
    cr_assert(c);
    uint8_t *bytes = (uint8_t *)(c + 1);
    memcpy(bytes, command->bytes, command->size);
    *c = *command;
    c->bytes = bytes;
    c->release = command_free;
    atomic_init(&c->refs, 1);
    compactor_on_applied(context, slot, store_fixture_time(slot), c);
    command_unref(c);
}

/* A store with large files, most of which are deleted. */
static void setup(void)
{
    store_fixture_init(&f);
    for (int i = 0; i < FILES; i++) {
        char name[16];
        snprintf(name, sizeof name, "f%d", i);
        memset(data, i + 1, sizeof data);
        op_write(&f, made(op_create(&f, FS_ROOT_INO, name, 0644, 0)), 0, data, sizeof data, 0);
    }
    for (int i = 1; i < FILES; i++) {
        char name[16];
        snprintf(name, sizeof name, "f%d", i);
        uint64_t ino = store_fixture_find(&f, name);
        op_unlink(&f, FS_ROOT_INO, name);
        op_forget(&f, ino);
    }
    while (store_fixture_has_garbage(&f))
        op_reap(&f, 512);
    store_fixture_checkpoint(&f);
}

static void teardown(void)
{
    disk_hook = NULL;
    store_fixture_deinit(&f);
}

TestSuite(compactor, .init = setup, .fini = teardown);

static struct compactor *begin(void)
{
    struct compactor *c = compactor_new(f.store, f.dir, wake, NULL);
    cr_assert(c);
    f.on_applied = keep;
    f.on_applied_context = c;
    cr_assert_eq(compactor_start(c), 0);
    return c;
}

/* Until it is in @phase, or over. */
static enum compactor_phase await(struct compactor *c, enum compactor_phase phase)
{
    pthread_mutex_lock(&lock);
    while (compactor_phase(c) < phase)
        pthread_cond_wait(&changed, &lock);
    pthread_mutex_unlock(&lock);
    return compactor_phase(c);
}

static struct compactor_result end(struct compactor *c)
{
    struct compactor_result result;
    f.on_applied = NULL;
    compactor_free(c, &result);
    return result;
}

static void change(int i)
{
    char name[16];
    snprintf(name, sizeof name, "n%d", i);
    op_write(&f, made(op_create(&f, FS_ROOT_INO, name, 0644, 0)), 100, data, 5000, 0);
    op_write(&f, store_fixture_find(&f, "/f0"), (uint64_t)i * 1000, name, sizeof name, 0);
}

static struct compactor_result compact_under_changes(void)
{
    struct compactor *c = begin();
    int i = 0;
    for (; i < CHANGES && compactor_phase(c) < COMPACTOR_SETTLED; i++)
        change(i);
    await(c, COMPACTOR_SETTLED);
    for (int more = 0; more < 5; more++, i++) /* after the copy is durable */
        change(i);
    compactor_on_quiet(c);
    await(c, COMPACTOR_EXCHANGED);
    return end(c);
}

static void expect_whole(struct store_digest before)
{
    struct store_digest now = store_fixture_digest(&f), sum = store_fixture_digest_recompute(&f);
    cr_expect_eq(now.slot, before.slot);
    cr_expect_eq(memcmp(now.digest, before.digest, sizeof now.digest), 0);
    cr_expect_eq(memcmp(now.digest, sum.digest, sizeof now.digest), 0);
}

Test(compactor, gives_back_what_is_free_and_loses_nothing_that_is_written_meanwhile)
{
    struct compactor_result result = compact_under_changes();
    cr_expect_eq(result.error, 0, "%s: %d", result.doing, result.error);
    cr_expect_gt(result.bytes_before, FILES * sizeof data);
    cr_expect_lt(result.bytes_after, result.bytes_before / 2);
    cr_expect_eq(store_file_size(f.store), result.bytes_after);
    cr_expect_neq(store_fixture_find(&f, "/n5"), 0);
    expect_whole(store_fixture_digest(&f));

    change(1 << 20); /* it goes on as any store, and lasts */
    store_fixture_checkpoint(&f);
    struct store_digest before = store_fixture_digest(&f);
    store_fixture_reopen(&f);
    expect_whole(before);
}

Test(compactor, that_is_cancelled_changes_nothing)
{
    struct store_digest before = store_fixture_digest(&f);
    uint64_t size = store_file_size(f.store);
    struct compactor *c = begin();
    cr_assert_eq(await(c, COMPACTOR_SETTLED), COMPACTOR_SETTLED);
    compactor_cancel(c);
    cr_expect_eq(await(c, COMPACTOR_FAILED), COMPACTOR_FAILED);
    cr_expect_eq(end(c).error, -ECANCELED);
    cr_expect_eq(store_file_size(f.store), size);
    expect_whole(before);
    store_fixture_checkpoint(&f); /* they are made again */
}

/* ---- large stores, whose copying and deletion take long ---- */

static const char *slow_step, *slow_path;
static sem_t has_paused, may_continue;
static _Atomic bool was_slow;
static _Atomic int backlog_error, room_error;

static int pause_once(const char *step, const char *path)
{
    if (strcmp(step, slow_step) == 0 && strstr(path, slow_path) &&
        !atomic_exchange(&was_slow, true)) {
        sem_post(&has_paused);
        sem_wait(&may_continue);
    }
    if (strcmp(step, "room") == 0)
        return room_error;
    return strstr(path, "compact-backlog") ? backlog_error : 0;
}

static struct compactor *begin_with_pause(const char *step, const char *path)
{
    sem_init(&has_paused, 0, 0);
    sem_init(&may_continue, 0, 0);
    slow_step = step;
    slow_path = path;
    disk_hook = pause_once;
    return begin();
}

Test(compactor, keeps_more_changes_than_fit_into_its_memory)
{
    struct compactor *c = begin_with_pause("sync", "store.2/data.mdb");
    sem_wait(&has_paused);
    for (uint64_t i = 0; i < COMPACTOR_BYTES / sizeof data + 8; i++) {
        memset(data, (int)i, sizeof data);
        op_write(&f, store_fixture_find(&f, "/f0"), i, data, sizeof data, 0);
    }
    sem_post(&may_continue);
    for (int i = 0; i < CHANGES; i++)
        change(i);
    cr_assert_eq(await(c, COMPACTOR_SETTLED), COMPACTOR_SETTLED);
    change(CHANGES);
    struct store_digest before = store_fixture_digest(&f);
    compactor_on_quiet(c);
    struct compactor_result result = end(c);
    cr_expect_eq(result.error, 0);
    cr_expect_lt(result.bytes_after, COMPACTOR_BYTES / 2, "the copy did not reuse its pages");
    cr_expect_not(has_file(f.dir, "compact-backlog"));
    expect_whole(before);
}

Test(compactor, fails_if_a_change_cannot_be_kept)
{
    struct compactor *c = begin_with_pause("sync", "store.2/data.mdb");
    sem_wait(&has_paused);
    for (int i = 0; i < 3; i++) {
        backlog_error = i == 1 ? -ENOSPC : 0;
        change(i);
    }
    struct store_digest before = store_fixture_digest(&f);
    sem_post(&may_continue);
    cr_expect_eq(end(c).error, -ENOSPC);
    cr_expect_not(has_file(f.dir, "store.2"));
    expect_whole(before);
}

Test(compactor, fails_before_the_kept_changes_fill_the_disk)
{
    struct compactor *c = begin_with_pause("sync", "store.2/data.mdb");
    sem_wait(&has_paused);
    for (uint64_t i = 0; i < 8; i++)
        op_write(&f, store_fixture_find(&f, "/f0"), i * sizeof data, data, sizeof data, 0);
    room_error = -ENOSPC;
    sem_post(&may_continue);
    cr_assert_eq(await(c, COMPACTOR_SETTLED), COMPACTOR_FAILED);
    cr_expect_eq(end(c).error, -ENOSPC);
}

Test(compactor, a_backlog_fails_if_its_reader_loses_ground)
{
    const struct command command = {.size = 1000, .bytes = data};
    struct backlog_entry entry;
    struct backlog *b = backlog_new(f.dir, 100);
    for (uint64_t slot = 1; slot <= 100; slot++) {
        cr_assert_eq(backlog_add(b, slot, 0, &command), 0);
        if (slot >= 10)
            cr_assert(backlog_take(b, &entry) == 1 && entry.slot == slot - 9);
    }
    for (uint64_t unread = 10; unread <= 21; unread++)
        cr_assert_eq(backlog_add(b, 91 + unread, 0, &command), unread <= 20 ? 0 : -EOVERFLOW);
    cr_expect_eq(backlog_take(b, &entry), -EOVERFLOW);
    backlog_free(b);
}

Test(compactor, allows_checkpoints_while_it_deletes_the_old_store)
{
    struct compactor *c = begin_with_pause("remove", "store.1/data.mdb");
    cr_assert_eq(await(c, COMPACTOR_SETTLED), COMPACTOR_SETTLED);
    compactor_on_quiet(c);
    sem_wait(&has_paused);
    change(0);
    store_fixture_checkpoint(&f);
    struct store_digest before = store_fixture_digest(&f);
    sem_post(&may_continue);
    cr_expect_eq(end(c).error, 0);
    store_fixture_reopen(&f);
    expect_whole(before);
}

/* ---- killed at any step ---- */

static int compact(void)
{
    struct compactor *c = begin();
    if (await(c, COMPACTOR_SETTLED) == COMPACTOR_SETTLED)
        compactor_on_quiet(c);
    await(c, COMPACTOR_DONE);
    return end(c).error;
}

Test(compactor, killed_at_any_step_leaves_one_state_or_the_other)
{
    struct store_digest before = store_fixture_digest(&f);
    int step = 0;
    while (cut_short(step++, compact)) {
        store_fixture_reopen(&f);
        expect_whole(before);
    }
    cr_expect_gt(step, 10);
    store_fixture_reopen(&f);
    expect_whole(before);
}
