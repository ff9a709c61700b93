#include "fs/store/lmdb/pages.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/limits.h"
#include "fs/store/lmdb/page.h"

enum {
    DEPTH_MAX = 32, /* LMDB's */
    TREES_MAX = 16,
    PAGE_FIRST = 2,  /* behind the metas */
    FREED_FLAGS = 8, /* its keys are numbers */
    VALUE_FLAG = 4,
    VALUE_FLAGS_AT = 10, /* in the head of a value's first page */
    VALUE_PAGES_AT = 12,
};
#define FILE_SIZE_MAX (16 * 1024 * GIB) /* what is mapped: fs/store/environment.c */

struct key {
    const uint8_t *bytes; /* NULL: no bound */
    size_t size;
};

/* A page on the way from the root; keys are in the pages above. */
struct level {
    struct page page;
    uint32_t next;
    struct key low, high; /* low <= all its keys < high */
};

struct walk {
    int fd;
    uint32_t page_size;
    uint64_t page_count, file_pages;
    uint64_t transaction;
    uint8_t *seen;  /* a bit for each page */
    uint8_t *bytes; /* a page for each level */
    struct level levels[DEPTH_MAX];
    struct pages_found *found;
    const struct pages_stop *stop;
    struct checksums *learner;

    const char *const *names;
    uint32_t tree_count, required_count;
    struct page_tree trees[TREES_MAX];
    uint32_t named; /* a bit for each that was found */

    /* the tree that is walked */
    uint32_t tree;
    bool has_numbers; /* as keys */
    int (*each)(struct walk *w, const struct page_node *node);
    uint64_t branches, leaves, entries;
};

__attribute__((format(printf, 2, 3))) static int bad(struct walk *w, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(w->found->problem, sizeof w->found->problem, format, arguments);
    va_end(arguments);
    return -EBADMSG;
}

uint64_t pages_key_term(uint32_t tree, const void *key, size_t size)
{
    return XXH3_64bits_withSeed(key, size, tree);
}

/* ---- pages ---- */

/* Pages @first.. are used by what is looked at, and by nothing else. */
static int take(struct walk *w, uint64_t first, uint64_t count)
{
    if (first < PAGE_FIRST || first >= w->page_count || count > w->page_count - first)
        return bad(w, "page %" PRIu64 " is not in the file", first);
    for (uint64_t i = first; i < first + count; i++) {
        uint8_t bit = (uint8_t)(1u << i % 8);
        if (w->seen[i / 8] & bit)
            return bad(w, "page %" PRIu64 " is used twice", i);
        w->seen[i / 8] |= bit;
    }
    return 0;
}

static int read_at(struct walk *w, uint64_t page, void *bytes, size_t size)
{
    size_t done = 0;
    if (page >= w->file_pages)
        return bad(w, "page %" PRIu64 " is not in the file", page);
    while (done < size) {
        ssize_t got =
            pread(w->fd, (uint8_t *)bytes + done, size - done, (off_t)(page * w->page_size + done));
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return bad(w, "page %" PRIu64 " cannot be read: %s", page,
                       got < 0 ? strerror(errno) : "the file is truncated");
        done += (size_t)got;
    }
    return 0;
}

/* Ask the disk for all of them at once: one after the other would take it long. */
static void read_ahead(const struct walk *w, const struct page *branch)
{
    for (uint32_t i = 0; i < branch->count; i++) {
        uint64_t below = page_node(branch, i).below;
        if (below < w->file_pages)
            (void)posix_fadvise(w->fd, (off_t)(below * w->page_size), w->page_size,
                                POSIX_FADV_WILLNEED);
    }
}

/* ---- keys ---- */

static int compare(const struct walk *w, struct key a, struct key b)
{
    if (w->has_numbers) {
        uint64_t x, y;
        memcpy(&x, a.bytes, sizeof x);
        memcpy(&y, b.bytes, sizeof y);
        return (x > y) - (x < y);
    }
    int order = memcmp(a.bytes, b.bytes, a.size < b.size ? a.size : b.size);
    return order ? order : (a.size > b.size) - (a.size < b.size);
}

/* The first key of a branch says nothing. */
static int check_order(struct walk *w, const struct level *l, uint64_t number)
{
    struct key before = l->low;
    bool may_equal = true; /* the bound */
    for (uint32_t i = l->page.is_branch; i < l->page.count; i++) {
        struct page_node n = page_node(&l->page, i);
        struct key key = {n.key, n.key_size};
        bool is_key = w->has_numbers ? key.size == 8 : key.size > 0 && key.size <= PAGE_KEY_MAX;
        if (!is_key)
            return bad(w, "page %" PRIu64 " has a key of %zu bytes", number, key.size);
        int order = before.bytes ? compare(w, before, key) : -1;
        if (order > 0 || (order == 0 && !may_equal))
            return bad(w, "page %" PRIu64 " has keys out of order", number);
        before = key;
        may_equal = false;
    }
    if (before.bytes && l->high.bytes && compare(w, before, l->high) >= 0)
        return bad(w, "page %" PRIu64 " has keys that belong to the next page", number);
    return 0;
}

/* ---- trees ---- */

static int read_leaf(struct walk *w, const struct level *l)
{
    w->leaves++;
    for (uint32_t i = 0; i < l->page.count; i++) {
        struct page_node n = page_node(&l->page, i);
        int rc = w->each(w, &n);
        if (rc)
            return rc;
    }
    w->entries += l->page.count;
    return 0;
}

/* The page @number, at @depth of a tree that is @tree_depth deep, with its bounds set. */
static int enter(struct walk *w, uint32_t depth, uint32_t tree_depth, uint64_t number)
{
    struct level *l = &w->levels[depth];
    uint8_t *bytes = w->bytes + (size_t)depth * w->page_size;
    if (w->stop && w->stop->is_due(w->stop->context))
        return -ECANCELED;
    int rc = take(w, number, 1);
    if (rc == 0)
        rc = read_at(w, number, bytes, w->page_size);
    if (rc)
        return rc;
    w->found->pages++;
    const char *problem = page_read(bytes, w->page_size, number, &l->page);
    if (problem)
        return bad(w, "page %" PRIu64 ": %s", number, problem);
    if (l->page.is_branch == (depth + 1 == tree_depth))
        return bad(w, "page %" PRIu64 " is at the wrong depth", number);
    if (w->learner)
        checksums_learn(w->learner, bytes, 1);
    l->next = 0;
    rc = check_order(w, l, number);
    if (rc || !l->page.is_branch)
        return rc ? rc : read_leaf(w, l);
    if (l->page.count < 2 && !w->has_numbers) /* LMDB asserts so */
        return bad(w, "branch page %" PRIu64 " has only one child", number);
    w->branches++;
    read_ahead(w, &l->page);
    return 0;
}

/* To the next page below that of @depth. */
static int descend(struct walk *w, uint32_t depth, uint32_t tree_depth)
{
    struct level *l = &w->levels[depth], *below = l + 1;
    struct page_node n = page_node(&l->page, l->next), after = {.key = NULL};
    below->low = l->next ? (struct key){n.key, n.key_size} : l->low;
    below->high = l->high;
    if (++l->next < l->page.count) {
        after = page_node(&l->page, l->next);
        below->high = (struct key){after.key, after.key_size};
    }
    return enter(w, depth + 1, tree_depth, n.below);
}

static int walk_pages(struct walk *w, const struct page_tree *t)
{
    w->levels[0].low = w->levels[0].high = (struct key){.bytes = NULL};
    int rc = enter(w, 0, t->depth, t->root);
    uint32_t depth = 0;
    while (rc == 0) {
        struct level *l = &w->levels[depth];
        if (l->page.is_branch && l->next < l->page.count) {
            rc = descend(w, depth, t->depth);
            depth += w->levels[depth + 1].page.is_branch;
        } else if (depth-- == 0) {
            break;
        }
    }
    return rc;
}

static int walk_tree(struct walk *w, const struct page_tree *t, const char *name)
{
    w->branches = w->leaves = w->entries = 0;
    if (t->root == PAGE_NONE)
        return t->entries == 0 && t->depth == 0 ? 0 : bad(w, "the tree of %s has no root", name);
    if (t->depth == 0 || t->depth > DEPTH_MAX)
        return bad(w, "the tree of %s has an invalid depth of %u", name, t->depth);
    int rc = walk_pages(w, t);
    if (rc)
        return rc;
    if (w->branches != t->branches || w->leaves != t->leaves || w->entries != t->entries)
        return bad(w, "the tree of %s has a wrong page or record count", name);
    return 0;
}

/* ---- what is in them ---- */

static int on_tree(struct walk *w, const struct page_node *n)
{
    for (uint32_t i = 0; i < w->tree_count; i++) {
        if (strlen(w->names[i]) != n->key_size || memcmp(w->names[i], n->key, n->key_size) != 0)
            continue;
        if (!n->is_tree)
            break;
        w->trees[i] = page_tree_read(n->value);
        w->named |= UINT32_C(1) << i;
        return 0;
    }
    return bad(w, "the file contains an unknown tree");
}

static int on_record(struct walk *w, const struct page_node *n)
{
    if (w->tree < w->required_count) {
        w->found->keys += pages_key_term(w->tree, n->key, n->key_size);
        w->found->records++;
    }
    if (n->is_tree)
        return bad(w, "a record of %s is a subtree instead of a value", w->names[w->tree]);
    if (n->value)
        return 0;
    uint64_t count = page_count_of(n->value_size, w->page_size);
    if (n->pages < w->file_pages && count > w->file_pages - n->pages)
        return bad(w, "page %" PRIu64 " is not in the file", n->pages + count - 1);
    return take(w, n->pages, count);
}

/* Numbers of pages, the greatest first, behind how many they are: LMDB takes them from the end. */
static int check_freed(struct walk *w, const uint8_t *bytes, size_t size)
{
    uint64_t count = 0, before = UINT64_MAX, page;
    if (size >= sizeof count)
        memcpy(&count, bytes, sizeof count);
    if (size < sizeof count || size % sizeof count || count > size / sizeof count - 1)
        return bad(w, "a list of free pages has an invalid length");
    for (uint64_t i = 1; i <= count; i++) {
        memcpy(&page, bytes + i * sizeof page, sizeof page);
        if (page >= before)
            return bad(w, "a list of free pages is out of order");
        int rc = take(w, page, 1);
        if (rc)
            return rc;
        before = page;
    }
    return 0;
}

/* A long list is on pages of its own, whose head says how many: LMDB frees as many. */
static int read_freed(struct walk *w, const struct page_node *n)
{
    uint64_t number;
    uint32_t count;
    uint16_t flags;
    if (n->value_size / sizeof number > w->page_count + 1)
        return bad(w, "a list of free pages is too long");
    uint64_t pages = page_count_of(n->value_size, w->page_size);
    uint8_t *bytes = malloc(pages * w->page_size);
    if (!bytes)
        return -ENOMEM;
    int rc = read_at(w, n->pages, bytes, pages * w->page_size);
    if (rc == 0) {
        memcpy(&number, bytes, sizeof number);
        memcpy(&flags, bytes + VALUE_FLAGS_AT, sizeof flags);
        memcpy(&count, bytes + VALUE_PAGES_AT, sizeof count);
        bool is_head = number == n->pages && flags == VALUE_FLAG &&
                       count >= page_count_of(n->value_size, w->page_size);
        rc = is_head ? take(w, number, count)
                     : bad(w, "overflow page %" PRIu64 " has an invalid header", n->pages);
    }
    if (rc == 0)
        rc = check_freed(w, bytes + PAGE_HEAD_SIZE, n->value_size);
    if (rc == 0 && w->learner)
        checksums_learn(w->learner, bytes, pages);
    free(bytes);
    return rc;
}

static int on_freed(struct walk *w, const struct page_node *n)
{
    uint64_t transaction;
    memcpy(&transaction, n->key, sizeof transaction);
    if (transaction > w->transaction)
        return bad(w, "a list of free pages belongs to a future transaction");
    return n->value ? check_freed(w, n->value, n->value_size) : read_freed(w, n);
}

/* ---- the whole ---- */

static int walk_records(struct walk *w)
{
    for (w->tree = 0; w->tree < w->tree_count; w->tree++) {
        if (!(w->named >> w->tree & 1))
            continue; /* an earlier one has its name */
        if (w->trees[w->tree].flags)
            return bad(w, "the tree of %s has unexpected flags", w->names[w->tree]);
        int rc = walk_tree(w, &w->trees[w->tree], w->names[w->tree]);
        if (rc)
            return rc;
    }
    return 0;
}

static bool has_all(const struct walk *w)
{
    for (uint32_t i = 0; i < w->required_count; i++) {
        uint32_t first = 0;
        while (strcmp(w->names[first], w->names[i]) != 0)
            first++;
        if (!(w->named >> first & 1))
            return false;
    }
    return true;
}

static int walk_all(struct walk *w, const struct page_meta *meta)
{
    if (meta->freed.flags != FREED_FLAGS || meta->main.flags)
        return bad(w, "the main or free-page tree has unexpected flags");
    w->has_numbers = true;
    w->each = on_freed;
    int rc = walk_tree(w, &meta->freed, "free pages");
    w->has_numbers = false;
    w->each = on_tree;
    if (rc == 0)
        rc = walk_tree(w, &meta->main, "trees");
    if (rc == 0 && !has_all(w))
        return bad(w, "a tree is missing");
    w->each = on_record;
    return rc ? rc : walk_records(w);
}

static int read_metas(struct walk *w, const uint8_t *metas, struct page_meta *meta)
{
    struct page_meta other;
    if (!page_meta_read(metas, meta) || !page_meta_read(metas + w->page_size, &other) ||
        meta->page_size != w->page_size || other.page_size != w->page_size)
        return bad(w, "the LMDB meta pages are invalid");
    if (other.transaction > meta->transaction)
        *meta = other;
    if (meta->last < PAGE_FIRST - 1 || meta->last >= FILE_SIZE_MAX / w->page_size)
        return bad(w, "the last page number %" PRIu64 " is out of range", meta->last);
    return 0;
}

int pages_check(int fd, const uint8_t *metas, uint32_t page_size, const char *const *trees,
                uint32_t tree_count, uint32_t local_count, struct pages_found *found)
{
    return pages_check_until(fd, metas, page_size, trees, tree_count, local_count, NULL, NULL,
                             found);
}

int pages_check_until(int fd, const uint8_t *metas, uint32_t page_size, const char *const *trees,
                      uint32_t tree_count, uint32_t local_count, const struct pages_stop *stop,
                      struct checksums *learner, struct pages_found *found)
{
    *found = (struct pages_found){.pages = 0};
    struct walk w = {.fd = fd,
                     .page_size = page_size,
                     .found = found,
                     .stop = stop,
                     .learner = learner,
                     .names = trees,
                     .tree_count = tree_count + local_count,
                     .required_count = tree_count};
    struct page_meta meta;
    struct stat s;
    if (w.tree_count > TREES_MAX || page_size < PAGE_SIZE_LEAST || page_size > PAGE_SIZE_MOST)
        return bad(&w, "the LMDB meta pages are invalid");
    int rc = read_metas(&w, metas, &meta);
    if (rc)
        return rc;
    if (fstat(fd, &s))
        return -errno;
    w.page_count = meta.last + 1;
    w.file_pages = (uint64_t)s.st_size / page_size;
    w.transaction = meta.transaction;
    w.seen = calloc(w.page_count / 8 + 1, 1);
    w.bytes = malloc((size_t)DEPTH_MAX * page_size);
    rc = w.seen && w.bytes ? walk_all(&w, &meta) : -ENOMEM;
    free(w.seen);
    free(w.bytes);
    return rc;
}
