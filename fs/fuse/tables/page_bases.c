#include "fs/fuse/tables/page_bases.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <uthash.h>
#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/scoped_lock.h"
#include "fs/fuse/tables/overlaps.h"

struct block {
    uint64_t index;
    uint64_t slot; /* of the change whose drop it waits for; 0: it is spare */
    struct file *file;
    struct block *prev, *next; /* in file->needed, or in the table's `spares` */
    UT_hash_handle hh;
    uint8_t bytes[BASE_BLOCK];
};

struct file {
    uint64_t ino;
    uint64_t slot;     /* of the latest change; 0: no change waits for a drop */
    uint64_t since_ns; /* of the wait for the next drop; UINT64_MAX: it was reported as overdue */
    struct block *blocks, *needed;
    struct overlap *attached; /* by `serial`, which is the slot of their change */
    UT_hash_handle hh;
};

struct page_bases {
    pthread_mutex_t lock;
    struct file *files;
    _Atomic uint32_t file_count; /* while it is 0, page_bases_have() does not take the lock */
    struct block *spares;        /* oldest first */
    size_t block_count, block_count_max;
    bool keeps_spares;
};

/* ---- files and blocks ---- */

static struct file *find_file(const struct page_bases *t, uint64_t ino)
{
    struct file *file;
    HASH_FIND(hh, t->files, &ino, sizeof ino, file);
    return file;
}

static struct file *find_or_add_file(struct page_bases *t, uint64_t ino)
{
    struct file *file = find_file(t, ino);
    if (file)
        return file;
    file = malloc(sizeof *file);
    ASSERT(file); /* without it, a mapping could undo another host's write */
    *file = (struct file){.ino = ino};
    HASH_ADD(hh, t->files, ino, sizeof ino, file);
    t->file_count++;
    return file;
}

static struct block *find_block(const struct file *file, uint64_t index)
{
    struct block *b;
    HASH_FIND(hh, file->blocks, &index, sizeof index, b);
    return b;
}

static struct block **list_of(struct page_bases *t, const struct block *b)
{
    return b->slot ? &b->file->needed : &t->spares;
}

static void set_slot(struct page_bases *t, struct block *b, uint64_t slot)
{
    DL_DELETE(*list_of(t, b), b);
    b->slot = slot;
    struct block **list = list_of(t, b);
    DL_APPEND(*list, b);
}

/* A spare block that was used last is evicted last. */
static void touch(struct page_bases *t, struct block *b)
{
    if (b->slot == 0)
        set_slot(t, b, 0);
}

static void remove_block(struct page_bases *t, struct block *b)
{
    DL_DELETE(*list_of(t, b), b);
    HASH_DELETE(hh, b->file->blocks, b);
    t->block_count--;
    free(b);
}

/* The new block waits for the latest change of @file, if there is one. nullptr: there is no room.
 */
static struct block *add_block(struct page_bases *t, struct file *file, uint64_t index)
{
    if (t->block_count == t->block_count_max && t->spares)
        remove_block(t, t->spares);
    struct block *b = t->block_count < t->block_count_max ? malloc(sizeof *b) : nullptr;
    if (!b)
        return nullptr;
    b->index = index;
    b->slot = file->slot;
    b->file = file;
    struct block **list = list_of(t, b);
    DL_APPEND(*list, b);
    HASH_ADD(hh, file->blocks, index, sizeof index, b);
    t->block_count++;
    return b;
}

static void remove_if_unused(struct page_bases *t, struct file *file)
{
    if (file->slot || file->blocks)
        return;
    HASH_DELETE(hh, t->files, file);
    t->file_count--;
    free(file);
}

/* Iterates over the blocks that overlap a range. The latest one may be removed meanwhile. */
struct walk {
    const struct file *file;
    uint64_t index, end;
    bool is_lookup;     /* the range has fewer blocks than the file */
    struct block *next; /* otherwise, the next block of the file */
};

static struct walk walk_of(const struct page_bases *t, struct base_range range)
{
    const struct file *file = find_file(t, range.ino);
    if (!file || range.from >= range.to)
        return (struct walk){};
    uint64_t first = range.from / BASE_BLOCK, end = (range.to - 1) / BASE_BLOCK + 1;
    return (struct walk){file, first, end, end - first < HASH_COUNT(file->blocks), file->blocks};
}

static struct block *walk_next(struct walk *w)
{
    while (w->is_lookup ? w->index < w->end : w->next != nullptr) {
        struct block *b = w->is_lookup ? find_block(w->file, w->index++) : w->next;
        if (!w->is_lookup)
            w->next = b->hh.next;
        if (b && (w->is_lookup || (b->index >= w->index && b->index < w->end)))
            return b;
    }
    return nullptr;
}

/* The bytes that a block and a range have in common. */
struct part {
    uint8_t *bytes;
    size_t in_range, size;
};

static struct part part_of(struct block *b, struct base_range range)
{
    uint64_t start = b->index * BASE_BLOCK, from = MAX(start, range.from);
    return (struct part){b->bytes + (from - start), from - range.from,
                         MIN(start + BASE_BLOCK, range.to) - from};
}

struct page_bases *page_bases_new(size_t size_max, bool keeps_spares)
{
    struct page_bases *t = calloc(1, sizeof *t);
    if (!t)
        return nullptr;
    pthread_mutex_init(&t->lock, nullptr);
    t->block_count_max = size_max / BASE_BLOCK;
    t->keeps_spares = keeps_spares;
    return t;
}

void page_bases_free(struct page_bases *t)
{
    if (!t)
        return;
    while (t->files) {
        uint64_t ino = t->files->ino;
        for (struct overlap *o = page_bases_on_drop(t, ino, UINT64_MAX), *next; o; o = next) {
            next = o->next_ready;
            free(o);
        }
        page_bases_on_unmapped(t, ino);
    }
    pthread_mutex_destroy(&t->lock);
    free(t);
}

bool page_bases_have(struct page_bases *t, uint64_t ino)
{
    if (t->file_count == 0)
        return false;
    LOCK_UNTIL_RETURN(t);
    return find_file(t, ino) != nullptr;
}

/* ---- changes of other hosts ---- */

void page_bases_on_change(struct page_bases *t, struct base_range range, uint64_t slot,
                          uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *file = find_or_add_file(t, range.ino);
    if (file->slot == 0)
        file->since_ns = now_ns;
    file->slot = MAX(file->slot, slot);
    struct walk w = walk_of(t, range);
    for (struct block *b; (b = walk_next(&w));)
        set_slot(t, b, file->slot);
}

bool page_bases_add(struct page_bases *t, struct base_range range, const uint8_t *bytes)
{
    LOCK_UNTIL_RETURN(t);
    struct file *file = find_file(t, range.ino);
    if (!file)
        return false;
    for (uint64_t at = range.from; at < range.to; at += BASE_BLOCK) {
        if (find_block(file, at / BASE_BLOCK))
            continue;
        struct block *b = add_block(t, file, at / BASE_BLOCK);
        if (!b)
            return false;
        memcpy(b->bytes, bytes + (at - range.from), BASE_BLOCK);
    }
    return true;
}

void page_bases_attach(struct page_bases *t, struct overlap *o, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    struct file *file = find_or_add_file(t, o->ino);
    file->slot = MAX(file->slot, slot);
    o->serial = slot;
    LL_APPEND2(file->attached, o, next_ready);
}

struct overlap *page_bases_on_drop(struct page_bases *t, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    struct file *file = find_file(t, ino);
    if (!file)
        return nullptr;
    while (file->needed && file->needed->slot <= slot) { /* they are in the order of their slots */
        if (t->keeps_spares)
            set_slot(t, file->needed, 0);
        else
            remove_block(t, file->needed);
    }
    struct overlap *ended = nullptr;
    while (file->attached && file->attached->serial <= slot) {
        struct overlap *o = file->attached;
        file->attached = o->next_ready;
        LL_PREPEND2(ended, o, next_ready);
    }
    file->since_ns = clock_now_ns();
    if (file->slot <= slot)
        file->slot = 0;
    remove_if_unused(t, file);
    return ended;
}

/* ---- this host's pages ---- */

void page_bases_on_fill(struct page_bases *t, struct base_range range, const uint8_t *bytes)
{
    LOCK_UNTIL_RETURN(t);
    struct file *file = t->keeps_spares ? find_or_add_file(t, range.ino) : find_file(t, range.ino);
    for (uint64_t at = range.from; file && at < range.to; at += BASE_BLOCK) {
        struct block *b = find_block(file, at / BASE_BLOCK);
        if (b)
            touch(t, b);
        else
            b = add_block(t, file, at / BASE_BLOCK);
        if (b)
            memcpy(b->bytes, bytes + (at - range.from), BASE_BLOCK);
    }
}

void page_bases_on_write(struct page_bases *t, struct base_range range, const uint8_t *bytes)
{
    LOCK_UNTIL_RETURN(t);
    struct walk w = walk_of(t, range);
    for (struct block *b; (b = walk_next(&w));) {
        const struct part part = part_of(b, range);
        if (bytes)
            memcpy(part.bytes, bytes + part.in_range, part.size);
        else
            memset(part.bytes, 0, part.size);
        touch(t, b);
    }
}

void page_bases_forget(struct page_bases *t, struct base_range range)
{
    LOCK_UNTIL_RETURN(t);
    struct walk w = walk_of(t, range);
    for (struct block *b; (b = walk_next(&w));)
        remove_block(t, b);
}

void page_bases_read(struct page_bases *t, struct base_range range, uint8_t *bytes)
{
    LOCK_UNTIL_RETURN(t);
    struct walk w = walk_of(t, range);
    for (struct block *b; (b = walk_next(&w));) {
        const struct part part = part_of(b, range);
        memcpy(bytes + part.in_range, part.bytes, part.size);
    }
}

/* ---- cleaning up ---- */

struct base_file *page_bases_list(struct page_bases *t, uint64_t before_ns, size_t *count)
{
    LOCK_UNTIL_RETURN(t);
    struct base_file *list = t->files ? calloc(t->file_count, sizeof *list) : nullptr;
    *count = 0;
    for (struct file *file = t->files; list && file; file = file->hh.next) {
        bool is_overdue = file->slot != 0 && file->since_ns < before_ns;
        if (is_overdue)
            file->since_ns = UINT64_MAX;
        list[(*count)++] = (struct base_file){file->ino, is_overdue};
    }
    return list;
}

void page_bases_on_unmapped(struct page_bases *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *file = find_file(t, ino);
    if (!file)
        return;
    struct walk w = {.end = UINT64_MAX, .next = file->blocks};
    for (struct block *b; (b = walk_next(&w));)
        if (b->slot == 0)
            remove_block(t, b);
    remove_if_unused(t, file);
}
