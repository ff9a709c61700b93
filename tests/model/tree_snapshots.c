/* Random histories with snapshots on the real store. Each snapshot must stay equal to a full copy
 * that was taken at its slot, the space must be exact and within the capacity, and a second replica
 * must agree. PAXFS_SEED=... replays a history, and PAXFS_HISTORIES=N runs N random ones. */
#include <criterion/criterion.h>

#include <errno.h>
#include <inttypes.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/inode.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/records/kind_key.h"
#include "fs/store/sharing/restore_reserve.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"
#include "migrate/old_levels.h"
#include "tests/support/model/follower.h"
#include "tests/support/model/light_twin.h"
#include "tests/support/model/tree_image.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/tree_snapshot_history.h"

enum { STEPS_BEFORE_UPGRADE = 200, STEPS = 900, INODES_MAX = 1024, DATA_SIZE_MAX = 8 << 20 };

#define CHECK(condition, format, ...)                                                              \
    do {                                                                                           \
        if (!(condition))                                                                          \
            cr_assert_fail("slot %" PRIu64 ": " format "\nreplay: PAXFS_SEED=0x%" PRIx64           \
                           " model_tree_snapshots, with the same PAXFS_HISTORIES",                 \
                           f.slot, ##__VA_ARGS__, test_seed());                                    \
    } while (0)

/* What the test must reach. */
static struct {
    uint64_t comparisons, comparisons_while_sweeping, expired, predictions, copies, restores;
    uint64_t with_claims, with_sparse_ranges, with_stale_chunks, with_orphans, with_garbage;
    uint64_t write_behind, emptied_by_write_behind, lost_generations, refused, removals_when_full;
    uint64_t with_shared_chunks, with_shared_held, reserve_spent;
    uint64_t slots_at_current_level, saved_chunks, follower[FOLLOWER_EVENTS];
} reached;

struct expected_snapshot {
    uint64_t slot; /* 0: there is none with this name */
    uint32_t rule;
    struct tree_image image;
    size_t inode_count;
    uint64_t inodes[INODES_MAX]; /* including those without a name */
};

static struct expected {
    struct expected_snapshot snapshots[HISTORY_SNAPSHOTS];
    uint64_t keep[TREE_SNAPSHOT_RULES], period[TREE_SNAPSHOT_RULES];
    size_t changed_orphan_count;
    uint64_t changed_orphans[STEPS + STEPS_BEFORE_UPGRADE]; /* their data IDs */
} model;

static struct store_fixture f;
static struct follower follower;
static struct tree_snapshot_history h;
static uint64_t seed;

static uint64_t below(uint64_t bound)
{
    return prng_below(&h.base.prng, bound);
}

static bool contains(const uint64_t *numbers, size_t count, uint64_t number)
{
    while (count > 0 && numbers[count - 1] != number)
        count--;
    return count > 0;
}

static bool has_snapshot(void)
{
    return f.store->snapshots->totals.count > 0;
}

/* ---- slots ---- */

/* Applies @c for @node in a batch that stays open. */
static struct fs_outcome begin_slot(uint64_t node, const struct fs_command *c,
                                    struct command *command)
{
    static uint8_t bytes[COMMAND_SIZE_MAX];
    uint64_t sequence = c->op == FS_SESSION_OPEN ? 0 : f.hosts[node].sequence + 1;
    *command = (struct command){.size = (uint32_t)fs_command_encode(c, bytes, sizeof bytes),
                                .node = node,
                                .epoch = f.hosts[node].epoch,
                                .sequence = sequence,
                                .low = sequence,
                                .bytes = bytes};
    store_fixture_begin(&f);
    struct store_applied applied = store_fixture_apply_bytes(&f, command);
    CHECK(applied.verdict == SESSION_NEW, "%s was not applied", fs_op_name(c->op));
    return applied.outcome;
}

static int try_out(uint64_t node, const struct fs_command *c)
{
    struct command command;
    int error = begin_slot(node, c, &command).error;
    store_abort(f.store);
    f.in_batch = false;
    f.slot--;
    return error;
}

static struct fs_outcome submit(uint64_t node, struct fs_command c)
{
    struct command command;
    struct fs_outcome outcome = begin_slot(node, &c, &command);
    store_fixture_commit(&f);
    reached.slots_at_current_level += store_level(f.store) == level_known();
    f.hosts[node].sequence = command.sequence;
    if (c.op == FS_SESSION_OPEN)
        f.hosts[node].epoch = outcome.epoch;
    follower_record(&follower, &command, &outcome);
    return outcome;
}

/* ---- checks of the whole store ---- */

/* A hash of all records but those of sessions, claims and quotas, which a failed command may
 * change. */
static uint64_t hash_of_records(void)
{
    static const enum db trees[] = {DB_INODES, DB_DIRENTS, DB_COOKIES, DB_CHUNKS,
                                    DB_XATTRS, DB_HISTORY, DB_STALE};
    uint64_t hash = f.store->meta.space;
    CHECK(store_read_begin(f.reader) == 0, "no read");
    for (size_t i = 0; i < ARRAY_COUNT(trees); i++) {
        struct record_cursor c;
        struct record r;
        MDB_val key;
        CHECK(record_cursor_open(f.store, f.reader->txn, trees[i], &c) == 0, "no cursor");
        while (record_cursor_peek(f.store, &c, trees[i], &key, &r, MDB_NEXT) == 0)
            if (trees[i] != DB_HISTORY || *(const uint8_t *)key.mv_data <= HISTORY_RESTORE_RESERVE)
                hash += r.term.half[0];
        record_cursor_close(&c);
    }
    store_read_end(f.reader);
    return hash;
}

static size_t list_inodes(struct store_reader *r, uint64_t inodes[INODES_MAX])
{
    int64_t count = store_inodes(r, 0, inodes, INODES_MAX);
    CHECK(count > 0 && count < INODES_MAX, "%" PRId64 " inodes", count);
    return (size_t)count;
}

static void check_no_later_inodes(struct store_reader *r, const struct tree_snapshot *t,
                                  const struct expected_snapshot *e)
{
    uint64_t inodes[INODES_MAX];
    struct tree_snapshot_view view;
    struct store_reader *past = store_snapshot_view(r, t, &view);
    struct fs_attr attr;
    for (size_t i = 0, count = list_inodes(r, inodes); i < count; i++)
        CHECK(store_getattr(past, inodes[i], &attr) ==
                  (contains(e->inodes, e->inode_count, inodes[i]) ? 0 : -ESTALE),
              "snapshot %" PRIu64 " is wrong about inode %" PRIu64, e->slot, inodes[i]);
}

/* Of a file without a name, a snapshot keeps only chunks that commands have changed. */
static void check_no_dead_data(struct store_reader *r, const struct expected_snapshot *e)
{
    struct version_entry entry = {.slot = e->slot};
    while (versions_next(r->s, r->txn, &entry) == 0) {
        uint64_t id = record_key_read_u64(entry.key.bytes);
        bool is_used = entry.db != DB_CHUNKS ||
                       contains(model.changed_orphans, model.changed_orphan_count, id);
        for (size_t i = 0; !is_used && i < e->image.count; i++)
            is_used = e->image.files[i].data_id == id;
        CHECK(is_used, "snapshot %" PRIu64 " keeps the dead data %" PRIu64, e->slot, id);
    }
}

static void check_snapshot(struct store_fixture *replica, int number)
{
    const struct expected_snapshot *e = &model.snapshots[number];
    struct store_reader *r = replica->reader;
    struct tree_snapshot t, tagged;
    const char name[] = {'s', (char)('0' + number)};
    CHECK(store_read_begin(r) == 0, "no read");
    int rc = store_snapshot_by_name(r, name, sizeof name, &t);
    CHECK(rc == (e->slot ? 0 : -ENOENT), "looking for s%d returns %d", number, rc);
    if (rc == 0) {
        CHECK(tree_snapshot_slot(&t) == e->slot && t.rule == e->rule, "s%d is wrong", number);
        CHECK(store_snapshot_by_tag(r, t.tag, &tagged) == 0 && strcmp(tagged.name, t.name) == 0,
              "the tag of s%d is wrong", number);
        check_no_later_inodes(r, &t, e);
        check_no_dead_data(r, e);
    }
    store_read_end(r);
    const char *difference = rc ? NULL : tree_image_compare_snapshot(&e->image, r, e->slot);
    CHECK(!difference, "snapshot %" PRIu64 ": %s", e->slot, difference);
    reached.comparisons += rc == 0;
    reached.comparisons_while_sweeping += rc == 0 && replica->store->snapshots->totals.deleted;
}

static void report_problem(void *context, const char *sentence)
{
    (void)context;
    CHECK(false, "fsck: %s", sentence);
}

/* fsck recounts the space, the reserve and the references to bodies. */
static void run_fsck(struct store_fixture *replica)
{
    struct store_fsck fsck = {.say = report_problem, .checks_snapshots = true};
    store_fixture_checkpoint(replica);
    CHECK(store_fsck(replica->dir, &fsck) == 0, "fsck cannot run");
    store_fixture_reopen(replica); /* fsck changes this process's map of the file */
}

static void check_replicas(void)
{
    uint64_t slot = follower_catch_up(&follower);
    CHECK(slot == 0, "the replicas differ after slot %" PRIu64, slot);
    struct store_fixture *replica = below(2) ? &f : &follower.replica;
    for (int i = 0; i < HISTORY_SNAPSHOTS; i++)
        check_snapshot(replica, i);
    if (below(3) == 0)
        run_fsck(replica);
}

/* ---- the model of the table of snapshots ---- */

static void model_delete(struct expected_snapshot *e)
{
    tree_image_free(&e->image);
    e->slot = 0;
}

/* Deletes the snapshots of @rule that have too many later ones. */
static void model_expire(uint32_t rule)
{
    struct expected_snapshot *all = model.snapshots, *end = all + HISTORY_SNAPSHOTS;
    for (struct expected_snapshot *e = all; e < end; e++) {
        uint64_t later = 0;
        for (const struct expected_snapshot *other = all; other < end; other++)
            later += other->rule == rule && other->slot > e->slot;
        if (e->slot && e->rule == rule && later >= model.keep[rule]) {
            model_delete(e);
            reached.expired++;
        }
    }
}

static void model_create(struct expected_snapshot *e, const struct fs_command *c)
{
    const struct claims *claims = f.store->claims;
    e->slot = f.slot;
    e->rule = c->flags;
    CHECK(store_read_begin(f.reader) == 0, "no read");
    e->image = tree_image_take(f.reader);
    e->inode_count = list_inodes(f.reader, e->inodes);
    reached.with_stale_chunks += record_count(f.store, f.reader->txn, DB_STALE) > 0;
    store_read_end(f.reader);
    CHECK(e->image.error == 0, "the live files cannot be read: %s", strerror(-e->image.error));
    reached.with_orphans += f.store->meta.orphans > 0;
    reached.with_garbage += f.store->meta.garbage > f.store->snapshots->totals.deleted;
    for (uint32_t i = 0; i < claims->count; i++) {
        reached.with_claims += !claims->terms[i].is_over && claims->terms[i].ahead > 0;
        reached.with_sparse_ranges += !claims->terms[i].is_dense;
    }
    model.period[e->rule] = c->number;
    if (e->rule != TREE_SNAPSHOT_MANUAL)
        model_expire(e->rule);
}

static void model_apply(const struct fs_command *c, int error)
{
    struct expected_snapshot *e = &model.snapshots[c->name[1] - '0'];
    struct cursor counts = cursor_of(c->data, c->data_size);
    int expected = 0;
    if (store_level(f.store) < LEVEL_SIXTH)
        expected = EINVAL;
    else if (c->op == FS_SNAPSHOT && c->flags &&
             (!model.keep[c->flags] || model.period[c->flags] == c->number))
        expected = EALREADY;
    else if (c->op == FS_SNAPSHOT && e->slot)
        expected = EEXIST;
    else if (c->op == FS_SNAPSHOT && error == ENOSPC && f.store->meta.capacity)
        expected = ENOSPC;
    else if ((c->op == FS_SNAPSHOT_DELETE || c->op == FS_SNAPSHOT_KEEP) && !e->slot)
        expected = ENOENT;
    CHECK(error == expected, "%s returns %d, not %d", fs_op_name(c->op), error, expected);
    if (error)
        return;
    if (c->op == FS_SNAPSHOT)
        model_create(e, c);
    if (c->op == FS_SNAPSHOT_DELETE)
        model_delete(e);
    if (c->op == FS_SNAPSHOT_KEEP)
        e->rule = TREE_SNAPSHOT_MANUAL;
    for (int rule = 1; c->op == FS_SNAPSHOT_SCHEDULE && rule < TREE_SNAPSHOT_RULES; rule++)
        model.keep[rule] = cursor_u16(&counts);
}

/* ---- synchronous commands ---- */

static uint8_t old_bytes[DATA_SIZE_MAX], new_bytes[DATA_SIZE_MAX], source_bytes[DATA_SIZE_MAX];

static void check_copied_bytes(const struct fs_command *c, const struct fs_outcome *o,
                               const uint8_t *source, uint64_t source_size, uint64_t old_size)
{
    uint64_t left = source_size > c->from_offset ? source_size - c->from_offset : 0;
    uint64_t count = left < c->size ? left : c->size, size = old_size;
    if (count > 0) {
        size = c->offset + count > old_size ? c->offset + count : old_size;
        memset(old_bytes + old_size, 0, size - old_size);
        memcpy(old_bytes + c->offset, source + c->from_offset, count);
    }
    CHECK(o->offset == count && store_fixture_read(&f, c->ino, new_bytes, DATA_SIZE_MAX) == size &&
              memcmp(old_bytes, new_bytes, size) == 0,
          "the result of %s is wrong", fs_op_name(c->op));
}

static void check_copy(const struct fs_command *c, const struct fs_outcome *o, uint64_t old_size)
{
    const struct image_file *from = NULL;
    for (int i = 0; i < HISTORY_SNAPSHOTS; i++)
        if (model.snapshots[i].slot == c->slot)
            from = tree_image_find(&model.snapshots[i].image, c->from_ino);
    CHECK(from || o->error == ESTALE, "a copy of a file that is in no snapshot: %d", o->error);
    if (!from || old_size == UINT64_MAX || !S_ISREG(from->attr.mode))
        return;
    CHECK(o->error == 0 || o->error == ENOSPC || o->error == ERESTART, "copy: %d", o->error);
    if (o->error)
        return;
    check_copied_bytes(c, o, from->bytes, from->attr.size, old_size);
    reached.copies += o->offset > 0;
    reached.restores += o->offset > 0 && c->ino == c->from_ino;
}

static bool never_grows(const struct fs_command *c)
{
    return c->op == FS_UNLINK || c->op == FS_RMDIR || c->op == FS_REMOVEXATTR ||
           c->op == FS_FORGET || c->op == FS_REAP || c->op == FS_READ ||
           c->op == FS_SNAPSHOT_DELETE ||
           (c->op == FS_SETATTR && !(c->set & FS_SET_MODE) && c->size == 0);
}

static struct inode inode_of(uint64_t ino)
{
    struct inode inode;
    CHECK(store_read_begin(f.reader) == 0, "no read");
    if (inode_read(f.store, f.reader->txn, ino, &inode))
        inode = (struct inode){.data = 0};
    store_read_end(f.reader);
    return inode;
}

/* What a change of preallocated bytes may take without a check (preallocation.h). */
static uint64_t excess_of(const struct fs_command *c, int error)
{
    const bool is_fallocate = c->op == FS_FALLOCATE;
    const bool is_copy = c->op == FS_COPY || c->op == FS_SNAPSHOT_COPY;
    if (error || !(is_fallocate || is_copy) || inode_of(c->ino).preallocated.ranges == 0)
        return 0;
    uint64_t per_chunk =
        is_copy || (c->mode & ~(uint32_t)FALLOC_FL_KEEP_SIZE) ? VERSION_OVERHEAD : 0;
    if (is_fallocate && (c->mode & FALLOC_FL_ZERO_RANGE) && store_fixture_has_garbage(&f))
        per_chunk += space_of_chunk(CHUNK_SIZE);
    return SPACE_PREALLOCATION + (c->size / CHUNK_SIZE + 2) * per_chunk;
}

static void check_space(const struct fs_command *c, int error, const struct meta *before)
{
    const char *op = fs_op_name(c->op);
    uint64_t space = f.store->meta.space, capacity = before->capacity;
    CHECK(capacity == 0 || space <= MAX(before->space, capacity) + excess_of(c, error),
          "%s exceeds the capacity by %" PRIu64, op, space - capacity);
    CHECK(!never_grows(c) || (space <= before->space && error != ENOSPC), "%s needs space", op);
    reached.refused += error == ENOSPC && has_snapshot();
    reached.removals_when_full +=
        never_grows(c) && !error && has_snapshot() && capacity && before->space >= capacity;
}

static uint64_t restore_reserve(void)
{
    uint64_t bytes = 0;
    CHECK(store_read_begin(f.reader) == 0, "no read");
    CHECK(restore_reserve_read(f.store, f.reader->txn, &bytes) == 0, "no reserve");
    store_read_end(f.reader);
    return bytes;
}

static struct fs_outcome run_checked(uint64_t node, const struct fs_command *c)
{
    const struct meta before = f.store->meta;
    const struct inode inode = inode_of(c->ino);
    bool is_snapshot_op = c->op >= FS_SNAPSHOT && c->op <= FS_SNAPSHOT_ACCESS;
    bool is_copy = c->op == FS_SNAPSHOT_COPY && store_level(f.store) >= LEVEL_SIXTH;
    uint64_t hash = is_snapshot_op || before.capacity || below(8) == 0 ? hash_of_records() : 0;
    uint64_t size = UINT64_MAX, source_size = 0, reserve = restore_reserve();
    const struct inode source = inode_of(c->from_ino);
    if (c->op == FS_COPY && inode_is_file(&source))
        source_size = store_fixture_read(&f, c->from_ino, source_bytes, DATA_SIZE_MAX);
    if ((is_copy || c->op == FS_COPY) && inode_is_file(&inode))
        size = store_fixture_read(&f, c->ino, old_bytes, DATA_SIZE_MAX);

    struct fs_outcome o = submit(node, *c);
    CHECK(!o.error || !hash || hash == hash_of_records(), "%s failed with %d, but changed records",
          fs_op_name(c->op), o.error);
    check_space(c, o.error, &before);
    if (is_copy)
        check_copy(c, &o, size);
    if (c->op == FS_COPY && !o.error)
        check_copied_bytes(c, &o, source_bytes, source_size, size);
    reached.reserve_spent += !is_snapshot_op && restore_reserve() < reserve;
    if (is_snapshot_op)
        model_apply(c, o.error);
    bool changes_chunks = c->op != FS_SETXATTR && c->op != FS_REMOVEXATTR && c->op != FS_SET_ACL;
    if (!o.error && changes_chunks && inode.data && inode.attr.nlink == 0) {
        model.changed_orphans[model.changed_orphan_count] = inode.data;
        model.changed_orphan_count +=
            !contains(model.changed_orphans, model.changed_orphan_count, inode.data);
    }
    tree_snapshot_history_note(&h, c, &o);
    return o;
}

/* A host that has claimed what @c needs runs it itself. */
static void run_synchronously(const struct fs_command *c)
{
    if (c->op == FS_FORGET)
        for (uint64_t node = 1; node < FIXTURE_HOSTS; node++)
            (void)run_checked(node, c);
    struct fs_outcome o = run_checked(c->op == FS_FORGET ? FIXTURE_HOSTS : 1 + below(2), c);
    const struct host_term *t = o.error == ERESTART ? claims_find(f.store->claims, o.from) : NULL;
    if (t)
        (void)run_checked(t->node, c);
}

static void reap_all(void)
{
    for (int i = 0; store_fixture_has_garbage(&f); i++) {
        CHECK(i < 100000, "the garbage does not go away");
        (void)run_checked(1, &(struct fs_command){.op = FS_REAP, .deletions_max = 1000});
    }
}

/* Deletes the snapshots whose bits are in @chosen. */
static void delete_as_predicted(uint64_t chosen)
{
    uint64_t slots[HISTORY_SNAPSHOTS], predicted;
    size_t count = 0;
    reap_all();
    for (int i = 0; i < HISTORY_SNAPSHOTS; i++)
        if ((chosen >> i & 1) && model.snapshots[i].slot)
            slots[count++] = model.snapshots[i].slot;
    CHECK(store_read_begin(f.reader) == 0, "no read");
    CHECK(store_snapshots_freed(f.reader, slots, count, &predicted) == 0, "no prediction");
    struct chunk_owner owner = {.owner = OWNER_LIVE};
    uint64_t slot = 0;
    MDB_val held;
    reached.with_shared_chunks += chunk_owner_seek(f.store, f.reader->txn, &owner) == 0;
    reached.with_shared_held +=
        kind_key_seek(f.store, f.reader->txn, HISTORY_SHARED_HELD, &slot, &held) == 0;
    store_read_end(f.reader);
    uint64_t before = f.store->meta.space;
    for (char name[] = "s0"; name[1] < '0' + HISTORY_SNAPSHOTS; name[1]++, chosen >>= 1)
        if (chosen & 1)
            (void)run_checked(
                1, &(struct fs_command){.op = FS_SNAPSHOT_DELETE, .name = name, .name_size = 2});
    reap_all();
    CHECK(before - f.store->meta.space == predicted, "%" PRIu64 " bytes freed, not %" PRIu64,
          before - f.store->meta.space, predicted);
    reached.predictions += predicted > 0;
}

/* ---- write-behind ---- */

static void end_generation(uint64_t node, bool yields)
{
    const struct host_term *t = claims_find_host(f.store->claims, node);
    if (!t)
        return;
    struct fs_command c = {.op = yields ? FS_YIELD : FS_END, .term = t->number};
    c.number = t->ahead + yields;
    CHECK(submit(node, c).error == 0, "the generation does not end");
    reached.lost_generations += !yields && has_snapshot();
}

static void claim(uint64_t node)
{
    const struct host_term *t = claims_find_host(f.store->claims, node);
    uint64_t dir = below(2) ? h.base.dirs[below(ARRAY_COUNT(h.base.dirs))]
                            : inode_of(h.files[below(HISTORY_FILES)].ino).parent;
    (void)submit(node, (struct fs_command){.op = FS_CLAIM,
                                           .ino = dir ? dir : FS_ROOT_INO,
                                           .number = t ? t->number : 0});
}

/* Appends @c to the FS_AHEAD @all if it would succeed there. */
static bool add_change(uint64_t node, struct fs_command *all, const struct fs_command *c)
{
    static uint8_t data[AHEAD_DATA_MAX], change[COMMAND_SIZE_MAX];
    struct fs_command longer = *all, decoded;
    size_t size = fs_command_encode(c, change, sizeof change);
    longer.data = data;
    longer.data_size = (uint32_t)fs_ahead_put(data, all->data_size, sizeof data,
                                              store_fixture_time(f.slot), change, size);
    if (fs_ahead_decode(change, size, &decoded) || !longer.data_size || try_out(node, &longer))
        return false;
    *all = longer;
    reached.write_behind += has_snapshot();
    reached.emptied_by_write_behind +=
        has_snapshot() && c->op == FS_SETATTR && (c->set & FS_SET_SIZE) && c->size == 0;
    return true;
}

static bool write_behind(uint64_t node, const struct fs_command *c)
{
    const struct host_term *t = claims_find_host(f.store->claims, node);
    if (!t)
        return false;
    struct fs_command all = {.op = FS_AHEAD, .term = t->number, .number = t->ahead + 1};
    if (!add_change(node, &all, c))
        return false;
    if (c->op == FS_WRITE || c->op == FS_SETATTR) { /* a second change of the file in that slot */
        struct fs_command next = {.op = FS_SETATTR, .ino = c->ino, .set = FS_SET_SIZE};
        next.size = below(2) * below(HISTORY_FILE_SIZE_MAX);
        if (below(3) == 0)
            (void)add_change(node, &all, &next);
    }
    CHECK(submit(node, all).error == 0, "a write-behind change failed");
    struct fs_outcome o = {.error = 0};
    CHECK(store_read_begin(f.reader) == 0, "no read");
    if (c->op == FS_CREATE || c->op == FS_MKDIR)
        o.error = -store_lookup(f.reader, c->parent, c->name, c->name_size, &o.attr);
    store_read_end(f.reader);
    tree_snapshot_history_note(&h, c, &o);
    return true;
}

/* ---- histories ---- */

static void raise_level(uint32_t level)
{
    for (uint64_t node = 1; node <= FIXTURE_HOSTS; node++)
        end_generation(node, below(2));
    struct ready_list ready;
    (void)submit(1, raise_level_command(f.store, level, &ready));
    CHECK(store_level(f.store) == level, "the feature level did not rise");
    (void)submit(1, (struct fs_command){.op = FS_WORK_AHEAD, .flags = FS_WORK_ON});
}

static void set_capacity(void)
{
    static const int64_t room[] = {-1, 0, 100, 300, 500, 700, 5000, 40000, 100000};
    uint64_t capacity = f.store->meta.space + (uint64_t)room[below(ARRAY_COUNT(room))];
    (void)submit(1, (struct fs_command){.op = FS_SET_CAPACITY, .capacity = capacity});
}

/* Makes a file so large that emptying or removing it leaves its chunks to FS_REAP. */
static void grow_file(void)
{
    struct fs_command c = {.op = FS_WRITE, .ino = h.files[below(HISTORY_FILES)].ino};
    c.data = h.base.data;
    c.data_size = sizeof h.base.data;
    for (; c.offset < MIB; c.offset += c.data_size)
        run_synchronously(&c);
}

/* Copies a file as `cp` does, from the live tree or from a snapshot. */
static void clone_file(void)
{
    uint64_t snapshot = below(HISTORY_SNAPSHOTS), file = below(HISTORY_FILES);
    struct fs_command c = {.op = FS_COPY, .from_ino = h.files[file].ino, .size = 6 * CHUNK_SIZE};
    if (model.snapshots[snapshot].slot) {
        c.op = FS_SNAPSHOT_COPY;
        c.slot = model.snapshots[snapshot].slot;
        c.from_ino = h.snapshots[snapshot].files[file];
    }
    c.ino = h.files[below(HISTORY_FILES)].ino;
    c.offset = below(4) ? 0 : below(8) * CHUNK_SIZE;
    if (c.ino && c.from_ino)
        run_synchronously(&c);
}

/* A scan changes the inodes below a new quota. The limit is never reached. */
static void change_quotas(void)
{
    static const enum fs_op ops[] = {FS_QUOTA_SET, FS_QUOTA_SCAN, FS_QUOTA_SCAN, FS_QUOTA_REMOVE};
    run_synchronously(&(struct fs_command){.op = ops[below(ARRAY_COUNT(ops))],
                                           .ino = h.base.dirs[below(ARRAY_COUNT(h.base.dirs))],
                                           .flags = FS_QUOTA_BYTES,
                                           .size = 1024 * GIB});
}

/* Histories go through phases: the last host rests after the upgrade, so that its old range of
 * numbers stays; garbage accumulates; the store is nearly full. */
static void step(int number)
{
    bool is_resting = number >= 0 && number < 200, is_reaping = number % 70 >= 25 || number < -50;
    bool is_nearly_full = number % 100 >= 70;
    uint64_t chance = below(400), node = 1 + below(FIXTURE_HOSTS - (uint64_t)is_resting);
    if (chance < 30)
        claim(node);
    else if (chance < 38)
        end_generation(node, below(2));
    else if (chance < 42)
        delete_as_predicted(below(1 << HISTORY_SNAPSHOTS) & below(1 << HISTORY_SNAPSHOTS));
    else if (chance < 43)
        grow_file();
    else if (chance < 50)
        check_replicas();
    else if (chance < 90)
        check_snapshot(&f, (int)below(HISTORY_SNAPSHOTS));
    else if (chance < 94 && number >= 0) /* a restart, after which the host holds no orphans */
        (void)submit(node, (struct fs_command){.op = FS_SESSION_OPEN, .nonce = f.slot});
    else if (chance < 100 && number >= STEPS / 2)
        change_quotas();
    if (is_nearly_full)
        set_capacity();
    else if (f.store->meta.capacity)
        (void)submit(1, (struct fs_command){.op = FS_SET_CAPACITY});
    if (store_level(f.store) >= LEVEL_EIGHTH && below(3) == 0)
        clone_file();

    struct fs_command c = tree_snapshot_history_next(&h);
    if (c.op == FS_REAP && !is_reaping)
        return;
    for (node = 1; !is_nearly_full && node <= FIXTURE_HOSTS; node++)
        if (below(8) && write_behind(node, &c))
            return;
    run_synchronously(&c);
}

static void check_nothing_remains(void)
{
    const struct tree_snapshot_totals *t = &f.store->snapshots->totals;
    /* Files may still share chunks. */
    uint64_t saved_chunks = store_level(f.store) < LEVEL_EIGHTH ? t->saved_chunks : 0;
    CHECK(t->held + t->reserve + saved_chunks + t->count + t->deleted + t->newest == 0,
          "the totals are not zero without snapshots");
    run_fsck(&f); /* it finds each record that belongs to no snapshot */
}

/* The feature levels of a history. 0: the level stays. */
struct levels {
    uint32_t first;    /* for STEPS_BEFORE_UPGRADE steps */
    uint32_t upgraded; /* has snapshots */
    uint32_t after_quarter, after_half;
};

static void run_history(uint64_t from, struct levels levels)
{
    seed = from;
    fprintf(stderr, "tree_snapshots seed=0x%" PRIx64 "\n", seed);
    memset(&model, 0, sizeof model);
    tree_snapshot_history_init(&h, seed);
    store_fixture_init_blank(&f);
    store_fixture_begin_members(&f, FIXTURE_HOSTS);
    store_fixture_limit(&f, below(4) ? 2 + below(5) : SLOT_DELETIONS_MAX);
    follower_init(&follower, &f, ~seed, reached.follower);
    light_twin_attach(&f, seed);
    for (uint64_t node = 1; node <= FIXTURE_HOSTS; node++)
        (void)submit(node, (struct fs_command){.op = FS_SESSION_OPEN, .nonce = 1});
    raise_level(levels.first);
    for (int i = -STEPS_BEFORE_UPGRADE; i < 0; i++)
        step(i);
    raise_level(levels.upgraded);
    for (int i = 0; i < STEPS; i++) {
        if (i == STEPS / 4 && levels.after_quarter)
            raise_level(levels.after_quarter);
        if (i == STEPS / 2 && levels.after_half)
            raise_level(levels.after_half);
        step(i);
    }
    reached.saved_chunks += f.store->snapshots->totals.last_saved_chunk;
    check_replicas();
    light_twin_check();
    delete_as_predicted(UINT64_MAX);
    check_nothing_remains();
    check_replicas();
    light_twin_detach();
    follower_deinit(&follower);
    store_fixture_deinit(&f);
}

/* One history begins at each feature level up to LEVEL_SIXTH. Two of them stay there. */
Test(tree_snapshots, fixed_histories_reach_every_situation)
{
    for (uint32_t i = 0; i < LEVEL_SIXTH; i++)
        run_history(
            i, (struct levels){.first = LEVEL_FIRST + i,
                               .upgraded = i % 3 == 2 ? LEVEL_SIXTH : test_level(LEVEL_SIXTH)});
    if (!tests_oldest_levels())
        EXPECT_REACHED(slots_at_current_level, 3000);
    EXPECT_REACHED(comparisons, 150);
    EXPECT_REACHED(comparisons_while_sweeping, 50);
    EXPECT_REACHED(expired, 8);
    EXPECT_REACHED(predictions, 10);
    EXPECT_REACHED(copies, 25);
    EXPECT_REACHED(restores, 10);
    EXPECT_REACHED(with_claims, 25);
    EXPECT_REACHED(with_sparse_ranges, 1);
    EXPECT_REACHED(with_stale_chunks, 8);
    EXPECT_REACHED(with_orphans, 40);
    EXPECT_REACHED(with_garbage, 15);
    EXPECT_REACHED(write_behind, 60);
    EXPECT_REACHED(emptied_by_write_behind, 4);
    EXPECT_REACHED(lost_generations, 6);
    EXPECT_REACHED(saved_chunks, 300);
    EXPECT_REACHED(refused, 100);
    EXPECT_REACHED(removals_when_full, 20);
    for (int event = 0; event < FOLLOWER_EVENTS; event++)
        EXPECT_REACHED(follower[event], 2);
    cr_expect(reached_all());
}

/* The cluster rises to shared chunks while it has snapshots. */
Test(tree_snapshots, fixed_histories_with_shared_chunks)
{
    for (uint32_t i = 0; i < 3; i++)
        run_history(7 + 2 * i, (struct levels){.first = LEVEL_SECOND + 2 * i,
                                               .upgraded = LEVEL_SIXTH,
                                               .after_quarter = test_level(LEVEL_EIGHTH)});
    if (!tests_oldest_levels())
        EXPECT_REACHED(slots_at_current_level, 2000);
    EXPECT_REACHED(copies, 100);
    EXPECT_REACHED(with_shared_chunks, 10);
    EXPECT_REACHED(with_shared_held, 5);
    EXPECT_REACHED(reserve_spent, 20);
    EXPECT_REACHED(write_behind, 20);
    EXPECT_REACHED(refused, 30);
    for (int event = 0; event < FOLLOWER_EVENTS; event++)
        EXPECT_REACHED(follower[event], 1);
    for (enum twin_case c = 0; c < TWIN_CASES; c++) {
        char name[32];
        snprintf(name, sizeof name, "light twin case %d", c);
        if (c != TWIN_EDQUOT) /* tests/model/quotas.c reaches it */
            expect_reached(name, light_twin_count(c), 1);
    }
    cr_expect(reached_all());
}

/* Every fourth history rises in steps. */
Test(tree_snapshots, random_histories)
{
    const char *histories = getenv("PAXFS_HISTORIES");
    const uint32_t current = test_level(LEVEL_FOURTEENTH);
    for (uint64_t i = 0; i < (histories ? strtoull(histories, NULL, 0) : 1); i++) {
        const uint32_t old = LEVEL_FIRST + (uint32_t)(i / 4 % LEVEL_SIXTH);
        run_history(test_seed() + i, i % 4 == 3
                                         ? (struct levels){old, LEVEL_SIXTH, LEVEL_EIGHTH, current}
                                         : (struct levels){current, current, 0, 0});
    }
    if (!tests_oldest_levels())
        EXPECT_REACHED(slots_at_current_level, STEPS / 2);
    EXPECT_REACHED(comparisons, 15);
    EXPECT_REACHED(copies, 5);
    EXPECT_REACHED(write_behind, 2);
    EXPECT_REACHED(refused, 4);
    cr_expect(reached_all());
}
