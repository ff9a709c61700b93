/* bench/fill.c: adds many files to the store of a stopped host, or deletes half of them, by calling
 * fs/apply directly. This is much faster than a mount, and is meant for benchmarks.
 *
 *   fill STATE small|empty|thin COUNT
 *   fill STATE aged MIB
 *
 * `small` creates /filled/dI/fJ with 64 bytes to 8 KiB each, and `empty` creates them without data.
 * `thin` deletes a random half of the COUNT files that were created in this way.
 * `aged` creates MIB of files of mixed sizes, and then deletes, overwrites and replaces some.
 *
 * The commands bypass the log, so use it only on a disposable cluster whose hosts have all been
 * stopped. Afterwards, copy the file `checkpoint` and the directory `store.N` to every other host.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/cursor.h"
#include "base/prng.h"
#include "fs/store/store.h"
#include "state/config.h"

#define FILL_NODE       UINT64_C(0x66696c6c) /* ends the sessions; not a member */
#define TOP             "filled"
#define HELD_BACK_BYTES (256 * MIB) /* of freed pages that only a checkpoint makes reusable */

enum { DIRECTORY_FILES = 1000, BATCH_DIRECTORIES = 8, REAP_RECORDS = 512, FILE_BYTES_MAX = 8192 };
enum { AGING_ROUNDS = 2, DELETED_ONE_IN = 8 };
#define BATCH_BYTES       (4 * MIB)
#define OVERWRITE_SPACING MIB /* the file data for each overwrite of one round */

struct filler {
    struct store *store;
    uint64_t node; /* the author of the commands */
    uint64_t slot, epoch, sequence;
    struct prng prng;
    uint64_t batch_bytes;
    uint8_t data[2 * WRITE_SIZE_MAX];
};

static void check(int rc, const char *what)
{
    if (rc == 0)
        return;
    fprintf(stderr, "fill: %s: %s\n", what, strerror(abs(rc)));
    exit(1);
}

static struct fs_outcome apply(struct filler *f, const struct fs_command *c, const char *what)
{
    static uint8_t bytes[COMMAND_SIZE_MAX];
    uint64_t sequence = c->op == FS_SESSION_OPEN ? 0 : ++f->sequence;
    struct command command = {.size = (uint32_t)fs_command_encode(c, bytes, sizeof bytes),
                              .node = f->node,
                              .epoch = f->epoch,
                              .sequence = sequence,
                              .low = sequence,
                              .bytes = bytes};
    struct store_applied applied;
    check(store_apply(f->store, ++f->slot, 0, &command, &applied, NULL, NULL), what);
    check(applied.verdict == SESSION_NEW ? applied.outcome.error : ESTALE, what);
    return applied.outcome;
}

static void checkpoint(struct filler *f)
{
    struct store_checkpoint *c;
    check(store_checkpoint_begin(f->store, &c), "checkpoint");
    store_checkpoint_hurry(f->store);
    check(store_checkpoint_finish(f->store, c), "checkpoint");
}

static void next_batch(struct filler *f)
{
    check(store_commit(f->store), "commit");
    f->batch_bytes = 0;
    if (store_held_back(f->store) > HELD_BACK_BYTES)
        checkpoint(f);
    check(store_begin(f->store), "begin a transaction");
}

static void expire(struct filler *f, uint64_t node, uint64_t epoch)
{
    struct fs_command c = {
        .op = FS_SESSION_EXPIRE, .node = node, .epoch = epoch, .sequence = UINT64_MAX};
    apply(f, &c, "end a session");
}

/* The sessions of the stopped hosts would keep their claims, and every deleted file. */
static void begin(struct filler *f)
{
    struct store_session sessions[SESSIONS_MAX];
    struct store_reader *r;
    check(store_look(f->store, &r), "read the store");
    int count = store_sessions(r, sessions);
    store_look_end(r);
    check(count < 0 ? count : 0, "list the sessions");

    f->node = FILL_NODE;
    f->slot = store_applied(f->store);
    check(store_begin(f->store), "begin a transaction");
    struct fs_command open = {.op = FS_SESSION_OPEN, .nonce = f->slot + 1};
    f->epoch = apply(f, &open, "open a session").epoch;
    for (int i = 0; i < count; i++) {
        if (sessions[i].node != FILL_NODE)
            expire(f, sessions[i].node, sessions[i].epoch);
    }
}

/* Only a member may change files. The host must find no later incarnation than its own. */
static void become_member(struct filler *f, const char *state)
{
    static struct config config;
    char error[256];
    struct fs_command open = {.op = FS_SESSION_OPEN};
    check(config_load(state, &config, error, sizeof error), "read the configuration");
    check(config_life(state, &open.nonce), "read the incarnation");
    expire(f, FILL_NODE, f->epoch);
    f->node = config.node_id;
    f->epoch = f->sequence = 0;
    f->epoch = apply(f, &open, "find the ended session").epoch;
    f->epoch = apply(f, &open, "open a session").epoch;
}

static void end(struct filler *f)
{
    expire(f, f->node, f->epoch);
    check(store_commit(f->store), "commit");
    checkpoint(f);
}

static uint64_t apply_named(struct filler *f, enum fs_op op, uint64_t parent, const char *name)
{
    struct fs_command c = {.op = op,
                           .parent = parent,
                           .name = name,
                           .name_size = (uint32_t)strlen(name),
                           .mode = op == FS_MKDIR ? 0755 : 0644};
    return apply(f, &c, name).attr.ino;
}

static uint64_t look_up(struct filler *f, uint64_t parent, const char *name)
{
    struct store_reader *r;
    struct fs_attr attr;
    check(store_look(f->store, &r), "read the store");
    check(store_lookup(r, parent, name, strlen(name), &attr), name);
    store_look_end(r);
    return attr.ino;
}

/* Each power of two from 64 bytes to 4 KiB is equally likely, and up to as much again is added. */
static void write_small(struct filler *f, uint64_t ino)
{
    uint64_t least = UINT64_C(64) << prng_below(&f->prng, 7);
    struct fs_command c = {
        .op = FS_WRITE, .ino = ino, .data = f->data + prng_below(&f->prng, FILE_BYTES_MAX)};
    c.data_size = (uint32_t)(least + prng_below(&f->prng, least));
    apply(f, &c, "write");
}

static void delete_file(struct filler *f, uint64_t dir, const char *name)
{
    uint8_t ino[8];
    struct writer w = writer_of(ino, sizeof ino);
    write_u64(&w, look_up(f, dir, name));
    apply_named(f, FS_UNLINK, dir, name);
    apply(f, &(struct fs_command){.op = FS_FORGET, .inos = ino, .ino_count = 1}, "forget");
}

static void reap(struct filler *f)
{
    while (store_has_garbage(f->store)) { /* as of the last commit */
        apply(f, &(struct fs_command){.op = FS_REAP, .deletions_max = REAP_RECORDS}, "reap");
        next_batch(f);
    }
}

/* ---- an aged store ---- */

struct aged_file {
    uint64_t dir, ino;
    uint64_t size; /* 0: deleted */
};

struct aged {
    uint64_t top, dir;
    uint64_t bytes, count;
    struct aged_file *files;
};

/* Commits about as often as a busy daemon, because that determines the lists of free pages. */
static void commit_if_due(struct filler *f)
{
    if (f->batch_bytes >= BATCH_BYTES || store_batch_is_full(f->store))
        next_batch(f);
}

static void write_range(struct filler *f, uint64_t ino, uint64_t offset, uint64_t end)
{
    while (offset < end) {
        struct fs_command c = {.op = FS_WRITE,
                               .ino = ino,
                               .offset = offset,
                               .data = f->data + prng_below(&f->prng, WRITE_SIZE_MAX)};
        c.data_size = (uint32_t)(end - offset < WRITE_SIZE_MAX ? end - offset : WRITE_SIZE_MAX);
        apply(f, &c, "write");
        offset += c.data_size;
        f->batch_bytes += c.data_size;
        commit_if_due(f);
    }
}

/* Of 1,000 files, 800 have 64 bytes to 8 KiB, 197 have 16 KiB to 1 MiB, and 3 have 4 to 64 MiB. */
static uint64_t mixed_size(struct prng *prng)
{
    uint64_t kind = prng_below(prng, 1000);
    uint64_t least = kind < 800   ? UINT64_C(64) << prng_below(prng, 7)
                     : kind < 997 ? 16 * KIB << prng_below(prng, 6)
                                  : 4 * MIB << prng_below(prng, 4);
    return least + prng_below(prng, least);
}

static void grow_to(struct filler *f, struct aged *a, uint64_t bytes)
{
    for (; a->bytes < bytes; a->count++) {
        char name[32];
        if (a->count % DIRECTORY_FILES == 0) {
            snprintf(name, sizeof name, "d%" PRIu64, a->count / DIRECTORY_FILES);
            a->dir = apply_named(f, FS_MKDIR, a->top, name);
            struct aged_file *files =
                realloc(a->files, (a->count + DIRECTORY_FILES) * sizeof *files);
            check(files ? 0 : ENOMEM, "list the files");
            a->files = files;
        }
        snprintf(name, sizeof name, "f%" PRIu64, a->count);
        uint64_t ino = apply_named(f, FS_CREATE, a->dir, name), size = mixed_size(&f->prng);
        size = size < bytes - a->bytes ? size : bytes - a->bytes;
        write_range(f, ino, 0, size);
        a->files[a->count] = (struct aged_file){a->dir, ino, size};
        a->bytes += size;
    }
    next_batch(f); /* look_up() sees only committed files */
}

/* Overwrites ranges of 4 to 64 KiB. */
static void overwrite_some(struct filler *f, const struct aged_file *file)
{
    uint64_t count = (file->size + prng_below(&f->prng, OVERWRITE_SPACING)) / OVERWRITE_SPACING;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t offset = prng_below(&f->prng, file->size) / (4 * KIB) * (4 * KIB);
        uint64_t end = offset + (4 * KIB << prng_below(&f->prng, 5));
        write_range(f, file->ino, offset, end < file->size ? end : file->size);
    }
}

static void delete_aged(struct filler *f, struct aged *a, uint64_t index)
{
    char name[32];
    snprintf(name, sizeof name, "f%" PRIu64, index);
    delete_file(f, a->files[index].dir, name);
    reap(f);
    commit_if_due(f);
    a->bytes -= a->files[index].size;
    a->files[index].size = 0;
}

static void fill_aged(struct filler *f, uint64_t bytes)
{
    struct aged a = {.top = apply_named(f, FS_MKDIR, FS_ROOT_INO, TOP)};
    grow_to(f, &a, bytes);
    for (int round = 0; round < AGING_ROUNDS; round++) {
        for (uint64_t i = 0; i < a.count; i++) {
            if (a.files[i].size > 0 && prng_below(&f->prng, DELETED_ONE_IN) == 0)
                delete_aged(f, &a, i);
            overwrite_some(f, &a.files[i]);
        }
        check(store_commit(f->store), "commit");
        checkpoint(f); /* the new files can then use the freed pages */
        check(store_begin(f->store), "begin a transaction");
        grow_to(f, &a, bytes);
    }
    free(a.files);
}

/* ---- tasks ---- */

enum task { SMALL, EMPTY, THIN, AGED, TASKS };

static void run(struct filler *f, enum task task, uint64_t count)
{
    uint64_t top =
        task == THIN ? look_up(f, FS_ROOT_INO, TOP) : apply_named(f, FS_MKDIR, FS_ROOT_INO, TOP);
    uint64_t dir = 0;
    for (uint64_t i = 0; i < count; i++) {
        char name[32];
        if (i % ((uint64_t)DIRECTORY_FILES * BATCH_DIRECTORIES) == 0) {
            reap(f);
            next_batch(f);
        }
        if (i % DIRECTORY_FILES == 0) {
            snprintf(name, sizeof name, "d%" PRIu64, i / DIRECTORY_FILES);
            dir = task == THIN ? look_up(f, top, name) : apply_named(f, FS_MKDIR, top, name);
        }
        snprintf(name, sizeof name, "f%" PRIu64, i);
        if (task == SMALL)
            write_small(f, apply_named(f, FS_CREATE, dir, name));
        else if (task == EMPTY)
            apply_named(f, FS_CREATE, dir, name);
        else if (prng_below(&f->prng, 2))
            delete_file(f, dir, name);
    }
    reap(f);
}

/* The lock that a daemon holds. It is released at exit. */
static void lock_state(const char *state)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/checkpoint", state);
    check(access(path, F_OK) ? errno : 0, path);
    snprintf(path, sizeof path, "%s/lock", state);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    check(fd < 0 ? errno : 0, path);
    check(flock(fd, LOCK_EX | LOCK_NB) ? EBUSY : 0, "a daemon is running; stop all hosts first");
}

int main(int argc, char **argv)
{
    static const char *const names[TASKS] = {"small", "empty", "thin", "aged"};
    static struct filler f = {.prng = {1}};
    enum task task = SMALL;
    while (argc == 4 && task < TASKS && strcmp(argv[2], names[task]) != 0)
        task++;
    char *rest = NULL;
    uint64_t count = argc == 4 ? strtoull(argv[3], &rest, 10) : 0;
    if (count == 0 || *rest || argv[3][0] == '-' || task == TASKS) {
        fprintf(stderr, "usage: fill STATE small|empty|thin COUNT\n       fill STATE aged MIB\n");
        return 2;
    }
    lock_state(argv[1]);
    char error[256];
    if (store_open(argv[1], &f.store, error, sizeof error) < 0) {
        fprintf(stderr, "fill: %s: %s\n", argv[1], error);
        return 1;
    }
    for (size_t i = 0; i < sizeof f.data; i++)
        f.data[i] = (uint8_t)prng_next(&f.prng);
    begin(&f);
    become_member(&f, argv[1]);
    if (task == AGED)
        fill_aged(&f, count * MIB);
    else
        run(&f, task, count);
    end(&f);
    store_close(f.store);
    return 0;
}
