#include "fs/store/snapshot_diff/tree_diff.h"

#include <errno.h>

static int check_cancelled(const struct tree_diff *d)
{
    return atomic_load(d->paths[TREE_OLD].is_cancelled) ? -ECANCELED : 0;
}

/* ---- comparing ---- */

static int compare_entries(struct tree_diff *d, const struct inode_pair *p)
{
    struct history_key key;
    int rc;
    tree_key_start(&key, p->ino);
    while ((rc = tree_changes_next_key(&d->changes, p, DB_DIRENTS, &key)) == 0) {
        uint64_t inos[TREE_SIDES];
        uint32_t mode;
        int differs = tree_changes_compare_entry(&d->changes, p, &key, inos, &mode);
        rc = differs < 0 ? differs : check_cancelled(d);
        for (int side = 0; rc == 0 && differs && side < TREE_SIDES; side++)
            rc = inos[side] ? tree_paths_add(&d->paths[side], inos[side], &key) : 0;
        if (rc)
            return rc;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Returns 1 if the file is modified, 0 if not, or -errno. */
static int is_modified(struct tree_diff *d, const struct inode_pair *p)
{
    const struct fs_attr *old = &p->of[TREE_OLD].attr, *new = &p->of[TREE_NEW].attr;
    if (old->mode != new->mode || old->uid != new->uid || old->gid != new->gid ||
        old->size != new->size || old->mtime_ns != new->mtime_ns)
        return 1;
    struct history_key key;
    int rc = 0;
    tree_key_start(&key, p->ino);
    while (rc == 0 && (rc = tree_changes_next_key(&d->changes, p, DB_XATTRS, &key)) == 0)
        rc = tree_changes_compare_xattr(&d->changes, p, &key);
    if (rc != -ENOENT)
        return rc;
    uint64_t index = 0; /* a program may have restored the mtime */
    while ((rc = check_cancelled(d)) == 0 &&
           (rc = tree_changes_next_chunk(&d->changes, p, &index)) == 0 &&
           (rc = tree_changes_compare_chunk(&d->changes, p, index)) == 0)
        index++;
    return rc == -ENOENT ? 0 : rc;
}

static int compare_inode(struct tree_diff *d, const struct inode_pair *p)
{
    if (!p->has[TREE_OLD] && !p->has[TREE_NEW])
        return 0;
    int rc = compare_entries(d, p);
    if (rc == 0 && p->has[TREE_OLD] && p->has[TREE_NEW])
        rc = is_modified(d, p);
    if (rc <= 0)
        return rc;
    rc = tree_paths_want(&d->paths[TREE_NEW], p->ino);
    if (rc == 0)
        tree_paths_find(&d->paths[TREE_NEW], p->ino)->is_modified = true;
    return rc;
}

int tree_diff_compute(struct tree_diff *d, struct store_reader *r, const struct tree_snapshot *old,
                      const struct tree_snapshot *new, const _Atomic bool *is_cancelled)
{
    struct inode_pair p = {.ino = 0};
    tree_changes_init(&d->changes, old, new);
    for (int side = 0; side < TREE_SIDES; side++)
        d->paths[side] = (struct tree_paths){
            .changes = &d->changes, .side = (enum tree_side)side, .is_cancelled = is_cancelled};
    int rc = tree_changes_begin(&d->changes, r);
    while (rc == 0 && (rc = check_cancelled(d)) == 0 &&
           (rc = tree_changes_next_inode(&d->changes, &p)) == 0)
        rc = compare_inode(d, &p);
    if (rc == -ENOENT)
        rc = tree_paths_resolve(&d->paths[TREE_OLD]);
    if (rc == 0)
        rc = tree_paths_resolve(&d->paths[TREE_NEW]);
    tree_changes_end(&d->changes);
    return rc;
}

void tree_diff_deinit(struct tree_diff *d)
{
    for (int side = 0; side < TREE_SIDES; side++)
        tree_paths_deinit(&d->paths[side]);
}

/* ---- listing ---- */

struct listing {
    struct tree_diff *diff;
    int (*each)(void *context, const struct tree_difference *difference);
    void *context;
};

static int report(const struct listing *l, enum tree_diff_kind kind, const struct tree_node *node,
                  const struct tree_name *old, const struct tree_name *new)
{
    struct tree_difference difference = {.kind = kind, .mode = node->mode, .from = ""};
    struct tree_paths *paths = l->diff->paths;
    int rc = 0;
    if (old)
        rc = tree_paths_text(&paths[TREE_OLD], old, new ? &difference.from : &difference.path);
    if (rc == 0 && kind != TREE_REMOVED)
        rc = tree_paths_text(&paths[TREE_NEW], new, &difference.path);
    return rc ? rc : l->each(l->context, &difference);
}

static const struct tree_name *first_changed(const struct tree_name *name)
{
    while (name && !name->is_changed)
        name = name->next;
    return name;
}

/* Either node may be NULL. */
static int list_inode(const struct listing *l, const struct tree_node *old,
                      const struct tree_node *new)
{
    const struct tree_name *lost = old ? first_changed(old->names) : NULL;
    int rc = 0;
    if (new &&new->is_modified &&new->ino == FS_ROOT_INO)
        rc = report(l, TREE_MODIFIED, new, NULL, NULL);
    for (const struct tree_name *n = new ? new->names : NULL; rc == 0 && n; n = n->next) {
        bool is_added = n->is_changed && !lost;
        if (n->is_changed)
            rc = report(l, is_added ? TREE_ADDED : TREE_RENAMED, new, lost, n);
        if (n->is_changed && lost)
            lost = first_changed(lost->next);
        if (rc == 0 && new->is_modified && !is_added)
            rc = report(l, TREE_MODIFIED, new, NULL, n);
    }
    for (; rc == 0 && lost; lost = first_changed(lost->next))
        rc = report(l, TREE_REMOVED, old, lost, NULL);
    return rc;
}

int tree_diff_list(struct tree_diff *d,
                   int (*each)(void *context, const struct tree_difference *difference),
                   void *context)
{
    const struct listing l = {d, each, context};
    const struct tree_paths *old = &d->paths[TREE_OLD], *new = &d->paths[TREE_NEW];
    int rc = 0;
    for (const struct tree_node *n = new->nodes; rc == 0 && n; n = n->hh.next)
        rc = list_inode(&l, tree_paths_find(old, n->ino), n);
    for (const struct tree_node *n = old->nodes; rc == 0 && n; n = n->hh.next)
        rc = tree_paths_find(new, n->ino) ? 0 : list_inode(&l, n, NULL);
    return rc;
}
