#include "fs/fuse/frontend_cache.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/log.h"
#include "fs/exchange/exchange.h"
#include "fs/fuse/access_times.h"
#include "fs/store/acl.h"

/* The kernel creates the inode of a LOOKUP reply when the requesting process runs again. */
#define ARRIVAL_POLL_NS 20000
#define ARRIVAL_MAX_NS  (100 * NS_PER_MS)

static bool has_alias(struct frontend *f, uint64_t dir)
{
    return inode_refs_has_alias(f->config.inodes, dir);
}

static struct kcache_target target_of(const struct fs_attr *attr)
{
    return attr ? (struct kcache_target){attr->ino, attr->uid, attr->gid, attr->mode}
                : (struct kcache_target){0};
}

static bool may_grant(const struct frontend *f, uint64_t timeout_ns)
{
    DEBUG_ASSERT(timeout_ns <= KCACHE_TIMEOUT_NS); /* or a dentry would outlast its block */
    return timeout_ns > 0 && atomic_load_explicit(&f->caches.may_grant, memory_order_relaxed);
}

/* A descriptor causes no LOOKUP, so the record of its file's name expires during a pause. Without a
 * new one, each cached read would send a GETATTR. The read set need not have the name, because a
 * pending command that removes it also touches the inode. */
static bool record_name(struct kcache *c, struct store_reader *reader, uint64_t ino)
{
    struct kcache_name_hint hint;
    struct fs_attr attr;
    char path[FILE_NAME_MAX + 2];
    if (!kcache_needs_name(c, ino, clock_now_ns(), &hint))
        return false;
    struct touched_name name = {hint.parent, hint.name, hint.size, false};
    if (name.size == 0 || store_lookup(reader, name.parent, name.name, name.size, &attr) < 0 ||
        attr.ino != ino) {
        if (!hint.entries || store_name_among(reader, ino, hint.entries, &name.parent, path) < 0)
            return false;
        name.name = path + 1;
        name.size = (uint32_t)strlen(name.name);
    }
    return kcache_record_name(c, &name, ino, clock_now_ns());
}

struct lifetime frontend_cache_attr(const struct read_op *op, uint64_t timeout_ns,
                                    const struct fs_attr *attr, struct store_reader *reader)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct lifetime life = {0};
    if (!may_grant(f, timeout_ns))
        return life;
    if (fs_attr_is_sparse(attr) && pages_may_be_dirty(f->caches.pages, attr->ino))
        return life; /* st_blocks can change without a request */
    if (!op->is_for_read && access_times_await_read(f, attr))
        return life;
    /* An invalidation by name would miss an inode that also has an unrecorded name. */
    if (S_ISDIR(attr->mode) ? has_alias(f, attr->ino) : attr->nlink != 1)
        return life;
    bool is_new = !inode_refs_holds(f->config.inodes, attr->ino);
    bool is_named =
        op->is_for_read && S_ISREG(attr->mode) && record_name(f->caches.names, reader, attr->ino);
    struct kcache_attr reported = {attr->ino, attr->slot, is_new, fuse_req_ctx(op->fuse)->pid,
                                   is_named};
    if (kcache_grant_attr(f->caches.names, &reported, clock_now_ns(), &life.offer))
        life.attributes_ns = timeout_ns;
    return life;
}

struct lifetime frontend_cache_entry(const struct read_op *op, uint64_t timeout_ns,
                                     const char *name, size_t size, const struct fs_attr *attr)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct lifetime life = {0};
    if (!may_grant(f, timeout_ns) || has_alias(f, op->ino) ||
        (attr && access_times_await_link(f, attr)))
        return life;
    struct touched_name entry = {op->ino, name, (uint32_t)size, false};
    struct kcache_target target = target_of(attr);
    bool is_granted = kcache_grant_entry(f->caches.names, &entry, &target, f->kernel.forgets_names,
                                         clock_now_ns());
    /* Before Linux 6.14, evicting an inode erases the effect of an invalidation on replies in
     * flight. */
    if (attr && f->kernel.counts_evictions)
        life = frontend_cache_attr(op, timeout_ns, attr, NULL);
    life.name_ns = is_granted ? timeout_ns : 0;
    return life;
}

void frontend_cache_on_reply(struct frontend *f, pid_t thread, const struct fs_attr *attr)
{
    struct kcache_attr reported = {.ino = attr->ino, .slot = attr->slot, .thread = thread};
    kcache_on_reply(f->caches.names, &reported, clock_now_ns());
}

/* Wait until the workers have sent the replies that they are preparing. */
static void await_workers(struct frontend *f)
{
    for (uint32_t i = 0; i < f->worker_count; i++) {
        _Atomic uint32_t *lending = &f->workers[i].lending;
        uint32_t seen = atomic_load(lending);
        while (seen % 2 == 1 && atomic_load(lending) == seen)
            sched_yield();
    }
}

/* kernel_holds() sends FUSE_NOTIFY_INVAL_INODE, which takes no lock that a waiting call could hold.
 * It fails for an inode whose LOOKUP reply is in flight, so it is repeated until that arrives. */
static void send_invalidation(struct frontend *f, uint64_t ino)
{
    if (kernel_holds(&f->inodes, ino))
        return;
    await_workers(f);
    uint64_t since_ns = clock_now_ns();
    while (!kernel_holds(&f->inodes, ino) && inode_refs_holds(f->config.inodes, ino)) {
        if (clock_now_ns() - since_ns > ARRIVAL_MAX_NS) {
            log_event(LOG_WARN, "event=recall_unsure ino=%lu", ino);
            return;
        }
        nanosleep(&(struct timespec){.tv_nsec = ARRIVAL_POLL_NS}, NULL);
    }
}

static void invalidate(struct frontend *f, const struct kcache_invalidation *stale)
{
    if (stale->has_open_grants)
        await_workers(f);
    for (uint32_t i = 0; i < stale->count; i++)
        send_invalidation(f, stale->inos[i]);
}

static void invalidate_and_free(struct frontend *f, uint64_t *inos, size_t count)
{
    if (!inos)
        log_event(LOG_WARN, "event=recall_dropped why=no_memory");
    for (size_t i = 0; i < count; i++)
        send_invalidation(f, inos[i]);
    free(inos);
}

static void invalidate_change(struct frontend *f, struct kcache_change change,
                              const struct touched *t)
{
    change.now_ns = clock_now_ns();
    for (int i = 0; change.is_own && i < TOUCHED_NAMES_MAX; i++)
        if (t->names[i].size > 0 && has_alias(f, t->names[i].parent))
            kcache_invalidate_alias(f->caches.names, change.slot, &t->names[i], change.now_ns);
    struct kcache_invalidation stale = kcache_invalidate(f->caches.names, &change, t);
    invalidate(f, &stale);
    while (!change.is_own && kcache_invalidate_owner(f->caches.names, t, clock_now_ns(), &stale))
        invalidate(f, &stale);
}

void frontend_on_pending(struct frontend *f, uint64_t slot, uint64_t author,
                         const struct touched *touched)
{
    bool is_own = author == f->config.node_id;
    if (touched->expired == f->config.node_id && slot > atomic_load(&f->sqlite.expiry_slot))
        atomic_store(&f->sqlite.expiry_slot, slot);
    invalidate_change(f, (struct kcache_change){.slot = slot, .is_own = is_own}, touched);
    if (touched->claimed && is_own) {
        kcache_on_claim(f->caches.names, touched->claimed);
    } else if (touched->claimed) {
        size_t count;
        uint64_t *inos = kcache_invalidate_claimed(f->caches.names, slot, touched->claimed,
                                                   clock_now_ns(), &count);
        if (count > 0)
            await_workers(f);
        invalidate_and_free(f, inos, count);
    }
}

bool frontend_is_affected(struct frontend *f, const struct fs_command *change)
{
    if (change->op == FS_WRITE)
        return open_files_is_open(f->open_files, change->ino);
    if (change->op == FS_LOCK || change->op == FS_UNLOCK)
        return inode_refs_holds(f->config.inodes, change->ino);
    const struct touched touched = touched_by(change);
    for (int i = 0; i < TOUCHED_INOS_MAX; i++) {
        uint64_t ino = touched.inos[i];
        if (ino == FS_ROOT_INO || (ino && inode_refs_holds(f->config.inodes, ino)))
            return true;
    }
    return touched.inos[0] == TOUCHED_SNAPSHOTS;
}

void frontend_on_ahead(struct frontend *f, pid_t thread, const struct touched *touched)
{
    invalidate_change(f, (struct kcache_change){.is_own = true, .thread = thread}, touched);
}

struct gate_work {
    struct work work;
    struct frontend *frontend;
    struct kcache_notification notification;
};

static void send_notification(struct frontend *f, const struct kcache_notification *n)
{
    /* With an unused name, the kernel takes the directory's lock and invalidates nothing. */
    const char *name = n->size ? n->name : "\001";
    size_t size = n->size ? n->size : 1;
    uint64_t node = inode_refs_node(f->config.inodes, n->dir);
    (void)fuse_lowlevel_notify_inval_entry(f->session, node, name, size);
    if (node != n->dir)
        (void)fuse_lowlevel_notify_inval_entry(f->session, n->dir, name, size);
    kcache_on_notified(f->caches.names, n);
    frontend_cache_wake(f);
}

static void run_gate_work(struct work *work)
{
    struct gate_work *g = container_of(work, struct gate_work, work);
    if (!atomic_load(&g->frontend->stopping))
        send_notification(g->frontend, &g->notification);
    free(g);
}

/* Queues the due notifications of the gate. Without memory, their blocks end by expiry. */
static void queue_notifications(struct frontend *f)
{
    struct gate_work *g;
    while ((g = malloc(sizeof *g)) && kcache_next_notification(f->caches.names, &g->notification)) {
        g->work = (struct work){.key = g->notification.dir, .run = run_gate_work};
        g->frontend = f;
        if (!notify_submit(f->inodes.notify, &g->work))
            break;
    }
    free(g);
}

void frontend_cache_on_unawaited(struct frontend *f, const struct request *request)
{
    struct fs_command c;
    if (fs_command_decode(request->bytes, request->size, &c) < 0)
        return;
    const struct touched touched = touched_by(&c);
    invalidate_change(f, (struct kcache_change){.is_own = false}, &touched);
    queue_notifications(f);
}

void frontend_recall(struct frontend *f)
{
    size_t count;
    uint64_t *inos = kcache_invalidate_all(f->caches.names, &count);
    await_workers(f);
    invalidate_and_free(f, inos, count);
}

void frontend_on_ending(struct frontend *f)
{
    kcache_block_all(f->caches.names, clock_now_ns());
    frontend_recall(f);
}

bool frontend_cache_is_blocked(struct frontend *f, uint64_t dir, pid_t thread)
{
    if (kcache_on_getattr(f->caches.names, thread))
        frontend_cache_wake(f);
    bool is_blocked = kcache_is_blocked(f->caches.names, dir, clock_now_ns());
    if (is_blocked)
        queue_notifications(f);
    return is_blocked;
}

static bool has_acl(struct store_reader *reader, uint64_t ino)
{
    const void *value;
    size_t size;
    return store_getxattr(reader, ino, ACL_ACCESS_NAME, &value, &size) != -ENODATA ||
           store_getxattr(reader, ino, ACL_DEFAULT_NAME, &value, &size) != -ENODATA;
}

void frontend_cache_revalidate(struct frontend *f, uint64_t dir, struct store_reader *reader)
{
    struct kcache_revalidation r;
    if (!kcache_begin_revalidation(f->caches.names, dir, store_read_slot(reader), clock_now_ns(),
                                   &r))
        return;
    for (struct kcache_check *check = r.checks; check < r.checks + r.count; check++) {
        struct fs_attr attr;
        int rc = store_lookup(reader, dir, check->name, check->size, &attr);
        check->current = target_of(rc == 0 ? &attr : NULL);
        if (rc < 0 && rc != -ENOENT)
            check->current.ino = UINT64_MAX;
        check->is_changed = rc == 0 && attr.slot > r.claim_slot;
        check->has_acl = check->is_changed && has_acl(reader, attr.ino);
    }
    if (kcache_end_revalidation(f->caches.names, &r, clock_now_ns()))
        queue_notifications(f);
}

void frontend_on_applied(struct frontend *f, uint64_t slot)
{
    bool is_unawaited = f->caches.was_unawaited;
    f->caches.was_unawaited = false;
    doubts_on_announced(f->caches.doubts, slot);
    exchange_on_settled(f->config.exchange);
    if (kcache_on_applied(f->caches.names, slot, is_unawaited))
        queue_notifications(f);
}

void frontend_cache_wake(struct frontend *f)
{
    f->config.backend.let_go(f->config.backend.context);
}
