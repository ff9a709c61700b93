#include "tests/support/random/episodes.h"

#include <endian.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/falloc.h>
#include <linux/posix_acl.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "fs/job.h"
#include "fs/pin_set.h"
#include "fs/store/claims.h"
#include "fs/store/orphans/holds.h"
#include "fs/tree_snapshot.h"
#include "migrate/old_levels.h"

enum {
    ADDED_VOTER = DECIDED_FOUNDERS + 1,
    FILE_SIZE = 5000,    /* enough for a body, and for a shared chunk */
    LINKS_TO_SCAN = 130, /* more than FS_QUOTA_SET scans in its own slot */
};

#define HOUR_NS (3600 * NS_PER_S)

static const uint8_t file_data[FILE_SIZE] = {1, [FILE_SIZE - 1] = 2};

/* Designated initializers of struct fs_command. */
#define NAME(text)    .name = (text), .name_size = (uint32_t)strlen(text)
#define ADDRESS(text) .address = (text), .address_size = (uint32_t)strlen(text)
#define DATA(object)  .data = &(object), .data_size = sizeof(object)

/* Appends the command of @node with the given designated initializers. */
#define STEP(e, node, ...) step(e, node, &(struct fs_command){__VA_ARGS__}, __LINE__)

static struct fs_outcome step(struct episodes *e, uint64_t node, const struct fs_command *c,
                              int line)
{
    e->interleave(e->context);
    struct fs_outcome outcome = decided_log_append(e->log, node, c);
    bool is_effective = outcome.error == 0 && e->log->slots[e->log->last].has_stored;
    if (!is_effective)
        fprintf(stderr, "%s:%d: %s has failed or stored nothing: error %d, verdict %u\n", __FILE__,
                line, fs_op_name(c->op), outcome.error, outcome.verdict);
    ASSERT(is_effective);
    return outcome;
}

static struct store *store_of(const struct episodes *e)
{
    return e->log->reference.store;
}

/* A number that grows with each command: for names, node IDs, and the IDs of lock requests. */
static uint64_t unique(const struct episodes *e)
{
    return 100 + e->log->last;
}

struct text {
    char chars[32];
};

static struct text numbered(const char *prefix, uint64_t number)
{
    struct text t = {{0}};
    snprintf(t.chars, sizeof t.chars, "%s%" PRIu64, prefix, number);
    return t;
}

/* ---- files ---- */

static uint64_t create_file(struct episodes *e, const char *name)
{
    return STEP(e, 1, .op = FS_CREATE, .parent = e->dir, NAME(name), .mode = 0644, .flags = O_RDWR)
        .attr.ino;
}

static void change_names(struct episodes *e)
{
    uint64_t dir = e->dir, file = create_file(e, "file"), orphan = htole64(file);
    STEP(e, 2, .op = FS_MKNOD, .parent = dir, NAME("fifo"), .mode = S_IFIFO | 0644);
    STEP(e, 3, .op = FS_SYMLINK, .parent = dir, NAME("symlink"), .data = "file", .data_size = 4);
    STEP(e, 1, .op = FS_LINK, .ino = file, .parent = dir, NAME("link"));
    STEP(e, 2, .op = FS_RENAME, .parent = dir, NAME("fifo"), .new_parent = dir, .new_name = "link",
         .new_name_size = 4);
    STEP(e, 3, .op = FS_UNLINK, .parent = dir, NAME("file"));
    STEP(e, 2, .op = FS_FORGET, .inos = (const uint8_t *)&orphan, .ino_count = 1);
    STEP(e, 1, .op = FS_MKDIR, .parent = dir, NAME("dir"), .mode = 0755);
    STEP(e, 2, .op = FS_RMDIR, .parent = dir, NAME("dir"));
    STEP(e, 3, .op = FS_TMPFILE, .parent = dir, .mode = 0644);
}

/* The append and the truncation mark the file, and the copy shares its chunk. */
static void change_data(struct episodes *e)
{
    uint64_t file = create_file(e, "file");
    uint64_t copy = create_file(e, "copy");
    struct fs_attr written =
        STEP(e, 1, .op = FS_WRITE, .ino = file, .flags = FS_WRITE_APPEND, DATA(file_data)).attr;
    const uint64_t read[] = {htole64(file), htole64(written.mtime_ns)};
    STEP(e, 2, .op = FS_READ, .inos = (const uint8_t *)read, .ino_count = 2);
    STEP(e, 2, .op = FS_COPY, .ino = copy, .from_ino = file, .size = FILE_SIZE);
    STEP(e, 3, .op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE, .size = FILE_SIZE / 2);
    STEP(e, 1, .op = FS_FALLOCATE, .ino = file, .offset = 100, .size = 1000,
         .mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE);
}

static void change_attributes(struct episodes *e)
{
    static const uint16_t tags[] = {ACL_USER_OBJ, ACL_USER, ACL_GROUP_OBJ, ACL_MASK, ACL_OTHER};
    uint8_t acl[64];
    struct writer w = writer_of(acl, sizeof acl);
    write_u32(&w, 2); /* the version */
    for (size_t i = 0; i < ARRAY_COUNT(tags); i++) {
        write_u16(&w, tags[i]);
        write_u16(&w, ACL_READ);
        write_u32(&w, tags[i] == ACL_USER ? 1000 : UINT32_MAX);
    }
    STEP(e, 1, .op = FS_SETXATTR, .ino = e->dir, NAME("user.a"), DATA(tags));
    STEP(e, 2, .op = FS_SET_ACL, .ino = e->dir, .data = acl, .data_size = (uint32_t)w.size);
    STEP(e, 3, .op = FS_REMOVEXATTR, .ino = e->dir, NAME("user.a"));
}

/* Once a host wants close events, the store records the writers of all files. That may be so
 * already, in which case the first command stores nothing. */
static void close_written_file(struct episodes *e)
{
    decided_log_append(e->log, 2, &(struct fs_command){.op = FS_CLOSE, .flags = FS_CLOSE_WANTED});
    uint64_t closed = htole64(create_file(e, "closed"));
    create_file(e, "open");
    STEP(e, 1, .op = FS_CLOSE, .inos = (const uint8_t *)&closed, .ino_count = 1,
         .slot = e->log->last);
}

/* ---- sessions, locks and fences ---- */

static void expire_session(struct episodes *e, uint64_t node)
{
    const struct session *session = session_find(store_of(e)->sessions, node);
    STEP(e, 1, .op = FS_SESSION_EXPIRE, .node = node, .epoch = session->epoch,
         .sequence = session_highest(session));
}

/* Returns the new epoch. */
static uint64_t open_session(struct episodes *e, uint64_t node)
{
    return STEP(e, node, .op = FS_SESSION_OPEN, .nonce = 1).epoch;
}

/* Other episodes leave waiting files of hosts that have returned, which prevent an FS_RECLAIM. */
static void resume_waiting_files(struct episodes *e)
{
    struct store_reader *reader = e->log->reference.reader;
    for (struct hold h = {};;) {
        ASSERT(store_read_begin(reader) == 0);
        int rc = hold_seek(store_of(e), reader->txn, WAITING, h.ino + 1, &h);
        store_read_end(reader);
        if (rc)
            return;
        const uint64_t ino = htole64(h.ino);
        const struct fs_command c = {.op = FS_HOLD, .inos = (const uint8_t *)&ino, .ino_count = 1};
        if (h.holders.ids[0] <= DECIDED_FOUNDERS)
            decided_log_append(e->log, h.holders.ids[0], &c);
    }
}

/* Two files wait for node 3. One is reclaimed, and the node resumes the other. */
static void keep_files_for_absent_host(struct episodes *e)
{
    const uint64_t inos[] = {htole64(create_file(e, "resumed")), htole64(create_file(e, "taken"))};
    resume_waiting_files(e);
    expire_session(e, 3);
    STEP(e, 1, .op = FS_UNLINK, .parent = e->dir, NAME("resumed"));
    STEP(e, 1, .op = FS_UNLINK, .parent = e->dir, NAME("taken"));
    const struct fs_command forget = {
        .op = FS_FORGET, .inos = (const uint8_t *)inos, .ino_count = 2};
    for (size_t i = 0; i < SESSIONS_MAX; i++) {
        const struct session *session = &store_of(e)->sessions->sessions[i];
        if (session->node && !session->is_expired)
            decided_log_append(e->log, session->node, &forget);
    }
    while (store_has_garbage(store_of(e))) /* no random command may add more before FS_RECLAIM */
        decided_log_append(
            e->log, 1, &(struct fs_command){.op = FS_REAP, .deletions_max = SLOT_DELETIONS_MAX});
    const struct fs_command reclaim = {.op = FS_RECLAIM, .size = store_of(e)->meta.space - 1};
    ASSERT(decided_log_append(e->log, 1, &reclaim).offset == 1);
    open_session(e, 3);
    STEP(e, 3, .op = FS_HOLD, .inos = (const uint8_t *)inos, .ino_count = 1);
}

/* An exclusive lock of the whole file. Each host has one owner and one handle. */
static struct fs_lock new_request(const struct episodes *e, uint32_t flags)
{
    return (struct fs_lock){.owner = 1,
                            .handle = 1,
                            .id = unique(e),
                            .end = LOCK_END_MAX,
                            .flags = FS_LOCK_EXCLUSIVE | flags};
}

static void contend_for_flock(struct episodes *e)
{
    uint64_t file = create_file(e, "file");
    STEP(e, 2, .op = FS_LOCK, .ino = file, .lock = new_request(e, FS_LOCK_FLOCK));
    STEP(e, 3, .op = FS_LOCK, .ino = file, .lock = new_request(e, FS_LOCK_FLOCK | FS_LOCK_TRY));
    STEP(e, 2, .op = FS_LOCK_STANDS, .ino = file, .slot = e->log->last);
    struct fs_lock waiting = new_request(e, FS_LOCK_FLOCK | FS_LOCK_WAIT);
    STEP(e, 3, .op = FS_LOCK, .ino = file, .lock = waiting);
    STEP(e, 3, .op = FS_LOCK_CANCEL, .ino = file, .lock = waiting);
    STEP(e, 2, .op = FS_LOCK_DROP, .ino = file, .lock = new_request(e, FS_LOCK_FLOCK));
}

/* Each way to end the lock grants it to a waiting host. */
static void pass_lock_on(struct episodes *e)
{
    uint64_t file = create_file(e, "file");
    STEP(e, 2, .op = FS_LOCK, .ino = file, .lock = new_request(e, 0));
    STEP(e, 3, .op = FS_LOCK, .ino = file, .lock = new_request(e, FS_LOCK_WAIT));
    STEP(e, 2, .op = FS_UNLOCK, .ino = file, .lock = new_request(e, 0));
    STEP(e, 2, .op = FS_LOCK, .ino = file, .lock = new_request(e, FS_LOCK_WAIT));
    STEP(e, 3, .op = FS_LOCK_LEAVE, .ino = file, .lock = new_request(e, 0));
    STEP(e, 1, .op = FS_LOCK, .ino = file, .lock = new_request(e, FS_LOCK_WAIT));
    STEP(e, 1, .op = FS_LOCK_BREAK, .ino = file, .node = 2);
}

/* Node 1 takes a lock from the expired session of @node, which fences @service there. Returns the
 * next epoch of @node. */
static uint64_t revoke_lock(struct episodes *e, uint64_t file, uint64_t node, uint16_t service)
{
    STEP(e, node, .op = FS_LOCK, .ino = file, .has_service = true, .service = service,
         .lock = new_request(e, (uint32_t)service << FS_LOCK_SERVICE_SHIFT));
    expire_session(e, node);
    STEP(e, 1, .op = FS_LOCK, .ino = file, .lock = new_request(e, 0));
    return open_session(e, node);
}

static void fence_service_briefly(struct episodes *e)
{
    const uint16_t service = 7, encoded = htole16(service);
    uint64_t file = create_file(e, "file"), epoch = revoke_lock(e, file, 2, service);
    if (decided_log_level(e->log) >= LEVEL_ELEVENTH) /* an unlock releases a revoked lock */
        STEP(e, 2, .op = FS_UNLOCK, .ino = file, .lock = new_request(e, 0));
    STEP(e, 2, .op = FS_FENCE_END, .epoch = epoch, DATA(encoded));
}

/* The fence and the revoked lock pass to the new node in episodes_replace_voter(). */
static void fence_service_for_good(struct episodes *e)
{
    uint64_t file = create_file(e, "file");
    revoke_lock(e, file, ADDED_VOTER, (uint16_t)unique(e));
}

static void fence_host(struct episodes *e)
{
    STEP(e, 1, .op = FS_FENCE, .node = 3, NAME("n03"));
    STEP(e, 1, .op = FS_UNFENCE, .node = 3, NAME("n03"));
    open_session(e, 3);
    STEP(e, 3, .op = FS_MOUNTED);
}

/* ---- write-behind ---- */

/* Node 2 claims @ino. Returns the number of its claim generation. */
static uint64_t claim(struct episodes *e, uint64_t ino)
{
    if (store_of(e)->membership.ahead != AHEAD_ON)
        STEP(e, 1, .op = FS_WORK_AHEAD, .flags = FS_WORK_ON);
    STEP(e, 2, .op = FS_CLAIM, .ino = ino);
    return claims_find_host(store_of(e)->claims, 2)->number;
}

struct changes {
    uint8_t bytes[4 * FILE_SIZE];
    uint32_t size, count;
};

static void add_change(const struct episodes *e, struct changes *changes,
                       const struct fs_command *c)
{
    uint8_t encoded[2 * FILE_SIZE];
    size_t size = fs_command_encode(c, encoded, sizeof encoded);
    changes->count++;
    uint64_t time_ns = store_fixture_time(e->log->last) + changes->count;
    changes->size = (uint32_t)fs_ahead_put(changes->bytes, changes->size, sizeof changes->bytes,
                                           time_ns, encoded, size);
    ASSERT(size > 0 && changes->size > 0);
}

static void submit_changes(struct episodes *e, uint64_t generation, const struct changes *changes)
{
    STEP(e, 2, .op = FS_AHEAD, .term = generation, .number = 1, .data = changes->bytes,
         .data_size = changes->size);
}

/* Node 2 appends behind the write of another host, and gives up its overtaken second change. */
static void write_late(struct episodes *e, uint64_t file)
{
    uint64_t generation = claim(e, e->dir), slot = e->log->last;
    STEP(e, 1, .op = FS_END, .term = generation, .number = 0);
    STEP(e, 1, .op = FS_WRITE, .ino = file, DATA(file_data));
    STEP(e, 2, .op = FS_WRITE, .ino = file, .flags = FS_WRITE_APPEND, DATA(file_data),
         .has_service = true, .late = {generation, 1, slot});
    STEP(e, 2, .op = FS_SKIP, .term = generation, .number = 2);
}

static void write_behind_in_directory(struct episodes *e)
{
    struct changes changes = {.size = 0};
    uint64_t file = create_file(e, "file"), generation = claim(e, e->dir);
    add_change(e, &changes, &(struct fs_command){.op = FS_CREATE, .parent = e->dir, NAME("new")});
    add_change(e, &changes, &(struct fs_command){.op = FS_WRITE, .ino = file, DATA(file_data)});
    add_change(e, &changes,
               &(struct fs_command){.op = FS_LOCK, .ino = file, .lock = new_request(e, 0)});
    submit_changes(e, generation, &changes);
    STEP(e, 1, .op = FS_WANT, .term = generation, .parent = e->dir);
    STEP(e, 2, .op = FS_YIELD, .term = generation, .number = changes.count + 1);
    if (decided_log_level(e->log) >= LEVEL_LATE_CHANGES)
        write_late(e, create_file(e, "late"));
}

/* Another host ends the claim, and the claimer reports its lost changes. */
static void lose_write_behind(struct episodes *e)
{
    bool claims_files = decided_log_level(e->log) >= LEVEL_FILE_CLAIMS;
    uint64_t generation = claim(e, claims_files ? create_file(e, "file") : e->dir);
    STEP(e, 1, .op = FS_END, .term = generation, .number = 0);
    STEP(e, 2, .op = FS_RECORD_LOSS, NAME("n02"), .term = generation, .number = 1,
         .offset = store_fixture_time(e->log->last));
    STEP(e, 1, .op = FS_ACKNOWLEDGE_LOSSES, .slot = e->log->last);
}

/* ---- quotas ---- */

static void set_quota(struct episodes *e)
{
    STEP(e, 1, .op = FS_QUOTA_SET, .ino = e->dir, .flags = FS_QUOTA_BYTES, .size = 16 * MIB);
}

/* Write-behind fills the directory in one slot. */
static void scan_quota(struct episodes *e)
{
    struct changes changes = {.size = 0};
    uint64_t file = create_file(e, "file"), generation = claim(e, e->dir);
    for (uint64_t i = 0; i < LINKS_TO_SCAN; i++) {
        struct text name = numbered("l", i);
        struct fs_command link = {.op = FS_LINK, .ino = file, .parent = e->dir, NAME(name.chars)};
        add_change(e, &changes, &link);
    }
    submit_changes(e, generation, &changes);
    STEP(e, 2, .op = FS_YIELD, .term = generation, .number = changes.count + 1);
    set_quota(e);
    STEP(e, 1, .op = FS_QUOTA_SCAN);
    STEP(e, 1, .op = FS_QUOTA_REMOVE, .ino = e->dir);
}

static void own_quota(struct episodes *e)
{
    set_quota(e);
    STEP(e, 3, .op = FS_QUOTA_OWNER, .ino = e->dir, .flags = FS_OWNER_TAKE);
    STEP(e, 3, .op = FS_CREATE, .parent = e->dir, NAME("file"), .mode = 0644);
}

/* One of the two bars stays. */
static void bar_hosts(struct episodes *e)
{
    set_quota(e);
    for (uint64_t node = 2; node <= 3; node++) {
        expire_session(e, node);
        STEP(e, 1, .op = FS_QUOTA_BAR, .ino = e->dir, .node = node);
        open_session(e, node);
    }
    STEP(e, 2, .op = FS_QUOTA_UNBAR, .ino = e->dir);
}

/* ---- snapshots and jobs; tests/support/tree_snapshot_history.h has the other commands ---- */

static void back_up_snapshot(struct episodes *e)
{
    struct text name = numbered("backup", unique(e));
    STEP(e, 1, .op = FS_SNAPSHOT, NAME(name.chars));
    STEP(e, 1, .op = FS_SNAPSHOT_ACCESS, .flags = TREE_SNAPSHOT_GROUP, .number = unique(e));
    STEP(e, 1, .op = FS_SNAPSHOT_BACKED_UP, NAME(name.chars));
}

static void report_job(struct episodes *e, enum job_step job_step, const struct job *job)
{
    uint8_t bytes[JOB_SIZE_MAX];
    struct writer w = writer_of(bytes, sizeof bytes);
    job_encode(&w, job);
    STEP(e, 2, .op = FS_JOB, .flags = job_step, .data = bytes, .data_size = (uint32_t)w.size);
}

/* The restore stays in the list of jobs, as if it had been interrupted. */
static void restore_from_snapshot(struct episodes *e)
{
    struct text source = numbered("source", unique(e)), unused = numbered("unused", unique(e));
    struct job job = {.kind = JOB_RESTORE, .path_hash = e->dir, .token = e->dir, .host = "n02"};
    snprintf(job.path, sizeof job.path, "/%" PRIu64, e->dir);
    job.snapshot = STEP(e, 1, .op = FS_SNAPSHOT, NAME(source.chars)).offset;
    STEP(e, 1, .op = FS_SNAPSHOT, NAME(unused.chars));

    uint8_t pins[PIN_SET_SIZE_MAX];
    struct writer w = writer_of(pins, sizeof pins);
    pin_set_encode(&w, &(struct pin_set){.count = 1, .slots = {job.snapshot}});
    STEP(e, 2, .op = FS_SNAPSHOT_PIN, .data = pins, .data_size = (uint32_t)w.size);
    report_job(e, JOB_BEGIN, &job);
    report_job(e, JOB_CHANGE, &job);
    STEP(e, 1, .op = FS_SNAPSHOT_EXPIRE, NAME(unused.chars));
}

/* ---- members and settings ---- */

struct host {
    uint64_t node;
    struct text name, address;
    uint64_t secret[SECRET_SIZE / sizeof(uint64_t)];
};

static struct host host_of(uint64_t node)
{
    return (struct host){node, numbered("n", node), numbered("10.0.1.1:", node), {node}};
}

static struct host add_learner(struct episodes *e, uint64_t node, uint32_t flags)
{
    struct host h = host_of(node);
    STEP(e, 1, .op = FS_INVITE, NAME(h.name.chars), DATA(h.secret), .flags = flags,
         .good_for_ns = HOUR_NS);
    STEP(e, 2, .op = FS_JOIN, .node = node, NAME(h.name.chars), ADDRESS(h.address.chars),
         DATA(h.secret), .level = level_known());
    return h;
}

static void move_and_remove_learner(struct episodes *e)
{
    struct host h = add_learner(e, unique(e), 0);
    STEP(e, 1, .op = FS_SET_ADDRESS, .node = h.node, ADDRESS("10.0.2.1:7600"));
    STEP(e, 1, .op = FS_REMOVE, .node = h.node);
}

static void reinvite_light_learner(struct episodes *e)
{
    struct host h = add_learner(e, unique(e), FS_INVITE_LIGHT);
    h.secret[1]++;
    STEP(e, 1, .op = FS_REINVITE, .node = h.node, NAME(h.name.chars), DATA(h.secret),
         .good_for_ns = HOUR_NS);
    STEP(e, 1, .op = FS_UNINVITE, DATA(h.secret));
}

static void join_with_key_and_rotate(struct episodes *e)
{
    struct host h = host_of(unique(e));
    const struct key_id key = {{1}}, next = {{2}};
    STEP(e, 1, .op = FS_INVITE, NAME(h.name.chars), DATA(h.secret), .good_for_ns = HOUR_NS);
    h.secret[1]++;
    STEP(e, 2, .op = FS_ADD_TOKEN, NAME(h.name.chars), DATA(h.secret));
    struct key_id token_and_key[] = {{}, key};
    memcpy(token_and_key[0].bytes, h.secret, SECRET_SIZE);
    STEP(e, 2, .op = FS_JOIN, .node = h.node, NAME(h.name.chars), ADDRESS(h.address.chars),
         DATA(token_and_key), .level = level_known());
    const struct public_keys both = {key, next}, renewed = {.key = next};
    STEP(e, 1, .op = FS_SET_KEYS, .node = h.node, DATA(both));
    STEP(e, 1, .op = FS_SET_KEYS, .node = h.node, DATA(renewed));
    STEP(e, 1, .op = FS_REMOVE, .node = h.node);
}

static void change_settings(struct episodes *e)
{
    uint32_t level = decided_log_level(e->log);
    STEP(e, 1, .op = FS_SET_CAPACITY, .capacity = (1024 + unique(e)) * MIB);
    if (level >= LEVEL_SECOND && e->log->last >= store_of(e)->membership.clock_from)
        STEP(e, 1, .op = FS_FOLLOW_CLOCKS, .clock_ns = store_fixture_time(0) - TIME_AHEAD_NS);
    if (level >= LEVEL_SEVENTH)
        STEP(e, 1, .op = FS_SET_LOCK_TIMEOUT, .number = LOCK_TIMEOUT_S_MIN + level);
    if (level >= LEVEL_TWELFTH)
        STEP(e, 1, .op = FS_SET_STALE_ACCESS, .number = STALE_ACCESS_ALL);
    decided_log_append(e->log, 1, &(struct fs_command){.op = FS_VERIFY, .nonce = unique(e)});
}

void episodes_add_voter(struct episodes *e)
{
    add_learner(e, ADDED_VOTER, FS_INVITE_VOTER);
    open_session(e, ADDED_VOTER);
    STEP(e, 1, .op = FS_PROMOTE, .node = ADDED_VOTER);
}

void episodes_replace_voter(struct episodes *e)
{
    struct host former = host_of(ADDED_VOTER);
    uint64_t node = unique(e);
    STEP(e, 2, .op = FS_RETURN, .node = node, .former = former.node, NAME(former.name.chars),
         ADDRESS(former.address.chars), .level = level_known());
    open_session(e, node);
    STEP(e, 1, .op = FS_REPLACE, .node = former.node, .learner = node);
}

/* ---- all episodes ---- */

static const struct episode {
    void (*run)(struct episodes *e);
    uint32_t level; /* the lowest feature level that permits it */
} all_episodes[] = {
    {change_names, LEVEL_FIRST},
    {change_data, LEVEL_FIRST},
    {change_attributes, LEVEL_FIRST},
    {close_written_file, LEVEL_CLOSE_EVENTS},
    {keep_files_for_absent_host, LEVEL_ABSENT_FILES},
    {contend_for_flock, LEVEL_FIRST},
    {pass_lock_on, LEVEL_FIRST},
    {fence_service_briefly, LEVEL_SEVENTH},
    {fence_service_for_good, LEVEL_SEVENTH},
    {fence_host, LEVEL_SEVENTH},
    {write_behind_in_directory, LEVEL_THIRD},
    {lose_write_behind, LEVEL_FOURTH},
    {scan_quota, LEVEL_SIXTH},
    {own_quota, LEVEL_EIGHTH},
    {bar_hosts, LEVEL_THIRTEENTH},
    {back_up_snapshot, LEVEL_EIGHTH},
    {restore_from_snapshot, LEVEL_TWELFTH},
    {move_and_remove_learner, LEVEL_FIRST},
    {reinvite_light_learner, LEVEL_CONDITIONS},
    {join_with_key_and_rotate, LEVEL_HOST_KEYS},
    {change_settings, LEVEL_FIRST},
};

static void run_episode(struct episodes *e, const struct episode *episode)
{
    struct text name = numbered("episode", unique(e));
    e->dir =
        STEP(e, 1, .op = FS_MKDIR, .parent = FS_ROOT_INO, NAME(name.chars), .mode = 0755).attr.ino;
    episode->run(e);
    e->dir = 0;
    e->after_episode(e->context);
}

void episodes_run_all(struct episodes *e)
{
    struct episode left[ARRAY_COUNT(all_episodes)];
    memcpy(left, all_episodes, sizeof left);
    for (size_t count = ARRAY_COUNT(left); count > 0; count--) {
        struct episode *next = &left[prng_below(&e->prng, count)];
        if (next->level <= decided_log_level(e->log))
            run_episode(e, next);
        *next = left[count - 1];
    }
}
