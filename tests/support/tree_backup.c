#include "tests/support/tree_backup.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "backup/read/chain.h"
#include "base/assert.h"
#include "base/level.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/maintenance/rebase.h"

enum { CHAIN_MAX = 64 };

void tree_backup_init_fixture(struct store_fixture *f)
{
    store_fixture_init(f);
    store_fixture_require(f, LEVEL_SIXTH);
}

static void apply_named(struct store_fixture *f, enum fs_op op, const char *name)
{
    const struct fs_command c = {.op = op, .name = name, .name_size = (uint32_t)strlen(name)};
    ASSERT(store_fixture_apply(f, &c).error == 0);
}

struct tree_snapshot tree_backup_snapshot(struct store_fixture *f, const char *name)
{
    struct tree_snapshot t;
    apply_named(f, FS_SNAPSHOT, name);
    ASSERT(store_read_begin(f->reader) == 0);
    ASSERT(store_snapshot_by_name(f->reader, name, strlen(name), &t) == 0);
    store_read_end(f->reader);
    return t;
}

void tree_backup_delete(struct store_fixture *f, const char *name)
{
    apply_named(f, FS_SNAPSHOT_DELETE, name);
}

struct tree_export *tree_backup_begin(struct store_fixture *f, const struct tree_snapshot *base,
                                      const struct tree_snapshot *snapshot)
{
    static struct tree_export e;
    tree_export_init(&e, f->store, TREE_BACKUP_CLUSTER, base, snapshot);
    return &e;
}

int tree_backup_step(struct store_fixture *f, struct tree_export *e, struct buffer *out)
{
    size_t size;
    int rc = tree_export_next(e, f->reader, &size);
    return rc || size == 0 ? rc : buffer_append(out, e->block, size);
}

void tree_backup_finish(struct store_fixture *f, struct tree_export *e, struct buffer *out)
{
    while (e->phase != EXPORT_DONE)
        ASSERT(tree_backup_step(f, e, out) == 0);
}

void tree_backup_forge(const struct tree_header *h, const void *records, size_t size,
                       struct buffer *out)
{
    uint8_t head[TREE_HEADER_SIZE + TREE_BLOCK_HEAD_SIZE];
    uint64_t checksum = tree_header_encode(h, head);
    struct writer w = writer_of(head + TREE_HEADER_SIZE, TREE_BLOCK_HEAD_SIZE);
    write_u32(&w, (uint32_t)size);
    write_u64(&w, tree_block_checksum(records, size, checksum));
    out->size = 0;
    ASSERT(buffer_append(out, head, sizeof head) == 0);
    ASSERT(size == 0 || buffer_append(out, records, size) == 0);
}

void tree_backup_records(const struct buffer *backup, struct buffer *records)
{
    struct cursor c = cursor_of(backup->bytes + TREE_HEADER_SIZE, backup->size - TREE_HEADER_SIZE);
    while (c.left > 0) {
        size_t size = cursor_u32(&c);
        (void)cursor_u64(&c);
        ASSERT(buffer_append(records, cursor_bytes(&c, size), size) == 0);
    }
}

static void write_file(const char *path, const struct buffer *b)
{
    FILE *file = fopen(path, "w");
    ASSERT(file && (b->size == 0 || fwrite(b->bytes, b->size, 1, file) == 1));
    ASSERT(fclose(file) == 0);
}

int tree_backup_unpack(const struct buffer *backups, size_t count, struct store_fixture *to,
                       char error[TREE_BACKUP_ERROR_SIZE])
{
    char paths[CHAIN_MAX][sizeof to->dir + 24], cause[TREE_BACKUP_ERROR_SIZE - 32] = "";
    struct chain chain = {.count = 0};
    int rc = 0;
    ASSERT(count > 0 && count <= CHAIN_MAX);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        snprintf(paths[i], sizeof paths[i], "%s/%zu", to->dir, i);
        write_file(paths[i], &backups[i]);
        rc = chain_add(&chain, paths[i], cause, sizeof cause);
    }
    if (rc == 0 && !chain.has_snapshots)
        rc = -EBADMSG;
    if (rc == 0)
        rc = chain_unpack(&chain, to->store, "", NULL, cause, sizeof cause);
    snprintf(error, TREE_BACKUP_ERROR_SIZE, "%.8s: %s", strrchr(chain.current, '/') + 1, cause);
    chain_close(&chain);
    return rc;
}

static void print_problem(void *context, const char *sentence)
{
    (void)context;
    fprintf(stderr, "fsck: %s\n", sentence);
}

void tree_backup_fsck(struct store_fixture *f)
{
    const struct member alone = {.node = 1, .name = "n1", .address = "10.0.0.1:7600"};
    struct store_fsck check = {.say = print_problem};
    ASSERT(store_rebase(f->store, &alone) == 0);
    store_reader_free(f->reader);
    store_close(f->store);
    ASSERT(store_fsck(f->dir, &check) == 0 && check.problems == 0);
    f->reader = NULL;
    char error[256];
    ASSERT(store_open(f->dir, &f->store, error, sizeof error) == 0);
    ASSERT(store_reader_new(f->store, &f->reader) == 0);
    f->slot = store_applied(f->store);
}
