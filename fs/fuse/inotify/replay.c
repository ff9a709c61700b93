/* Translates events into steps of the replayer. */
#include "fs/fuse/inotify/replay_internal.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "base/level.h"
#include "base/log.h"
#include "fs/fuse/inotify/eviction.h"
#include "fs/fuse/inotify/file_use.h"
#include "fs/fuse/inotify/replay_requests.h"
#include "fs/fuse/inotify/replayer.h"
#include "fs/store/read/writers.h"

/* The limits of REPLAY_EVICT_ALL, which also drops the cached pages of all closed files. */
#define EVICTION_DELAY_NS        (200 * NS_PER_MS)
#define EVICTION_DELAY_PRUNED_NS (10 * NS_PER_S) /* if evict_tree() has not helped */
#define EVICTION_PAUSE_NS_MIN    NS_PER_S
#define EVICTION_PAUSE_NS_MAX    (300 * NS_PER_S)

/* Other opens are postponed for at most this long, even if the replayer is stopped. */
#define CLOSING_NS_MAX NS_PER_S

enum { EVICTION_PAUSE_PER_COST = 20, DEPTH_MAX = PATH_MAX / 2 };

void replay_set_arrivals(struct replay *r, struct replay_arrivals arrivals)
{
    r->arrivals = arrivals;
}

bool replay_is_invalidating(struct replay *r, uint64_t dir)
{
    struct notify *n = r->frontend->inodes.notify;
    return dir ? notify_is_pending(n, dir) : notify_is_busy(n);
}

bool replay_may_be_watched(struct replay *r, uint64_t ino)
{
    return ino == FS_ROOT_INO || (ino && inode_refs_holds(r->frontend->config.inodes, ino));
}

int replay_list_watchable(struct replay *r, uint64_t **inos, size_t *count)
{
    return inode_refs_list(r->frontend->config.inodes, inos, count);
}

uint64_t replay_slot(struct replay *r)
{
    if (look_begin(&r->look) < 0)
        return 0;
    uint64_t slot = store_read_slot(r->look.store);
    look_end(&r->look);
    return slot;
}

uint64_t replay_parent(struct replay *r, uint64_t dir)
{
    bool has_parent = dir != FS_ROOT_INO && look_attr(&r->look, dir, nullptr, 0).nlink > 0;
    return has_parent ? look_attr(&r->look, dir, "..", 2).ino : 0;
}

bool replay_has_name(struct replay *r, const struct replay_item *item)
{
    struct fs_attr attr;
    int rc = replay_look_up(&r->look, item->parent, item->name, &attr);
    return rc == 0 ? attr.ino == item->ino : rc != -ESTALE;
}

bool replay_can_rename(struct replay *r)
{
    return store_level(r->frontend->config.store) >= LEVEL_RENAME_EVENTS;
}

uint64_t replay_evicted_ns(const struct replay *r)
{
    return r->evicted_ns;
}

/* ---- steps ---- */

static bool is_transient(int rc)
{
    return rc == -EAGAIN || rc == -ECHILD;
}

static struct replay_step step_of(struct replay *r, const struct replay_item *item,
                                  uint32_t actions)
{
    struct inode_refs *refs = r->frontend->config.inodes;
    struct replay_step step = {.actions = actions,
                               .type = item->type,
                               .node = inode_refs_node(refs, item->ino),
                               .parent = item->parent ? inode_refs_node(refs, item->parent) : 0};
    memcpy(step.name, item->name, sizeof step.name);
    return step;
}

static int perform_once(struct replay *r, const struct replay_item *item, uint32_t actions)
{
    const struct replay_step step = step_of(r, item, actions);
    return replay_run(r, &step);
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

/* Looks up a directory, which moves its dentry to that name. */
static int place(struct replay *r, const struct replay_item *dir)
{
    struct inode_refs *refs = r->frontend->config.inodes;
    struct inode_moves moves = inode_refs_moves(refs, dir->ino);
    int rc = perform_once(r, dir, 0);
    if (rc == 0 && moves.first_parent)
        inode_refs_placed(refs, dir->ino, moves.count);
    return rc;
}

/* A watch keeps a directory's inode cached, but not its dentry. Looks up its path again. */
static int reconnect(struct replay *r, uint64_t dir)
{
    struct replay_item entry = {.type = S_IFDIR, .ino = FS_ROOT_INO};
    char path[PATH_MAX], *rest = path;
    int rc = read_path(r, dir, path);
    for (char *name; rc == 0 && (name = strtok_r(NULL, "/", &rest));) {
        entry.parent = entry.ino;
        entry.ino = look_attr(&r->look, entry.parent, name, strlen(name)).ino;
        memcpy(entry.name, name, strlen(name) + 1);
        if (r->arrivals.is_pending(r->arrivals.context, entry.ino))
            return -EAGAIN;
        rc = entry.ino ? place(r, &entry) : -ENOENT;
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
    if (rc < 0)
        return rc;
    rc = perform_once(r, item, actions);
    return rc == -ESTALE ? -EAGAIN : rc; /* the dentry was invalidated again */
}

static int perform_on_inode(struct replay *r, uint64_t ino, uint32_t actions)
{
    return perform(r, &(struct replay_item){.ino = ino}, actions);
}

/* ---- names ---- */

/* Reads the inode that has the name of @item now. -ENOENT: the directory needs no event. */
static int read_name(struct replay *r, const struct replay_item *item, struct fs_attr *attr)
{
    if (!replay_may_be_watched(r, item->parent))
        return -ENOENT;
    int rc = replay_look_up(&r->look, item->parent, item->name, attr);
    if (rc == -ESTALE)
        return -ENOENT;
    return rc < 0 ? -EAGAIN : 0;
}

/* The probe finds only the newest dentry. That of another hard link can hide the wanted one. */
static int probe(struct replay *r, struct replay_item *item, const struct fs_attr *attr)
{
    struct replay_item current = *item;
    current.ino = attr->ino;
    int rc = perform(r, &current, REPLAY_PROBE);
    if (rc < 0)
        return -EAGAIN;
    item->has_dentry = rc != REPLAY_DENTRY_NONE;
    bool has_links = !S_ISDIR(attr->mode) && attr->nlink > 1;
    return rc == REPLAY_DENTRY_SAME_NAME || (rc == REPLAY_DENTRY_OTHER_NAME && has_links) ? -EEXIST
                                                                                          : 0;
}

/* The longer a name has had its dentry, the more likely it is really in use. */
static bool is_eviction_due(struct replay *r, const struct fs_attr *attr, uint64_t age_ns)
{
    uint64_t pause_ns = clock_now_ns() - r->evicted_ns;
    if (age_ns < EVICTION_DELAY_NS || pause_ns < EVICTION_PAUSE_NS_MIN ||
        pause_ns < EVICTION_PAUSE_PER_COST * r->eviction_cost_ns ||
        (pause_ns < age_ns / 2 && pause_ns < EVICTION_PAUSE_NS_MAX))
        return false;
    bool can_prune = evict_node(r->frontend, attr->ino);
    return !can_prune || (S_ISDIR(attr->mode) && age_ns >= EVICTION_DELAY_PRUNED_NS);
}

/* The step has a node ID that no inode has, so a stall delays only further evictions. */
static void evict_all(struct replay *r)
{
    const struct replay_step step = {.actions = REPLAY_EVICT_ALL, .node = PLACEHOLDER_FIRST};
    uint64_t began_ns = clock_now_ns();
    int rc = replay_run(r, &step);
    if (rc < 0 && !is_transient(rc) && r->evicted_ns == 0)
        log_event(LOG_WARN, "event=notify_cannot_evict error=\"%s\"", strerror(-rc));
    r->evicted_ns = clock_now_ns();
    r->eviction_cost_ns = r->evicted_ns - began_ns;
}

/* Ensures that the kernel has no dentry that gives the name of @item to the inode @attr. */
static int vacate(struct replay *r, struct replay_item *item, const struct fs_attr *attr)
{
    struct frontend *f = r->frontend;
    inode_refs_mark(f->config.inodes, attr->ino);
    if (item->actions == REPLAY_CREATE && !replay_may_be_watched(r, attr->ino))
        return 0;
    if (replay_may_be_watched(r, attr->ino))
        evict_inode(f, attr->ino);
    int rc = probe(r, item, attr);
    if (rc == -EEXIST && S_ISDIR(attr->mode)) {
        evict_tree(r, attr->ino);
        rc = probe(r, item, attr);
    }
    if (rc != -EEXIST)
        return rc;
    if (item->in_use_ns == 0)
        item->in_use_ns = clock_now_ns();
    if (!is_eviction_due(r, attr, clock_now_ns() - item->in_use_ns))
        return rc;
    evict_all(r);
    return probe(r, item, attr);
}

/* Raises the event of @item, whose name belongs to @ino now. Call vacate() first. */
static int change_name(struct replay *r, const struct replay_item *item, uint64_t ino)
{
    struct replay_item current = *item;
    current.ino = ino;
    if (item->actions & REPLAY_RENAMES && !r->has_sink) {
        r->has_sink = perform_on_inode(r, FS_ROOT_INO, REPLAY_OPEN_SINK) >= 0;
        if (!r->has_sink)
            return -EAGAIN;
    }
    int rc = perform(r, &current, item->actions);
    uint64_t placeholder = atomic_load(&r->frontend->replay.placeholder);
    /* A watcher's lookup could meet the mutex of the next rename, and would then get an alias,
     * which receives no events (fs/fuse/ops/node_ids.h). */
    if (rc == 0 && item->actions == REPLAY_CREATE &&
        inode_refs_moves(r->frontend->config.inodes, ino).first_parent)
        (void)place(r, item);
    evict_node(r->frontend, placeholder);
    if (rc < 0)
        eviction_on_missing(r->frontend, item->parent, item->name);
    return rc == 0 || rc == -EEXIST ? rc : -EAGAIN;
}

int replay_prepare_arrival(struct replay *r, struct replay_item *item)
{
    struct fs_attr attr;
    int rc = read_name(r, item, &attr);
    if (rc < 0)
        return rc;
    return attr.ino == item->ino ? vacate(r, item, &attr) : -ENOENT;
}

/* fs/fuse/inotify/README.md explains the order of the two events. */
int replay_arrival(struct replay *r, struct replay_item *item)
{
    int rc = replay_prepare_arrival(r, item);
    if (rc < 0)
        return rc;
    if (S_ISDIR(item->type) && item->has_dentry)
        item->actions = REPLAY_CREATE;
    if (item->actions == (REPLAY_CREATE | REPLAY_MOVE_IN)) {
        struct replay_item first = *item;
        first.actions = S_ISDIR(item->type) ? REPLAY_MOVE_IN : REPLAY_CREATE;
        rc = change_name(r, &first, item->ino);
        if (rc < 0)
            return rc;
        item->actions &= ~first.actions;
    }
    return change_name(r, item, item->ino);
}

/* -ENOENT: the removal @item is obsolete. */
static int read_successor(struct replay *r, const struct replay_item *item,
                          struct fs_attr *successor)
{
    int rc = read_name(r, item, successor);
    if (rc < 0)
        return rc;
    return successor->ino && !S_ISDIR(item->type) && !S_ISDIR(successor->mode) ? -ENOENT : 0;
}

int replay_removal(struct replay *r, struct replay_item *item, struct fs_attr *successor)
{
    int rc = read_successor(r, item, successor);
    if (rc == 0)
        rc = vacate(r, item, successor);
    return rc < 0 ? rc : change_name(r, item, successor->ino);
}

static bool is_within(struct replay *r, uint64_t dir, uint64_t top)
{
    for (int depth = 0; depth < DEPTH_MAX && dir && dir != top; depth++)
        dir = replay_parent(r, dir);
    return dir == top;
}

/* Each name gets a probe, which also reconnects its directory and waits for its lock. */
static int vacate_both(struct replay *r, struct replay_item *from, struct replay_item *to,
                       const struct fs_attr *successor)
{
    uint32_t actions = to->actions;
    to->actions = REPLAY_MOVE_IN;
    int rc = replay_prepare_arrival(r, to);
    to->actions = actions;
    if (rc < 0)
        return rc == -ENOENT ? -EAGAIN : rc;
    return vacate(r, from, successor);
}

int replay_rename(struct replay *r, struct replay_item *from, struct replay_item *to,
                  struct fs_attr *successor)
{
    struct frontend *f = r->frontend;
    int rc = read_successor(r, from, successor);
    if (rc < 0 || successor->ino == to->ino)
        return rc < 0 ? rc : -ENOENT;
    if ((S_ISDIR(to->type) && is_within(r, from->parent, to->ino)) ||
        (S_ISDIR(successor->mode) && is_within(r, to->parent, successor->ino)))
        return -EXDEV;
    rc = vacate_both(r, from, to, successor);
    if (rc < 0)
        return rc;
    struct replay_step step = step_of(r, to, REPLAY_RENAME);
    step.source.node = successor->ino;
    step.source.parent = inode_refs_node(f->config.inodes, from->parent);
    memcpy(step.source.name, from->name, sizeof step.source.name);
    rc = replay_run(r, &step);
    evict_node(f, atomic_load(&f->replay.placeholder));
    if (rc < 0)
        eviction_on_missing(f, to->parent, to->name);
    return rc == 0 || rc == -EEXIST ? rc : -EAGAIN;
}

/* ---- data and attributes ---- */

/* A directory has one dentry, which its file handle finds. A lookup could move that dentry. */
static int raise_change(struct replay *r, const struct replay_item *item)
{
    uint32_t actions = item->actions & ~(uint32_t)REPLAY_CLOSE;
    actions |= actions & REPLAY_MODIFY ? REPLAY_REFRESH : 0;
    bool has_name = item->parent && !S_ISDIR(item->type);
    int rc = has_name ? perform(r, item, actions | REPLAY_REFRESH) : -ENOENT;
    if (rc == 0 || is_transient(rc))
        return rc;
    if (S_ISDIR(item->type) && !replay_may_be_watched(r, item->ino) && item->parent)
        return perform(r, item, actions);
    return perform_on_inode(r, item->ino, actions);
}

/* ---- closes ---- */

/* -ENOENT: a later close will follow, or the store does not record the writers for this host. */
static int check_finished(struct replay *r, uint64_t ino)
{
    uint64_t self = r->frontend->config.node_id;
    struct node_set audience, writers;
    if (look_begin(&r->look) < 0)
        return -EAGAIN;
    bool is_known = writers_read(r->look.store, WRITERS_AUDIENCE, &audience) == 0 &&
                    writers_read(r->look.store, ino, &writers) == 0;
    look_end(&r->look);
    if (!is_known)
        return -EAGAIN;
    if (!open_files_have(r->frontend->open_files, ino, USE_WRITE))
        (void)node_set_remove(&writers, self); /* its own close is not replayed */
    return node_set_has(&audience, self) && writers.count == 0 ? 0 : -ENOENT;
}

/* A file that has lost the name can still have a watch of its own. */
static int open_and_close(struct replay *r, const struct replay_item *item)
{
    struct fs_attr attr;
    int rc = read_name(r, item, &attr);
    if (rc == 0)
        rc = attr.ino == item->ino ? perform(r, item, REPLAY_CLOSE) : -ENOENT;
    return rc == -ENOENT || rc == -ESTALE ? perform_on_inode(r, item->ino, REPLAY_CLOSE) : rc;
}

/* An OPEN is counted before it checks `closing`, so either it waits or the replayer does. */
static int raise_close(struct replay *r, const struct replay_item *item)
{
    struct replay_state *s = &r->frontend->replay;
    int rc = check_finished(r, item->ino);
    if (rc < 0)
        return rc;
    atomic_store(&s->closing.until_ns, clock_now_ns() + CLOSING_NS_MAX);
    atomic_store(&s->closing.ino, item->ino);
    rc = file_use_forbids_writers(r->frontend, item->ino) ? -ETXTBSY : open_and_close(r, item);
    atomic_store(&s->closing.ino, 0);
    return rc;
}

int replay_change(struct replay *r, struct replay_item *item)
{
    if (item->actions != REPLAY_CLOSE && is_transient(raise_change(r, item)))
        return -EAGAIN;
    item->actions &= REPLAY_CLOSE;
    int rc = item->actions ? raise_close(r, item) : 0;
    if (rc == -ETXTBSY)
        return -EEXIST;
    return is_transient(rc) ? -EAGAIN : 0;
}
