/* tests/threads/wal_threads.c: a loop that appends, commits, reads and collects while the log
 * thread works and a third thread looks on, for the thread sanitizer; on the real disk. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/prng.h"
#include "state/wal/wal_thread.h"
#include "state/wal/wal_internal.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_fixture.h"

enum { RECORDS = 3000, SEGMENT = 256 * 1024, PAYLOAD_MAX = 5000 };

static _Atomic uint64_t durable;
static _Atomic uint32_t reads;
static _Atomic bool done;
static uint8_t payload[PAYLOAD_MAX];
static struct {
    uint64_t commits, collections, records_read;
} reached;

static void on_durable(void *context, uint64_t number)
{
    (void)context;
    ASSERT(number > durable);
    durable = number;
}

static void on_read(void *context, uint32_t to, uint64_t slot_first, struct pvalue *pvalues,
                    uint32_t count)
{
    (void)context;
    ASSERT(count == 0 || pvalues[0].slot >= slot_first);
    ASSERT(to == 1);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(pvalues[i].command->sequence == pvalues[i].slot);
        command_unref(pvalues[i].command);
    }
    reached.records_read += count;
    reads++;
}

static void on_failure(void *context, int error)
{
    (void)context;
    fprintf(stderr, "FAILED: %d\n", error);
    abort();
}

static void release(struct command *c)
{
    free(c);
}

static void append(struct wal_thread *l, uint64_t number, uint32_t size)
{
    struct command *c = malloc(sizeof *c);
    ASSERT(c);
    *c = (struct command){
        .size = size, .node = 1, .sequence = number, .bytes = payload, .release = release};
    atomic_init(&c->refs, 1);
    struct persist record = {.kind = PERSIST_ACCEPT, .number = number};
    record.pvalue = (struct pvalue){.ballot = {1, 1}, .slot = number, .command = c};
    wal_thread_append(l, &record);
    command_unref(c);
}

static void *look(void *argument)
{
    struct wal_thread *l = argument;
    struct wal_thread_view view;
    while (!done) {
        wal_thread_view(l, &view);
        ASSERT(view.sync_ns_max <= view.syncs.sum_ns);
    }
    return NULL;
}

static uint32_t run(struct wal_thread *l)
{
    struct prng p = {test_seed_from(5)};
    uint32_t asked = 0;
    for (uint64_t number = 1; number <= RECORDS; number++) {
        append(l, number, (uint32_t)prng_below(&p, PAYLOAD_MAX));
        uint64_t dice = prng_below(&p, 16);
        if (dice < 6) {
            wal_thread_commit(l);
            reached.commits++;
        } else if (dice == 6) {
            wal_thread_read(l, 1, prng_below(&p, number) + 1, number);
            asked++;
        } else if (dice == 7 && number > 500) {
            wal_thread_collect(l, number - 500);
            reached.collections++;
        }
    }
    return asked;
}

int main(void)
{
    char dir[] = "/tmp/paxfs_wal_thread.XXXXXX", path[64], error[512];
    ASSERT(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/wal", dir);
    struct wal_io io = wal_io_disk();
    struct wal *w;
    struct wal_recovered recovered;
    ASSERT(wal_open_with(&io, path, SEGMENT, &w, &recovered, error, sizeof error) == 0);
    struct wal_thread_callbacks callbacks = {
        .on_durable = on_durable, .on_read = on_read, .on_failure = on_failure};
    struct wal_thread *l;
    pthread_t looker;
    ASSERT(wal_thread_start(w, &callbacks, &l) == 0);
    ASSERT(pthread_create(&looker, NULL, look, l) == 0);
    uint32_t asked = run(l);
    done = true;
    pthread_join(looker, NULL);
    wal_thread_stop(l);
    ASSERT(durable == RECORDS);
    ASSERT(reads == asked);
    ASSERT(wal_open_with(&io, path, SEGMENT, &w, &recovered, error, sizeof error) == 0);
    ASSERT(recovered.slot_max == RECORDS);
    wal_close(w);
    remove_tree(dir);
    printf("%d records, %u reads\n", RECORDS, asked);
    EXPECT_REACHED(commits, 300);
    EXPECT_REACHED(collections, 40);
    EXPECT_REACHED(records_read, 500);
    return reached_all() ? 0 : 1;
}
