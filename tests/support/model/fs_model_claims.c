#include <sys/stat.h>

#include "base/level.h"
#include "tests/support/model/fs_model_state.h"

/* A file's own claim counts alone, even after it has ended. An inode without a name has none. */
static uint64_t claimer_of(const struct model *m, const struct model_node *n)
{
    const struct model_node *holder =
        S_ISDIR(n->attr.mode) || n->has_own_claim ? n : model_find(m, n->up);
    return n->attr.nlink && holder ? holder->claimer : 0;
}

/* A link in a second directory ends the claim of a file. */
void model_rejoin_directory(struct model_node *n)
{
    if (n->has_own_claim && (n->claimer == 0 || n->up == 0)) {
        n->has_own_claim = false;
        n->claimer = 0;
    }
}

static int claim_file(const struct model *m, struct model_node *n, uint64_t node)
{
    if (!S_ISREG(n->attr.mode) || n->attr.nlink == 0 || n->up == 0)
        return EINVAL;
    if (claimer_of(m, n) == node)
        return EALREADY;
    n->has_own_claim = true;
    n->claimer = node;
    return 0;
}

int model_claim(struct model *m, uint64_t ino, uint64_t node)
{
    struct model_node *claimed = model_find(m, ino);
    if (!claimed)
        return ESTALE;
    if (claimer_of(m, claimed) != 0 && claimer_of(m, claimed) != node)
        return ERESTART;
    if (!S_ISDIR(claimed->attr.mode))
        return claim_file(m, claimed, node);
    if (claimed->attr.nlink == 0 || ino == FS_ROOT_INO)
        return ino == FS_ROOT_INO ? EINVAL : ENOENT;
    claimed->claimer = node;
    for (size_t i = 0; i < MODEL_ENTRIES_MAX; i++) {
        struct model_node *n =
            claimed->entries[i].ino ? model_find(m, claimed->entries[i].ino) : NULL;
        if (n && n->attr.nlink == 1)
            n->up = ino;
        if (n)
            model_rejoin_directory(n);
    }
    return 0;
}

void model_end_claims(struct model *m, uint64_t node)
{
    for (size_t i = 0; i < m->node_count; i++)
        if (m->nodes[i] && m->nodes[i]->claimer == node)
            m->nodes[i]->claimer = 0;
}

/* The claims on the inodes that a command accesses. */
struct accesses {
    const struct model *m;
    uint64_t node;
    bool at_others, at_own, at_free;
};

static void access_node(struct accesses *l, const struct model_node *n)
{
    if (!n)
        return;
    uint64_t claimer = claimer_of(l->m, n);
    l->at_free |= claimer == 0;
    l->at_own |= claimer == l->node;
    l->at_others |= claimer != 0 && claimer != l->node;
}

static void access_name(struct accesses *l, uint64_t dir, const char *name, size_t size)
{
    access_node(l, model_find(l->m, dir));
    access_node(l, model_find_in(l->m, dir, name, size));
}

/* Moving a directory reads the ancestors of its target, to rule out a cycle. */
static void access_ancestors(struct accesses *l, uint64_t ino)
{
    const struct model_node *dir = model_find(l->m, ino);
    for (; dir && S_ISDIR(dir->attr.mode); dir = model_find(l->m, dir->up)) {
        access_node(l, dir);
        if (dir->attr.ino == FS_ROOT_INO)
            return;
    }
}

static bool names_dir(const struct model *m, uint64_t dir, const char *name, size_t size)
{
    const struct model_node *n = model_find_in(m, dir, name, size);
    return n && S_ISDIR(n->attr.mode);
}

static void access_rename(struct accesses *l, const struct fs_command *c)
{
    access_name(l, c->parent, c->name, c->name_size);
    access_name(l, c->new_parent, c->new_name, c->new_name_size);
    if (c->parent == c->new_parent)
        return;
    if (names_dir(l->m, c->parent, c->name, c->name_size))
        access_ancestors(l, c->new_parent);
    if (names_dir(l->m, c->new_parent, c->new_name, c->new_name_size))
        access_ancestors(l, c->parent);
}

uint64_t model_claimer(const struct model *m, uint64_t node, const struct fs_command *c)
{
    struct accesses l = {.m = m, .node = node};
    if (c->op == FS_RENAME)
        access_rename(&l, c);
    else if (c->op >= FS_CREATE && c->op <= FS_RMDIR)
        access_name(&l, c->parent, c->name, c->name_size);
    if (c->op == FS_COPY)
        access_node(&l, model_find(m, c->from_ino));
    if (c->op == FS_LINK || c->op == FS_LOCK || c->op == FS_COPY ||
        (c->op >= FS_SETATTR && c->op <= FS_REMOVEXATTR))
        access_node(&l, model_find(m, c->ino));
    if (l.at_others)
        return MODEL_OTHERS;
    return l.at_own && !l.at_free ? node : 0;
}
