#include "fs/fuse/replay/replay.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/fuse/replay/replay_process.h"

#define ATTEMPTS_NS_MAX (10 * NS_PER_S) /* after this time, only IN_ATTRIB is raised */

enum {
    NOTIFY_PRUNE = 9,      /* Linux 6.18 */
    EVICTION_ATTEMPTS = 8, /* while queued invalidations may still evict an inode */
};

struct replay {
    struct frontend *frontend;
    struct replay_process process;
    struct look look;
};

struct replay *replay_open(struct frontend *f, const atomic_bool *is_cancelled)
{
    struct replay *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    if (look_init(&r->look, f->config.store, f->config.layer) < 0 || !frontend_thread_begins(f)) {
        look_deinit(&r->look);
        free(r);
        return NULL;
    }
    r->frontend = f;
    replay_process_init(&r->process, f, is_cancelled);
    return r;
}

void replay_close(struct replay *r)
{
    struct frontend *f = r->frontend;
    replay_process_deinit(&r->process);
    look_deinit(&r->look);
    free(r);
    frontend_thread_ends(f);
}

const atomic_bool *replay_stopping(const struct replay *r)
{
    return &r->frontend->stopping;
}

int replay_start(struct replay *r)
{
    /* After a takeover, the kernel may at first know a newer state than the store has. */
    if (!atomic_load(&r->frontend->caches.may_grant))
        return -EAGAIN;
    int rc = replay_process_start(&r->process);
    return rc < 0 ? rc : r->process.pid;
}

void replay_sleep(struct replay *r, int ms)
{
    replay_process_sleep(&r->process, ms);
}

bool replay_may_be_watched(struct replay *r, uint64_t ino)
{
    return ino == FS_ROOT_INO || (ino && inode_refs_holds(r->frontend->config.inodes, ino));
}

int replay_list_watchable(struct replay *r, uint64_t **inos, size_t *count)
{
    return inode_refs_list(r->frontend->config.inodes, inos, count);
}

/* ---- steps ---- */

/* Evicts the dentries of @node that are not in use, as memory pressure would. */
static void prune(const struct replay *r, uint64_t node)
{
    const struct {
        struct fuse_out_header header;
        uint32_t count, padding;
        uint64_t spare, node;
    } notice = {.header = {.len = sizeof notice, .error = NOTIFY_PRUNE}, .count = 1, .node = node};
    ssize_t size = write(r->frontend->config.fuse_fd, &notice, sizeof notice);
    (void)size; /* an older kernel keeps the dentries */
}

static int perform_once(struct replay *r, const struct replay_item *item, uint32_t actions)
{
    struct inode_refs *refs = r->frontend->config.inodes;
    struct replay_step step = {.actions = actions,
                               .type = item->type,
                               .node = inode_refs_node(refs, item->ino),
                               .parent = item->parent ? inode_refs_node(refs, item->parent) : 0};
    memcpy(step.name, item->name, sizeof step.name);
    return replay_process_perform(&r->process, &step);
}

static int read_path(struct replay *r, uint64_t dir, char path[PATH_MAX])
{
    uint32_t entries = UINT32_MAX;
    if (look_begin(&r->look) < 0)
        return -EAGAIN;
    int rc = store_path(r->look.both, dir, &entries, path, PATH_MAX);
    look_end(&r->look);
    return rc;
}

/* A watch keeps a directory's inode cached, but not its dentry. Looks up its path again. */
static int reconnect(struct replay *r, uint64_t dir)
{
    struct inode_refs *refs = r->frontend->config.inodes;
    struct replay_item entry = {.type = S_IFDIR, .ino = FS_ROOT_INO};
    char path[PATH_MAX], *rest = path;
    int rc = read_path(r, dir, path);
    for (char *name; rc == 0 && (name = strtok_r(NULL, "/", &rest));) {
        entry.parent = entry.ino;
        entry.ino = look_attr(&r->look, entry.parent, name, strlen(name)).ino;
        memcpy(entry.name, name, strlen(name) + 1);
        struct inode_moves moves = inode_refs_moves(refs, entry.ino);
        rc = entry.ino ? perform_once(r, &entry, 0) : -ENOENT;
        if (rc == 0 && moves.first_parent)
            inode_refs_placed(refs, entry.ino, moves.count);
        if (rc == -ENOENT || rc == -ESTALE) /* a directory on the path is being moved */
            rc = -EAGAIN;
    }
    return rc;
}

static int perform(struct replay *r, const struct replay_item *item, uint32_t actions)
{
    uint64_t handle = item->parent ? item->parent : item->ino;
    if (!replay_may_be_watched(r, handle))
        return -ESTALE;
    int rc = perform_once(r, item, actions);
    if (rc != -ESTALE || !S_ISDIR(look_attr(&r->look, handle, NULL, 0).mode))
        return rc;
    rc = reconnect(r, handle);
    return rc < 0 ? rc : perform_once(r, item, actions);
}

static int perform_on_inode(struct replay *r, uint64_t ino, uint32_t actions)
{
    return perform(r, &(struct replay_item){.ino = ino}, actions);
}

/* ---- events ---- */

static bool is_transient(int rc)
{
    return rc == -EAGAIN || rc == -ECHILD;
}

static int raise_create(struct replay *r, const struct replay_item *item)
{
    struct frontend *f = r->frontend;
    if (replay_may_be_watched(r, item->ino))
        prune(r, inode_refs_node(f->config.inodes, item->ino));
    int rc = perform(r, item, REPLAY_CREATE);
    if (rc == 0) {
        LOCK_UNTIL_RETURN(&f->replay);
        prune(r, f->replay.placeholder);
    }
    if (rc != -EEXIST)
        return rc;
    /* The inode is in use. A call that is in progress may release it soon. */
    return item->attempts < EVICTION_ATTEMPTS ? -EAGAIN
                                              : perform_on_inode(r, item->parent, REPLAY_ATTRIB);
}

/* A directory has one dentry, which its file handle finds. A lookup could move that dentry. */
static int raise_change(struct replay *r, const struct replay_item *item)
{
    uint32_t actions = item->actions | (item->actions & REPLAY_MODIFY ? REPLAY_REFRESH : 0);
    bool has_name = item->parent && !S_ISDIR(item->type);
    int rc = has_name ? perform(r, item, actions) : -ENOENT;
    if (rc == 0 || is_transient(rc))
        return rc;
    if (S_ISDIR(item->type) && !replay_may_be_watched(r, item->ino) && item->parent)
        return perform(r, item, actions);
    return perform_on_inode(r, item->ino, actions);
}

bool replay_raise(struct replay *r, struct replay_item *item)
{
    if (item->attempts++ == 0)
        item->since_ns = clock_now_ns();
    /* FUSE_NOTIFY_DELETE raises IN_DELETE_SELF only if no lookup has removed the dentry. */
    if (item->attempts < EVICTION_ATTEMPTS && notify_is_busy(r->frontend->inodes.notify))
        return false;
    if (clock_now_ns() - item->since_ns > ATTEMPTS_NS_MAX) {
        (void)perform_on_inode(r, item->ino, REPLAY_ATTRIB);
        (void)perform_on_inode(r, item->parent, REPLAY_ATTRIB);
        return true;
    }
    if (item->actions & REPLAY_CREATE) {
        if (is_transient(raise_create(r, item)))
            return false;
        item->actions &= ~(uint32_t)REPLAY_CREATE;
    }
    return item->actions == 0 || !is_transient(raise_change(r, item));
}
