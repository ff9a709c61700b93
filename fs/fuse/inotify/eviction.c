#include "fs/fuse/inotify/eviction.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/fuse/frontend_ops.h"
#include "fs/fuse/inotify/replay_internal.h"

enum {
    NOTIFY_PRUNE = 9,
    MISSING_MAX = 4096,
    TREE_DIRS_MAX = 16384,
    TREE_ENTRIES_MAX = 262144,
};

/* A ring, in which a new name replaces the oldest. */
struct missing_names {
    size_t next;
    uint64_t parents[MISSING_MAX]; /* 0: unused */
    char names[MISSING_MAX][FILE_NAME_MAX + 1];
};

struct tree {
    struct frontend *frontend;
    size_t entries, count;
    uint64_t dirs[TREE_DIRS_MAX]; /* each after its parent */
};

void eviction_begin(struct frontend *f)
{
    LOCK_UNTIL_RETURN(&f->replay);
    f->replay.missing = calloc(1, sizeof *f->replay.missing);
}

void eviction_end(struct frontend *f)
{
    LOCK_UNTIL_RETURN(&f->replay);
    free(f->replay.missing);
    f->replay.missing = NULL;
}

void eviction_on_request(struct frontend *f, const struct fuse_in_header *in)
{
    if (in->opcode != FUSE_LOOKUP && in->opcode != FUSE_UNLINK && in->opcode != FUSE_RMDIR)
        return;
    const char *name = (const char *)(in + 1);
    size_t size = strlen(name);
    if (size > FILE_NAME_MAX ||
        (in->opcode == FUSE_LOOKUP && look_attr(&worker_self()->look, in->nodeid, name, size).ino))
        return;
    eviction_on_missing(f, in->nodeid, name);
}

void eviction_on_missing(struct frontend *f, uint64_t parent, const char *name)
{
    LOCK_UNTIL_RETURN(&f->replay);
    struct missing_names *m = f->replay.missing;
    if (!m)
        return;
    size_t i = m->next++ % MISSING_MAX;
    m->parents[i] = parent;
    memcpy(m->names[i], name, strlen(name) + 1);
}

/* Takes the next name in @dir, from the index *@at on. */
static bool take_missing(struct replay_state *s, uint64_t dir, size_t *at, char *name)
{
    LOCK_UNTIL_RETURN(s);
    for (; s->missing && *at < MISSING_MAX; ++*at) {
        if (s->missing->parents[*at] == dir) {
            s->missing->parents[*at] = 0;
            memcpy(name, s->missing->names[*at], FILE_NAME_MAX + 1);
            return true;
        }
    }
    return false;
}

/* A probe drops only a negative dentry. FUSE_NOTIFY_INVAL_ENTRY would also invalidate the dentry of
 * a name that has just been created. */
static void evict_missing(struct replay *r, uint64_t dir)
{
    struct frontend *f = r->frontend;
    struct replay_step step = {.actions = REPLAY_PROBE,
                               .parent = inode_refs_node(f->config.inodes, dir)};
    for (size_t at = 0; take_missing(&f->replay, dir, &at, step.name);) {
        if (!look_attr(&r->look, dir, step.name, strlen(step.name)).ino &&
            replay_run(r, &step) < 0) {
            eviction_on_missing(f, dir, step.name);
            return;
        }
    }
}

bool evict_node(struct frontend *f, uint64_t node)
{
    const struct {
        struct fuse_out_header header;
        uint32_t count, padding;
        uint64_t spare, node;
    } notice = {.header = {.len = sizeof notice, .error = NOTIFY_PRUNE}, .count = 1, .node = node};
    return write(f->config.fuse_fd, &notice, sizeof notice) > 0;
}

void evict_inode(struct frontend *f, uint64_t ino)
{
    uint64_t nodes[INODE_NODES_MAX];
    for (size_t i = inode_refs_nodes(f->config.inodes, ino, nodes); i-- > 0;)
        evict_node(f, nodes[i]);
}

static int visit(void *context, const struct store_dirent *entry)
{
    struct tree *t = context;
    if (!is_dots(entry->name) && inode_refs_holds(t->frontend->config.inodes, entry->ino)) {
        if (S_ISDIR(entry->mode) && t->count < TREE_DIRS_MAX)
            t->dirs[t->count++] = entry->ino;
        else
            evict_node(t->frontend, entry->ino);
    }
    return ++t->entries >= TREE_ENTRIES_MAX;
}

void evict_tree(struct replay *r, uint64_t dir)
{
    struct frontend *f = r->frontend;
    struct look *l = &r->look;
    struct tree *t = evict_node(f, dir) ? calloc(1, sizeof *t) : NULL;
    if (!t)
        return;
    t->frontend = f;
    t->dirs[t->count++] = dir;
    for (size_t i = 0; i < t->count && look_begin(l) == 0; i++) {
        (void)store_readdir(l->both, t->dirs[i], 0, visit, t);
        look_end(l);
        evict_missing(r, t->dirs[i]);
    }
    while (t->count > 0)
        evict_inode(f, t->dirs[--t->count]);
    free(t);
}
