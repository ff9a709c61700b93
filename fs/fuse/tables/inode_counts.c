#include "fs/fuse/tables/inode_counts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static size_t size_of(const struct inode_counts *t)
{
    return t->entries ? (size_t)1 << t->bits : 0;
}

/* The first entry to probe. The multiplier differs from the one that selects the table. */
static size_t home_of(const struct inode_counts *t, uint64_t ino)
{
    uint64_t hash = ino * UINT64_C(0xff51afd7ed558ccd);
    return (size_t)((hash ^ hash >> 32) * UINT64_C(0xc4ceb9fe1a85ec53) >> (64 - t->bits));
}

/* Returns the entry of @ino, or the free entry where it belongs. */
static struct inode_count *probe(const struct inode_counts *t, uint64_t ino)
{
    size_t i = home_of(t, ino);
    while (t->entries[i].ino != 0 && t->entries[i].ino != ino)
        i = (i + 1) & (size_of(t) - 1);
    return &t->entries[i];
}

static void copy_entry(struct inode_count *to, const struct inode_count *from)
{
    to->count = from->count;
    to->is_supposed = from->is_supposed;
    atomic_store_explicit(&to->ino, from->ino, memory_order_release);
}

static bool is_shared(const struct inode_counts *t)
{
    return t->shared && t->bits <= INODE_COUNTS_BITS_SHARED;
}

/* Returns the whole pages from @first to @end to the kernel. */
static void release_pages(struct inode_count *first, struct inode_count *end)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *from = (char *)first + (page - (uintptr_t)first % page) % page;
    char *to = (char *)end - (uintptr_t)end % page;
    if (from < to)
        (void)madvise(from, (size_t)(to - from), MADV_REMOVE);
}

/* Makes the shared memory describe @t, and releases all other tables in it. */
static void publish(const struct inode_counts *t)
{
    struct inode_count *all = t->shared->entries;
    size_t size = is_shared(t) ? size_of(t) : 0;
    atomic_store(&t->shared->bits, size ? t->bits : 0);
    release_pages(all, all + size);
    release_pages(all + 2 * size, all + ((size_t)2 << INODE_COUNTS_BITS_SHARED));
}

/* Moves the entries to a table of 2^@bits entries. Returns false if there is no memory. */
static bool resize(struct inode_counts *t, uint32_t bits)
{
    struct inode_counts next = {.shared = t->shared, .bits = bits, .used = t->used};
    size_t size = (size_t)1 << bits;
    next.entries = is_shared(&next) ? t->shared->entries + size : malloc(size * sizeof *t->entries);
    if (!next.entries)
        return false;
    memset(next.entries, 0, size * sizeof *next.entries);
    for (size_t i = 0; i < size_of(t); i++)
        if (t->entries[i].ino != 0)
            copy_entry(probe(&next, t->entries[i].ino), &t->entries[i]);
    inode_counts_deinit(t);
    *t = next;
    if (t->shared)
        publish(t);
    return true;
}

/* Closes the gap by moving later entries back. An entry is copied before it is overwritten. */
static void erase(struct inode_counts *t, size_t gap)
{
    size_t mask = size_of(t) - 1;
    for (size_t i = (gap + 1) & mask; t->entries[i].ino != 0; i = (i + 1) & mask) {
        if (((i - home_of(t, t->entries[i].ino)) & mask) >= ((i - gap) & mask)) {
            copy_entry(&t->entries[gap], &t->entries[i]);
            gap = i;
        }
    }
    atomic_store_explicit(&t->entries[gap].ino, 0, memory_order_release);
}

bool inode_counts_share(struct inode_counts *t, struct inode_counts_shared *shared, bool inherits)
{
    uint32_t bits = shared->bits;
    t->shared = shared;
    if (!inherits || bits < INODE_COUNTS_BITS_MIN || bits > INODE_COUNTS_BITS_SHARED) {
        inode_counts_clear(t);
        return false;
    }
    t->bits = bits;
    t->entries = shared->entries + ((size_t)1 << bits);
    for (size_t i = 0; i < size_of(t); i++) /* an interrupted erase() leaves a duplicate */
        while (t->entries[i].ino != 0 && probe(t, t->entries[i].ino) != &t->entries[i])
            erase(t, i);
    for (size_t i = 0; i < size_of(t); i++) {
        t->entries[i].count = t->entries[i].is_supposed = 1;
        t->used += t->entries[i].ino != 0;
    }
    return true;
}

void inode_counts_deinit(struct inode_counts *t)
{
    if (!is_shared(t))
        free(t->entries);
    t->entries = NULL;
}

struct inode_count *inode_counts_find(const struct inode_counts *t, uint64_t ino)
{
    struct inode_count *entry = t->entries ? probe(t, ino) : NULL;
    return entry && entry->ino != 0 ? entry : NULL;
}

struct inode_count *inode_counts_add(struct inode_counts *t, uint64_t ino)
{
    struct inode_count *entry = inode_counts_find(t, ino);
    if (entry)
        return entry;
    if (t->used >= size_of(t) / 4 * 3 &&
        !resize(t, t->entries ? t->bits + 1 : INODE_COUNTS_BITS_MIN))
        return NULL;
    entry = probe(t, ino);
    copy_entry(entry, &(struct inode_count){.ino = ino});
    t->used++;
    return entry;
}

void inode_counts_remove(struct inode_counts *t, struct inode_count *entry)
{
    erase(t, (size_t)(entry - t->entries));
    if (--t->used < size_of(t) / 8 && t->bits > INODE_COUNTS_BITS_MIN)
        (void)resize(t, t->bits - 1);
}

void inode_counts_clear(struct inode_counts *t)
{
    inode_counts_deinit(t);
    t->used = 0;
    if (t->shared)
        (void)resize(t, INODE_COUNTS_BITS_MIN); /* needs no private memory */
}

size_t inode_counts_list(const struct inode_counts *t, bool only_supposed, uint64_t *inos)
{
    size_t count = 0;
    for (size_t i = 0; i < size_of(t); i++)
        if (t->entries[i].ino != 0 && (t->entries[i].is_supposed || !only_supposed))
            inos[count++] = t->entries[i].ino;
    return count;
}
