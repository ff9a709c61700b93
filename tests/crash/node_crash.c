/* Power cuts and kills of a whole host, as its disk sees them: the log, the store, its checkpoints,
 * snapshots that are installed, compaction and quarantine live in one state directory, and are used
 * as the daemon's threads use them. What they ask of the disk is recorded (recorder.h); at random
 * moments, in the middle of a start too, a disk is made of what a power cut would leave then. On
 * each a host starts as the daemon does (node_recover_state), and must have
 *
 *   - every vote and promise it had answered for, and of what came after them a first part;
 *   - the state of some slot, equal to the one that all others have at that slot, and no older than
 *     what it knew durably as decided;
 *
 * and then goes on: votes, applies, writes checkpoints, is killed, loses power again.
 *
 *   crash_node_crash [--seed S] [--histories N] [--levels=FIRST[-LAST]] [--log]
 *
 * The index of a history chooses its feature levels (tests/support/random/cluster_history.h). One
 * further history is at LEVEL_BEGUN, so that a new operation must be reached from its first day.
 * The option --levels gives the levels of all histories instead. From level 5 on, there are range
 * sums and incremental snapshots.
 *
 * With --levels, or with fewer histories than usual, the run has no minimums. */
#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "base/disk.h"
#include "fs/store/catch_up/diff.h"
#include "fs/store/maintenance/free_pages.h"
#include "migrate/old_levels.h"
#include "node/node.h"
#include "node/transfer/install_note.h"
#include "state/wal/wal.h"
#include "tests/crash/recorder/recorder.h"
#include "tests/support/random/cluster_history.h"
#include "tests/support/random/operation_coverage.h"
#include "tests/support/random/reached.h"
#include "tests/support/random/store_contents.h"
#include "tests/support/seed.h"
#include "tests/support/store_copy.h"

enum { HISTORIES_FULL = 24 };
#ifdef __SANITIZE_ADDRESS__
enum { HISTORIES = 3 }; /* it is some ten times slower */
#else
enum { HISTORIES = HISTORIES_FULL };
#endif

enum {
    LIVES = 64,               /* of a history: so many disks are started on */
    LIVES_WITH_EPISODES = 56, /* each takes longer, because the store is larger */
    SLOTS_MIN = 160,
    SNAPSHOT_INTERVAL = 40, /* slots; twice as many in a history with episodes */
    SNAPSHOTS_MAX = DECIDED_SLOTS_MAX / SNAPSHOT_INTERVAL,
    MEMBERS = DECIDED_FOUNDERS,
    SELF = 1,  /* node id of the host that crashes */
    OTHER = 2, /* ... of one that has all */
    VOTES_MAX = 3000,
    AHEAD = 8, /* slots above the last decided one that are voted on */
    SEGMENT = 64 * 1024,
    DATA_SIZE_MAX = 6000,
    WAITING_MAX = 24, /* disks to be started on */
    CUTS_PER_LIFE = 4,
    ACTS_PER_LIFE = 24,
    SLOTS_PER_MAIN_LIFE = 48, /* at most; see live_on_main_line() */
};

/* ---- what all hosts agree on ---- */

static struct {
    struct history_levels levels;
    struct decided_log log;
    uint64_t rise; /* the slot of a rise in the middle of the history; 0: there is none */
    uint32_t snapshot_count;
    struct {
        uint64_t slot;
        struct store_copy copy;
        struct store_fixture donor; /* the same state, for incremental transfers */
    } snapshots[SNAPSHOTS_MAX];
} cluster;

/* ---- what one host said and was told, for one disk ---- */

enum vote_kind { VOTE_PROMISE, VOTE_ACCEPT, VOTE_DECISION, VOTE_DECIDED };

struct vote {
    enum vote_kind kind;
    uint64_t slot, round;
    uint32_t value; /* index of a command: the slot's own number, or a value that lost */
};

/* Durably so? */
enum doubt { NO, MAYBE, YES };

struct model {
    struct vote votes[VOTES_MAX]; /* in the order of the log */
    uint32_t count, synced;       /* the first @synced are durable: others may know of them */
    uint64_t round;
    uint64_t decided;    /* as its core knows */
    uint64_t kept;       /* the store is durably at this slot, or a later one */
    uint64_t installing; /* ... or at this one, by a snapshot */
    enum doubt quarantine;
};

struct disk {
    char dir[64];
    struct model model;
};

static struct world {
    uint64_t seed;
    struct prng p, cuts; /* what is done; when the power is cut, and what is left then */
    char top[48];        /* the disks' directory */
    uint64_t numbers;    /* of disks */
    struct disk *waiting[WAITING_MAX];
    uint32_t waiting_count, cuts_left;

    struct disk *disk; /* the one at hand */
    struct model *m;
    uint64_t learns_through; /* the last slot that is decided in this life */
    struct node node;
    struct wal *wal;
    int lock; /* -1: it does not run */
    bool is_starting, is_committing, acts_in_checkpoint;
    bool can_tear;    /* the log is syncing a batch of several sectors */
    bool follows_cut; /* no start has completed on the disk since its power cut */
    bool has_sorted;  /* the free pages, since the last checkpoint or start */
    bool is_to_die; /* somewhere in what follows the process is killed */
} world;

static struct {
    uint64_t starts, kills, starts_in_quarantine, checkpoints, compactions;
    uint64_t cuts_in_starts, cuts_while_running;
    uint64_t sorts, cuts_after_sorts; /* of the free pages; before the next checkpoint or start */
    uint64_t installs, incremental_installs, installs_across_rise;
    /* The rest counts the first start after each power cut, and the slots that it has replayed. */
    uint64_t torn_writes;
    uint64_t slots_at_current_level, slots_at_old_levels;
    uint64_t cuts_before_rise; /* the rise is among the slots that are voted on */
    uint64_t cuts_after_rise;  /* the rise is decided, but in no checkpoint */
    uint64_t cuts_with[CONTENT_COUNT];
    struct operation_coverage operations;
} reached;

static bool shows_log;

#ifdef __SANITIZE_ADDRESS__
/* A host that is killed in the middle of something leaves what it had allocated for it. */
const char *__asan_default_options(void);

const char *__asan_default_options(void)
{
    return "detect_leaks=0";
}
#endif

static void print_replay(void)
{
    fprintf(stderr,
            "replay: crash_node_crash --seed 0x%" PRIx64 " --histories 1 --levels=%u-%u --log\n",
            world.seed, cluster.levels.first, cluster.levels.last);
}

#define CHECK(condition, ...)                                                                      \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fprintf(stderr, "FAILED at line %d, on disk %s: ", __LINE__, world.disk->dir);         \
            fprintf(stderr, __VA_ARGS__);                                                          \
            fprintf(stderr, "\n");                                                                 \
            print_replay();                                                                        \
            _exit(1);                                                                              \
        }                                                                                          \
    } while (0)

static void on_signal(int number)
{
    print_replay();
    signal(number, SIG_DFL);
    raise(number);
}

/* ---- the cluster ---- */

static struct command *command_of(uint64_t slot)
{
    return &cluster.log.slots[slot].command;
}

static void add_snapshot(struct decided_log *log)
{
    uint32_t i = cluster.snapshot_count++;
    ASSERT(i < SNAPSHOTS_MAX);
    cluster.snapshots[i].slot = log->last;
    cluster.snapshots[i].copy = store_copy_of(log->reference.store);
    store_fixture_init_blank(&cluster.snapshots[i].donor);
    store_fixture_install(&cluster.snapshots[i].donor, &log->reference);
}

static void on_decided(struct decided_log *log)
{
    uint64_t interval = SNAPSHOT_INTERVAL * (cluster_history_has_episodes(cluster.levels) ? 2 : 1);
    if (log->last % interval == 0)
        add_snapshot(log);
}

static void cluster_init(uint64_t seed, struct history_levels levels)
{
    const struct history_plan plan = {seed, levels, SLOTS_MIN, DATA_SIZE_MAX};
    if (levels.last == LEVEL_BEGUN)
        setenv("PAXFS_UNFINISHED", "1", 1);
    cluster.levels = levels;
    cluster.snapshot_count = 0;
    decided_log_init(&cluster.log);
    cluster.log.on_slot = on_decided;
    cluster.rise = cluster_history_decide(&cluster.log, &plan);
}

static void cluster_deinit(void)
{
    for (uint32_t i = 0; i < cluster.snapshot_count; i++) {
        store_copy_free(&cluster.snapshots[i].copy);
        store_fixture_deinit(&cluster.snapshots[i].donor);
    }
    decided_log_deinit(&cluster.log);
}

/* The rise lies in the slots above @after, up to @last. */
static bool has_rise(uint64_t after, uint64_t last)
{
    return after < cluster.rise && cluster.rise <= last;
}

/* ---- disks ---- */

static void remove_disk(struct disk *d)
{
    remove_tree(d->dir);
    free(d);
}

static struct disk *disk_new(struct world *w, const struct model *m)
{
    struct disk *d = malloc(sizeof *d);
    ASSERT(d);
    snprintf(d->dir, sizeof d->dir, "%s/%" PRIu64, w->top, w->numbers++);
    d->model = *m;
    return d;
}

/* A disk as the power would leave it if it were cut now. */
static struct disk *cut_power(struct world *w)
{
    struct disk *d = disk_new(w, w->m);
    recorder_crash(&w->cuts, d->dir);
    reached.cuts_in_starts += w->is_starting;
    reached.cuts_while_running += !w->is_starting;
    reached.cuts_after_sorts += w->has_sorted;
    return d;
}

static void keep_cut(struct world *w)
{
    struct disk *d = cut_power(w);
    if (w->waiting_count == WAITING_MAX) {
        uint64_t i = prng_below(&w->cuts, WAITING_MAX);
        remove_disk(w->waiting[i]);
        w->waiting[i] = w->waiting[--w->waiting_count];
    }
    w->waiting[w->waiting_count++] = d;
}

static uint64_t check_store(struct world *w);

/* The inverse of the chance of a cut before an operation. A start has so many operations that it
 * takes most cuts of a history without episodes, but the stored seeds depend on those odds. */
static uint64_t cut_odds(const struct world *w)
{
    if (!cluster_history_has_episodes(cluster.levels))
        return w->is_starting ? 30 : 80;
    if (w->can_tear)
        return 3;
    return w->is_starting ? 480 : 240;
}

/* Ahead of each operation on the disk. A name that is not yet durable is what goes wrong most. */
static void on_operation(void *context)
{
    struct world *w = context;
    uint64_t weight = recorder_names_in_doubt() ? 4 : 1;
    if (w->cuts_left && prng_below(&w->cuts, cut_odds(w)) < weight) {
        w->cuts_left--;
        keep_cut(w);
    }
    if (w->is_committing && prng_below(&w->cuts, 50) == 0)
        (void)check_store(w); /* others read meanwhile */
    if (w->is_to_die && prng_below(&w->cuts, w->is_starting ? 40 : 150) < weight) {
        w->is_to_die = false;
        recorder_stop_at(recorder_operations() + 1);
    }
}

/* ---- start ---- */

static void stop_host(struct world *w)
{
    struct node *n = &w->node;
    store_close(n->host.store);
    wal_close(w->wal);
    for (uint32_t i = 0; n->accepted && i < n->accepted->count; i++)
        command_unref(n->accepted->pvalues[i].command);
    free(n->accepted);
    inode_refs_free(n->host.mount.inodes);
    if (w->lock >= 0)
        close(w->lock);
    n->host.store = NULL;
    n->accepted = NULL;
    n->host.mount.inodes = NULL;
    w->wal = NULL;
    w->lock = -1;
}

static int start_host(struct world *w, char *error, size_t error_size)
{
    struct node *n = &w->node;
    memset(n, 0, sizeof *n);
    node_init(n);
    n->host.state_dir = w->disk->dir;
    n->host.room.shares.segment = SEGMENT;
    n->host.config = (struct config){.cluster_id = 7, .node_id = SELF, .member_count = MEMBERS};
    snprintf(n->host.config.name, sizeof n->host.config.name, "n01");
    for (uint32_t i = 0; i < MEMBERS; i++) { /* as those of the reference */
        struct config_member *m = &n->host.config.members[i];
        m->node_id = i + 1;
        snprintf(m->name, sizeof m->name, "n%02u", i + 1);
        snprintf(m->address, sizeof m->address, "10.0.0.%u:7600", i + 1);
    }
    n->accepted = calloc(1, sizeof *n->accepted);
    ASSERT(n->accepted);
    w->lock = config_lock(w->disk->dir);
    return w->lock < 0 ? w->lock : recovery_run(n, &w->wal, error, error_size);
}

/* ---- is it what it was? ---- */

struct said {
    uint64_t promised, decided;
    const struct vote *last[DECIDED_SLOTS_MAX + 1]; /* by slot */
};

static void said_through(const struct model *m, uint32_t count, struct said *s)
{
    memset(s, 0, sizeof *s);
    for (uint32_t i = 0; i < count; i++) {
        const struct vote *v = &m->votes[i];
        bool is_promise = v->kind == VOTE_PROMISE || v->kind == VOTE_ACCEPT;
        if (is_promise && v->round > s->promised)
            s->promised = v->round;
        bool is_decided = v->kind == VOTE_DECISION || v->kind == VOTE_DECIDED;
        if (is_decided && v->slot > s->decided)
            s->decided = v->slot;
        if (v->kind == VOTE_ACCEPT || v->kind == VOTE_DECISION)
            s->last[v->slot] = v;
    }
}

static bool is_vote(const struct pvalue *p, const struct vote *v)
{
    const struct command *c = command_of(v->value);
    return p->ballot.round == v->round && p->time_ns == store_fixture_time(v->value) &&
           p->command->size == c->size && p->command->sequence == c->sequence &&
           (c->size == 0 || memcmp(p->command->bytes, c->bytes, c->size) == 0);
}

/* The log tells what @s has, above @applied. */
static bool remembers(const struct node *n, const struct said *s, uint64_t applied)
{
    if (n->recovered.promised.round != s->promised || n->recovered.decided_through != s->decided)
        return false;
    uint32_t at = 0;
    for (uint64_t slot = applied + 1; slot <= cluster.log.last; slot++) {
        const struct pvalue *p = at < n->accepted->count ? &n->accepted->pvalues[at] : NULL;
        bool has = p && p->slot == slot;
        if (has != (s->last[slot] != NULL) || (has && !is_vote(p, s->last[slot])))
            return false;
        at += has;
    }
    return at == n->accepted->count;
}

/* All that was synced, and a first part of the rest, which from now on must stay. */
static void check_log(struct world *w, uint64_t applied)
{
    static struct said s;
    struct model *m = w->m;
    const struct node *n = &w->node;
    for (uint32_t count = m->count + 1; count-- > m->synced;) {
        said_through(m, count, &s);
        if (!remembers(n, &s, applied))
            continue;
        m->count = m->synced = count;
        CHECK(n->host.is_quarantined || s.decided <= applied,
              "decided through %" PRIu64 " but applied only %" PRIu64, s.decided, applied);
        return;
    }
    said_through(m, m->synced, &s);
    CHECK(false,
          "the log is none of the first %u to %u records: promised %" PRIu64 " (%" PRIu64
          ") decided %" PRIu64 " (%" PRIu64 ") votes %u above slot %" PRIu64,
          m->synced, m->count, n->recovered.promised.round, s.promised,
          n->recovered.decided_through, s.decided, n->accepted->count, applied);
}

static int serve(void *context, const struct pvalue *p)
{
    struct vote decided = {.slot = p->slot, .round = p->ballot.round, .value = (uint32_t)p->slot};
    (void)context;
    CHECK(is_vote(p, &decided), "it would tell another value for slot %" PRIu64, p->slot);
    command_unref(p->command);
    return 0;
}

/* Who lags is told what is decided out of the log: never a vote that lost. */
static void check_served(struct world *w, uint64_t applied)
{
    int rc = wal_read(w->wal, 1, applied, UINT64_MAX, serve, w);
    CHECK(rc == 0, "the log cannot be read: %s", strerror(-rc));
}

/* What a reader sees, at any moment, is the state of one slot. Returns the slot. */
static uint64_t check_store(struct world *w)
{
    struct store_digest digest;
    struct store_reader *reader;
    int rc = store_reader_new(w->node.host.store, &reader);
    ASSERT(rc == 0);
    rc = store_read_begin(reader);
    ASSERT(rc == 0);
    rc = store_digest_recompute(reader, &digest);
    CHECK(rc == 0, "a record is damaged: %s", strerror(-rc));
    uint64_t slot = store_read_slot(reader);
    store_read_end(reader);
    store_reader_free(reader);
    CHECK(slot <= cluster.log.last &&
              memcmp(digest.digest, cluster.log.slots[slot].digest, sizeof digest.digest) == 0,
          "another state than all others have at slot %" PRIu64, slot);
    return slot;
}

/* The host has started after a power cut, and has the right state. */
static void count_recovery(const struct node *n)
{
    uint64_t checkpoint = n->heritage.applied, applied = store_applied(n->host.store);
    unsigned contents = cluster.log.slots[checkpoint].contents;
    for (uint64_t slot = checkpoint + 1; slot <= applied; slot++) {
        const struct decided_slot *replayed = &cluster.log.slots[slot];
        contents |= replayed->contents;
        operation_coverage_add(&reached.operations, replayed);
        reached.slots_at_current_level += replayed->level >= LEVEL_FINISHED;
        reached.slots_at_old_levels += replayed->level < LEVEL_FINISHED;
    }
    store_contents_count(reached.cuts_with, contents);
    reached.torn_writes += n->recovered.torn_bytes > 0;
    reached.cuts_after_rise += has_rise(checkpoint, applied);
    reached.cuts_before_rise += has_rise(applied, applied + AHEAD);
}

static void check_host(struct world *w)
{
    struct model *m = w->m;
    const struct node *n = &w->node;
    uint64_t applied = store_applied(n->host.store);
    uint64_t most = m->installing > m->decided ? m->installing : m->decided;
    CHECK(m->quarantine == MAYBE || n->host.is_quarantined == (m->quarantine == YES),
          "quarantine is %s", n->host.is_quarantined ? n->quarantine.reason : "forgotten");
    CHECK(applied >= m->kept, "slot %" PRIu64 " was durable, and is at %" PRIu64, m->kept, applied);
    CHECK(applied <= most, "slot %" PRIu64 " was never decided here", applied);
    if (!n->host.is_quarantined)
        CHECK(check_store(w) == applied, "not the slot %" PRIu64 " that it tells", applied);
    check_log(w, applied);
    check_served(w, applied);
    m->quarantine = n->host.is_quarantined ? YES : NO;
    m->round = n->recovered.promised.round;
    m->decided = m->kept = applied;
    m->installing = 0;
    reached.starts_in_quarantine += n->host.is_quarantined;
    if (w->follows_cut && !n->host.is_quarantined)
        count_recovery(n);
    w->follows_cut = false;
}

/* ---- what a host does; false: it was killed in the middle ---- */

static bool went_well(int rc, const char *what)
{
    CHECK(rc == 0 || recorder_has_stopped(), "%s: %s", what, strerror(-rc));
    return rc == 0;
}

static bool sync_log(struct world *w)
{
    uint32_t count = w->m->count;
    for (uint32_t i = w->m->synced; i < count; i++)
        w->can_tear |= command_of(w->m->votes[i].value)->size > 1024;
    int rc = wal_sync(w->wal);
    w->can_tear = false;
    if (!went_well(rc, "sync"))
        return false;
    w->m->synced = count;
    return true;
}

static bool append(struct world *w, enum vote_kind kind, uint64_t slot, uint32_t value)
{
    static const enum persist_kind kinds[] = {PERSIST_PROMISE, PERSIST_ACCEPT, PERSIST_DECISION,
                                              PERSIST_DECIDED};
    struct model *m = w->m;
    if (m->count == VOTES_MAX)
        return true;
    m->votes[m->count++] = (struct vote){kind, slot, m->round, value};
    struct ballot ballot = {m->round, OTHER};
    struct persist record = {.kind = kinds[kind], .ballot = ballot, .slot = slot};
    if (kind == VOTE_ACCEPT || kind == VOTE_DECISION)
        record.pvalue = (struct pvalue){ballot, slot, store_fixture_time(value), command_of(value)};
    return went_well(wal_append(w->wal, &record), "append");
}

static bool act_promise(struct world *w)
{
    w->m->round++;
    return append(w, VOTE_PROMISE, 0, 0);
}

static bool act_vote(struct world *w)
{
    uint64_t slot = w->m->decided + 1 + prng_below(&w->p, AHEAD);
    if (slot > cluster.log.last)
        return true;
    uint32_t value =
        (uint32_t)(prng_below(&w->p, 8) ? slot : 1 + prng_below(&w->p, cluster.log.last));
    return append(w, VOTE_ACCEPT, slot, value);
}

static bool has_value(const struct model *m, uint64_t slot)
{
    for (uint32_t i = m->count; i-- > 0;)
        if (m->votes[i].slot == slot &&
            (m->votes[i].kind == VOTE_ACCEPT || m->votes[i].kind == VOTE_DECISION))
            return m->votes[i].value == slot;
    return false;
}

/* It hears how far all is decided, and fetches what it has not, or not as it was decided. */
static bool act_learn(struct world *w)
{
    struct model *m = w->m;
    uint64_t last = m->decided + 1 + prng_below(&w->p, AHEAD);
    last = last > w->learns_through ? w->learns_through : last;
    if (w->node.host.is_quarantined || m->count + 2 * AHEAD > VOTES_MAX || last == m->decided)
        return true;
    for (uint64_t slot = m->decided + 1; slot <= last; slot++)
        if (!has_value(m, slot) && !append(w, VOTE_DECISION, slot, (uint32_t)slot))
            return false;
    m->decided = last;
    return append(w, VOTE_DECIDED, last, 0);
}

/* All slots up to @last that @s lacks, as one batch. */
static bool apply_through(struct world *w, struct store *s, uint64_t last)
{
    if (!went_well(store_begin(s), "begin a batch"))
        return false;
    for (uint64_t slot = store_applied(s) + 1; slot <= last; slot++) {
        struct store_applied applied;
        int rc =
            store_apply(s, slot, store_fixture_time(slot), command_of(slot), &applied, NULL, NULL);
        if (!went_well(rc, "apply")) {
            store_abort(s);
            return false;
        }
    }
    w->is_committing = s == w->node.host.store;
    int rc = store_commit(s);
    w->is_committing = false;
    return went_well(rc, "commit");
}

static bool sort_free_pages(struct world *w)
{
    int rc = free_pages_sort(w->node.host.store);
    w->has_sorted = w->has_sorted || rc > 0;
    reached.sorts += rc > 0;
    return went_well(rc < 0 ? rc : 0, "sort the free pages");
}

/* The store thread: some of what is decided. */
static bool act_apply(struct world *w)
{
    uint64_t applied = store_applied(w->node.host.store), left = w->m->decided - applied;
    if (w->node.host.is_quarantined || left == 0)
        return true;
    if (!sort_free_pages(w))
        return false;
    return apply_through(w, w->node.host.store, applied + 1 + prng_below(&w->p, left));
}

static bool act_collect(struct world *w)
{
    uint64_t slot = w->node.host.is_quarantined ? 0 : store_checkpointed(w->node.host.store);
    return went_well(wal_collect(w->wal, slot), "collect");
}

/* What goes on meanwhile. */
static bool act_beside(struct world *w)
{
    bool (*const acts[])(struct world *) = {act_vote,  act_learn, act_apply,
                                            act_apply, sync_log,  act_collect};
    return acts[prng_below(&w->p, ARRAY_COUNT(acts))](w);
}

/* Between two steps of a checkpoint the other threads do not stand still. */
static int on_disk_step(const char *step, const char *path)
{
    struct world *w = &world;
    (void)path;
    if (!w->acts_in_checkpoint || strcmp(step, "write") == 0)
        return 0;
    w->acts_in_checkpoint = false; /* their own steps are not such ones */
    for (uint64_t i = prng_below(&w->p, 3); i > 0; i--)
        (void)act_beside(w);
    w->acts_in_checkpoint = true;
    return 0;
}

/* As node/engine/store_thread does it: it is finished only once the log has all it covers. */
static bool act_checkpoint(struct world *w)
{
    struct store_checkpoint *c;
    if (w->node.host.is_quarantined)
        return true;
    uint64_t slot = store_applied(w->node.host.store);
    if (!went_well(store_checkpoint_begin(w->node.host.store, &c), "begin a checkpoint"))
        return false;
    uint32_t covered = w->m->count;
    w->has_sorted = false;
    for (uint64_t i = prng_below(&w->p, 4); i > 0; i--)
        (void)act_beside(w);
    if (w->m->synced < covered)
        (void)sync_log(w);
    w->acts_in_checkpoint = true;
    int rc = w->m->synced < covered ? -EIO : 0;
    int finished = store_checkpoint_finish(w->node.host.store, c);
    w->acts_in_checkpoint = false;
    if (!went_well(rc ? rc : finished, "finish a checkpoint"))
        return false;
    w->m->kept = slot;
    reached.checkpoints++;
    return true;
}

static bool act_sums(struct world *w)
{
    int rc = store_update_sums(w->node.host.store);
    return went_well(rc < 0 ? rc : 0, "update the range sums");
}

static bool act_prepare(struct world *w)
{
    return went_well(wal_prepare(w->wal, prng_below(&w->p, 3 * SEGMENT)), "prepare a segment");
}

/* ---- compaction, as node/transfer/compactor does it ---- */

/* While others go on, the copy gets what they applied. */
static bool follow(struct world *w, struct store_import *i)
{
    for (uint64_t acts = prng_below(&w->p, 4); acts > 0; acts--)
        if (!act_beside(w))
            return false;
    return apply_through(w, store_import_copy(i), store_applied(w->node.host.store));
}

/* The copy in the place of the store. @i: NULL once it is gone. */
static bool exchange(struct world *w, struct store_import **i)
{
    if (!follow(w, *i) || !went_well(store_import_hold(*i), "hold checkpoints") ||
        !went_well(store_import_settle(*i), "settle the copy"))
        return false;
    uint64_t settled = store_import_slot(*i);
    if (!follow(w, *i) || !sync_log(w))
        return false;
    bool is_final = false;
    int rc = store_import_exchange(*i, &is_final);
    if (is_final)
        *i = NULL;
    if (!went_well(rc, "exchange the store"))
        return false;
    w->m->kept = settled;
    store_import_end(*i);
    *i = NULL;
    reached.compactions++;
    return true;
}

static bool act_compact(struct world *w)
{
    struct store_import *i;
    if (w->node.host.is_quarantined)
        return true;
    struct store_copy copy = store_copy_of(w->node.host.store);
    int rc = store_import_begin(w->node.host.store, &i);
    if (rc == 0) {
        rc = store_import_write(i, copy.bytes, copy.size);
        if (rc)
            store_import_abort(i);
        else
            rc = store_import_finish_copy(i);
    }
    store_copy_free(&copy);
    if (!went_well(rc, "copy the store"))
        return false;
    bool goes_on = exchange(w, &i);
    if (i)
        store_import_abort(i);
    return goes_on;
}

/* ---- another host's state ---- */

struct transfer {
    struct world *w;
    const struct store_copy *copy;
    struct snapshot_receive *r;
    sem_t woken;
    uint64_t numbers[64], offsets[64]; /* asked for */
    uint32_t asked, given;
    bool is_installed, is_over;
    struct diff_donor *donor;
    struct peer_diff_get question; /* unanswered if its size is not 0 */
    bool is_diff;
};

static void on_send(void *context, uint64_t node, const struct peer_message *m)
{
    struct transfer *t = context;
    (void)node;
    t->is_diff = m->kind == PEER_DIFF_GET;
    if (t->is_diff) {
        t->question = m->diff_get;
        return;
    }
    ASSERT(m->kind == PEER_SNAPSHOT_GET && t->asked < ARRAY_COUNT(t->offsets));
    t->numbers[t->asked] = m->snapshot_get.transfer;
    t->offsets[t->asked++] = m->snapshot_get.offset;
}

static void on_wake(void *context)
{
    sem_post(&((struct transfer *)context)->woken);
}

static uint64_t no_other(void *context, uint64_t node)
{
    (void)context;
    (void)node;
    return 0;
}

static void on_whole(void *context, uint32_t level)
{
    (void)level;
    snapshot_receive_install(((struct transfer *)context)->r); /* the store is quiet: this waits */
}

static int before_install(void *context, uint64_t slot)
{
    struct world *w = ((struct transfer *)context)->w;
    return install_note_write(w->disk->dir, w->node.host.store, slot);
}

static void after_install(void *context, struct store *former)
{
    (void)context, (void)former;
}

static void on_installed(void *context, bool is_installed)
{
    struct transfer *t = context;
    t->is_installed = is_installed;
    t->is_over = true;
}

static void on_failure(void *context, const char *doing, int error)
{
    CHECK(recorder_has_stopped(), "%s: %s", doing, strerror(-error));
    ((struct transfer *)context)->is_over = true;
}

static void give(struct transfer *t)
{
    const struct store_copy *c = t->copy;
    for (; t->given < t->asked && !t->is_over; t->given++) {
        uint64_t offset = t->offsets[t->given], left = c->size - offset;
        if (offset >= c->size)
            continue;
        struct peer_snapshot_data data = {.transfer = t->numbers[t->given],
                                          .offset = offset,
                                          .is_last = left <= SNAPSHOT_PIECE_MAX,
                                          .bytes = c->bytes + offset};
        data.size = (uint32_t)(data.is_last ? left : SNAPSHOT_PIECE_MAX);
        data.hash = data.is_last ? XXH3_64bits(c->bytes, c->size) : 0;
        snapshot_receive_on_data(t->r, OTHER, &data, clock_now_ns());
    }
}

static void answer(struct transfer *t)
{
    static uint8_t bytes[DIFF_ANSWER_MAX];
    struct peer_diff_get q = t->question;
    size_t size = 0;
    t->question.size = 0;
    int rc = q.size ? diff_donor_answer(t->donor, q.bytes, q.size, bytes, &size) : 0;
    ASSERT(rc == 0);
    for (size_t at = 0; at < size; at += SNAPSHOT_PIECE_MAX) {
        struct peer_snapshot_data data = {.transfer = q.transfer,
                                          .offset = q.offset + at,
                                          .is_last = size - at <= SNAPSHOT_PIECE_MAX,
                                          .hash = XXH3_64bits(bytes, size),
                                          .bytes = bytes + at};
        data.size = (uint32_t)(data.is_last ? size - at : SNAPSHOT_PIECE_MAX);
        snapshot_receive_on_data(t->r, OTHER, &data, clock_now_ns());
    }
}

static bool receive(struct world *w, const struct store_copy *copy, struct store *donor)
{
    struct transfer t = {.w = w, .copy = copy};
    int rc = diff_donor_open(donor, &(struct diff_edges){0}, &t.donor);
    ASSERT(rc == 0);
    sem_init(&t.woken, 0, 0);
    struct snapshot_receive_edges edges = {.context = &t,
                                           .store = w->node.host.store,
                                           .node = SELF,
                                           .may_diff = true,
                                           .send = on_send,
                                           .wake = on_wake,
                                           .other = no_other,
                                           .on_whole = on_whole,
                                           .before_install = before_install,
                                           .after_install = after_install,
                                           .on_installed = on_installed,
                                           .on_failure = on_failure};
    t.r = snapshot_receive_new(&edges, 1);
    ASSERT(t.r);
    snapshot_receive_want(t.r, OTHER, clock_now_ns());
    struct snapshot_receive_view view = {.phase = SNAPSHOT_RECEIVING};
    /* An incremental transfer can end in favour of a full one. */
    while (!t.is_over && (view.phase != SNAPSHOT_ENDING || t.is_diff) &&
           view.phase != SNAPSHOT_NONE) {
        answer(&t);
        give(&t);
        sem_wait(&t.woken);
        snapshot_receive_drain(t.r, clock_now_ns());
        snapshot_receive_view(t.r, &view);
    }
    snapshot_receive_free(t.r);
    diff_donor_close(t.donor);
    sem_destroy(&t.woken);
    reached.incremental_installs += t.is_installed && t.is_diff;
    CHECK(t.is_installed || recorder_has_stopped(), "not installed: %s", view.last_error);
    return t.is_installed;
}

/* It is far behind, or in quarantine: it gets another host's state, and the log lets go. */
static bool act_install(struct world *w)
{
    struct model *m = w->m;
    uint64_t i = 0;
    while (i < cluster.snapshot_count && cluster.snapshots[i].slot <= m->decided)
        i++;
    if (i == cluster.snapshot_count)
        return true;
    uint64_t before = store_applied(w->node.host.store);
    uint64_t slot = m->installing = cluster.snapshots[i].slot;
    if (!receive(w, &cluster.snapshots[i].copy, cluster.snapshots[i].donor.store))
        return false;
    m->decided = m->kept = slot;
    reached.installs++;
    reached.installs_across_rise += has_rise(before, slot);
    if (!went_well(wal_collect(w->wal, slot), "collect"))
        return false;
    if (!w->node.host.is_quarantined)
        return true;
    m->quarantine = MAYBE;
    quarantine_end(&w->node.quarantine);
    m->quarantine = recorder_has_stopped() ? MAYBE : NO;
    return true;
}

/* Its state is found to be wrong. It puts another one in its place, remembers that once another host
 * has the files, ends, and starts without. False: it ended. */
static bool act_quarantine(struct world *w)
{
    struct host *h = &w->node.host;
    struct quarantine *q = &w->node.quarantine;
    if (h->is_quarantined || w->m->decided == 0)
        return true;
    if (!quarantine_begin_at_start(q, "as the test wants it"))
        return false;
    store_close(h->store);
    h->store = NULL;
    if (!went_well(quarantine_open_store(q, &w->node.recovered), "placeholder"))
        return false;
    w->m->quarantine = MAYBE;
    quarantine_give_up_damaged(q);
    w->m->quarantine = recorder_has_stopped() ? MAYBE : YES;
    return false;
}

static bool act(struct world *w)
{
    static const struct {
        bool (*does)(struct world *);
        unsigned weight;
    } acts[] = {{act_vote, 20},   {sync_log, 14},      {act_learn, 12},  {act_apply, 12},
                {act_promise, 3}, {act_checkpoint, 8}, {act_collect, 6}, {act_prepare, 4},
                {act_install, 2}, {act_quarantine, 1}, {act_compact, 2}};
    if (cluster.levels.last >= LEVEL_FIFTH && prng_below(&w->p, 10) == 0)
        return prng_below(&w->p, 2) ? act_sums(w) : act_install(w);
    unsigned total = 0, i = 0;
    for (size_t k = 0; k < ARRAY_COUNT(acts); k++)
        total += acts[k].weight;
    unsigned at = (unsigned)prng_below(&w->p, total);
    while (at >= acts[i].weight)
        at -= acts[i++].weight;
    return acts[i].does(w);
}

/* ---- lives ---- */

/* Start, until it is not killed before it has: what was asked of the disk stays in memory. */
static void start(struct world *w)
{
    char error[512] = "";
    int rc;
    w->is_starting = true;
    w->has_sorted = false;
    w->is_to_die = prng_below(&w->p, 3) == 0;
    while ((rc = start_host(w, error, sizeof error)) < 0) {
        CHECK(recorder_has_stopped(), "it does not start: %d %s", rc, error);
        stop_host(w);
        recorder_stop_at(0);
        reached.kills++;
    }
    w->is_starting = w->is_to_die = false;
    reached.starts++;
    check_host(w);
}

static void use_disk(struct world *w, struct disk *d)
{
    w->follows_cut = w->numbers > 1; /* only the first disk is new */
    w->disk = d;
    w->m = &d->model;
    w->cuts_left = CUTS_PER_LIFE;
    w->learns_through = cluster.log.last;
    recorder_begin(d->dir);
    recorder_watch(on_operation, w);
}

static void live(struct world *w, struct disk *d)
{
    use_disk(w, d);
    for (uint64_t lives = 1 + prng_below(&w->p, 2); lives > 0; lives--) {
        start(w);
        w->is_to_die = prng_below(&w->p, 2) == 0;
        bool goes_on = true;
        for (int i = 0; goes_on && i < ACTS_PER_LIFE; i++)
            goes_on = act(w);
        reached.kills += recorder_has_stopped();
        w->is_to_die = false;
        stop_host(w);
        recorder_stop_at(0);
    }
    recorder_end();
}

/* Random lives skip most slots by installing snapshots, and do not reach the end of a long history.
 * So one line of lives learns all slots in order. Each life puts only the slots of the previous one
 * into a checkpoint, and ends in a power cut. Every slot is therefore replayed after a power cut,
 * and random lives branch off everywhere. One life ends in the slot before the rise.
 *
 * Returns the disk for the next life, or NULL after the last one. */
static struct disk *live_on_main_line(struct world *w, struct disk *d)
{
    struct disk *next = NULL;
    use_disk(w, d);
    start(w);
    uint64_t from = w->m->decided, goal = from + 1 + prng_below(&w->p, SLOTS_PER_MAIN_LIFE);
    if (has_rise(from + 1, goal))
        goal = cluster.rise - 1;
    if (goal < w->learns_through)
        w->learns_through = goal;
    if (from < w->learns_through) {
        (void)act_checkpoint(w);
        while (w->m->decided < w->learns_through) {
            ASSERT(w->m->count + 2 * AHEAD <= VOTES_MAX); /* or act_learn() does nothing */
            (void)act_learn(w);
            (void)act_beside(w);
        }
        (void)sync_log(w);
        next = cut_power(w);
    }
    stop_host(w);
    recorder_end();
    remove_disk(d);
    return next;
}

static void live_on_random_disk(struct world *w)
{
    uint64_t i = prng_below(&w->p, w->waiting_count);
    struct disk *d = w->waiting[i];
    w->waiting[i] = w->waiting[--w->waiting_count];
    live(w, d);
    remove_disk(d);
}

static void run_history(uint64_t seed, struct history_levels levels)
{
    struct world *w = &world;
    memset(w, 0, sizeof *w);
    w->seed = seed;
    w->p.state = seed;
    w->cuts.state = ~seed;
    w->lock = -1;
    const char *parent = getenv("TMPDIR");
    if (!parent)
        parent = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
    snprintf(w->top, sizeof w->top, "%s/paxfs-crash.XXXXXX", parent);
    ASSERT(mkdtemp(w->top) != NULL);
    cluster_init(prng_next(&w->p), levels);
    static const struct model nothing;
    struct disk *first = disk_new(w, &nothing);
    int rc = mkdir(first->dir, 0700);
    ASSERT(rc == 0);
    struct disk *main_line = cluster_history_has_episodes(levels) ? first : NULL;
    int lives = main_line ? LIVES_WITH_EPISODES : LIVES;
    if (!main_line)
        w->waiting[w->waiting_count++] = first;
    for (int life = 0; main_line || (life < lives && w->waiting_count > 0); life++) {
        if (main_line && (life % 3 == 0 || life >= lives || w->waiting_count == 0))
            main_line = live_on_main_line(w, main_line);
        else
            live_on_random_disk(w);
    }
    while (w->waiting_count > 0)
        remove_disk(w->waiting[--w->waiting_count]);
    rmdir(w->top);
    cluster_deinit();
}

static bool has_reached_minimums(uint64_t histories)
{
    operation_coverage_expect(&reached.operations);
    if (histories < HISTORIES_FULL)
        return reached_all();
    bool is_mostly_current = !tests_oldest_levels();
    EXPECT_REACHED(starts, 600);
    EXPECT_REACHED(kills, 400);
    EXPECT_REACHED(cuts_in_starts, 400);
    EXPECT_REACHED(cuts_while_running, 600);
    EXPECT_REACHED(starts_in_quarantine, 20);
    EXPECT_REACHED(checkpoints, 600);
    EXPECT_REACHED(compactions, 120);
    EXPECT_REACHED(sorts, 10);
    EXPECT_REACHED(cuts_after_sorts, 5);
    EXPECT_REACHED(installs, 250);
    EXPECT_REACHED(incremental_installs, 100);
    EXPECT_REACHED(installs_across_rise, 3);
    EXPECT_REACHED(torn_writes, 3);
    EXPECT_REACHED(slots_at_current_level, is_mostly_current ? 3000 : 500);
    EXPECT_REACHED(slots_at_old_levels, 900);
    EXPECT_REACHED(cuts_before_rise, 2);
    EXPECT_REACHED(cuts_after_rise, 2);
    store_contents_expect(reached.cuts_with, is_mostly_current ? 30 : 4);
    return reached_all();
}

/* FIRST, or FIRST-LAST. */
static struct history_levels parse_levels(const char *text)
{
    char *end;
    uint32_t first = (uint32_t)strtoul(text, &end, 10);
    uint32_t last = *end == '-' ? (uint32_t)strtoul(end + 1, NULL, 10) : first;
    ASSERT(LEVEL_FIRST <= first && first <= last && last <= LEVEL_BEGUN);
    return (struct history_levels){first, last};
}

int main(int argc, char **argv)
{
    static const char levels_option[] = "--levels=";
    uint64_t seed = test_seed(), histories = HISTORIES;
    struct history_levels given = {0, 0};
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--log") == 0)
            shows_log = true;
        else if (strncmp(argv[i], levels_option, strlen(levels_option)) == 0)
            given = parse_levels(argv[i] + strlen(levels_option));
        else if (i + 1 < argc && strcmp(argv[i], "--seed") == 0)
            seed = strtoull(argv[++i], NULL, 0);
        else if (i + 1 < argc && strcmp(argv[i], "--histories") == 0)
            histories = strtoull(argv[++i], NULL, 0);
    }
    printf("seed 0x%" PRIx64 " histories %" PRIu64 "\n", seed, histories);
    fflush(stdout);
    mallopt(M_ARENA_MAX, 1); /* the tables of a store are some MB: the same pages again */
    mallopt(M_MMAP_THRESHOLD, 32 * 1024 * 1024);
    mallopt(M_TRIM_THRESHOLD, 1024 * 1024 * 1024);
    signal(SIGABRT, on_signal);
    signal(SIGSEGV, on_signal);
    signal(SIGBUS, on_signal);
    recorder_hide_log(!shows_log);
    disk_hook = on_disk_step;
    for (uint64_t i = 0; i < histories; i++)
        run_history(seed + i, given.last ? given : cluster_history_levels(i));
    if (given.last || histories < HISTORIES)
        return 0;
    run_history(seed + histories, (struct history_levels){LEVEL_BEGUN, LEVEL_BEGUN});
    return has_reached_minimums(histories) ? 0 : 1;
}
