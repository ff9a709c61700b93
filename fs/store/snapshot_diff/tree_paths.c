#include "fs/store/snapshot_diff/tree_paths.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/tally.h"
#include "fs/store/dirent.h"

#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)      tally_calloc(TALLY_DIFFS, 1, size)
#define uthash_free(block, size) tally_free(TALLY_DIFFS, block)

enum { PROBES = 32 }; /* roughly the cost of one bisection, in entries */

struct tree_node *tree_paths_find(const struct tree_paths *p, uint64_t ino)
{
    struct tree_node *n;
    HASH_FIND(hh, p->nodes, &ino, sizeof ino, n);
    return n;
}

static int node_of(struct tree_paths *p, uint64_t ino, struct tree_node **out)
{
    *out = tree_paths_find(p, ino);
    if (*out)
        return 0;
    struct inode inode;
    int rc = inode_read(p->changes->sides[p->side], p->changes->txn, ino, &inode);
    if (rc)
        return rc == -ENOENT ? -EBADMSG : rc;
    struct tree_node *n = tally_calloc(TALLY_DIFFS, 1, sizeof *n);
    if (!n)
        return -ENOMEM;
    n->ino = ino;
    n->parent = inode.parent;
    n->mode = inode.attr.mode;
    n->missing = inode_is_dir(&inode) ? ino != FS_ROOT_INO : inode.attr.nlink;
    HASH_ADD(hh, p->nodes, ino, sizeof n->ino, n);
    p->changes->visited++;
    *out = n;
    return 0;
}

int tree_paths_want(struct tree_paths *p, uint64_t ino)
{
    struct tree_node *n, *dir;
    int rc = node_of(p, ino, &n);
    for (; rc == 0 && !n->is_wanted; n = dir) {
        n->is_wanted = true;
        if (n->ino == FS_ROOT_INO)
            return 0;
        if (n->parent == 0) {
            n->next_wanted = p->strays;
            p->strays = n;
            return 0;
        }
        rc = node_of(p, n->parent, &dir);
        if (rc)
            return rc;
        n->next_wanted = dir->wanted_children;
        dir->wanted_children = n;
    }
    return rc;
}

static int add_name(struct tree_paths *p, struct tree_node *n, const struct dirent_name *name,
                    bool is_changed)
{
    if (n->missing == 0)
        return -EBADMSG; /* the inode has more names than links */
    struct tree_name *added = tally_calloc(TALLY_DIFFS, 1, sizeof *added + name->size + 1);
    if (!added)
        return -ENOMEM;
    added->next = n->names;
    added->dir = name->parent;
    added->is_changed = is_changed;
    memcpy(added->text, name->name, name->size);
    n->names = added;
    n->missing--;
    return tree_paths_want(p, name->parent);
}

int tree_paths_add(struct tree_paths *p, uint64_t ino, const struct history_key *key)
{
    struct tree_node *n;
    const struct dirent_name name = {record_key_read_u64(key->bytes), tree_key_name(key),
                                     tree_key_name_size(key)};
    int rc = node_of(p, ino, &n);
    return rc ? rc : add_name(p, n, &name, true);
}

/* ---- searching ---- */

struct search {
    struct tree_paths *paths;
    uint64_t dir;
    uint64_t parent;  /* only inodes with this `parent` are wanted: `dir`, or 0 for strays */
    uint64_t missing; /* names */
    uint64_t cookie, entries_left;
    uint64_t *queue; /* for strays: the directories still to be searched */
    size_t queued, queue_room;
    int rc;
};

static uint64_t count_missing(const struct tree_node *wanted)
{
    uint64_t count = 0;
    for (; wanted; wanted = wanted->next_wanted)
        count += wanted->missing;
    return count;
}

/* Returns 1 if @name refers to @ino in the state @side, 0 if not, or -errno. */
static int is_in(const struct tree_paths *p, enum tree_side side, const struct dirent_name *name,
                 uint64_t ino)
{
    struct dirent d;
    int rc = dirent_get(p->changes->sides[side], p->changes->txn, name, &d);
    return rc == -ENOENT ? 0 : rc ? rc : d.ino == ino;
}

static int consider(struct search *s, uint64_t ino, const struct dirent_name *name)
{
    struct tree_paths *p = s->paths;
    struct tree_node *n = tree_paths_find(p, ino);
    if (!n || !n->is_wanted || n->missing == 0 || n->parent != s->parent)
        return 0;
    /* A name that the other state lacks was added by the caller. Asking the store is faster than a
     * search of the inode's names, of which there can be many. */
    int is_unknown = n->names ? is_in(p, p->side == TREE_OLD ? TREE_NEW : TREE_OLD, name, ino) : 1;
    if (is_unknown <= 0)
        return is_unknown;
    s->missing--;
    return add_name(p, n, name, false);
}

static int enqueue(struct search *s, uint64_t dir)
{
    if (s->queued == s->queue_room) {
        uint64_t *larger =
            tally_reallocarray(TALLY_DIFFS, s->queue, 2 * s->queue_room + 64, sizeof *larger);
        if (!larger)
            return -ENOMEM;
        s->queue = larger;
        s->queue_room = 2 * s->queue_room + 64;
    }
    s->queue[s->queued++] = dir;
    return 0;
}

static int on_entry(void *search, const struct dirent *d, const char *name, size_t size)
{
    struct search *s = search;
    s->paths->changes->visited++;
    s->cookie = d->cookie;
    if (atomic_load(s->paths->is_cancelled))
        s->rc = -ECANCELED;
    else if (s->parent == 0 && S_ISDIR(d->mode))
        s->rc = enqueue(s, d->ino);
    else
        s->rc = consider(s, d->ino, &(struct dirent_name){s->dir, name, size});
    return s->rc || s->missing == 0 || --s->entries_left == 0;
}

/* Continues the scan of s->dir. */
static int scan(struct search *s, uint64_t entries_max)
{
    const struct tree_changes *c = s->paths->changes;
    if (s->missing == 0)
        return 0;
    s->entries_left = entries_max;
    int rc = dirent_walk(c->sides[s->paths->side], c->txn, s->dir, s->cookie, on_entry, s);
    return rc ? rc : s->rc;
}

struct probe {
    struct dirent entry; /* ino 0: there is none */
    size_t size;
    char name[FILE_NAME_MAX];
};

static int on_probe(void *probe, const struct dirent *d, const char *name, size_t size)
{
    struct probe *p = probe;
    p->entry = *d;
    p->size = size;
    memcpy(p->name, name, size);
    return 1;
}

/* Files that were created in a directory have ascending inode numbers in the order of their
 * cookies, so a bisection usually finds the name. It reads the live directory, in which each probe
 * takes constant time, and then verifies the result. */
static int bisect(struct search *s, const struct tree_node *n, uint64_t high)
{
    struct tree_changes *c = s->paths->changes;
    for (uint64_t low = s->cookie + 1; low < high;) {
        uint64_t middle = low + (high - low) / 2;
        struct probe p = {.size = 0};
        int rc = dirent_walk(c->live, c->txn, s->dir, middle - 1, on_probe, &p);
        c->visited++;
        if (rc)
            return rc;
        if (p.entry.ino == n->ino) {
            const struct dirent_name name = {s->dir, p.name, p.size};
            rc = is_in(s->paths, s->paths->side, &name, n->ino);
            return rc <= 0 ? rc : consider(s, n->ino, &name);
        }
        if (p.entry.ino != 0 && p.entry.ino < n->ino)
            low = p.entry.cookie + 1;
        else
            high = middle;
    }
    return 0;
}

static int search_dir(struct tree_paths *p, const struct tree_node *dir, uint64_t next_cookie)
{
    struct search s = {p, dir->ino, dir->ino, .missing = count_missing(dir->wanted_children)};
    int rc = scan(&s, PROBES * s.missing);
    for (const struct tree_node *n = dir->wanted_children; rc == 0 && n; n = n->next_wanted)
        if (n->missing == 1 && !n->names)
            rc = bisect(&s, n, next_cookie);
    if (rc == 0)
        rc = scan(&s, UINT64_MAX);
    return rc == 0 && s.missing > 0 ? -EBADMSG : rc;
}

static int search_tree(struct tree_paths *p)
{
    struct search s = {.paths = p, .missing = count_missing(p->strays)};
    int rc = enqueue(&s, FS_ROOT_INO);
    while (rc == 0 && s.missing > 0 && s.queued > 0) {
        s.dir = s.queue[--s.queued];
        s.cookie = 0;
        rc = scan(&s, UINT64_MAX);
    }
    tally_free(TALLY_DIFFS, s.queue);
    return rc == 0 && s.missing > 0 ? -EBADMSG : rc;
}

int tree_paths_resolve(struct tree_paths *p)
{
    struct meta meta;
    int rc = store_meta_read(p->changes->live, p->changes->txn, &meta);
    if (rc == 0)
        rc = search_tree(p); /* first, because it adds directories */
    for (const struct tree_node *n = p->nodes; rc == 0 && n; n = n->hh.next)
        rc = search_dir(p, n, meta.next_cookie);
    return rc;
}

/* ---- results ---- */

static const struct tree_name *name_above(const struct tree_paths *p, const struct tree_name *name)
{
    return tree_paths_find(p, name->dir)->names; /* the root has none */
}

int tree_paths_text(struct tree_paths *p, const struct tree_name *name, const char **path)
{
    size_t size = 0, depth = 0;
    for (const struct tree_name *n = name; n; n = name_above(p, n)) {
        if (++depth > HASH_COUNT(p->nodes))
            return -EBADMSG; /* a directory contains itself */
        size += 1 + strlen(n->text);
    }
    if (size >= p->text_room) {
        char *larger = tally_reallocarray(TALLY_DIFFS, p->text, 2 * size + 1, 1);
        if (!larger)
            return -ENOMEM;
        p->text = larger;
        p->text_room = 2 * size + 1;
    }
    p->text[size] = '\0';
    for (const struct tree_name *n = name; n; n = name_above(p, n)) {
        size_t length = strlen(n->text);
        size -= length;
        memcpy(p->text + size, n->text, length);
        p->text[--size] = '/';
    }
    *path = name ? p->text : "/";
    return 0;
}

void tree_paths_deinit(struct tree_paths *p)
{
    struct tree_node *n = p->nodes;
    HASH_CLEAR(hh, p->nodes);
    while (n) {
        struct tree_node *next = n->hh.next;
        while (n->names) {
            struct tree_name *name = n->names;
            n->names = name->next;
            tally_free(TALLY_DIFFS, name);
        }
        tally_free(TALLY_DIFFS, n);
        n = next;
    }
    tally_free(TALLY_DIFFS, p->text);
}
