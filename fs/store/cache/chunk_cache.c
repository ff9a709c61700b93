#include "fs/store/cache/chunk_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utlist.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/disk_space.h"
#include "base/in_place.h"
#include "base/scoped_lock.h"
#include "fs/store/records/chunk_checksum.h"

struct cell {
    struct chunk_name name;
    uint8_t hash[CHUNK_HASH_SIZE];
    size_t size;              /* 0: the cell has no entry, and is not in a bucket */
    uint64_t uses;            /* the number of times that the cell was taken for an entry */
    bool is_taken;            /* it is being written */
    bool is_cut;              /* the file may have been truncated below it since it was taken */
    struct cell *prev, *next; /* in `order` */
    struct cell *chain;       /* in its bucket */
};

struct chunk_cache {
    int fd;
    uint64_t cell_count;
    pthread_mutex_t lock;      /* a leaf; guards the following fields */
    _Atomic uint64_t capacity; /* the cells from this index on are unused */
    struct cell *cells;
    struct cell **buckets; /* as many as cells */
    struct cell *order;    /* the usable cells that are not taken, in the order of their reuse */
    struct chunk_cache_totals totals;
};

/* Not every filesystem supports O_TMPFILE. The next start removes a name that a crash has left. */
static int open_unlinked(const char *dir)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/chunk-cache", dir);
    int fd = open(ANCHORED(path), O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    (void)unlink(ANCHORED(path));
    in_place_grow_exactly(fd);
    return fd;
}

int chunk_cache_open(const char *dir, uint64_t size, struct chunk_cache **out)
{
    if (size < CHUNK_SIZE || size > CHUNK_CACHE_SIZE_MAX)
        return -EINVAL;
    struct chunk_cache *c = calloc(1, sizeof *c);
    if (!c)
        return -ENOMEM;
    pthread_mutex_init(&c->lock, NULL);
    c->cell_count = size / CHUNK_SIZE;
    c->cells = calloc(c->cell_count, sizeof *c->cells);
    c->buckets = calloc(c->cell_count, sizeof(struct cell *));
    c->fd = c->cells && c->buckets ? open_unlinked(dir) : -ENOMEM;
    if (c->fd < 0) {
        int rc = c->fd;
        chunk_cache_close(c);
        return rc;
    }
    for (uint64_t i = 0; i < c->cell_count; i++)
        DL_APPEND(c->order, &c->cells[i]);
    c->capacity = c->cell_count;
    *out = c;
    return 0;
}

void chunk_cache_close(struct chunk_cache *c)
{
    if (!c)
        return;
    if (c->fd >= 0)
        close(c->fd);
    pthread_mutex_destroy(&c->lock);
    free(c->cells);
    free(c->buckets);
    free(c);
}

uint64_t chunk_cache_capacity(const struct chunk_cache *c)
{
    return atomic_load(&c->capacity);
}

uint64_t chunk_cache_memory(const struct chunk_cache *c)
{
    return c->cell_count * (sizeof(struct cell) + sizeof(struct cell *));
}

struct chunk_cache_totals chunk_cache_totals(struct chunk_cache *c)
{
    LOCK_UNTIL_RETURN(c);
    return c->totals;
}

static off_t offset_of(const struct chunk_cache *c, const struct cell *cell)
{
    return (off_t)(cell - c->cells) * (off_t)CHUNK_SIZE;
}

/* ---- the index; under the lock ---- */

/* Returns the link that points to the entry, or the null link at the end of its bucket. */
static struct cell **find(struct chunk_cache *c, struct chunk_name name)
{
    struct cell **link = &c->buckets[XXH3_64bits(&name, sizeof name) % c->cell_count];
    while (*link && memcmp(&(*link)->name, &name, sizeof name) != 0)
        link = &(*link)->chain;
    return link;
}

static void remove_entry(struct chunk_cache *c, struct cell *cell)
{
    *find(c, cell->name) = cell->chain;
    cell->chain = NULL;
    cell->size = 0;
    c->totals.entries--;
}

/* ---- reading ---- */

/* Returns the cell of an entry, and its present state in @copy. */
static struct cell *begin_get(struct chunk_cache *c, struct chunk_name name, struct cell *copy)
{
    LOCK_UNTIL_RETURN(c);
    struct cell *cell = *find(c, name);
    if (!cell)
        return NULL;
    DL_DELETE(c->order, cell);
    DL_APPEND(c->order, cell);
    *copy = *cell;
    return cell;
}

bool chunk_cache_get(struct chunk_cache *c, struct chunk_name name, size_t size, uint8_t *to)
{
    struct cell copy = {.size = 0};
    struct cell *cell = begin_get(c, name, &copy);
    bool is_hit = cell && pread(c->fd, to, size, offset_of(c, cell)) == (ssize_t)size &&
                  chunk_has_checksum(to, size, copy.hash);
    LOCK_UNTIL_RETURN(c);
    c->totals.hits += is_hit;
    c->totals.misses += !is_hit;
    if (!is_hit && cell && cell->uses == copy.uses && cell->size > 0) {
        remove_entry(c, cell); /* the cell stays last, because its blocks may be bad */
        c->totals.errors++;
    }
    return is_hit;
}

bool chunk_cache_has(struct chunk_cache *c, struct chunk_name name)
{
    LOCK_UNTIL_RETURN(c);
    return *find(c, name) != NULL;
}

/* ---- writing ---- */

static struct cell *take_cell(struct chunk_cache *c, struct chunk_name name)
{
    LOCK_UNTIL_RETURN(c);
    struct cell *cell = c->order;
    if (!cell || *find(c, name))
        return NULL;
    DL_DELETE(c->order, cell);
    if (cell->size > 0)
        remove_entry(c, cell);
    cell->uses++;
    cell->is_taken = true;
    cell->is_cut = false;
    return cell;
}

void chunk_cache_put(struct chunk_cache *c, struct chunk_name name, const uint8_t *bytes,
                     size_t size, const uint8_t hash[CHUNK_HASH_SIZE])
{
    ASSERT(size > 0 && size <= CHUNK_SIZE);
    struct cell *cell = take_cell(c, name);
    if (!cell)
        return;
    bool is_written = pwrite(c->fd, bytes, size, offset_of(c, cell)) == (ssize_t)size;
    LOCK_UNTIL_RETURN(c);
    cell->is_taken = false;
    c->totals.errors += !is_written;
    if (cell >= c->cells + c->capacity)
        return;
    DL_APPEND(c->order, cell);
    struct cell **link = find(c, name);
    if (!is_written || cell->is_cut || *link) /* another thread may have added the same entry */
        return;
    cell->name = name;
    cell->size = size;
    memcpy(cell->hash, hash, sizeof cell->hash);
    *link = cell;
    c->totals.entries++;
}

void chunk_cache_retire(struct chunk_cache *c, struct chunk_name name)
{
    LOCK_UNTIL_RETURN(c);
    struct cell *cell = *find(c, name);
    if (!cell)
        return;
    DL_DELETE(c->order, cell);
    DL_PREPEND(c->order, cell);
}

/* ---- size ---- */

static void set_capacity(struct chunk_cache *c, uint64_t capacity)
{
    LOCK_UNTIL_RETURN(c);
    for (struct cell *cell = c->cells + capacity; cell < c->cells + c->capacity; cell++) {
        if (cell->size > 0)
            remove_entry(c, cell);
        cell->is_cut = true;
        if (!cell->is_taken)
            DL_DELETE(c->order, cell);
    }
    for (uint64_t i = capacity; i > c->capacity; i--)
        if (!c->cells[i - 1].is_taken)
            DL_PREPEND(c->order, &c->cells[i - 1]);
    c->capacity = capacity;
}

void chunk_cache_fit(struct chunk_cache *c, uint64_t reserve)
{
    struct stat file;
    struct disk_space disk;
    uint64_t uncounted =
        disk_space_uncounted(c->fd); /* disk_has_room() would commit at each call */
    if (fstat(c->fd, &file) < 0 || disk_space_of(c->fd, &disk) < 0)
        return;
    uint64_t room = (uint64_t)file.st_blocks * 512 + disk.available;
    room = room > uncounted ? room - uncounted : 0;
    uint64_t fitting = room > reserve ? (room - reserve) / CHUNK_SIZE : 0;
    set_capacity(c, fitting < c->cell_count ? fitting : c->cell_count);
    off_t end = offset_of(c, c->cells + c->capacity);
    if (file.st_size <= end)
        return;
    if (ftruncate(c->fd, end) == 0) {
        in_place_grow_exactly(c->fd);
        return;
    }
    LOCK_UNTIL_RETURN(c);
    c->totals.errors++;
}
