/* The table of files, and its part that the next daemon inherits. */
#include "fs/fuse/cache/pages.h"

#include <stdlib.h>

#include "base/assert.h"
#include "fs/fuse/cache/pages_internal.h"
#include "fs/fuse/tables/inode_refs.h"

struct page_table *pages_new(bool is_takeover)
{
    struct page_table *t = calloc(1, sizeof *t);
    if (!t)
        return NULL;
    pthread_mutex_init(&t->lock, NULL);
    t->is_takeover = is_takeover;
    t->sweeps = is_takeover;
    return t;
}

void pages_free(struct page_table *t)
{
    if (!t)
        return;
    struct file *f = t->files;
    HASH_CLEAR(hh, t->files);
    for (struct file *next; f; f = next) {
        next = f->hh.next;
        free(f);
    }
    pthread_mutex_destroy(&t->lock);
    free(t);
}

struct file *pages_find_entry(const struct page_table *t, uint64_t ino)
{
    struct file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    return f;
}

static bool is_inherited(const struct page_table *t, uint64_t ino)
{
    return t->is_takeover || (t->refs && inode_refs_is_supposed(t->refs, ino));
}

static struct file *add(struct page_table *t, uint64_t ino)
{
    struct file *f = calloc(1, sizeof *f);
    ASSERT(f); /* without the entry, reads could return old data */
    f->ino = ino;
    kernel_size_ignore_before(&f->size, t->epoch, 0); /* earlier truncations are not recorded */
    HASH_ADD(hh, t->files, ino, sizeof ino, f);
    return f;
}

struct file *pages_find(struct page_table *t, uint64_t ino)
{
    struct file *f = pages_find_entry(t, ino);
    if (f || !is_inherited(t, ino))
        return f;
    f = add(t, ino);
    f->is_inherited = f->is_cached = f->is_refilled = true;
    f->pages.age = AGE_STALE;
    f->size = kernel_size_inherited(0);
    f->unseen_change = ++t->changes;
    return f;
}

struct file *pages_find_or_add(struct page_table *t, uint64_t ino)
{
    struct file *f = pages_find(t, ino);
    return f ? f : add(t, ino);
}

void pages_remove_if_unused(struct page_table *t, struct file *f)
{
    if (!is_open(f) && !old_pages_exist(&f->pages) && f->pages.undropped == 0) {
        f->is_cached = false;
        if (f->writers > 0)
            return;
        set_polled(t, f, false);
        HASH_DEL(t->files, f);
        free(f);
    }
}

void pages_share_truncations(struct page_table *t, struct pages_truncations *shared)
{
    t->shared = shared;
    for (struct pages_truncation *e = shared->at; e < shared->at + PAGES_TRUNCATIONS; e++) {
        if (!t->is_takeover)
            e->ino = 0;
        else if (e->ino != 0)
            pages_find_or_add(t, e->ino)->size = kernel_size_inherited(e->old_size);
    }
}

void pages_share_excess(struct page_table *t, uint64_t ino, uint64_t excess)
{
    if (!t->shared)
        return;
    struct pages_truncation *e = &t->shared->at[ino % PAGES_TRUNCATIONS];
    if (excess > 0 || e->ino == ino)
        e->ino = 0;
    if (excess > 0) {
        e->old_size = excess;
        e->ino = ino;
    }
}
