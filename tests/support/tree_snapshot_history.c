#include "tests/support/tree_snapshot_history.h"

#include <errno.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <linux/posix_acl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "fs/tree_snapshot.h"

const char *const history_names[] = {"n",  "n0", "n0\x01", "n00", "n1", "n2",
                                     "n3", "n4", "n5",     "n6",  "n7", NULL};
const char *const history_xattr_names[] = {"user.a",    "user.a\x01",          "user.aa", "user.b",
                                           "trusted.t", "security.capability", NULL};

static const enum fs_op prelude[] = {
    FS_CREATE,   FS_WRITE,         FS_SNAPSHOT_SCHEDULE, FS_SNAPSHOT,
    FS_WRITE,    FS_SNAPSHOT_COPY, FS_SNAPSHOT_KEEP,     FS_SNAPSHOT_ACCESS,
    FS_SNAPSHOT, FS_WRITE,         FS_SNAPSHOT_DELETE,   FS_REAP,
};

void tree_snapshot_history_add_prelude(struct tree_snapshot_history *h)
{
    h->prelude_left = ARRAY_COUNT(prelude);
}

static uint64_t below(struct tree_snapshot_history *h, uint64_t bound)
{
    return prng_below(&h->base.prng, bound);
}

void tree_snapshot_history_init(struct tree_snapshot_history *h, uint64_t seed)
{
    memset(h, 0, sizeof *h);
    fs_history_init(&h->base, seed);
    for (size_t i = 0; i < HISTORY_FILES; i++)
        h->files[i].ino = FS_ROOT_INO;
}

void tree_snapshot_history_note(struct tree_snapshot_history *h, const struct fs_command *c,
                                const struct fs_outcome *outcome)
{
    if (h->prelude_left > 0) {
        ASSERT(outcome->error == 0);
        h->prelude_left--;
        if (c->op == FS_CREATE)
            h->files[0] = outcome->attr;
    }
    for (size_t i = 0; i < HISTORY_FILES; i++)
        if (outcome->error == ESTALE && c->op == FS_WRITE && h->files[i].ino == c->ino)
            h->files[i].ino = FS_ROOT_INO; /* the next new file takes its place */
    if (outcome->error)
        return;
    if (c->op == FS_SNAPSHOT_DELETE)
        h->snapshots[c->name[1] - '0'].is_deleted = true;
    fs_history_note(&h->base, outcome);
    if (c->op == FS_SNAPSHOT) {
        int number = c->name[1] - '0';
        h->snapshots[number].slot = outcome->offset;
        h->snapshots[number].is_deleted = false;
        for (size_t i = 0; i < HISTORY_FILES; i++)
            h->snapshots[number].files[i] = h->files[i].ino;
    }
    if (!S_ISREG(outcome->attr.mode))
        return;
    size_t at = 0;
    while (at < HISTORY_FILES && h->files[at].ino != outcome->attr.ino)
        at++;
    if (at == HISTORY_FILES) /* a file stays long enough to see several snapshots */
        at = below(h, (uint64_t)4 * HISTORY_FILES);
    if (at >= HISTORY_FILES && h->files[at % HISTORY_FILES].ino == FS_ROOT_INO)
        at %= HISTORY_FILES;
    if (at < HISTORY_FILES)
        h->files[at] = outcome->attr;
}

static const struct fs_attr *some_file(struct tree_snapshot_history *h)
{
    return &h->files[below(h, HISTORY_FILES)];
}

static uint64_t some_offset(struct tree_snapshot_history *h)
{
    return below(h, 6) * CHUNK_SIZE + (below(h, 3) ? 0 : below(h, CHUNK_SIZE));
}

static void set_name(struct fs_command *c, const char *name)
{
    c->name = name;
    c->name_size = (uint32_t)strlen(name);
}

static struct fs_command snapshot_command(struct tree_snapshot_history *h, enum fs_op op)
{
    struct fs_command c = {.op = op};
    snprintf(h->name, sizeof h->name, "s%c", (char)('0' + below(h, HISTORY_SNAPSHOTS)));
    set_name(&c, h->name);
    c.flags = (uint32_t)below(h, 3); /* a rule, or who has access */
    c.number = 1 + below(h, 6);
    struct writer w = writer_of(h->base.data, sizeof h->base.data);
    for (int rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        write_u16(&w, (uint16_t)(below(h, 8) ? 1 + below(h, 2) : 0));
    c.data = h->base.data;
    c.data_size = (uint32_t)w.size;
    return c;
}

static struct fs_command copy(struct tree_snapshot_history *h, enum fs_op op)
{
    struct fs_command c = {.op = op, .ino = some_file(h)->ino};
    uint64_t snapshot = below(h, HISTORY_SNAPSHOTS), file = below(h, HISTORY_FILES);
    for (int i = 0; i < 6 && (!h->snapshots[snapshot].slot || h->snapshots[snapshot].is_deleted);
         i++)
        snapshot = below(h, HISTORY_SNAPSHOTS);
    c.slot = h->snapshots[snapshot].slot;
    c.from_ino = op == FS_COPY ? h->files[file].ino : h->snapshots[snapshot].files[file];
    c.from_ino += c.from_ino == 0;
    c.from_offset = below(h, 2) ? 0 : some_offset(h);
    c.offset = below(h, 2) ? c.from_offset : some_offset(h);
    c.size = 1 + some_offset(h);
    if (op == FS_SNAPSHOT_COPY && below(h, 3) == 0) /* a restore in place */
        c.ino = c.from_ino;
    return c;
}

static void write_acl_entry(struct writer *w, uint16_t tag, uint32_t id)
{
    write_u16(w, tag);
    write_u16(w, ACL_READ | ACL_WRITE | ACL_EXECUTE);
    write_u32(w, id);
}

static struct fs_command set_acl(struct tree_snapshot_history *h)
{
    static const uint32_t user_counts[] = {0, 1, 3, 507};
    struct writer w = writer_of(h->base.data, sizeof h->base.data);
    write_u32(&w, 2);
    write_acl_entry(&w, ACL_USER_OBJ, UINT32_MAX);
    for (uint32_t i = 0, count = user_counts[below(h, ARRAY_COUNT(user_counts))]; i < count; i++)
        write_acl_entry(&w, ACL_USER, i);
    write_acl_entry(&w, ACL_GROUP_OBJ, UINT32_MAX);
    write_acl_entry(&w, ACL_MASK, UINT32_MAX);
    write_acl_entry(&w, ACL_OTHER, UINT32_MAX);
    struct fs_command c = {.op = FS_SET_ACL, .ino = some_file(h)->ino, .data = h->base.data};
    c.data_size = below(h, 5) ? (uint32_t)w.size : 0;
    if (below(h, 4) == 0) {
        c.flags = FS_ACL_DEFAULT;
        c.ino = h->base.dirs[below(h, ARRAY_COUNT(h->base.dirs))];
    }
    return c;
}

static struct fs_command set_atime(struct tree_snapshot_history *h)
{
    const struct fs_attr *file = some_file(h);
    struct writer w = writer_of(h->base.data, sizeof h->base.data);
    write_u64(&w, file->ino);
    write_u64(&w, file->mtime_ns);
    return (struct fs_command){
        .op = FS_READ, .ino = file->ino, .inos = h->base.data, .ino_count = 2};
}

static struct fs_command punch(struct tree_snapshot_history *h)
{
    struct fs_command c = {.op = FS_FALLOCATE, .ino = some_file(h)->ino};
    c.mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    c.offset = some_offset(h);
    c.size = 4 * CHUNK_SIZE + some_offset(h);
    return c;
}

static struct fs_command file_command(struct tree_snapshot_history *h)
{
    struct fs_command c = fs_history_next(&h->base);
    bool is_xattr = c.op == FS_SETXATTR || c.op == FS_REMOVEXATTR;
    if (c.ino && below(h, 4))
        c.ino = some_file(h)->ino;
    if (is_xattr)
        set_name(&c, history_xattr_names[below(h, ARRAY_COUNT(history_xattr_names) - 1)]);
    else if (below(h, 8) == 0)
        set_name(&c, history_names[below(h, ARRAY_COUNT(history_names) - 1)]);
    if (c.op == FS_SETXATTR && below(h, 4) == 0)
        c.data_size = 3000 + (uint32_t)below(h, 9000);
    if (c.op == FS_WRITE && below(h, 4) == 0) /* enough chunks for a truncation to leave some */
        c.data_size = 5 * CHUNK_SIZE + (uint32_t)below(h, CHUNK_SIZE);
    if (c.op == FS_SETATTR && below(h, 4) == 0)
        c.size = 0;
    if (c.op == FS_RENAME && below(h, 8) == 0)
        c.flags = RENAME_WHITEOUT;
    return c;
}

/* The first snapshot, "s0", follows a rule and stays; the second is deleted. */
static struct fs_command prelude_command(struct tree_snapshot_history *h)
{
    static const uint8_t keep_one[2 * (TREE_SNAPSHOT_RULES - 1)] = {1};
    struct fs_command c = {.op = prelude[ARRAY_COUNT(prelude) - h->prelude_left],
                           .parent = FS_ROOT_INO,
                           .ino = h->files[0].ino,
                           .from_ino = h->files[0].ino,
                           .slot = h->snapshots[0].slot,
                           .mode = 0666,
                           .size = 100,
                           .data = keep_one,
                           .data_size = sizeof keep_one};
    set_name(&c, h->snapshots[0].slot && c.op != FS_SNAPSHOT_KEEP ? "s1" : "s0");
    if (c.op == FS_SNAPSHOT && !h->snapshots[0].slot)
        c.flags = TREE_SNAPSHOT_HOURLY;
    if (c.op == FS_SNAPSHOT_DELETE || c.op == FS_SNAPSHOT_KEEP) /* the slot would be a condition */
        c.slot = 0;
    if (c.op == FS_WRITE) {
        c.data = memset(h->base.data, (int)h->prelude_left, 5000);
        c.data_size = 5000;
    }
    return c;
}

struct fs_command tree_snapshot_history_next(struct tree_snapshot_history *h)
{
    if (h->prelude_left > 0)
        return prelude_command(h);
    static const uint8_t weights[] = {
        [FS_SNAPSHOT] = 10,
        [FS_SNAPSHOT_DELETE] = 5,
        [FS_SNAPSHOT_KEEP] = 1,
        [FS_SNAPSHOT_ACCESS] = 1,
        [FS_SNAPSHOT_SCHEDULE] = 2,
        [FS_SNAPSHOT_COPY] = 12,
        [FS_COPY] = 6,
        [FS_SET_ACL] = 6,
        [FS_TMPFILE] = 2,
        [FS_READ] = 3,
        [FS_FALLOCATE] = 5,
        [FS_REAP] = 16,
    };
    uint64_t at = below(h, 200);
    size_t op = 0;
    while (op < sizeof weights && at >= weights[op])
        at -= weights[op++];
    switch (op) {
    case sizeof weights:
        return file_command(h);
    case FS_COPY:
    case FS_SNAPSHOT_COPY:
        return copy(h, (enum fs_op)op);
    case FS_SET_ACL:
        return set_acl(h);
    case FS_TMPFILE:
        return (struct fs_command){.op = FS_TMPFILE, .parent = FS_ROOT_INO, .mode = 0666};
    case FS_READ:
        return set_atime(h);
    case FS_FALLOCATE:
        return punch(h);
    case FS_REAP:
        return (struct fs_command){.op = FS_REAP, .deletions_max = 1 + below(h, 40)};
    default:
        return snapshot_command(h, (enum fs_op)op);
    }
}
