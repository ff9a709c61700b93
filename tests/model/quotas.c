/* Random histories of three hosts that use write-behind in nested quotas. After every command:
 *
 * - each quota's usage equals a recount, and each inode is in the quotas above its names;
 * - no usage has grown beyond a limit, except by the files of a host that returns;
 * - a command that got EDQUOT exceeds a limit when it is applied without limits.
 *
 * A buffered change may be applied arbitrarily late, and must then succeed. A second replica
 * applies the log in other batches and returns to its last checkpoint at random; its digest must be
 * equal. PAXFS_SEED selects the first history, and PAXFS_HISTORIES sets their number. */
#include <criterion/criterion.h>

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/prng.h"
#include "fs/store/claims.h"
#include "fs/store/dirent.h"
#include "fs/store/inode.h"
#include "fs/store/maintenance/quota_recount.h"
#include "fs/store/orphans/holds.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/read/quota_query.h"
#include "fs/writebehind/write_buffer.h"
#include "migrate/old_levels.h"
#include "tests/support/model/light_twin.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"

enum { HISTORIES = 10, STEPS = 1000, NAMES = 5, NODES_MAX = 2 * STEPS, SIZE_LIMIT = 150000 };

/* Criterion's assertions are too slow for the inner loops. */
#define CHECK(condition, format, ...)                                                              \
    do {                                                                                           \
        if (!(condition))                                                                          \
            cr_assert_fail("slot %" PRIu64 ": " #condition ": " format                             \
                           "\nreplay: PAXFS_SEED=0x%" PRIx64 " PAXFS_HISTORIES=%" PRIu64           \
                           " model_quotas",                                                        \
                           f.slot, ##__VA_ARGS__, test_seed(), history_index + 1);                 \
    } while (0)

/* An inode with a name, as the last walk of the tree found it. */
struct node {
    uint64_t ino;
    uint64_t home; /* the nearest directory at or above it that has a quota; 0: none */
    uint32_t mode;
};

struct host {
    struct write_buffer *buffer;
    int memory;
    uint64_t dir, file; /* where it is working */
};

static struct store_fixture f;
static struct prng prng;
static uint64_t seed, history_index;
static struct host hosts[FIXTURE_HOSTS + 1];
static struct node nodes[NODES_MAX];
static size_t node_count;
static uint64_t loose[NODES_MAX]; /* files that have had names in two quotas */
static size_t loose_count;
static struct quota quotas[STEPS];
static size_t quota_count;
static uint64_t scanning;
static uint64_t absent;  /* the host whose session has expired, or 0 */
static bool is_restless; /* quotas and directories change often; otherwise claims last longer */
static struct command *history[20 * STEPS];
static struct {
    uint64_t slots_at_current_level, rises;
    uint64_t buffered_under_limit, refused, recalled, crossed, scanned;
    uint64_t beside_waiting; /* commands after which a limit did not count some file */
} reached;

static uint64_t below(uint64_t bound)
{
    return prng_below(&prng, bound);
}

/* ---- the checks after each command ---- */

static const struct quota *quota_at(uint64_t dir)
{
    for (size_t i = 0; i < quota_count; i++)
        if (quotas[i].root == dir)
            return &quotas[i];
    return NULL;
}

static const struct node *find_node(uint64_t ino)
{
    for (size_t i = 0; i < node_count; i++)
        if (nodes[i].ino == ino)
            return &nodes[i];
    return NULL;
}

static bool is_loose(uint64_t ino)
{
    for (size_t i = 0; i < loose_count; i++)
        if (loose[i] == ino)
            return true;
    return false;
}

static int add_node(void *context, const struct dirent *d, const char *name, size_t size)
{
    const struct node *dir = context, *known = find_node(d->ino);
    (void)name, (void)size;
    if (!known)
        nodes[node_count++] = (struct node){d->ino, quota_at(d->ino) ? d->ino : dir->home, d->mode};
    else if (known->home != dir->home && !is_loose(d->ino))
        loose[loose_count++] = d->ino;
    return 0;
}

static void walk_tree(MDB_txn *txn)
{
    nodes[0] = (struct node){FS_ROOT_INO, quota_at(FS_ROOT_INO) ? FS_ROOT_INO : 0, S_IFDIR};
    node_count = 1;
    for (size_t i = 0; i < node_count; i++)
        if (S_ISDIR(nodes[i].mode))
            CHECK(dirent_walk(f.store, txn, nodes[i].ino, 0, add_node, &nodes[i]) == 0, "");
    for (size_t i = 0; !scanning && i < node_count; i++) {
        struct inode inode;
        struct quota q;
        CHECK(inode_read(f.store, txn, nodes[i].ino, &inode) == 0, "");
        CHECK(quota_resolve(f.store, txn, inode.quota, &q) == 0, "");
        CHECK(q.root == nodes[i].home || is_loose(nodes[i].ino), "inode %" PRIu64, nodes[i].ino);
    }
}

/* Returns true if @now is above a limit of @before, and has grown since. */
static bool has_exceeded(const struct quota *before, const struct quota *now)
{
    for (int i = 0; i < QUOTA_LIMITS; i++)
        if (before->limit[i] && quota_usage(now, i) > before->limit[i] &&
            quota_usage(now, i) > quota_usage(before, i))
            return true;
    return false;
}

static void on_problem(void *context, const char *sentence)
{
    CHECK(context, "%s", sentence);
}

static void check_state(void)
{
    struct quota q = {.id = 0};
    CHECK(store_read_begin(f.reader) == 0, "");
    MDB_txn *txn = f.reader->txn;
    CHECK(quota_recount(f.store, txn, on_problem, NULL) == 0, "");
    for (size_t i = 0; i < quota_count; i++)
        if (quotas[i].id != scanning && quota_read(f.store, txn, quotas[i].id, &q) == 0)
            CHECK(!has_exceeded(&quotas[i], &q), "quota %" PRIu64, q.id);
    for (quota_count = 0, q.id = 0; store_quota_next(f.reader, q.id, &q) == 0;)
        quotas[quota_count++] = q;
    for (size_t i = 0; i < quota_count; i++)
        reached.beside_waiting +=
            quota_has_limit(&quotas[i]) && quotas[i].used[QUOTA_WAITING_INODES];
    CHECK(store_quota_scanning(f.reader, &scanning) == 0, "");
    walk_tree(txn);
    store_read_end(f.reader);
}

/* Applies @c without limits, in a batch that is then aborted. */
static void check_refusal(const struct fs_command *c)
{
    const struct store_fixture saved = f;
    bool is_justified = (c->op == FS_FALLOCATE && store_level(f.store) < LEVEL_PREALLOCATION) ||
                        (c->op == FS_COPY && c->ino == c->from_ino);
    is_justified |= absent && c->ino && !find_node(c->ino); /* no program could write it */
    store_fixture_begin(&f);
    is_justified |= record_count(f.store, f.store->txn, DB_STALE) > 0; /* the caller retries */
    for (size_t i = 0; i < quota_count; i++) {
        struct quota q = quotas[i];
        memset(q.limit, 0, sizeof q.limit);
        CHECK(quota_put(f.store, &q) == 0, "");
    }
    is_justified |= store_fixture_apply(&f, c).error != 0;
    for (size_t i = 0; i < quota_count; i++) {
        struct quota q;
        CHECK(quota_read(f.store, f.store->txn, quotas[i].id, &q) == 0, "");
        is_justified |= q.id != scanning && has_exceeded(&quotas[i], &q);
    }
    store_abort(f.store);
    f = saved;
    CHECK(is_justified, "%s got EDQUOT, but fits", fs_op_name(c->op));
    reached.refused++;
}

static void check_crossing(const struct fs_command *c)
{
    const struct node *x = find_node(c->parent);
    const struct node *y = find_node(c->op == FS_LINK ? c->ino : c->new_parent);
    CHECK(x && y && (x->home != y->home || is_loose(y->ino)), "EXDEV within one quota");
    reached.crossed++;
}

static struct fs_outcome apply(const struct fs_command *c)
{
    struct fs_outcome outcome = store_fixture_apply(&f, c);
    check_state();
    if (outcome.error == EDQUOT)
        check_refusal(c);
    if (outcome.error == EXDEV)
        check_crossing(c);
    return outcome;
}

/* ---- write-behind ---- */

static uint64_t unsent(uint64_t node)
{
    const struct host_term *t = claims_find_host(f.store->claims, node);
    struct write_buffer_extent extent = write_buffer_extent(hosts[node].buffer);
    return t && extent.generation == t->number ? extent.last - t->ahead : 0;
}

static void send(uint64_t node, uint64_t count)
{
    store_fixture_as(&f, node);
    for (; count > 0; count--) {
        const struct host_term *t = claims_find_host(f.store->claims, node);
        struct fs_command c = {.op = FS_AHEAD, .term = t->number, .number = t->ahead + 1};
        size_t size;
        CHECK(write_buffer_command(hosts[node].buffer, c.number, &c.data, &size) == 0, "");
        c.data_size = (uint32_t)size;
        int error = store_fixture_apply(&f, &c).error;
        CHECK(error == 0, "an answered change failed with error %d", error);
        check_state();
    }
}

static void yield(uint64_t node)
{
    const struct host_term *t = claims_find_host(f.store->claims, node);
    if (!t)
        return;
    send(node, unsent(node));
    if (write_buffer_extent(hosts[node].buffer).generation == t->number)
        CHECK(write_buffer_drop(hosts[node].buffer, t->ahead) == 0, "");
    CHECK(op_yield(&f, t->number, t->ahead + 1).error == 0, "");
}

/* Returns false if the change must be synchronous. */
static bool try_write_behind(uint64_t node, const struct fs_command *c, struct fs_outcome *outcome)
{
    static uint8_t change[COMMAND_SIZE_MAX], bytes[COMMAND_SIZE_MAX];
    struct write_buffer *buffer = hosts[node].buffer;
    uint64_t now_ns = store_time_ns(f.store);
    struct store *on;
    if (write_buffer_begin(buffer, &on))
        return false;
    size_t size = fs_command_encode(c, change, sizeof change);
    CHECK(write_buffer_apply(on, now_ns, change, size, outcome) == 0, "");
    CHECK(outcome->error != EDQUOT, "the buffer does not know the usage");
    if (outcome->error) {
        write_buffer_abort(buffer);
        return outcome->error != ERESTART;
    }
    size = fs_ahead_put(bytes, 0, sizeof bytes, now_ns, change, size);
    CHECK(write_buffer_commit(buffer, bytes, size) == 0, "");
    const struct node *dir = find_node(hosts[node].dir);
    reached.buffered_under_limit += dir && dir->home && quota_has_limit(quota_at(dir->home)) &&
                                    (c->op == FS_WRITE || c->op == FS_SYMLINK || c->op == FS_MKDIR);
    return true;
}

/* Repeats @c as the daemon does, after the end of each generation that is in its way. */
static struct fs_outcome apply_synchronously(uint64_t node, const struct fs_command *c)
{
    for (int attempt = 0;; attempt++) {
        send(node, unsent(node));
        struct fs_outcome outcome = apply(c);
        if (outcome.error != ERESTART)
            return outcome;
        const struct host_term *t = claims_find(f.store->claims, outcome.from);
        CHECK(t && t->wanted && attempt < FIXTURE_HOSTS, "%s cannot finish", fs_op_name(c->op));
        for (size_t i = 0; i < quota_count; i++)
            reached.recalled += quotas[i].recalled_ns == store_time_ns(f.store);
        yield(t->node);
    }
}

/* ---- random commands ---- */

static uint64_t some(uint32_t type)
{
    size_t start = below(node_count);
    for (size_t i = 0; i < node_count; i++)
        if (nodes[(start + i) % node_count].mode == type)
            return nodes[(start + i) % node_count].ino;
    return FS_ROOT_INO;
}

static uint64_t some_size(void)
{
    const uint64_t sizes[] = {below(3) * CHUNK_SIZE, 1 + below(5000), below(SIZE_LIMIT)};
    return sizes[below(ARRAY_COUNT(sizes))];
}

static struct fs_command some_change(const struct host *h, bool is_local)
{
    static const enum fs_op ops[] = {
        FS_CREATE, FS_CREATE, FS_CREATE, FS_CREATE,  FS_MKDIR,   FS_MKDIR,     FS_WRITE,  FS_WRITE,
        FS_WRITE,  FS_WRITE,  FS_WRITE,  FS_WRITE,   FS_RENAME,  FS_RENAME,    FS_RENAME, FS_LINK,
        FS_UNLINK, FS_RMDIR,  FS_COPY,   FS_SYMLINK, FS_SETATTR, FS_FALLOCATE, FS_TMPFILE};
    static const uint32_t rename_flags[] = {0, 0, 0, RENAME_EXCHANGE, RENAME_WHITEOUT};
    static const uint32_t fallocate_modes[] = {0, FALLOC_FL_KEEP_SIZE,
                                               FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE};
    static const char names[] = "abcde";
    static uint8_t data[SIZE_LIMIT] = "target";
    struct fs_command c = {.op = ops[below(ARRAY_COUNT(ops))], .mode = 0777, .data = data};
    if (scanning && below(2))
        c.op = FS_RENAME;
    c.parent = is_local ? h->dir : some(S_IFDIR);
    c.ino = is_local ? h->file : some(S_IFREG);
    c.new_parent = is_local && below(is_restless ? 2 : 20) ? c.parent : some(S_IFDIR);
    c.name = &names[below(NAMES)];
    c.new_name = &names[below(NAMES)];
    c.name_size = c.new_name_size = 1;
    c.offset = below(below(2) ? 4 : 40) * some_size();
    c.size = some_size();
    c.from_ino = is_local && !is_restless ? h->file : some(S_IFREG);
    c.from_offset = some_size();
    c.data_size = c.op == FS_SYMLINK ? 6 : (uint32_t)some_size();
    c.set = FS_SET_SIZE;
    if (c.op == FS_CREATE)
        c.flags = below(4) ? O_RDWR : O_RDWR | O_TRUNC;
    if (c.op == FS_WRITE)
        c.flags = below(2) ? FS_WRITE_APPEND : 0;
    if (c.op == FS_RENAME)
        c.flags = rename_flags[below(ARRAY_COUNT(rename_flags))];
    if (c.op == FS_FALLOCATE)
        c.mode = fallocate_modes[below(ARRAY_COUNT(fallocate_modes))];
    return c;
}

static void change_files(uint64_t node, bool is_local)
{
    struct host *h = &hosts[node];
    struct fs_command c = some_change(h, is_local);
    if (is_local && !is_restless && (c.op == FS_COPY || c.op == FS_TMPFILE) && below(8))
        c.op = FS_WRITE; /* these two are synchronous, and empty the buffer */
    struct fs_outcome outcome;
    if (!claims_find_host(f.store->claims, node) && below(2))
        (void)op_claim(&f, h->dir);
    if (below(40) == 0 || !try_write_behind(node, &c, &outcome))
        outcome = apply_synchronously(node, &c);
    if (is_local && outcome.error == 0 && c.op == FS_CREATE)
        h->file = outcome.attr.ino;
}

/* Most new limits are a little above the usage. */
static void change_quota(uint64_t node)
{
    struct fs_command c = {.op = FS_QUOTA_SET, .ino = some(S_IFDIR)};
    if (below(2)) /* near the root, so that the scan is long */
        c.ino = nodes[below(node_count < 4 ? node_count : 4)].ino;
    if (quota_count > 0 && below(2))
        c.ino = quotas[below(quota_count)].root;
    const struct quota *q = quota_at(c.ino);
    if (q && below(quota_count > 3 ? 2 : 6) == 0)
        c.op = FS_QUOTA_REMOVE;
    c.flags = (uint32_t)(1 + below(3));
    c.size = below(6) ? (q ? q->used[QUOTA_BYTES] : 0) + below(3 * MIB) : 0;
    c.offset = below(3) ? (q ? q->used[QUOTA_INODES] : 0) + below(50) : 0;
    (void)apply_synchronously(node, &c);
}

static void release_orphans(void)
{
    for (uint64_t node = 1; node <= FIXTURE_HOSTS; node++) {
        uint64_t inos[4];
        if (node == absent)
            continue;
        CHECK(store_read_begin(f.reader) == 0, "");
        int64_t count = store_orphans(f.reader, node, 0, inos, ARRAY_COUNT(inos));
        store_read_end(f.reader);
        for (int64_t i = 0; i < count; i++)
            inos[i] = htole64(inos[i]);
        store_fixture_as(&f, node);
        (void)apply(&(struct fs_command){
            .op = FS_FORGET, .inos = (const uint8_t *)inos, .ino_count = (uint32_t)count});
    }
}

static void begin_outage(uint64_t node)
{
    yield(node);
    store_fixture_as(&f, 1 + node % FIXTURE_HOSTS);
    CHECK(op_expire(&f, node, f.hosts[node].epoch, UINT64_MAX).error == 0, "");
    absent = node;
    check_state();
}

/* The host still uses some of the waiting files. Earlier grants could add to the excess. */
static void end_outage(void)
{
    struct hold h = {};
    for (uint64_t node = 1; node <= FIXTURE_HOSTS; node++)
        yield(node);
    store_fixture_session_after(&f, absent, 1, f.hosts[absent].epoch);
    absent = 0;
    for (;;) {
        CHECK(store_read_begin(f.reader) == 0, "");
        int rc = hold_seek(f.store, f.reader->txn, WAITING, h.ino + 1, &h);
        store_read_end(f.reader);
        if (rc)
            return;
        const uint64_t ino = htole64(h.ino);
        const struct fs_command c = {
            .op = below(2) ? FS_HOLD : FS_FORGET, .inos = (const uint8_t *)&ino, .ino_count = 1};
        quota_count = 0; /* the file counts again, even beyond a limit, until it is freed */
        CHECK(apply(&c).error == 0, "");
    }
}

static void claim(uint64_t node)
{
    const struct host_term *t = claims_find_host(f.store->claims, node);
    if (t && t->wanted)
        yield(node);
    store_fixture_as(&f, node);
    (void)op_claim(&f, hosts[node].dir);
}

/* Rewrites a file until the buffer refuses a write or, with @fills, until the quota does. */
static void write_burst(uint64_t node, bool fills)
{
    static const uint8_t data[2 * CHUNK_SIZE];
    struct fs_command c = {.op = FS_CREATE, .parent = hosts[node].dir, .name = "z", .name_size = 1};
    c.flags = O_RDWR | O_TRUNC;
    claim(node);
    struct fs_outcome outcome = apply_synchronously(node, &c);
    c = (struct fs_command){
        .op = FS_WRITE, .ino = outcome.attr.ino, .flags = FS_WRITE_APPEND, .data = data};
    for (int i = 0; i < 50 && outcome.error == 0; i++) {
        c.data_size = (uint32_t)(1 + below(2)) * CHUNK_SIZE;
        if (try_write_behind(node, &c, &outcome))
            continue;
        if (i > 0 && !fills)
            return;
        outcome = apply_synchronously(node, &c);
    }
}

static void step(void)
{
    /* A host that is almost idle keeps its grants until another host needs the room. */
    uint64_t active = is_restless || below(16) == 0 ? FIXTURE_HOSTS : FIXTURE_HOSTS - 1;
    uint64_t node = 1 + below(active), chance = below(100);
    if (store_level(f.store) >= LEVEL_ABSENT_FILES && below(absent ? 150 : 100) == 0)
        absent ? end_outage() : begin_outage(is_restless ? node : FIXTURE_HOSTS);
    if (node == absent)
        node = 1 + node % FIXTURE_HOSTS;
    store_fixture_as(&f, node);
    if (scanning && below(5) == 0) {
        reached.scanned += apply(&(struct fs_command){.op = FS_QUOTA_SCAN}).error == 0;
    } else if (chance < 3 && (is_restless || below(16) == 0)) {
        change_quota(node);
    } else if (chance < 5) {
        if (is_restless || below(8) == 0)
            hosts[node].dir = some(S_IFDIR);
    } else if (chance < 7) {
        release_orphans();
    } else if (chance < 10) {
        (void)apply(&(struct fs_command){.op = FS_REAP, .deletions_max = 20});
    } else if (chance < 13 && !is_restless) {
        write_burst(node, below(3) == 0);
    } else if (chance < 20) {
        claim(node);
    } else if (chance < 24) {
        send(node, below(is_restless ? unsent(node) + 1 : 1 + (unsent(node) > 0)));
    } else {
        change_files(node, chance >= (scanning ? 80 : is_restless ? 32 : 24));
    }
}

/* ---- the second replica ---- */

static void record(void *context, uint64_t slot, const struct command *command)
{
    (void)context;
    reached.slots_at_current_level += store_level(f.store) == level_known();
    CHECK(slot < ARRAY_COUNT(history), "");
    history[slot] = malloc(sizeof *command + command->size);
    *history[slot] = *command;
    history[slot]->bytes = memcpy(history[slot] + 1, command->bytes, command->size);
}

/* Such a history begins at LEVEL_SIXTH, and rises to LEVEL_EIGHTH and then to the current level. */
static bool is_rising(void)
{
    return history_index % 5 == 4;
}

static void set_up(struct store_fixture *fixture, uint64_t deletions_max)
{
    store_fixture_init_at(fixture, FIXTURE_HOSTS, LEVEL_FIRST);
    if (fixture == &f)
        light_twin_attach(&f, seed);
    for (uint64_t node = FIXTURE_HOSTS; node > 0; node--)
        store_fixture_as(fixture, node);
    uint32_t oldest = history_index / 2 % 2 ? LEVEL_EIGHTH : LEVEL_SIXTH;
    store_fixture_raise(fixture, is_rising() ? LEVEL_SIXTH : test_level(oldest));
    store_fixture_limit(fixture, deletions_max);
    fixture->pause_ns = 100 * NS_PER_MS; /* so that recalls expire */
}

static void replay(uint64_t deletions_max)
{
    struct store_fixture other;
    set_up(&other, deletions_max);
    store_fixture_checkpoint(&other);
    uint64_t first = other.slot + 1;
    for (int cuts = 0; other.slot < f.slot;) {
        store_fixture_begin(&other);
        for (uint64_t count = 1 + below(40); count > 0 && other.slot < f.slot; count--)
            (void)store_fixture_apply_bytes(&other, history[other.slot + 1]);
        store_fixture_commit(&other);
        if (below(16) == 0)
            store_fixture_checkpoint(&other);
        if (below(16) == 0 && cuts++ < 3) {
            store_fixture_reopen(&other);
            store_fixture_limit(&other, deletions_max);
        }
    }
    CHECK(same_digest(store_fixture_digest(&f), store_fixture_digest(&other)), "");
    CHECK(store_fixture_is_sound(&other), "");
    store_fixture_deinit(&other);
    for (uint64_t slot = first; slot <= f.slot; slot++)
        free(history[slot]);
}

static void raise_level(uint32_t level)
{
    for (uint64_t node = 1; node <= FIXTURE_HOSTS; node++)
        yield(node);
    store_fixture_raise(&f, level);
    check_state();
    reached.rises++;
}

static void run_history(void)
{
    prng.state = seed = test_seed() + history_index;
    uint64_t deletions_max = 1 + below(4); /* also the entries that one slot scans */
    set_up(&f, deletions_max);
    f.on_applied = record;
    loose_count = quota_count = 0;
    for (uint64_t node = 1; node <= FIXTURE_HOSTS; node++) {
        struct host *h = &hosts[node];
        store_fixture_as(&f, node);
        h->memory = memfd_create("buffer", MFD_CLOEXEC);
        CHECK(write_buffer_open(f.store, node, h->memory, 256 * MIB, &h->buffer) == 0, "");
        h->file = h->dir = made(op_mkdir(&f, FS_ROOT_INO, &"\0a\0b\0c"[2 * node - 1], 0777));
    }
    check_state();
    is_restless = history_index % 2 == 0;
    if (!is_restless) /* all hosts share its room */
        (void)apply(&(struct fs_command){.op = FS_QUOTA_SET,
                                         .ino = FS_ROOT_INO,
                                         .flags = FS_QUOTA_BYTES | FS_QUOTA_INODES,
                                         .size = MIB + below(3 * MIB),
                                         .offset = 25 + below(40)});
    for (int i = 0; i < STEPS; i++) {
        if (is_rising() && (i == STEPS / 3 || i == 2 * STEPS / 3))
            raise_level(i == STEPS / 3 ? LEVEL_EIGHTH : level_known());
        step();
    }
    if (absent)
        end_outage();
    for (uint64_t node = 1; node <= FIXTURE_HOSTS; node++) {
        yield(node);
        write_buffer_close(hosts[node].buffer);
        close(hosts[node].memory);
    }
    light_twin_detach();
    replay(deletions_max);
    store_fixture_deinit(&f);
}

Test(quotas, are_exact_in_random_histories)
{
    const char *wanted = getenv("PAXFS_HISTORIES");
    uint64_t count = wanted ? strtoull(wanted, NULL, 0) : HISTORIES;
    fprintf(stderr, "quotas seed=0x%" PRIx64 "\n", test_seed());
    for (history_index = 0; history_index < count; history_index++)
        run_history();
    if (count < HISTORIES)
        return;
    for (; reached.recalled == 0 && history_index < 3 * count; history_index++) /* it is rare */
        run_history();
    if (!tests_oldest_levels())
        EXPECT_REACHED(slots_at_current_level, 3000);
    EXPECT_REACHED(rises, 4);
    EXPECT_REACHED(buffered_under_limit, 50);
    EXPECT_REACHED(refused, 100);
    EXPECT_REACHED(recalled, 1);
    EXPECT_REACHED(crossed, 12);
    EXPECT_REACHED(scanned, 40);
    if (test_level(LEVEL_SIXTH) >= LEVEL_ABSENT_FILES)
        EXPECT_REACHED(beside_waiting, 100);
    expect_reached("EDQUOT in the light twin", light_twin_count(TWIN_EDQUOT), 100);
    cr_expect(reached_all());
}
