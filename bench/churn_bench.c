/* bench/churn_bench.c: how large the store's file gets while files change, but not how many there
 * are.
 *
 *   churn_bench [COMMITS [A_SECOND [MIB]]]    1000000 commits, 500 a second, a file of 64 MiB
 *
 * The store alone, its checkpoints begun and ended at the commits at which a node's would be at
 * that rate. Half of the commits overwrite a piece of a large file; the others create, write and
 * remove files of 1 to 64 KiB, of which 2000 stay. Each line: the file, what is free in it, the
 * part of that which is in runs long enough for a whole chunk, and the pages one commit writes. The
 * directory is in $TMPDIR or /tmp. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/prng.h"
#include "fs/store/chunk.h"
#include "fs/store/lmdb/page.h"
#include "fs/store/records/state.h"
#include "node/engine/store_thread.h"
#include "tests/support/store_fixture.h"

enum { FILES = 2000, LINES = 20 };

static uint8_t data[64 * KIB];

struct churn {
    struct store_fixture fixture;
    struct prng prng;
    uint64_t large, size;        /* the file that is overwritten */
    uint64_t files[FILES], made; /* the others */
    uint64_t rate, held_back_max;

    struct store_checkpoint *checkpoint; /* under way */
    uint64_t commits, begun, bytes;
    uint64_t reported, written; /* as of the last line */
};

/* ---- the store's file ---- */

static int compare_pages(const void *a, const void *b)
{
    const size_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/* All free pages, in order. The caller frees them. */
static size_t *free_pages(struct store *s, size_t *count)
{
    MDB_txn *txn;
    MDB_cursor *cursor;
    MDB_val key, value;
    size_t *pages = NULL;
    *count = 0;
    ASSERT(mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn) == 0);
    ASSERT(mdb_cursor_open(txn, 0, &cursor) == 0);
    while (mdb_cursor_get(cursor, &key, &value, MDB_NEXT) == 0) {
        const size_t *list = value.mv_data; /* begins with its length */
        pages = realloc(pages, (*count + list[0]) * sizeof *pages);
        ASSERT(pages || *count + list[0] == 0);
        memcpy(pages + *count, list + 1, list[0] * sizeof *pages);
        *count += list[0];
    }
    mdb_cursor_close(cursor);
    mdb_txn_abort(txn);
    qsort(pages, *count, sizeof *pages, compare_pages);
    return pages;
}

/* Bytes that this process gave to write(2) and the like. */
static uint64_t bytes_written(void)
{
    uint64_t bytes = 0;
    FILE *f = fopen("/proc/self/io", "re");
    ASSERT(f && fscanf(f, "rchar: %*u wchar: %" SCNu64, &bytes) == 1);
    fclose(f);
    return bytes;
}

static void report(struct churn *c)
{
    struct store *s = c->fixture.store;
    size_t count, in_runs = 0,
                  needed = page_count_of(CHUNK_HEAD_SIZE + CHUNK_SIZE + 8, s->page_size);
    size_t *pages = free_pages(s, &count);
    for (size_t i = 0, start = 0; i < count; i++) {
        bool ends = i + 1 == count || pages[i + 1] != pages[i] + 1;
        if (ends && i + 1 - start >= needed)
            in_runs += i + 1 - start;
        if (ends)
            start = i + 1;
    }
    free(pages);
    double mib = (double)s->page_size / (double)MIB;
    uint64_t written = bytes_written();
    printf("%9" PRIu64 " commits  file %6.1f MiB  free %6.1f  in runs %6.1f  %5.1f KiB a commit\n",
           c->commits, (double)store_file_size(s) / (double)MIB, (double)count * mib,
           (double)in_runs * mib,
           (double)(written - c->written) / (double)(c->commits - c->reported) / 1024);
    c->written = written;
    c->reported = c->commits;
    fflush(stdout);
}

/* ---- checkpoints, as node/engine/store_thread.c has them ---- */

static void checkpoint_if_due(struct churn *c)
{
    uint64_t since = c->commits - c->begun;
    if (c->checkpoint && since >= c->rate) { /* it takes a second */
        store_checkpoint_hurry(c->fixture.store);
        ASSERT(store_checkpoint_finish(c->fixture.store, c->checkpoint) == 0);
        c->checkpoint = NULL;
    }
    bool is_due = since >= c->rate * (CHECKPOINT_INTERVAL_NS / NS_PER_S) ||
                  c->bytes >= CHECKPOINT_BYTES ||
                  store_held_back(c->fixture.store) >= c->held_back_max;
    if (c->checkpoint || !is_due)
        return;
    ASSERT(store_checkpoint_begin(c->fixture.store, &c->checkpoint) == 0);
    c->begun = c->commits;
    c->bytes = 0;
}

/* ---- changes, each a commit ---- */

static uint64_t apply(struct churn *c, const struct fs_command *command)
{
    struct fs_outcome o = store_fixture_apply(&c->fixture, command);
    ASSERT(o.error == 0);
    c->commits++;
    c->bytes += command->data_size + 128;
    checkpoint_if_due(c);
    return o.attr.ino;
}

static void write_at(struct churn *c, uint64_t ino, uint64_t offset, uint32_t size)
{
    struct fs_command command = {
        .op = FS_WRITE, .ino = ino, .offset = offset, .data = data, .data_size = size};
    apply(c, &command);
}

static uint64_t create(struct churn *c, uint64_t number)
{
    char name[32];
    struct fs_command command = {
        .op = FS_CREATE, .parent = FS_ROOT_INO, .name = name, .mode = 0644};
    command.name_size = (uint32_t)snprintf(name, sizeof name, "f%" PRIu64, number);
    return apply(c, &command);
}

static void remove_file(struct churn *c, uint64_t number)
{
    char name[32];
    struct fs_command command = {.op = FS_UNLINK, .parent = FS_ROOT_INO, .name = name};
    command.name_size = (uint32_t)snprintf(name, sizeof name, "f%" PRIu64, number);
    apply(c, &command);
    uint8_t ino[8];
    struct writer w = writer_of(ino, sizeof ino);
    write_u64(&w, c->files[number % FILES]);
    struct fs_command forget = {.op = FS_FORGET, .inos = ino, .ino_count = 1};
    apply(c, &forget);
}

static void overwrite(struct churn *c)
{
    static const uint32_t sizes[] = {100, 4096, 4096, 4096, 16384, 65536};
    uint32_t size = sizes[prng_below(&c->prng, ARRAY_COUNT(sizes))];
    write_at(c, c->large, prng_below(&c->prng, c->size - size), size);
}

static void replace_file(struct churn *c)
{
    uint64_t number = c->made++;
    if (number >= FILES)
        remove_file(c, number - FILES);
    uint64_t ino = create(c, number);
    c->files[number % FILES] = ino;
    write_at(c, ino, 0, (uint32_t)prng_below(&c->prng, sizeof data - 1024) + 1024);
}

int main(int argc, char **argv)
{
    uint64_t commits = argc > 1 ? strtoull(argv[1], NULL, 10) : 1000000;
    struct churn *c = calloc(1, sizeof *c);
    ASSERT(c);
    c->rate = argc > 2 ? strtoull(argv[2], NULL, 10) : 500;
    c->size = (argc > 3 ? strtoull(argv[3], NULL, 10) : 64) * MIB;
    c->held_back_max = argc > 4 ? strtoull(argv[4], NULL, 10) * MIB : HELD_BACK_BYTES;
    c->prng.state = 1;
    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (uint8_t)prng_next(&c->prng);
    store_fixture_init(&c->fixture);
    c->large = create(c, UINT64_MAX);
    for (uint64_t at = 0; at < c->size; at += sizeof data)
        write_at(c, c->large, at, sizeof data);
    while (c->made < FILES)
        replace_file(c);
    report(c);
    for (uint64_t line = 1; line <= LINES; line++) {
        while (c->commits < commits * line / LINES) {
            for (int i = 0; i < 4; i++)
                overwrite(c);
            replace_file(c);
        }
        report(c);
    }
    store_fixture_deinit(&c->fixture);
    free(c);
    return 0;
}
