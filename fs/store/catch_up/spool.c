#include "fs/store/catch_up/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/disk.h"
#include "base/in_place.h"

enum {
    HEADER_SIZE = 1 + 1 + 2 + 4 + 8, /* kind, tree, key size, value size, record hash */
    CHECK_SIZE = 8,
    BUFFER_SIZE = HEADER_SIZE + RECORD_KEY_MAX + DIFF_ANSWER_MAX + CHECK_SIZE,
    SYNC_BYTES = 32 << 20,
    /* The index needs 16 bytes of memory for each value. Other values are fetched again. */
    INDEXED_SIZE_MIN = 512,
    INDEXED_MAX = 1 << 20,
};

enum kind { KIND_PUT = 1, KIND_REMOVE = 2, KIND_REUSE = 3 /* the value is a put's offset */ };

struct entry {
    enum kind kind;
    enum db db;
    MDB_val key, value;
    uint64_t hash;
};

struct indexed {
    uint64_t hash, offset;
};

static_assert(2 * sizeof(struct indexed) * INDEXED_MAX <= DIFF_INDEX_BYTES,
              "qsort() may allocate a second copy");

struct spool {
    char dir[PATH_MAX], path[PATH_MAX];
    int fd;
    uint64_t size, unsynced; /* of the file */
    uint64_t next;           /* offset of the next entry to apply */
    struct indexed *index;   /* sorted by hash */
    size_t index_count, index_room;
    size_t buffered;
    uint8_t buffer[BUFFER_SIZE]; /* entries to write, or the entry that was read last */
};

static int make_path(char path[PATH_MAX], const char *state_dir)
{
    return snprintf(path, PATH_MAX, "%s/snapshot-diff", state_dir) < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* ---- reading ---- */

static int read_exactly(const struct spool *p, uint8_t *bytes, size_t size, uint64_t offset)
{
    ssize_t got = pread(p->fd, bytes, size, (off_t)offset);
    if (got < 0)
        return -errno;
    return (size_t)got == size ? 0 : -EBADMSG;
}

/* Reads the entry at *@offset, and advances the offset. */
static int read_entry(struct spool *p, uint64_t *offset, struct entry *e)
{
    ASSERT(p->buffered == 0);
    int rc = read_exactly(p, p->buffer, HEADER_SIZE, *offset);
    if (rc)
        return rc;
    struct cursor c = cursor_of(p->buffer, HEADER_SIZE);
    uint8_t kind = cursor_u8(&c), db = cursor_u8(&c);
    size_t key_size = cursor_u16(&c), value_size = cursor_u32(&c);
    if (db >= DB_COUNT || key_size > RECORD_KEY_MAX || value_size > DIFF_ANSWER_MAX)
        return -EBADMSG;
    uint8_t *key = p->buffer + HEADER_SIZE;
    *e = (struct entry){(enum kind)kind, (enum db)db, record_val(key, key_size),
                        record_val(key + key_size, value_size), cursor_u64(&c)};
    size_t size = HEADER_SIZE + key_size + value_size;
    rc = read_exactly(p, key, key_size + value_size + CHECK_SIZE, *offset + HEADER_SIZE);
    if (rc)
        return rc;
    if (record_key_read_u64(p->buffer + size) != XXH3_64bits(p->buffer, size))
        return -EBADMSG;
    *offset += size + CHECK_SIZE;
    return 0;
}

int spool_next(struct spool *p, struct spool_change *change)
{
    if (p->next == p->size)
        return -ENOENT;
    struct entry e;
    int rc = read_entry(p, &p->next, &e);
    if (rc == 0 && e.kind == KIND_REUSE) {
        uint64_t offset = record_key_read_u64(e.value.mv_data);
        rc = read_entry(p, &offset, &e);
    }
    if (rc == 0)
        *change = (struct spool_change){e.db, e.kind == KIND_REMOVE, e.key, e.value};
    return rc;
}

/* ---- earlier attempts ---- */

static void add_to_index(struct spool *p, uint64_t hash, uint64_t offset)
{
    if (p->index_count == p->index_room) {
        size_t room = p->index_room ? 2 * p->index_room : 1024;
        struct indexed *index =
            room <= INDEXED_MAX ? realloc(p->index, room * sizeof *index) : NULL;
        if (!index)
            return;
        p->index = index;
        p->index_room = room;
    }
    p->index[p->index_count++] = (struct indexed){hash, offset};
}

static int by_hash(const void *a, const void *b)
{
    const struct indexed *x = a, *y = b;
    return (x->hash > y->hash) - (x->hash < y->hash);
}

/* Indexes the file, and truncates it at the first entry that cannot be read. */
static int recover(struct spool *p, const struct diff_edges *edges)
{
    struct entry e;
    for (uint64_t at = 0; read_entry(p, &p->size, &e) == 0; at = p->size) {
        if (edges->stop && atomic_load(edges->stop))
            return -ECANCELED;
        range_count_step(edges->steps);
        if (e.kind == KIND_PUT && e.value.mv_size >= INDEXED_SIZE_MIN)
            add_to_index(p, e.hash, at);
    }
    if (p->index)
        qsort(p->index, p->index_count, sizeof *p->index, by_hash);
    p->next = p->size;
    if (ftruncate(p->fd, (off_t)p->size) < 0)
        return -errno;
    in_place_grow_exactly(p->fd);
    return 0;
}

static int open_file(struct spool *p, const struct diff_edges *edges)
{
    p->fd = open(ANCHORED(p->path), O_RDWR | O_APPEND | O_CLOEXEC);
    if (p->fd >= 0)
        return recover(p, edges);
    int rc = errno == ENOENT ? disk_create(p->path, &p->fd) : -errno;
    if (rc == 0)
        in_place_grow_exactly(p->fd);
    return rc;
}

int spool_open(const char *state_dir, const struct diff_edges *edges, struct spool **out)
{
    struct spool *p = calloc(1, sizeof *p);
    if (!p)
        return -ENOMEM;
    p->fd = -1;
    snprintf(p->dir, sizeof p->dir, "%s", state_dir);
    int rc = make_path(p->path, state_dir);
    if (rc == 0)
        rc = open_file(p, edges);
    if (rc)
        spool_close(p);
    else
        *out = p;
    return rc;
}

void spool_close(struct spool *p)
{
    if (!p)
        return;
    if (p->fd >= 0)
        close(p->fd);
    free(p->index);
    free(p);
}

void spool_delete(const char *state_dir)
{
    char path[PATH_MAX];
    if (make_path(path, state_dir) == 0 && access(ANCHORED(path), F_OK) == 0)
        (void)disk_remove(path); /* a remaining file only takes space */
}

/* ---- writing ---- */

int spool_flush(struct spool *p)
{
    if (p->buffered == 0)
        return 0;
    uint64_t needed = store_import_reserve(p->dir) + p->buffered;
    int rc = disk_has_room(p->dir, needed);
    if (rc == 0)
        rc = disk_append(p->fd, p->path, p->buffer, p->buffered);
    if (rc)
        return rc;
    p->size += p->buffered;
    p->unsynced += p->buffered;
    p->buffered = 0;
    if (p->unsynced < SYNC_BYTES)
        return 0;
    p->unsynced = 0;
    return disk_sync(p->fd, p->path);
}

static int append(struct spool *p, const struct entry *e)
{
    size_t size = HEADER_SIZE + e->key.mv_size + e->value.mv_size;
    int rc = p->buffered + size + CHECK_SIZE > BUFFER_SIZE ? spool_flush(p) : 0;
    if (rc)
        return rc;
    struct writer w = writer_of(p->buffer + p->buffered, BUFFER_SIZE - CHECK_SIZE - p->buffered);
    write_u8(&w, (uint8_t)e->kind);
    write_u8(&w, (uint8_t)e->db);
    write_u16(&w, (uint16_t)e->key.mv_size);
    write_u32(&w, (uint32_t)e->value.mv_size);
    write_u64(&w, e->hash);
    write_bytes(&w, e->key.mv_data, e->key.mv_size);
    write_bytes(&w, e->value.mv_data, e->value.mv_size);
    ASSERT(!w.failed);
    record_key_u64(w.start + size, XXH3_64bits(w.start, size));
    p->buffered += size + CHECK_SIZE;
    return 0;
}

int spool_put(struct spool *p, enum db db, MDB_val key, MDB_val value, uint64_t hash)
{
    return append(p, &(struct entry){KIND_PUT, db, key, value, hash});
}

int spool_remove(struct spool *p, enum db db, MDB_val key)
{
    return append(p, &(struct entry){KIND_REMOVE, db, key, record_val("", 0), 0});
}

/* A record hash covers the tree and the key, so a put with the same hash is of the same record. */
int spool_reuse(struct spool *p, enum db db, MDB_val key, uint64_t hash)
{
    const struct indexed wanted = {.hash = hash}, *found = NULL;
    if (p->index)
        found = bsearch(&wanted, p->index, p->index_count, sizeof wanted, by_hash);
    if (!found)
        return -ENOENT;
    uint8_t offset[8];
    record_key_u64(offset, found->offset);
    return append(p, &(struct entry){KIND_REUSE, db, key, record_val(offset, sizeof offset), hash});
}
