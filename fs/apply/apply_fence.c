#include "fs/apply/apply_fence.h"

#include <errno.h>
#include <string.h>

#include "base/level.h"
#include "fs/apply/apply_bar.h"
#include "fs/apply/apply_orphan.h"
#include "fs/apply/apply_quota.h"
#include "fs/apply/apply_setting.h"
#include "fs/lost_locks.h"
#include "fs/store/locks.h"
#include "fs/store/members.h"
#include "fs/touched.h"
#include "migrate/old_rules.h"

static bool has_fencing(const struct apply *a)
{
    return !old_rule_applies(a->s->membership.level, OLD_NO_FENCES);
}

static bool has_lost_locks(const struct apply *a)
{
    return a->s->membership.level >= LEVEL_LOST_LOCKS;
}

/* Returns NULL if @node is not a member. */
static struct member *find_member(const struct apply *a, uint64_t node)
{
    uint32_t seat = membership_seat(&a->s->membership, node);
    return seat < MEMBERS_MAX ? &a->s->membership.members[seat] : NULL;
}

static int put_membership(struct apply *a)
{
    a->s->membership.version++;
    return members_put(a->s);
}

/* ---- changes to one file's locks ---- */

/* Keeps the records that belong to a fence. */
static void free_locks(struct lock_table *t, uint64_t node, uint64_t unused)
{
    (void)unused;
    lock_table_drop(t, node, 0);
}

static void end_mount(struct lock_table *t, uint64_t node, uint64_t unused)
{
    (void)unused;
    lost_locks_end_mount(t, node, 0);
}

static void remove_records(struct lock_table *t, uint64_t node, uint64_t unused)
{
    (void)unused;
    lock_table_forget(t, node);
}

static void set_silent(struct lock_table *t, uint64_t node, uint64_t is_silent)
{
    lock_table_set_silent(t, node, is_silent);
}

static void revoke_service(struct lock_table *t, uint64_t node, uint64_t service)
{
    lock_table_revoke(t, node, (uint16_t)service);
}

static void end_fence(struct lock_table *t, uint64_t node, uint64_t service)
{
    lock_table_end_fence(t, node, (uint16_t)service);
}

static void spend_records(struct lock_table *t, uint64_t node, uint64_t service)
{
    lock_table_spend(t, node, (uint16_t)service);
}

/* ---- checking a change ---- */

/* These return 0, EIO if a fence may cover the change, or -errno. */
static int check_file(const struct apply *a, uint64_t ino, bool removes_name)
{
    struct lock_table *t;
    int rc = locks_load(a->s, ino, &t);
    if (rc)
        return rc;
    uint16_t service = a->c->has_service ? a->c->service : SERVICE_ANY, fenced;
    /* An unlock ends such a fence at once, possibly before the mount has named the service. */
    if (!a->c->has_service && !a->s->over && lock_table_find_file_fence(t, a->author, &fenced))
        a->outcome->from = FS_FENCED_SERVICE + fenced;
    if (lock_table_refuses(t, a->author, service, removes_name))
        return EIO;
    return apply_check_bar(a, ino, t, removes_name);
}

/* The command itself reports a name that does not exist. */
static int check_entry(const struct apply *a, const struct touched_name *name)
{
    const struct dirent_name n = {.parent = name->parent, .name = name->name, .size = name->size};
    struct dirent d;
    int rc = dirent_get(a->s, a->s->txn, &n, &d);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return check_file(a, d.ino, a->c->op != FS_CREATE);
}

static int check_files(const struct apply *a)
{
    const struct touched t = touched_by(a->c);
    struct locks_totals totals;
    if (old_rule_applies(a->s->membership.level, OLD_NO_LOCK_RELEASE) || t.inos[0] == 0)
        return 0;
    int rc = locks_read_totals(a->s, a->s->txn, &totals);
    if (rc || totals.cost + totals.uncounted == 0)
        return rc;
    if (a->c->ino) /* the other inodes are directories, whose PID locks fence a whole service */
        rc = check_file(a, a->c->ino, false);
    for (int i = 0; rc == 0 && i < TOUCHED_NAMES_MAX; i++)
        rc = t.names[i].is_hidden ? check_entry(a, &t.names[i]) : 0;
    return rc;
}

int apply_check_fences(const struct apply *a)
{
    const struct fs_command *c = a->c;
    const struct member *author = find_member(a, a->author);
    /* The write buffer has checked the change. Whatever adds a fence also ends the generation. */
    if (!has_fencing(a) || !fs_op_is_fenceable(c->op) || (a->term && !a->s->over))
        return 0;
    if (!author) /* the fences of a removed member are gone, but its session can still be open */
        return a->s->over ? ERESTART : EIO;
    uint16_t service = c->has_service ? c->service : SERVICE_ANY;
    int rc = check_files(a);
    if (rc < 0 || (rc == 0 && !fences_refuse(&author->fences, service)))
        return rc;
    if (a->s->over)
        return ERESTART;
    return c->has_service ? EIO : FS_NEEDS_SERVICE;
}

/* ---- services ---- */

static int extend_fences_of(struct apply *a, const struct member *member)
{
    const struct session *session = session_find(a->s->sessions, member->node);
    int rc = 0;
    if (!session || !session->is_expired)
        return 0;
    for (uint16_t i = 0; rc == 0 && i < member->fences.count; i++)
        rc = apply_locks_change(a, member->node, revoke_service, member->fences.services[i]);
    return rc;
}

/* A revocation can grant a waiting lock, which can revoke a lock of a further service. */
int apply_extend_fences(struct apply *a)
{
    int rc = 0;
    while (rc == 0 && a->has_fenced) {
        a->has_fenced = false;
        for (uint32_t i = 0; rc == 0 && i < MEMBERS_MAX; i++)
            rc = extend_fences_of(a, &a->s->membership.members[i]);
    }
    return rc;
}

/* The log can order a session's commands differently than its host did. A change that was submitted
 * under a fence must not come after the fence's end. */
static bool follows_earlier_commands(const struct apply *a)
{
    return session_has_all_before(session_find(a->s->sessions, a->author), a->sequence);
}

/* Returns EAGAIN if the fence of @service covers a lock of an ended mount that is not released. */
static int check_ended_locks(struct apply *a, uint16_t service)
{
    struct lock_table *t;
    int rc = 0;
    for (uint64_t ino = 0; (rc = locks_next(a->s, a->author, &ino)) == 0; ino++) {
        rc = locks_load(a->s, ino, &t);
        if (rc || lost_locks_keep_fence(t, a->author, service))
            return rc ? rc : EAGAIN;
    }
    return rc == -ENOENT ? 0 : rc;
}

/* Other locks are revoked only between two epochs, so the author knew of all of them. */
int apply_fence_end(struct apply *a)
{
    struct member *author = find_member(a, a->author);
    if (!author || session_find(a->s->sessions, a->author)->epoch != a->c->epoch ||
        !follows_earlier_commands(a))
        return EAGAIN;
    struct cursor services = cursor_of(a->c->data, a->c->data_size);
    lock_change_fn *end =
        old_rule_applies(a->s->membership.level, OLD_NO_LOCK_RELEASE) ? end_fence : spend_records;
    int rc = 0;
    for (struct cursor all = services; rc == 0 && has_lost_locks(a) && all.left > 0;)
        rc = check_ended_locks(a, cursor_u16(&all));
    while (rc == 0 && services.left > 0) {
        uint16_t service = cursor_u16(&services);
        if (fences_remove(&author->fences, service))
            rc = apply_locks_change(a, a->author, end, service);
    }
    return rc ? rc : put_membership(a);
}

/* ---- sessions ---- */

/* Releases what an ended session held, and applies @change to its locks. @freed_epoch is reported
 * to the host: its locks up to that epoch have ended. */
static int release(struct apply *a, uint64_t node, lock_change_fn *change, uint64_t argument,
                   uint64_t freed_epoch)
{
    int rc = apply_orphans_session_ended(a, node);
    if (rc == 0)
        rc = apply_locks_change(a, node, change, argument);
    apply_emit(a, (struct fs_change){.kind = FS_LOCKS_LOST, .node = node, .nonce = freed_epoch});
    return rc;
}

/* The member is being removed and loses its locks without a fence for each, so its mount must not
 * resume before it has left. */
static int stop_mount(struct apply *a, uint64_t node)
{
    struct member *member = find_member(a, node);
    if (!has_fencing(a) || !member)
        return 0;
    member->fences.needs_mount = true;
    return put_membership(a);
}

/* A session that has applied a command since, or has ended, stays as it is. */
int apply_session_expire(struct apply *a)
{
    const struct fs_command *c = a->c;
    const struct member *member = find_member(a, c->node);
    if (!session_expire(a->s->sessions, c->node, c->epoch, c->sequence))
        return 0;
    if (!old_rule_applies(a->s->membership.level, OLD_EXPIRY_KEEPS_CLAIMS))
        claims_end_host(a->s->claims, c->node);
    /* A service can have taken a lock before an ended mount has fenced it. */
    a->has_fenced |= has_lost_locks(a) && member && member->fences.count > 0;
    if (has_fencing(a) && member && member->role != MEMBER_LEAVING)
        return release(a, c->node, set_silent, true, 0);
    int rc = stop_mount(a, c->node);
    return rc ? rc : release(a, c->node, remove_records, 0, c->epoch);
}

/* Expires the session of @node although the node is not silent. Returns false if there is none that
 * continues. */
static bool force_expiry(struct apply *a, uint64_t node)
{
    const struct session *session = session_find(a->s->sessions, node);
    if (!session || !session_expire(a->s->sessions, node, session->epoch, UINT64_MAX))
        return false;
    claims_end_host(a->s->claims, node);
    return true;
}

int apply_session_reopened(struct apply *a, uint64_t epoch, bool was_expired, bool is_new_life)
{
    lock_change_fn *lose = has_lost_locks(a) ? end_mount : free_locks;
    if (!was_expired)
        return release(a, a->author, lose, 0, epoch - 1);
    if (!has_fencing(a))
        return 0;
    int rc = is_new_life ? apply_orphans_author_restarted(a) : 0;
    return rc ? rc : apply_locks_change(a, a->author, is_new_life ? lose : set_silent, false);
}

/* ---- members ---- */

/* A session that continues loses its locks when it expires. */
int apply_member_left(struct apply *a, uint64_t node)
{
    const struct session *session = session_find(a->s->sessions, node);
    if (!has_fencing(a) || (session && !session->is_expired))
        return 0;
    int rc = stop_mount(a, node);
    if (rc == 0)
        rc = apply_orphans_member_left(a, node);
    return rc ? rc : apply_locks_change(a, node, remove_records, 0);
}

/* The host's programs keep running, but its new session cannot continue their locks. */
int apply_member_rejoined(struct apply *a, uint64_t former, uint64_t node)
{
    if (!has_fencing(a))
        return 0;
    struct member *old = find_member(a, former);
    if (old)
        old->fences = (struct fences){0};
    int rc = apply_orphans_member_rejoined(a, former, node, force_expiry(a, former));
    if (rc == 0)
        rc = apply_move_writer(a, former, node);
    if (rc == 0)
        rc = apply_quota_member_rejoined(a, former, node);
    return rc ? rc : apply_locks_change(a, former, lock_table_move, node);
}

/* The name guards against a rejoin that the sender has not seen yet. */
static struct member *find_named(const struct apply *a)
{
    struct member *member = find_member(a, a->c->node);
    bool is_same = member && strlen(member->name) == a->c->name_size &&
                   memcmp(member->name, a->c->name, a->c->name_size) == 0;
    return is_same ? member : NULL;
}

int apply_fence(struct apply *a)
{
    struct member *member = find_named(a);
    if (!member || member->fences.is_host_fenced)
        return member ? EALREADY : ENOENT;
    const struct session *session = session_find(a->s->sessions, member->node);
    uint64_t epoch = session ? session->epoch : 0;
    if (!has_lost_locks(a))
        member->fences = (struct fences){0};
    member->fences.freed_epoch = epoch;
    member->fences.is_host_fenced = member->fences.needs_mount = true;
    lock_change_fn *lose = has_lost_locks(a) ? end_mount : remove_records;
    int rc = force_expiry(a, member->node) ? release(a, member->node, lose, 0, epoch)
                                           : apply_locks_change(a, member->node, lose, 0);
    return rc ? rc : put_membership(a);
}

int apply_unfence(struct apply *a)
{
    struct member *member = find_named(a);
    if (!member || !member->fences.is_host_fenced)
        return member ? EALREADY : ENOENT;
    member->fences.is_host_fenced = false;
    return put_membership(a);
}

int apply_mounted(struct apply *a)
{
    struct member *author = find_member(a, a->author);
    if (!author || !follows_earlier_commands(a))
        return EAGAIN;
    author->fences.needs_mount = false;
    return put_membership(a);
}

int apply_set_lock_timeout(struct apply *a)
{
    if (a->c->number < LOCK_TIMEOUT_S_MIN || a->c->number > LOCK_TIMEOUT_S_MAX)
        return ERANGE;
    apply_setting_verdict(a, membership_lock_timeout_s(&a->s->membership) != a->c->number);
    a->s->membership.lock_timeout_s = (uint32_t)a->c->number;
    return put_membership(a);
}
