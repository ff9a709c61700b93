/* Three hosts in a row: the first goes on applying, the second takes its state again and again, and
 * the third takes that of the second, while that one is replaced. Both have a store thread, which
 * stands still for each install, and a thread that reads. The wire loses and repeats. For the
 * thread sanitizer above all. A fourth host is light, and also takes the state of the second. */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <time.h>

#include "base/assert.h"
#include "base/prng.h"
#include "base/wait.h"
#include "fs/store/records/damage.h"
#include "state/shares.h"
#include "node/transfer/snapshot_receive.h"
#include "node/transfer/snapshot_send.h"
#include "node/engine/store_thread.h"
#include "tests/support/letters.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"

enum {
    HOSTS = 4, /* host i is node i + 1 */
    LIGHT_NODE = 4,
    INSTALLS = 5,
    TURNS_MAX = 200000,
    LAG = 300,       /* slots that a host stays behind the one before it */
    STALE_EVERY = 3, /* installs: then the own store was faster */
};
#define TURN_NS (5 * NS_PER_MS) /* the clock that the modules are told */

struct host {
    uint64_t node;
    struct store_fixture fixture;
    struct pending *pending;
    struct store_thread *store_thread;
    struct snapshot_send *send;
    struct snapshot_receive *receive;
    pthread_t thread; /* reads; the first host's applies */
    _Atomic bool is_quiet;
    uint64_t decided;
    uint32_t wholes, installs, stales;
};

static struct host hosts[HOSTS];
static struct prng prng;
static uint64_t now_ns = 1000 * NS_PER_S;
static _Atomic bool done;
static struct {
    uint64_t lost_messages, repeated_messages, broken_connections, stale_transfers;
} reached;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t woken;
static bool is_woken;

static void wake(void *context)
{
    (void)context;
    pthread_mutex_lock(&lock);
    is_woken = true;
    pthread_mutex_unlock(&lock);
    pthread_cond_signal(&woken);
}

/* ---- the wire ---- */

static void post(void *context, uint64_t to, const struct peer_message *m)
{
    letters_post(((struct host *)context)->node, to, m);
}

static void deliver(const struct letter *l)
{
    struct host *h = &hosts[l->to - 1];
    if (l->message.kind != PEER_SNAPSHOT_DATA)
        snapshot_send_on_get(h->send, l->from, l->message.kind, &l->message.snapshot_get,
                             now_ns);
    else
        snapshot_receive_on_data(h->receive, l->from, &l->message.snapshot_data, now_ns);
}

static void deliver_all(void)
{
    struct letter *l;
    while ((l = letters_take())) {
        uint64_t fate = prng_below(&prng, 100);
        reached.lost_messages += fate < 2;
        reached.repeated_messages += fate == 2 || fate == 3;
        for (uint32_t i = fate < 2 ? 0 : fate < 4 ? 2 : 1; i > 0; i--)
            deliver(l);
        free(l);
    }
}

/* ---- a host's store ---- */

static void on_result(void *context, const struct command *command, uint64_t decided_ns,
                      const struct store_applied *result)
{
    (void)context, (void)command, (void)decided_ns, (void)result;
}

static void on_change(void *context, const struct fs_change *change)
{
    (void)context, (void)change;
}

static bool wait_durable(void *context, uint64_t number)
{
    (void)context, (void)number;
    return true;
}

static void on_paused(void *context)
{
    struct host *h = context;
    atomic_store(&h->is_quiet, true);
    wake(NULL);
}

static void on_failure(void *context, const char *doing, int error)
{
    (void)context;
    fprintf(stderr, "FAILED: %s: %d\n", doing, error);
    abort();
}

/* Up to @slot, at most. */
static void decide(struct host *h, uint64_t slot)
{
    static struct command command = {.epoch = 1, .sequence = 1}; /* of nobody: fenced */
    while (h->decided < slot) {
        atomic_store(&command.refs, 1 << 20);
        uint64_t next = ++h->decided;
        struct pvalue p = {.slot = next, .time_ns = store_fixture_time(next), .command = &command};
        store_thread_apply(h->store_thread, &p, next);
        store_thread_commit(h->store_thread, UINT64_MAX);
    }
}

static void *read_main(void *argument)
{
    const struct host *h = argument;
    struct store *s = h->fixture.store;
    struct store_reader *r;
    ASSERT(store_reader_new(s, &r) == 0);
    while (!atomic_load(&done)) {
        uint64_t applied = store_applied(s);
        struct fs_attr attr;
        ASSERT(store_read_begin(r) == 0);
        ASSERT(store_read_slot(r) >= applied);
        ASSERT(store_getattr(r, FS_ROOT_INO, &attr) == 0);
        store_read_end(r);
        nanosleep(&(struct timespec){.tv_nsec = 100000}, NULL);
    }
    store_reader_free(r);
    return NULL;
}

static void *apply_main(void *argument)
{
    struct host *h = argument;
    static uint8_t data[65536];
    uint64_t ino = made(op_create(&h->fixture, FS_ROOT_INO, "file", 0644, 0));
    for (uint64_t i = 0; !atomic_load(&done); i++) {
        memset(data, (int)i, sizeof data);
        op_write(&h->fixture, ino, i % 24 * sizeof data, data, sizeof data, 0);
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    return NULL;
}

/* ---- installs ---- */

static int export(void *context, int fd)
{
    return store_export(((struct host *)context)->fixture.store, fd);
}

static uint64_t applied(void *context)
{
    return store_applied(((struct host *)context)->fixture.store);
}

static void keep_log(void *context, uint64_t slot)
{
    (void)context, (void)slot;
}

static uint64_t other(void *context, uint64_t node)
{
    const struct host *h = context;
    return h->node > 2 && node != 1 ? 1 : 0;
}

static void on_whole(void *context, uint32_t level)
{
    (void)level;
    struct host *h = context;
    if (++h->wholes % STALE_EVERY == 0) {
        decide(h, store_applied(hosts[0].fixture.store));
        /* A pause would overtake the slots. */
        for (int waited_ms = 0; store_applied(h->fixture.store) < h->decided; waited_ms++) {
            ASSERT(waited_ms < 120 * 1000);
            usleep(1000);
        }
    }
    store_thread_pause(h->store_thread);
}

static int before_install(void *context, uint64_t slot)
{
    const struct host *h = context;
    ASSERT(slot > 0 && !atomic_load(&h->is_quiet));
    return 0;
}

static void after_install(void *context, struct store *former)
{
    (void)former;
    struct host *h = context;
    ASSERT(store_checkpointed(h->fixture.store) == store_applied(h->fixture.store));
}

static void on_installed(void *context, bool is_installed)
{
    struct host *h = context;
    h->installs += is_installed;
    h->stales += !is_installed;
    reached.stale_transfers += !is_installed;
    uint64_t applied = store_applied(h->fixture.store);
    pending_applied(h->pending, applied);
    if (h->decided < applied)
        h->decided = applied;
    snapshot_send_forbid(h->send, false);
    store_thread_resume(h->store_thread);
}

/* ---- the loop ---- */

static void open_host(struct host *h, uint64_t node)
{
    h->node = node;
    if (node == 1)
        store_fixture_init_cluster(&h->fixture, HOSTS);
    else
        store_fixture_init_with(&h->fixture, node == LIGHT_NODE ? STORE_LIGHT : 0);
    struct snapshot_send_edges send = {.context = h,
                                       .export = export,
                                       .applied = applied,
                                       .keep_log = keep_log,
                                       .send = post,
                                       .wake = wake,
                                       .store = h->fixture.store};
    h->send = snapshot_send_new(&send);
    ASSERT(h->send);
    if (node == 1) {
        ASSERT(pthread_create(&h->thread, NULL, apply_main, h) == 0);
        return;
    }
    h->pending = pending_new();
    ASSERT(h->pending);
    snapshot_send_forbid(h->send, true);
    struct store_thread_callbacks store_thread = {.context = h,
                                                  .pending = h->pending,
                                                  .on_result = on_result,
                                                  .on_change = on_change,
                                                  .on_progress = wake,
                                                  .wait_durable = wait_durable,
                                                  .on_paused = on_paused,
                                                  .on_failure = on_failure};
    struct store_thread_bounds bounds = {CHECKPOINT_BYTES, HELD_BACK_BYTES, LOG_BYTES_MAX};
    ASSERT(store_thread_start(h->fixture.store, node, &bounds, &store_thread, &h->store_thread) ==
           0);
    struct snapshot_receive_edges receive = {.context = h,
                                             .store = h->fixture.store,
                                             .node = node,
                                             .is_light = node == LIGHT_NODE,
                                             .send = post,
                                             .wake = wake,
                                             .other = other,
                                             .on_whole = on_whole,
                                             .before_install = before_install,
                                             .after_install = after_install,
                                             .on_installed = on_installed,
                                             .on_failure = on_failure};
    h->receive = snapshot_receive_new(&receive, now_ns);
    ASSERT(h->receive);
    ASSERT(pthread_create(&h->thread, NULL, read_main, h) == 0);
}

static void close_host(struct host *h)
{
    struct store_damage damage;
    pthread_join(h->thread, NULL);
    ASSERT(!store_damage(h->fixture.store, &damage));
    snapshot_receive_free(h->receive); /* in the middle, mostly */
    snapshot_send_free(h->send);
    if (h->store_thread)
        store_thread_stop(h->store_thread);
    pending_free(h->pending);
    store_fixture_deinit(&h->fixture);
}

static void tend(struct host *h)
{
    snapshot_send_drain(h->send);
    snapshot_send_tick(h->send, now_ns);
    if (!h->receive)
        return;
    if (atomic_exchange(&h->is_quiet, false))
        snapshot_receive_install(h->receive);
    const struct host *donor = &hosts[h->node == 2 ? 0 : 1];
    snapshot_receive_want(h->receive, donor->node, now_ns);
    snapshot_receive_tick(h->receive, now_ns);
    uint64_t before = store_applied(donor->fixture.store);
    if (before > h->decided + LAG)
        decide(h, h->decided + 1);
    if (prng_below(&prng, 300) == 0) { /* the connection breaks */
        reached.broken_connections++;
        snapshot_receive_on_gone(h->receive, donor->node, now_ns);
        snapshot_send_on_gone(donor->send, h->node);
    }
}

static void turn(void)
{
    now_ns += TURN_NS;
    deliver_all();
    for (uint32_t i = 0; i < HOSTS; i++)
        tend(&hosts[i]);
    struct timespec limit = wait_deadline(NS_PER_MS);
    pthread_mutex_lock(&lock);
    if (!is_woken && !letters_are_under_way())
        wait_until(&woken, &lock, &limit);
    is_woken = false;
    pthread_mutex_unlock(&lock);
}

static bool has_met_all_faults(void)
{
    return reached.lost_messages > 0 && reached.repeated_messages > 0 &&
           reached.broken_connections > 0 && reached.stale_transfers > 0;
}

int main(void)
{
    prng = (struct prng){test_seed_from(0x1d872b41)};
    signal(SIGPIPE, SIG_IGN); /* as in paxfsd */
    wait_init(&woken);
    for (uint32_t i = 0; i < HOSTS; i++)
        open_host(&hosts[i], i + 1);
    for (uint32_t turns = 0, i = 1; i < HOSTS; turns++) {
        ASSERT(turns < TURNS_MAX);
        turn();
        i += hosts[i].installs >= INSTALLS;
    }
    for (uint32_t turns = 0; turns < TURNS_MAX / 10 && !has_met_all_faults(); turns++)
        turn();
    atomic_store(&done, true);
    for (uint32_t i = 1; i < HOSTS; i++)
        printf("node=%u installs=%u stales=%u\n", i + 1, hosts[i].installs, hosts[i].stales);
    for (uint32_t i = HOSTS; i > 0; i--)
        close_host(&hosts[i - 1]);
    letters_clear();
    EXPECT_REACHED(lost_messages, 1);
    EXPECT_REACHED(repeated_messages, 1);
    EXPECT_REACHED(broken_connections, 1);
    EXPECT_REACHED(stale_transfers, 1);
    return reached_all() ? 0 : 1;
}
