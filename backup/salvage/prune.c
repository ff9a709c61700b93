#include "backup/salvage/prune.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/acl.h"
#include "fs/store/dirent.h"
#include "fs/store/xattr.h"

enum { LABEL_SIZE = 32 };

struct prune {
    struct rebuild *rebuild;
    struct store *s;
    struct salvage_losses *losses;
    struct rebuild_node *lost_found; /* NULL until it is needed */
    uint64_t visit;
};

struct entry {
    struct rebuild_node *dir, *target; /* no target: its inode is lost */
    struct dirent_name name;           /* followed by a NUL */
    struct dirent dirent;
};

static bool is_suspect(const struct rebuild_node *n)
{
    return n->mark >= MARK_UNCERTAIN;
}

static bool is_usable(const struct rebuild_node *n)
{
    return n && n->type && (S_ISDIR(n->type) || !is_suspect(n));
}

static enum salvage_loss_kind loss_of(const struct rebuild_node *n)
{
    return n && n->mark == MARK_UNCERTAIN ? SALVAGE_LOST_VERSION : SALVAGE_LOST_FILE;
}

/* ---- reports ---- */

/* Frees @rest. Returns NULL without memory. */
static char *prepend(const char *separator, const char *name, char *rest)
{
    char *path = NULL;
    if (rest && asprintf(&path, "%s%s%s", separator, name, rest) < 0)
        path = NULL;
    free(rest);
    return path;
}

static const char *label_of(const struct rebuild_node *n, char label[LABEL_SIZE])
{
    snprintf(label, LABEL_SIZE, "#%" PRIu64, n->ino);
    return label;
}

/* Reports @n itself, or its entry @name. Outdated names can form a cycle. */
static int report(struct prune *p, enum salvage_loss_kind kind, struct rebuild_node *n,
                  const char *name, const char *found_at)
{
    char label[LABEL_SIZE], *path = strdup("");
    if (name)
        path = prepend("/", name, path);
    for (p->visit++; n->dir && n->visit != p->visit; n = n->dir) {
        n->visit = p->visit;
        path = prepend("/", n->name, path);
    }
    if (n->ino != FS_ROOT_INO)
        path = prepend("", label_of(n, label), path);
    int rc = path ? salvage_losses_add(p->losses, kind, path[0] ? path : "/", found_at) : -ENOMEM;
    free(path);
    return rc;
}

/* ---- entries ---- */

static int set_place(struct rebuild_node *n, struct rebuild_node *dir, const char *name)
{
    free(n->name);
    n->name = strdup(name);
    n->dir = dir;
    return n->name ? 0 : -ENOMEM;
}

static bool is_place(const struct entry *e)
{
    return e->target && e->target->dir == e->dir && strcmp(e->target->name, e->name.name) == 0;
}

static bool is_trusted(const struct entry *e)
{
    const struct rebuild_node *n = e->target, *dir = e->dir;
    if (!is_usable(n) || n->type != e->dirent.mode || n->ino == FS_ROOT_INO)
        return false;
    if (S_ISDIR(n->type) && n->names > 0 && !is_place(e))
        return false;
    return !is_suspect(dir) || e->dirent.cookie >= dir->current_cookie ||
           (!is_suspect(n) && n->changed_slot < dir->marked_slot);
}

static int count_name(struct rebuild_node *n, struct rebuild_node *dir, const char *name)
{
    n->has_several_parents |= n->names++ > 0 && n->dir != dir;
    dir->subdirectories += S_ISDIR(n->type);
    dir->has_entries = true;
    return set_place(n, dir, name);
}

static int count_entry(struct prune *p, const struct entry *e)
{
    (void)p;
    struct rebuild_node *n = e->target;
    if (is_trusted(e))
        return count_name(n, e->dir, e->name.name);
    return n && !n->dir && n->ino != FS_ROOT_INO ? set_place(n, e->dir, e->name.name) : 0;
}

/* The place of an inode that keeps no name is reported with that inode. */
static int remove_untrusted_entry(struct prune *p, const struct entry *e)
{
    const struct rebuild_node *n = e->target;
    if (is_trusted(e))
        return 0;
    int rc = dirent_remove(p->s, &e->name, &e->dirent);
    if (rc || (n && !n->type) || (n && is_place(e)))
        return rc;
    return report(p, is_usable(n) ? SALVAGE_LOST_NAME : loss_of(n), e->dir, e->name.name, NULL);
}

typedef int entry_visitor(struct prune *p, const struct entry *e);

static int visit_entries(struct prune *p, struct rebuild_node *dir, entry_visitor *visit)
{
    struct history_key key;
    int rc;
    tree_key_start(&key, dir->ino);
    while ((rc = tree_key_next(p->s, p->s->txn, DB_DIRENTS, &key)) == 0) {
        struct entry e = {.dir = dir,
                          .name = {dir->ino, tree_key_name(&key), tree_key_name_size(&key)}};
        key.bytes[key.size] = '\0';
        rc = dirent_get(p->s, p->s->txn, &e.name, &e.dirent);
        e.target = rebuild_find(p->rebuild, e.dirent.ino);
        if (rc || (rc = visit(p, &e)) || (rc = rebuild_pace(p->rebuild, 0)))
            return rc;
    }
    return rc == -ENOENT ? 0 : rc;
}

static int count_entries(struct prune *p, struct rebuild_node *n)
{
    return S_ISDIR(n->type) ? visit_entries(p, n, count_entry) : 0;
}

static int remove_untrusted_entries(struct prune *p, struct rebuild_node *n)
{
    return S_ISDIR(n->type) ? visit_entries(p, n, remove_untrusted_entry) : 0;
}

/* ---- inodes without a name ---- */

static int add_name(struct prune *p, struct rebuild_node *n, struct rebuild_node *dir,
                    const char *name)
{
    int rc = dirent_add(p->s, &(struct dirent_name){dir->ino, name, strlen(name)}, n->ino, n->type);
    return rc ? rc : count_name(n, dir, name);
}

static int create_lost_found(struct prune *p)
{
    char name[LABEL_SIZE] = "lost+found";
    struct dirent_name in_root = {FS_ROOT_INO, name, strlen(name)};
    struct dirent taken;
    int rc;
    for (unsigned i = 1; (rc = dirent_get(p->s, p->s->txn, &in_root, &taken)) == 0; i++)
        in_root.size = (size_t)snprintf(name, sizeof name, "lost+found.%u", i);
    if (rc == -ENOENT)
        rc = rebuild_add_directory(p->rebuild, &p->lost_found);
    return rc ? rc : add_name(p, p->lost_found, rebuild_find(p->rebuild, FS_ROOT_INO), name);
}

static bool is_nameless(const struct rebuild_node *n)
{
    return n->names == 0 && n->ino != FS_ROOT_INO;
}

/* A suspect directory without a name or an entry may have been removed. */
static bool is_worth_keeping(const struct rebuild_node *n)
{
    return !is_suspect(n) || n->has_entries;
}

static int report_nameless(struct prune *p, struct rebuild_node *n)
{
    char label[LABEL_SIZE], path[2 * LABEL_SIZE + 2];
    if (!is_nameless(n))
        return 0;
    if (!is_worth_keeping(n))
        return report(p, loss_of(n), n, NULL, NULL);
    int rc = p->lost_found ? 0 : create_lost_found(p);
    if (rc)
        return rc;
    snprintf(path, sizeof path, "/%.*s/%s", LABEL_SIZE, p->lost_found->name, label_of(n, label));
    return report(p, SALVAGE_LOST_NAME, n, NULL, path);
}

static int adopt_or_remove(struct prune *p, struct rebuild_node *n)
{
    char label[LABEL_SIZE];
    if (!is_nameless(n))
        return 0;
    return is_worth_keeping(n) ? add_name(p, n, p->lost_found, label_of(n, label))
                               : rebuild_remove(p->rebuild, n->ino);
}

/* ---- the inodes that remain ---- */

static int check_reachable(struct prune *p, struct rebuild_node *n)
{
    for (p->visit++; S_ISDIR(n->type) && n->dir; n = n->dir) {
        if (n->visit == p->visit)
            return -EILSEQ;
        n->visit = p->visit;
    }
    return 0;
}

/* A missing or outdated ACL or mode could otherwise grant access that the original denied. */
static int make_private(struct store *s, struct inode *inode)
{
    static const char *const acls[] = {ACL_ACCESS_NAME, ACL_DEFAULT_NAME};
    if (!S_ISLNK(inode->attr.mode))
        inode->attr.mode &= S_IFMT | S_IRWXU;
    for (size_t i = 0; i < ARRAY_COUNT(acls); i++) {
        int rc = xattr_remove(s, inode, acls[i], strlen(acls[i]));
        if (rc && rc != -ENOENT)
            return rc;
    }
    return 0;
}

static int correct_inode(struct prune *p, struct rebuild_node *n)
{
    struct inode inode;
    int rc = inode_get(p->s, n->ino, &inode);
    if (rc == 0 && n->mark)
        rc = make_private(p->s, &inode);
    if (rc)
        return rc;
    uint32_t nlink = S_ISDIR(n->type) ? 2 + n->subdirectories : n->names;
    uint64_t parent = n->dir ? n->dir->ino : FS_ROOT_INO;
    if (!S_ISDIR(n->type) && (n->has_several_parents || inode.parent == 0))
        parent = 0;
    if (!n->mark && inode.attr.nlink == nlink && inode.parent == parent)
        return 0;
    inode.attr.nlink = nlink;
    inode.parent = parent;
    return inode_put(p->s, &inode);
}

static int report_private_entry(struct prune *p, const struct entry *e)
{
    if (!e->target || !e->target->mark)
        return 0;
    return report(p, is_suspect(e->target) ? SALVAGE_LOST_DIRECTORY : SALVAGE_LOST_XATTRS, e->dir,
                  e->name.name, NULL);
}

/* Goes by entries, so that every name of a file is reported. */
static int report_private(struct prune *p, struct rebuild_node *n)
{
    int rc =
        n->ino == FS_ROOT_INO ? report_private_entry(p, &(struct entry){.dir = n, .target = n}) : 0;
    return rc || !S_ISDIR(n->type) ? rc : visit_entries(p, n, report_private_entry);
}

int prune_tree(struct rebuild *b, struct salvage_losses *losses)
{
    static int (*const passes[])(struct prune * p, struct rebuild_node * n) = {
        count_entries, remove_untrusted_entries, report_nameless, adopt_or_remove, check_reachable,
        correct_inode, report_private,
    };
    struct prune p = {.rebuild = b, .s = b->import.s, .losses = losses};
    int rc = 0;
    for (size_t i = 0; i < ARRAY_COUNT(passes); i++)
        for (struct rebuild_node *n = b->nodes; rc == 0 && n; n = n->hh.next)
            if (n->type && (rc = passes[i](&p, n)) == 0)
                rc = rebuild_pace(b, 0);
    salvage_losses_sort(losses);
    return rc ? rc : store_commit(p.s);
}
