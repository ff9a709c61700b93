/* The simulated daemon: it connects the module as node/threads.c does, on the test's thread.
 *
 * To die at an arbitrary point, it copies the memory that the next daemon inherits. The running
 * function then continues, but its commands and replies are ignored. */
#include "tests/support/writebehind/writebehind_sim.h"

#include <errno.h>
#include <lmdb.h>
#include <sched.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/store/claims.h"
#include "fs/store/read/light_query.h"
#include "fs/writebehind/refusals.h"

enum { BATCH_MAX = 64, SETTLE_ROUNDS = 4 };

static struct clients clients;
static struct reads reads;
static struct pending *pending;
static struct takeover_session kept, kept_at_death;
static struct refusals_memory refusals, refusals_at_death;
static int memory = -1, memory_at_death = -1;
static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER; /* held while the readers must wait */
static bool is_resent;
static struct store_applied results[BATCH_MAX]; /* of the slots above `announced` */
static uint64_t announced;

/* ---- the clock, and faults at commits ---- */

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names
uint64_t __wrap_clock_now_ns(void);
int __wrap_mdb_txn_commit(MDB_txn *txn);
int __real_mdb_txn_commit(MDB_txn *txn);

uint64_t __wrap_clock_now_ns(void)
{
    return sim.now_ns;
}

int __wrap_mdb_txn_commit(MDB_txn *txn)
{
    unsigned flags = 0;
    (void)mdb_env_get_flags(mdb_txn_env(txn), &flags);
    if (!(flags & MDB_NOSUBDIR) || !sim.writebehind) /* not the buffer of a running daemon */
        return __real_mdb_txn_commit(txn);
    if (sim.is_buffer_full) {
        mdb_txn_abort(txn);
        return MDB_MAP_FULL;
    }
    (void)sim_dies();
    int rc = __real_mdb_txn_commit(txn);
    (void)sim_dies();
    return rc;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static int new_memory(void)
{
    int fd = memfd_create("buffer", MFD_CLOEXEC);
    ASSERT(fd >= 0);
    return fd;
}

static int copy_memory(void)
{
    static uint8_t page[4096];
    int copy = new_memory();
    for (off_t at = 0; (at = lseek(memory, at, SEEK_DATA)) >= 0; at += (off_t)sizeof page) {
        bool is_copied = pread(memory, page, sizeof page, at) == sizeof page &&
                         pwrite(copy, page, sizeof page, at) == sizeof page;
        ASSERT(is_copied);
    }
    return copy;
}

bool sim_dies(void)
{
    if (sim.is_dead || sim.kill_in == 0 || --sim.kill_in > 0)
        return sim.is_dead;
    memory_at_death = copy_memory();
    memcpy(&kept_at_death, &kept, sizeof kept);
    refusals_at_death = refusals;
    sim.is_dead = true;
    return true;
}

/* ---- the loop ---- */

struct reads *sim_reads(void)
{
    return &reads;
}

bool sim_is_inherited(const struct sim_call *call)
{
    return clients_has_heir(&clients, call->id);
}

static void send_command(struct command *c)
{
    struct sim_command s = {c->node, c->epoch, c->sequence, c->low, sim.daemon, c->size, nullptr};
    s.bytes = sim_keep(c->bytes, c->size);
    if (!sim.is_dead)
        sim_send(&s);
    command_unref(c);
}

static uint32_t count_held_reads(void)
{
    uint32_t count = 0;
    pthread_mutex_lock(&reads.lock);
    for (const struct request *r = reads.waiting[WAIT_CONFIRMATION]; r; r = r->next)
        count++;
    pthread_mutex_unlock(&reads.lock);
    return count;
}

/* Reader threads run only in here, so that a history does not depend on their speed. */
static void wait_for_readers(void)
{
    uint32_t waiting = count_held_reads();
    if (atomic_load(&reads.holding_changes) == waiting)
        return;
    pthread_mutex_unlock(&turn);
    while (atomic_load(&reads.holding_changes) != waiting)
        sched_yield();
    pthread_mutex_lock(&turn);
}

void sim_await_turn(void)
{
    pthread_mutex_lock(&turn);
    pthread_mutex_unlock(&turn);
}

static void continue_requests(void)
{
    wait_for_readers();
    writebehind_drain(sim.writebehind);
    wait_for_readers();
}

void sim_loop(void)
{
    struct command *c;
    continue_requests();
    while ((c = clients_next(&clients)))
        send_command(c);
}

static void publish_lease(void)
{
    struct paxos_view view = {.lease = {sim.has_lease ? UINT64_MAX : 0, sim.bound}};
    reads_publish(&reads, &view);
}

void sim_set_lease(bool has_lease)
{
    if (has_lease && !sim.has_lease)
        sim.bound = sim.proposed;
    sim.has_lease = has_lease;
    publish_lease();
}

void sim_on_proposed(uint64_t slot)
{
    struct command command = sim_command_of(&sim.slots[slot]);
    if (sim.has_lease)
        pending_put(pending, slot, &command);
}

void sim_tick(uint64_t ns)
{
    sim.now_ns += ns;
    writebehind_tick(sim.writebehind);
    wait_for_readers();
}

void sim_view(uint64_t slot)
{
    struct paxos_view view = {.promised = sim.ballot, .passed = slot};
    view.chosen = slot < sim.decided ? slot : sim.decided;
    ASSERT(slot <= sim.reference.slot);
    writebehind_on_view(sim.writebehind, &view);
    wait_for_readers();
}

void sim_on_resent(void)
{
    if (is_resent)
        return;
    is_resent = true;
    clients_on_repeated(&clients);
    writebehind_on_resent(sim.writebehind, false);
}

/* ---- the store thread ---- */

void sim_commit(uint64_t slot)
{
    if (announced < sim.own.slot || sim.own.slot >= slot || sim.own.slot >= sim.decided)
        return;
    store_fixture_begin(&sim.own);
    for (int i = 0; i < BATCH_MAX && sim.own.slot < slot && sim.own.slot < sim.decided; i++) {
        struct command command = sim_command_of(&sim.slots[sim.own.slot + 1]);
        results[i] = store_fixture_apply_bytes(&sim.own, &command);
    }
    store_fixture_commit(&sim.own);
}

void sim_announce(bool is_snapshot)
{
    if (announced == sim.own.slot)
        return;
    pending_applied(pending, sim.own.slot);
    writebehind_on_applied(sim.writebehind);
    if (is_snapshot)
        clients_on_installed(&clients, sim.own.store);
    for (int i = 0; announced < sim.own.slot; i++) {
        const struct sim_command *s = &sim.slots[++announced];
        struct command command = sim_command_of(s);
        wait_for_readers();
        if (is_snapshot && s->daemon == sim.daemon) /* the core does not know that it is decided */
            sim_send(s);
        else if (!is_snapshot && s->node == sim.node)
            (void)clients_on_result(&clients, &command, 1, sim.now_ns, &results[i]);
    }
    clients_on_terms(&clients, sim.own.store->claims);
    wait_for_readers();
}

/* ---- starting and stopping the daemon ---- */

static void ignore(void *context)
{
    (void)context;
}

static bool may_read_own(void *context)
{
    return writebehind_may_read_own(context);
}

static void on_pending(void *context, uint64_t slot, uint64_t author, const struct touched *touched)
{
    (void)context, (void)author;
    (void)writebehind_on_pending(sim.writebehind, slot, touched);
}

static const struct command *passed_command(void *context, uint64_t slot)
{
    static struct command command;
    (void)context;
    command = sim_command_of(&sim.slots[slot]);
    return &command;
}

static void open_cache(void)
{
    sim.own.unstripped_node = sim.node;
    int rc = store_open_cache(sim.own.store, sim.node, CHUNK_SIZE, &sim.cache);
    ASSERT(rc == 0);
}

static void start(bool keeps_mount, bool keeps_session)
{
    const struct writebehind_edges edges = {.store = sim.own.store,
                                            .clients = &clients,
                                            .reads = &reads,
                                            .refusals = &refusals,
                                            .passed_command = passed_command,
                                            .record_loss = sim_calls_on_loss,
                                            .on_stopped = ignore,
                                            .on_refused = sim_early_on_refused,
                                            .is_database = sim_early_is_database,
                                            .fetch = sim_calls_on_fetch};
    if (sim.own.flags & STORE_LIGHT)
        open_cache();
    pthread_mutex_lock(&turn);
    announced = sim.own.slot;
    pending = pending_new();
    pending_applied(pending, announced);
    pending_tell(pending, on_pending, NULL);
    clients_init(&clients, sim.node, ++sim.daemon, ignore, NULL);
    int rc = reads_init(&reads, sim.own.store, pending, ignore, NULL);
    if (rc == 0)
        rc = writebehind_new(&edges, sim.node, memory, &sim.writebehind);
    ASSERT(rc == 0);
    reads_claim_as(&reads, sim.node, may_read_own, sim.writebehind);
    if (!clients_keep(&clients, &kept, keeps_session))
        send_command(clients_session_open(&clients));
    writebehind_allow(sim.writebehind, true);
    is_resent = !keeps_mount;
    if (!keeps_mount) {
        writebehind_on_resent(sim.writebehind, true);
        writebehind_on_mount(sim.writebehind);
        sim.mount++;
    }
}

static void stop(enum sim_restart how)
{
    if (!sim.is_dead) {
        memcpy(&kept_at_death, &kept, sizeof kept);
        refusals_at_death = refusals;
    }
    if (!sim.is_dead && how != SIM_STOP)
        memory_at_death = copy_memory();
    sim.is_dead = true;
    sim.kill_in = 0;
    sim.has_lease = sim.is_buffer_full = false;
    pthread_mutex_unlock(&turn);
    reads_stop(&reads, -EIO);
    clients_fail(&clients, -EIO);
    if (how == SIM_STOP)
        writebehind_close(sim.writebehind);
    writebehind_free(sim.writebehind);
    sim.writebehind = NULL;
    clients_deinit(&clients);
    pending_free(pending);
    close(memory);
    memory = memory_at_death;
    memory_at_death = -1;
    memcpy(&kept, &kept_at_death, sizeof kept);
    refusals = refusals_at_death;
    sim_streams_on_stopped();
    sim.is_dead = false;
}

void sim_restart(enum sim_restart how)
{
    bool keeps_mount = how == SIM_KILL || how == SIM_REJOIN;
    stop(how);
    if (!keeps_mount) {
        close(memory);
        memory = new_memory();
    }
    sim.node += how == SIM_REJOIN ? 2 : 0;
    sim_calls_on_restart(how);
    uint64_t applied = sim.own.slot;
    store_fixture_reopen(&sim.own);
    if (!keeps_mount && sim.own.slot < applied && store_level(sim.own.store) < LEVEL_LOST_LOCKS)
        sim.unguarded_mount = sim.mount;
    start(keeps_mount, how == SIM_KILL);
}

void sim_host_init(void)
{
    sim.node = SIM_HOST;
    sim.daemon = 1; /* the incarnation in which the fixture opened a session */
    memory = new_memory();
    start(false, false);
}

void sim_host_deinit(void)
{
    stop(SIM_KILL);
    close(memory);
}

/* ---- the whole simulation ---- */

void sim_init(uint64_t seed)
{
    sim_init_with(seed, 0);
}

void sim_init_with(uint64_t seed, unsigned store_flags)
{
    memset(&sim, 0, sizeof sim);
    refusals = (struct refusals_memory){};
    sim.seed = seed;
    sim.now_ns = 1000 * NS_PER_S;
    sim.first_open = 1;
    sim_log_init(store_flags);
    sim_host_init();
    sim_settle();
}

void sim_settle(void)
{
    sim.kill_in = 0;
    for (int idle = 0; idle < SETTLE_ROUNDS; idle++) {
        sim_set_lease(true);
        sim_resend();
        sim_tick(NS_PER_MS);
        sim_loop();
        if (sim.sent_count > 0 || announced < sim.proposed)
            idle = 0;
        while (sim.sent_count > 0)
            sim_propose(0, false);
        sim_decide(sim.proposed);
        sim_commit(sim.decided);
        sim_announce(false);
    }
}

void sim_finish(void)
{
    sim.is_buffer_full = false;
    /* A read waits for a proposal that a new leader has dropped, until its slot is used again. A
     * real read asks the leader or recalls the claim instead, which the model leaves out. */
    while (sim.proposed < sim.ever_proposed)
        sim_propose_other(&(struct fs_command){.op = FS_FORGET});
    sim_settle();
    sim_calls_check_end();
    sim_check(write_buffer_is_empty(writebehind_buffer(sim.writebehind)),
              "changes stay in the buffer");
    sim_host_deinit();
    store_fixture_deinit(&sim.own);
    store_fixture_deinit(&sim.reference);
}
