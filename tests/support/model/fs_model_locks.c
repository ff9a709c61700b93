/* Sessions, locks and fences in the model, after docs/internals/locks.md and
 * docs/reference/locks.md. Every lock is a non-blocking flock through a handle of its own;
 * tests/model/locks_ahead.c has ranges and waiting requests. */
#include <fcntl.h>

#include "base/level.h"
#include "migrate/old_levels.h"
#include "tests/support/model/fs_model_state.h"

static bool is_lost(const struct model_lock *l)
{
    return l->state == MODEL_REVOKED || l->state == MODEL_RELEASED;
}

static bool is_owned(const struct model_lock *l)
{
    return l->state == MODEL_HELD || l->state == MODEL_SILENT;
}

bool model_lock_is_spent(const struct model_lock *l)
{
    return l->state == MODEL_RELEASED && !l->fences_service;
}

/* The fence of an unidentified process extends to the whole host. */
static bool covers(uint16_t fenced, uint16_t service)
{
    return fenced == SERVICE_ANY || fenced == service;
}

static bool has_left(const struct model *m, uint64_t node)
{
    return m->hosts[node].leaves_ns && m->now >= m->hosts[node].leaves_ns;
}

/* A lock that has only ended with its mount is succeeded only by a conflicting one. */
static bool has_successor(const struct model *m, const struct model_lock *lost)
{
    bool has = false;
    for (ALL_LOCKS(l, m))
        has |= l->ino == lost->ino && l->node != lost->node && is_owned(l) &&
               (!lost->is_ended || lost->is_exclusive || l->is_exclusive);
    return has;
}

static void remove_spent_records(struct model *m)
{
    for (ALL_LOCKS(spent, m))
        if (model_lock_is_spent(spent) && !spent->bars_host && !has_successor(m, spent))
            spent->state = MODEL_UNUSED;
}

/* ---- losing a lock ---- */

static void lose_lock(const struct model *m, struct model_lock *l)
{
    l->state = MODEL_REVOKED;
    l->bars_host = l->is_exclusive && m->level >= LEVEL_LOST_LOCKS;
}

/* A fenced service also loses its silent locks. */
static void revoke_covered_locks(struct model *m, uint64_t node)
{
    const bool *is_fenced = m->hosts[node].is_service_fenced;
    for (ALL_LOCKS(l, m))
        if (l->node == node && l->state == MODEL_SILENT &&
            (is_fenced[SERVICE_ANY] || is_fenced[l->service]))
            lose_lock(m, l);
}

static void fence_owner(struct model *m, const struct model_lock *lost)
{
    bool *is_fenced = m->hosts[lost->node].is_service_fenced;
    is_fenced[lost->service] = true;
    for (uint16_t service = SERVICE_ANY + 1; is_fenced[SERVICE_ANY] && service < MODEL_SERVICES;
         service++)
        is_fenced[service] = false; /* they end with the fence of the whole host */
}

/* The mount of @l has ended. Its owner may still run, so it is fenced whatever the scope. */
static void end_lock(struct model *m, struct model_lock *l)
{
    if (l->state == MODEL_RELEASED)
        l->bars_host = false;
    if (l->state == MODEL_UNUSED || l->state == MODEL_RELEASED || l->is_ended)
        return;
    lose_lock(m, l);
    l->is_ended = l->fences_service = true;
    fence_owner(m, l);
}

/* ---- sessions and members ---- */

static void remove_records(struct model *m, uint64_t node)
{
    for (ALL_LOCKS(l, m))
        if (l->node == node)
            l->state = MODEL_UNUSED;
    remove_spent_records(m);
}

/* A record that fences a service, or that is released, outlasts its descriptor. */
static void close_lock(struct model_lock *l)
{
    if (is_owned(l) || (l->state == MODEL_REVOKED && !l->fences_service))
        l->state = MODEL_UNUSED;
}

void model_session(struct model *m, uint64_t node, uint64_t epoch, bool is_new_life)
{
    m->hosts[node].epoch = epoch;
    if (is_new_life)
        model_release_orphans(m, node);
    m->open_sessions |= UINT64_C(1) << node;
    for (ALL_LOCKS(l, m)) {
        if (l->node == node && is_new_life && m->level >= LEVEL_LOST_LOCKS)
            end_lock(m, l);
        else if (l->node == node && is_new_life)
            close_lock(l);
        else if (l->node == node && l->state == MODEL_SILENT)
            l->state = MODEL_HELD;
    }
    remove_spent_records(m);
}

void model_session_expire(struct model *m, uint64_t node)
{
    struct model_host *host = &m->hosts[node];
    model_leave_orphans(m, node);
    if (m->level >= LEVEL_FOURTH)
        model_end_claims(m, node);
    if (m->level < LEVEL_SEVENTH || host->leaves_ns) {
        host->needs_mount |= m->level >= LEVEL_SEVENTH;
        remove_records(m, node);
    }
    for (ALL_LOCKS(l, m)) {
        if (l->node == node && l->state == MODEL_HELD) {
            l->state = MODEL_SILENT;
            l->passes_bars = false;
        }
    }
    revoke_covered_locks(m, node);
}

void model_remove_member(struct model *m, uint64_t node, uint64_t leaves_ns)
{
    m->hosts[node].leaves_ns = leaves_ns;
}

/* ---- refusals ---- */

static bool changes_data(const struct fs_command *c, const struct model_node *n)
{
    const bool resizes = c->op == FS_SETATTR && (c->set & FS_SET_SIZE);
    return c->op == FS_WRITE || c->op == FS_FALLOCATE || c->op == FS_COPY ||
           (resizes && c->size > 0) || ((resizes || c->op == FS_CREATE) && n->attr.size > 0);
}

/* Returns true if @node has lost an exclusive lock on @ino, and the caller has got none since. */
static bool is_barred(const struct model *m, uint64_t node, const struct fs_command *c,
                      uint64_t ino, bool removes_name)
{
    const struct model_node *n = ino ? model_find(m, ino) : nullptr;
    bool is_refused = false;
    if (!n || n->attr.nlink == 0)
        return false;
    for (ALL_LOCKS(l, m)) {
        if (l->node != node || l->ino != ino)
            continue;
        if (l->state == MODEL_HELD && (l->is_exclusive || l->passes_bars) && c->has_service &&
            covers(l->service, c->service))
            return false;
        if (!is_lost(l) || !l->bars_host)
            continue;
        if (l->state == MODEL_REVOKED)
            is_refused |= removes_name || changes_data(c, n) || n->attr.size > 0;
        else if (c->has_service && c->service == l->service)
            continue;
        else if (has_successor(m, l))
            is_refused |= removes_name || changes_data(c, n);
        else
            is_refused |= c->through && changes_data(c, n);
    }
    return is_refused;
}

/* Returns the fence by which a lost lock of @node keeps @c from changing the file @ino. */
static enum model_fence check_file(const struct model *m, uint64_t node, const struct fs_command *c,
                                   uint64_t ino, bool removes_name, uint64_t *from)
{
    bool is_refused = false;
    for (ALL_LOCKS(l, m)) {
        if (l->node != node || l->ino != ino || !is_lost(l))
            continue;
        bool is_same =
            !c->has_service || c->service == SERVICE_ANY || covers(l->service, c->service);
        bool protects_name = !model_lock_is_spent(l) || has_successor(m, l);
        is_refused |= is_same && (l->state == MODEL_REVOKED || (removes_name && protects_name));
        if (c->has_service || l->state != MODEL_REVOKED || l->fences_service)
            continue;
        const uint64_t named = FS_FENCED_SERVICE + l->service;
        *from = *from && *from != named ? FS_FENCED_SERVICE + SERVICE_ANY : named;
    }
    if (is_refused)
        return MODEL_FENCED_FILE;
    if (!is_barred(m, node, c, ino, removes_name))
        return MODEL_NO_FENCE;
    if (c->has_service)
        *from = ino;
    return MODEL_BARRED_FILE;
}

static uint64_t ino_of(const struct model *m, uint64_t dir, const char *name, size_t size)
{
    const struct model_node *n = model_find_in(m, dir, name, size);
    return n ? n->attr.ino : 0;
}

static enum model_fence check_files(const struct model *m, uint64_t node,
                                    const struct fs_command *c, uint64_t *from)
{
    const bool removes = c->op == FS_UNLINK || c->op == FS_RMDIR || c->op == FS_RENAME;
    const bool truncates = c->op == FS_CREATE && (c->flags & O_TRUNC);
    if (m->level < LEVEL_ELEVENTH || c->op == FS_LOCK)
        return MODEL_NO_FENCE;
    if (!removes && !truncates)
        return check_file(m, node, c, c->ino, false, from);
    const enum model_fence fence =
        check_file(m, node, c, ino_of(m, c->parent, c->name, c->name_size), removes, from);
    if (fence != MODEL_NO_FENCE || c->op != FS_RENAME)
        return fence;
    return check_file(m, node, c, ino_of(m, c->new_parent, c->new_name, c->new_name_size), true,
                      from);
}

/* The fence of @service covers a lock that has ended with its mount, and may still be open. */
static bool has_ended_lock(const struct model *m, uint64_t node, uint16_t service)
{
    bool has = false;
    for (ALL_LOCKS(l, m))
        has |= l->node == node && l->state == MODEL_REVOKED && l->is_ended &&
               covers(service, l->service);
    return has;
}

/* An unidentified process is fenced together with any service of its host. */
static bool is_service_fenced(const struct model_host *host, const struct fs_command *c)
{
    bool is_fenced = false;
    for (int fenced = 0; fenced < MODEL_SERVICES; fenced++)
        is_fenced |=
            host->is_service_fenced[fenced] &&
            (!c->has_service || c->service == SERVICE_ANY || covers((uint16_t)fenced, c->service));
    return is_fenced;
}

enum model_fence model_find_fence(const struct model *m, uint64_t node, uint64_t time_ns,
                                  const struct fs_command *c, struct fs_outcome *refusal)
{
    const struct model_host *host = &m->hosts[node];
    const bool is_change = (c->op >= FS_CREATE && c->op <= FS_REMOVEXATTR) || c->op == FS_COPY;
    *refusal = (struct fs_outcome){.error = c->has_service ? EIO : FS_NEEDS_SERVICE};
    if (m->level < LEVEL_SEVENTH || !(is_change || c->op == FS_LOCK))
        return MODEL_NO_FENCE;
    if (host->leaves_ns && time_ns >= host->leaves_ns) {
        refusal->error = EIO;
        return MODEL_REMOVED_HOST;
    }
    const enum model_fence file_fence = check_files(m, node, c, &refusal->from);
    if (host->is_fenced || host->needs_mount)
        return MODEL_FENCED_HOST;
    if (is_service_fenced(host, c))
        return c->has_service && has_ended_lock(m, node, c->service) ? MODEL_ENDED_MOUNT
                                                                     : MODEL_FENCED_SERVICE;
    return file_fence;
}

/* ---- commands ---- */

static bool conflicts(const struct model_lock *a, const struct model_lock *b)
{
    return a->ino == b->ino && (a->is_exclusive || b->is_exclusive);
}

static void revoke_lock(struct model *m, struct model_lock *lost)
{
    lose_lock(m, lost);
    if (lost->fences_service)
        fence_owner(m, lost);
    revoke_covered_locks(m, lost->node);
}

/* An exclusive lock ends the bars of its host on its file. A shared one only passes them. */
static void meet_bars(struct model *m, struct model_lock *granted)
{
    for (ALL_LOCKS(l, m)) {
        if (l->node != granted->node || l->ino != granted->ino || !is_lost(l) || !l->bars_host)
            continue;
        granted->passes_bars = true;
        l->bars_host = !granted->is_exclusive;
    }
}

static int request_lock(struct model *m)
{
    const struct fs_lock *asked = &m->c->lock;
    const struct model_lock wanted = {.state = MODEL_HELD,
                                      .ino = m->c->ino,
                                      .node = m->caller,
                                      .handle = asked->handle,
                                      .service = (uint16_t)(asked->flags >> FS_LOCK_SERVICE_SHIFT),
                                      .is_exclusive = asked->flags & FS_LOCK_EXCLUSIVE,
                                      .fences_service = !(asked->flags & FS_LOCK_NO_FENCE)};
    m->out.epoch = m->hosts[m->caller].epoch;
    m->out.verdict = FS_LOCK_GRANTED;
    for (ALL_LOCKS(l, m))
        if (l->state == MODEL_HELD && conflicts(l, &wanted))
            m->out.verdict = FS_LOCK_REFUSED;
    if (m->out.verdict == FS_LOCK_REFUSED)
        return 0;
    for (ALL_LOCKS(l, m))
        if (l->state == MODEL_SILENT && conflicts(l, &wanted))
            revoke_lock(m, l);
    size_t unused = 0;
    while (unused < m->lock_count && m->locks[unused].state != MODEL_UNUSED)
        unused++;
    ASSERT(unused < MODEL_LOCKS_MAX);
    m->locks[unused] = wanted;
    meet_bars(m, &m->locks[unused]);
    m->lock_count += unused == m->lock_count;
    return 0;
}

/* An unlock, the close of the descriptor, or the end of its mount. */
static int release_lock(struct model *m)
{
    bool is_left = false;
    for (ALL_LOCKS(l, m)) {
        if (l->handle != m->c->lock.handle)
            continue;
        if (m->c->lock.flags & FS_LOCK_ENDED) {
            end_lock(m, l);
        } else if (l->state == MODEL_REVOKED && m->level >= LEVEL_ELEVENTH &&
                   (!l->is_ended || m->c->op == FS_LOCK_DROP)) {
            l->state = MODEL_RELEASED;
            l->bars_host &= !l->is_ended;
        }
        close_lock(l);
        is_left |= is_lost(l) && !model_lock_is_spent(l);
    }
    if (m->c->op == FS_UNLOCK) {
        m->out.epoch = m->hosts[m->caller].epoch;
        m->out.verdict = is_left ? 0 : FS_LOCK_NOTHING_LEFT;
    }
    return 0;
}

static int end_fence(struct model *m)
{
    struct model_host *host = &m->hosts[m->caller];
    struct cursor data = cursor_of(m->c->data, m->c->data_size);
    const uint16_t service = cursor_u16(&data);
    if (has_left(m, m->caller) || m->c->epoch != host->epoch ||
        has_ended_lock(m, m->caller, service))
        return EAGAIN;
    if (!host->is_service_fenced[service])
        return 0;
    host->is_service_fenced[service] = false;
    for (ALL_LOCKS(l, m)) {
        if (l->node != m->caller || !is_lost(l) || !l->fences_service ||
            !covers(service, l->service))
            continue;
        l->state = m->level >= LEVEL_ELEVENTH ? MODEL_RELEASED : MODEL_UNUSED;
        l->fences_service = false;
    }
    return 0;
}

static int fence_host(struct model *m, uint64_t node)
{
    struct model_host *host = &m->hosts[node];
    if (host->is_fenced)
        return EALREADY;
    model_session_expire(m, node);
    if (m->level < LEVEL_LOST_LOCKS) {
        remove_records(m, node);
        *host = (struct model_host){.epoch = host->epoch};
    }
    for (ALL_LOCKS(l, m))
        if (l->node == node)
            end_lock(m, l);
    host->is_fenced = host->needs_mount = true;
    return 0;
}

static int unfence_host(struct model_host *host)
{
    if (!host->is_fenced)
        return EALREADY;
    host->is_fenced = false;
    return 0;
}

static int on_mounted(struct model *m)
{
    if (has_left(m, m->caller))
        return EAGAIN;
    m->hosts[m->caller].needs_mount = false;
    return 0;
}

int model_apply_lock_or_fence(struct model *m)
{
    const enum fs_op op = m->c->op;
    int error;
    if (op == FS_LOCK)
        error = request_lock(m);
    else if (op == FS_UNLOCK || op == FS_LOCK_DROP)
        error = release_lock(m);
    else if (op == FS_FENCE_END)
        error = end_fence(m);
    else if (op == FS_FENCE)
        error = fence_host(m, m->c->node);
    else if (op == FS_UNFENCE)
        error = unfence_host(&m->hosts[m->c->node]);
    else
        error = on_mounted(m);
    remove_spent_records(m);
    return error;
}
