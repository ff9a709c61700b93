#include "tests/support/tree_backup.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "backup/format/tree_framing.h"
#include "backup/read/chain.h"
#include "base/assert.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/maintenance/rebase.h"
#include "migrate/old_levels.h"
#include "tests/support/old_backups.h"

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
    tree_export_deinit(&e);
    tree_export_init(&e, f->store, TREE_BACKUP_CLUSTER, base, snapshot);
    return &e;
}

static int append(void *buffer, const uint8_t *bytes, size_t size)
{
    return size ? buffer_append(buffer, bytes, size) : 0;
}

/* Clears only the state of @w, because its buffers have several megabytes. */
static void reset_writer(struct framing_writer *w, struct buffer *out)
{
    memset(w, 0, offsetof(struct framing_writer, header));
    w->copies[0].size = w->copies[1].size = 0;
    w->sink = (struct framing_sink){append, out};
}

int tree_backup_step(struct store_fixture *f, struct tree_export *e, struct buffer *out)
{
    static struct framing_writer w;
    static uint64_t checksum;
    size_t size;
    const bool is_header = e->phase == EXPORT_HEADER;
    if (is_header)
        reset_writer(&w, out);
    ASSERT(w.sink.context == out);
    int rc = tree_export_next(e, f->reader, &size);
    e->gives_up = e->awaits_repair; /* a fixture has no other host */
    if (rc || e->header.level >= LEVEL_EIGHTH)
        return rc ? rc : tree_framing_write(&w, e, size);
    if (is_header) {
        checksum = tree_header_encode(&e->header, e->block);
        return append(out, e->block, size);
    }
    if (size > 0)
        old_backup_block(e->block, size, &checksum, out);
    return 0;
}

void tree_backup_records(struct store_fixture *f, struct tree_export *e, struct buffer *records)
{
    size_t size;
    ASSERT(e->phase == EXPORT_HEADER && tree_export_next(e, f->reader, &size) == 0);
    while (e->phase != EXPORT_DONE) {
        ASSERT(tree_export_next(e, f->reader, &size) == 0);
        if (size > 0)
            ASSERT(append(records, e->out.start, e->out.size) == 0);
    }
}

static void forge_block(const struct tree_header *h, const void *records, size_t size,
                        struct buffer *out)
{
    uint8_t header[TREE_HEADER_SIZE];
    uint64_t checksum = tree_header_encode(h, header);
    ASSERT(append(out, header, sizeof header) == 0);
    old_backup_block(records, size, &checksum, out);
}

/* tree_framing_write() would assert that the records are well-formed. */
static void forge_frames(const struct tree_header *h, const void *records, size_t size,
                         struct buffer *out)
{
    static struct framing_writer w;
    uint8_t header[TREE_HEADER_SIZE];
    const struct iovec all = {(void *)(uintptr_t)records, size};
    (void)tree_header_encode(h, header);
    reset_writer(&w, out);
    ASSERT(framing_write_header(&w, header, sizeof header) == 0);
    ASSERT(framing_write_record(&w, &all, 1, false) == 0 && framing_write_end(&w) == 0);
}

void tree_backup_forge(const struct tree_header *h, const void *records, size_t size,
                       struct buffer *out)
{
    out->size = 0;
    if (h->level >= LEVEL_EIGHTH)
        forge_frames(h, records, size, out);
    else
        forge_block(h, records, size, out);
}

bool tree_backup_has_frames(const struct buffer *backup)
{
    return backup->size >= TREE_HEADER_SIZE + FRAMING_MARKER_SIZE &&
           memcmp(backup->bytes + TREE_HEADER_SIZE, FRAMING_MARKER, FRAMING_MARKER_SIZE) == 0;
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
