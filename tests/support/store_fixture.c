#include "tests/support/store_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/level.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"
#include "fs/stripped.h"
#include "migrate/old_levels.h"

#define TIME_START_NS (UINT64_C(1700000000) * NS_PER_S)

bool tests_oldest_levels(void)
{
    return getenv("PAXFS_OLDEST_LEVELS") != NULL;
}

uint32_t test_level(uint32_t oldest)
{
    return tests_oldest_levels() ? oldest : level_known();
}

uint64_t store_fixture_time(uint64_t slot)
{
    return TIME_START_NS + slot * 1000;
}

static void open_store(struct store_fixture *f)
{
    char error[256];
    int rc = store_open_with(f->dir, f->flags, &f->store, error, sizeof error);
    if (rc)
        fprintf(stderr, "store_open: %d %s\n", rc, error);
    ASSERT(rc == 0);
    rc = store_reader_new(f->store, &f->reader);
    ASSERT(rc == 0);
    f->slot = store_applied(f->store);
    if (f->deletions_max)
        f->store->deletions_max = f->deletions_max;
}

void store_fixture_limit(struct store_fixture *f, uint64_t deletions_max)
{
    f->deletions_max = f->store->deletions_max = deletions_max;
}

bool store_fixture_has_garbage(const struct store_fixture *f)
{
    return f->store->meta.garbage > 0;
}

bool store_fixture_exists(struct store_fixture *f, uint64_t ino)
{
    if (!f->in_batch)
        return store_fixture_attr(f, ino).ino == ino;
    struct inode inode;
    int rc = inode_get(f->store, ino, &inode);
    ASSERT(rc == 0 || rc == -ENOENT);
    return rc == 0;
}

void store_fixture_init_blank(struct store_fixture *f)
{
    store_fixture_init_with(f, 0);
}

void store_fixture_init_with(struct store_fixture *f, unsigned flags)
{
    memset(f, 0, sizeof *f);
    f->flags = flags;
    const char *parent = getenv("TMPDIR");
    snprintf(f->dir, sizeof f->dir, "%s/paxfs-store.XXXXXX", parent ? parent : "/tmp");
    ASSERT(mkdtemp(f->dir) != NULL);
    open_store(f);
}

void store_fixture_init(struct store_fixture *f)
{
    store_fixture_init_cluster(f, 1);
}

void store_fixture_begin_members(struct store_fixture *f, uint32_t count)
{
    struct member members[MEMBERS_MAX] = {{.node = 0}};
    ASSERT(count <= MEMBERS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        members[i].node = i + 1;
        snprintf(members[i].name, sizeof members[i].name, "n%02u", i + 1);
        snprintf(members[i].address, sizeof members[i].address, "10.0.0.%u:7600", i + 1);
    }
    struct membership m;
    membership_begin(&m, members, count);
    int rc = store_begin_membership(f->store, &m);
    ASSERT(rc == 0);
}

void store_fixture_init_cluster(struct store_fixture *f, uint32_t count)
{
    store_fixture_init_cluster_with(f, count, 0);
}

void store_fixture_init_cluster_with(struct store_fixture *f, uint32_t count, unsigned flags)
{
    store_fixture_init_at_with(f, count, test_level(LEVEL_FIRST), flags);
}

void store_fixture_init_at(struct store_fixture *f, uint32_t count, uint32_t level)
{
    store_fixture_init_at_with(f, count, level, 0);
}

void store_fixture_init_at_with(struct store_fixture *f, uint32_t count, uint32_t level,
                                unsigned flags)
{
    store_fixture_init_with(f, flags);
    if (count > 0)
        store_fixture_begin_members(f, count);
    store_fixture_session(f, 1, 1);
    store_fixture_require(f, level);
}

void store_fixture_deinit(struct store_fixture *f)
{
    store_reader_free(f->reader);
    store_close(f->store);
    remove_tree(f->dir);
}

void store_fixture_reopen(struct store_fixture *f)
{
    store_reader_free(f->reader);
    store_close(f->store);
    open_store(f);
}

void store_fixture_checkpoint(struct store_fixture *f)
{
    struct store_checkpoint *c;
    int rc = store_checkpoint_begin(f->store, &c);
    ASSERT(rc == 0);
    rc = store_checkpoint_finish(f->store, c);
    ASSERT(rc == 0);
}

void store_fixture_begin(struct store_fixture *f)
{
    ASSERT(!f->in_batch);
    int rc = store_begin(f->store);
    ASSERT(rc == 0);
    f->in_batch = true;
}

void store_fixture_commit(struct store_fixture *f)
{
    ASSERT(f->in_batch);
    int rc = store_commit(f->store);
    ASSERT(rc == 0);
    f->in_batch = false;
    if (f->on_commit)
        f->on_commit();
}

void store_fixture_abort(struct store_fixture *f)
{
    store_abort(f->store);
    f->in_batch = false;
    f->slot = store_applied(f->store);
}

static void on_change(void *context, const struct fs_change *change)
{
    struct store_fixture *f = context;
    ASSERT(f->change_count < FIXTURE_CHANGES_MAX);
    char *name = f->names[f->change_count];
    memcpy(name, change->name ? change->name : "", change->name_size);
    name[change->name_size] = '\0';
    f->changes[f->change_count] = *change;
    f->changes[f->change_count++].name = name;
}

struct store_applied store_fixture_apply_bytes(struct store_fixture *f,
                                               const struct command *command)
{
    bool alone = !f->in_batch;
    if (alone)
        store_fixture_begin(f);
    struct store_applied applied;
    f->slot++;
    f->change_count = 0;
    uint64_t time_ns = store_fixture_time(f->slot) + f->slot * f->pause_ns;
    bool strips = f->store->is_light && command->node != f->unstripped_node;
    struct command *copy = strips ? stripped_copy(command) : NULL;
    int rc = store_apply(f->store, f->slot, time_ns, copy ? copy : command, &applied, on_change, f);
    ASSERT(rc == 0);
    if (copy)
        command_unref(copy);
    if (f->on_slot)
        f->on_slot(command, &applied);
    if (alone)
        store_fixture_commit(f);
    if (alone && f->on_applied)
        f->on_applied(f->on_applied_context, f->slot, command);
    return applied;
}

static struct store_applied apply_encoded(struct store_fixture *f, const struct fs_command *c,
                                          uint64_t sequence)
{
    static uint8_t bytes[COMMAND_SIZE_MAX];
    size_t size = fs_command_encode(c, bytes, sizeof bytes);
    ASSERT(size > 0);
    struct command command = {
        .size = (uint32_t)size,
        .node = f->node,
        .epoch = f->epoch,
        .sequence = sequence,
        .low = sequence,
        .bytes = bytes,
    };
    return store_fixture_apply_bytes(f, &command);
}

static void leave_host(struct store_fixture *f)
{
    if (f->node > FIXTURE_HOSTS)
        return;
    f->hosts[f->node].epoch = f->epoch;
    f->hosts[f->node].sequence = f->sequence;
}

void store_fixture_session(struct store_fixture *f, uint64_t node, uint64_t life)
{
    store_fixture_session_after(f, node, life, 0);
}

void store_fixture_session_after(struct store_fixture *f, uint64_t node, uint64_t life,
                                 uint64_t ended)
{
    leave_host(f);
    f->node = node;
    f->epoch = ended;
    struct fs_command open = {.op = FS_SESSION_OPEN, .nonce = life};
    struct store_applied applied = apply_encoded(f, &open, 0);
    ASSERT(applied.verdict == SESSION_NEW);
    ASSERT(applied.outcome.error == 0);
    f->epoch = applied.outcome.epoch;
    f->sequence = 0;
}

void store_fixture_as(struct store_fixture *f, uint64_t node)
{
    ASSERT(node <= FIXTURE_HOSTS);
    leave_host(f);
    if (f->hosts[node].epoch == 0) {
        store_fixture_session(f, node, 1);
        return;
    }
    f->node = node;
    f->epoch = f->hosts[node].epoch;
    f->sequence = f->hosts[node].sequence;
}

struct fs_command raise_level_command(struct store *s, uint32_t level, struct ready_list *ready)
{
    struct writer w = writer_of(ready->bytes, sizeof ready->bytes);
    for (size_t i = 0; i < MEMBERS_MAX; i++) {
        uint64_t node = s->membership.members[i].node;
        const struct session *session = node ? session_find(s->sessions, node) : NULL;
        if (!session && !s->membership.members[i].is_arbiter)
            continue;
        write_u64(&w, node);
        write_u64(&w, session ? session->life : 0);
    }
    return (struct fs_command){
        .op = FS_RAISE_LEVEL, .level = level, .data = ready->bytes, .data_size = (uint32_t)w.size};
}

void store_fixture_raise(struct store_fixture *f, uint32_t level)
{
    struct ready_list ready;
    struct fs_command c = raise_level_command(f->store, level, &ready);
    struct fs_outcome outcome = store_fixture_apply(f, &c);
    ASSERT(outcome.error == 0);
    if (level < LEVEL_THIRD)
        return;
    struct fs_command on = {.op = FS_WORK_AHEAD, .flags = FS_WORK_ON};
    outcome = store_fixture_apply(f, &on);
    ASSERT(outcome.error == 0 || outcome.error == EALREADY);
}

void store_fixture_require(struct store_fixture *f, uint32_t level)
{
    const struct membership *m = &f->store->membership;
    if (level == LEVEL_FIRST || m->level >= level)
        return;
    uint64_t node = f->node, epoch = f->epoch, sequence = f->sequence;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (m->members[i].node != 0 && !session_find(f->store->sessions, m->members[i].node))
            store_fixture_session(f, m->members[i].node, 1);
    leave_host(f);
    f->node = node;
    f->epoch = epoch;
    f->sequence = sequence;
    store_fixture_raise(f, level);
}

struct fs_outcome store_fixture_apply(struct store_fixture *f, const struct fs_command *c)
{
    struct store_applied applied = apply_encoded(f, c, ++f->sequence);
    ASSERT(applied.verdict == SESSION_NEW);
    return applied.outcome;
}

static void read_begin(struct store_fixture *f)
{
    int rc = store_read_begin(f->reader);
    ASSERT(rc == 0);
}

struct fs_attr store_fixture_attr(struct store_fixture *f, uint64_t ino)
{
    struct fs_attr attr;
    read_begin(f);
    int rc = store_getattr(f->reader, ino, &attr);
    store_read_end(f->reader);
    if (rc)
        memset(&attr, 0, sizeof attr);
    return attr;
}

uint64_t store_fixture_find(struct store_fixture *f, const char *path)
{
    struct fs_attr attr = {.ino = FS_ROOT_INO};
    read_begin(f);
    while (attr.ino && *path) {
        size_t skip = strspn(path, "/"), size = strcspn(path + skip, "/");
        if (size && store_lookup(f->reader, attr.ino, path + skip, size, &attr))
            attr.ino = 0;
        path += skip + size;
    }
    store_read_end(f->reader);
    return attr.ino;
}

uint64_t store_fixture_read(struct store_fixture *f, uint64_t ino, void *bytes, uint64_t room)
{
    uint64_t done = 0;
    int64_t got;
    read_begin(f);
    do {
        struct iovec iov[STORE_IOV_MAX];
        int count = STORE_IOV_MAX;
        uint64_t want = room - done < WRITE_SIZE_MAX ? room - done : WRITE_SIZE_MAX;
        got = store_read(f->reader, ino, done, want, iov, &count, NULL);
        ASSERT(got >= 0);
        for (int i = 0; i < count; i++) {
            memcpy((uint8_t *)bytes + done, iov[i].iov_base, iov[i].iov_len);
            done += iov[i].iov_len;
        }
    } while (got > 0);
    store_read_end(f->reader);
    return done;
}

struct store_digest store_fixture_digest(struct store_fixture *f)
{
    struct store_digest digest;
    read_begin(f);
    int rc = store_digest(f->reader, &digest);
    ASSERT(rc == 0);
    store_read_end(f->reader);
    return digest;
}

struct store_digest store_fixture_digest_recompute(struct store_fixture *f)
{
    struct store_digest digest;
    read_begin(f);
    int rc = store_digest_recompute(f->reader, &digest);
    ASSERT(rc == 0);
    store_read_end(f->reader);
    return digest;
}

bool same_digest(struct store_digest a, struct store_digest b)
{
    return a.slot == b.slot && a.digest[0] == b.digest[0] && a.digest[1] == b.digest[1];
}

bool store_fixture_has_sound_bodies(struct store_fixture *f)
{
    ASSERT(store_read_begin(f->reader) == 0);
    int rc = record_check_bodies(f->store, f->reader->txn);
    store_read_end(f->reader);
    return rc == 0;
}

bool store_fixture_is_sound(struct store_fixture *f)
{
    return same_digest(store_fixture_digest(f), store_fixture_digest_recompute(f)) &&
           store_fixture_has_sound_bodies(f);
}

void store_fixture_flip(const struct store_fixture *f, const void *bytes, size_t size, size_t at)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s/data.mdb", f->dir, f->store->name);
    int fd = open(path, O_RDWR);
    struct stat s;
    ASSERT(fd >= 0 && fstat(fd, &s) == 0);
    uint8_t *all = malloc((size_t)s.st_size);
    ssize_t got = pread(fd, all, (size_t)s.st_size, 0);
    ASSERT(got == s.st_size);
    int count = 0;
    for (uint8_t *p = all; (p = memmem(p, (size_t)(all + s.st_size - p), bytes, size)); p++) {
        uint8_t other = p[at] ^ 0x10;
        got = pwrite(fd, &other, 1, p + at - all);
        ASSERT(got == 1);
        count++;
    }
    free(all);
    close(fd);
    ASSERT(count > 0);
}

bool has_file(const char *dir, const char *name)
{
    char path[512];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    return access(path, F_OK) == 0;
}

static int remove_one(const char *path, const struct stat *s, int kind, struct FTW *where)
{
    (void)s, (void)kind, (void)where;
    return remove(path);
}

void remove_tree(const char *dir)
{
    nftw(dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}
