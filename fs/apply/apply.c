#include "fs/apply/apply.h"

#include <errno.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/debug_assert.h"
#include "fs/apply/apply_bar.h"
#include "fs/apply/apply_fence.h"
#include "fs/apply/apply_late.h"
#include "fs/apply/apply_orphan.h"
#include "fs/apply/apply_quota.h"
#include "fs/apply/apply_reserve.h"
#include "fs/apply/apply_space.h"
#include "fs/apply/fence_invariants.h"
#include "fs/store/cache/cache_writes.h"
#include "fs/store/digest.h"
#include "fs/store/light_digest.h"
#include "fs/writebehind/write_buffer.h"
#include "fs/store/members.h"
#include "fs/store/orphans/orphan.h"
#include "fs/store/records/overlay.h"
#include "fs/store/sessions.h"
#include "fs/store/versions.h"
#include "migrate/store/old_commands.h"

static int apply_forget(struct apply *a)
{
    struct cursor inos = cursor_of(a->c->inos, (size_t)a->c->ino_count * 8);
    for (uint32_t i = 0; i < a->c->ino_count; i++) {
        int rc = orphan_forget(a->s, cursor_u64(&inos), a->author);
        if (rc)
            return rc;
    }
    return 0;
}

static int apply_reap(struct apply *a)
{
    if (a->c->deletions_max < a->s->deletions_left)
        a->s->deletions_left = a->c->deletions_max;
    int rc = orphan_reap(a->s);
    if (rc == 0)
        rc = versions_sweep(a->s);
    return rc ? rc : orphan_reap_waiting(a->s);
}

static int apply_set_capacity(struct apply *a)
{
    a->s->meta.capacity = a->c->capacity;
    return 0;
}

static int apply_command(struct apply *a);

static int apply_made_ahead(struct apply *a)
{
    return apply_ahead(a, apply_command);
}

static int apply_verify(struct apply *a)
{
    (void)a; /* its effect is what report_digest() tells */
    return 0;
}

/* Not here: FS_SESSION_OPEN, which has sequence 0, and is judged before it gets here. */
static int (*const operations[])(struct apply *a) = {
    [FS_CREATE] = apply_create,
    [FS_TMPFILE] = apply_tmpfile,
    [FS_MKDIR] = apply_mkdir,
    [FS_MKNOD] = apply_mknod,
    [FS_SYMLINK] = apply_symlink,
    [FS_LINK] = apply_link,
    [FS_UNLINK] = apply_unlink,
    [FS_RMDIR] = apply_rmdir,
    [FS_RENAME] = apply_rename,
    [FS_SETATTR] = apply_setattr,
    [FS_WRITE] = apply_write,
    [FS_FALLOCATE] = apply_fallocate,
    [FS_READ] = apply_read,
    [FS_CLOSE] = apply_close,
    [FS_COPY] = apply_copy,
    [FS_SETXATTR] = apply_setxattr,
    [FS_REMOVEXATTR] = apply_removexattr,
    [FS_SET_ACL] = apply_set_acl,
    [FS_FORGET] = apply_forget,
    [FS_HOLD] = apply_hold,
    [FS_REAP] = apply_reap,
    [FS_RECLAIM] = apply_reclaim,
    [FS_VERIFY] = apply_verify,
    [FS_INVITE] = apply_membership,
    [FS_REINVITE] = apply_membership,
    [FS_UNINVITE] = apply_membership,
    [FS_ADD_TOKEN] = apply_membership,
    [FS_SET_KEYS] = apply_membership,
    [FS_JOIN] = apply_membership,
    [FS_PROMOTE] = apply_membership,
    [FS_REPLACE] = apply_membership,
    [FS_REMOVE] = apply_membership,
    [FS_SET_ADDRESS] = apply_membership,
    [FS_RETURN] = apply_membership,
    [FS_SESSION_EXPIRE] = apply_session_expire,
    [FS_SET_CAPACITY] = apply_set_capacity,
    [FS_RAISE_LEVEL] = apply_raise_level,
    [FS_FOLLOW_CLOCKS] = apply_follow_clocks,
    [FS_QUOTA_SET] = apply_quota_set,
    [FS_QUOTA_REMOVE] = apply_quota_remove,
    [FS_QUOTA_SCAN] = apply_quota_scan,
    [FS_QUOTA_OWNER] = apply_quota_owner,
    [FS_QUOTA_BAR] = apply_quota_bar,
    [FS_QUOTA_UNBAR] = apply_quota_unbar,
    [FS_LOCK] = apply_lock,
    [FS_UNLOCK] = apply_unlock,
    [FS_LOCK_LEAVE] = apply_lock_leave,
    [FS_LOCK_DROP] = apply_lock_drop,
    [FS_LOCK_CANCEL] = apply_lock_cancel,
    [FS_LOCK_BREAK] = apply_lock_break,
    [FS_LOCK_STANDS] = apply_lock_stands,
    [FS_CLAIM] = apply_claim,
    [FS_AHEAD] = apply_made_ahead,
    [FS_YIELD] = apply_yield,
    [FS_WANT] = apply_want,
    [FS_END] = apply_end,
    [FS_SKIP] = apply_skip,
    [FS_WORK_AHEAD] = apply_work_ahead,
    [FS_RECORD_LOSS] = apply_record_loss,
    [FS_ACKNOWLEDGE_LOSSES] = apply_acknowledge_losses,
    [FS_SNAPSHOT] = apply_snapshot,
    [FS_SNAPSHOT_DELETE] = apply_snapshot_delete,
    [FS_SNAPSHOT_KEEP] = apply_snapshot_keep,
    [FS_SNAPSHOT_BACKED_UP] = apply_snapshot_backed_up,
    [FS_SNAPSHOT_PIN] = apply_snapshot_pin,
    [FS_SNAPSHOT_EXPIRE] = apply_snapshot_expire,
    [FS_JOB] = apply_job,
    [FS_SNAPSHOT_SCHEDULE] = apply_snapshot_schedule,
    [FS_SNAPSHOT_ACCESS] = apply_snapshot_access,
    [FS_SNAPSHOT_COPY] = apply_snapshot_copy,
    [FS_FENCE] = apply_fence,
    [FS_UNFENCE] = apply_unfence,
    [FS_FENCE_END] = apply_fence_end,
    [FS_MOUNTED] = apply_mounted,
    [FS_SET_LOCK_TIMEOUT] = apply_set_lock_timeout,
    [FS_SET_STALE_ACCESS] = apply_set_stale_access,
};

static int check_and_perform(struct apply *a)
{
    int rc = apply_check_fences(a);
    if (rc == 0 && a->c->through)
        rc = apply_check_handle(a);
    if (rc == 0)
        rc = apply_quota_check_owner(a);
    if (rc == 0 && a->c->late.generation)
        rc = apply_late_check(a);
    if (rc)
        return rc;
    bool is_known = a->c->op < ARRAY_COUNT(operations) && operations[a->c->op];
    uint64_t next_ino = a->s->meta.next_ino;
    rc = is_known ? apply_with_reserve(a, operations[a->c->op]) : EINVAL;
    if (rc == 0)
        apply_event(a, next_ino);
    if (rc == 0 && apply_has_written(a, next_ino))
        rc = apply_add_writer(a, a->outcome->attr.ino);
    return rc;
}

static int apply_command(struct apply *a)
{
    uint32_t level = a->s->membership.level;
    if (fs_command_level(a->c) > level || old_command_level(a->c) > level)
        return EINVAL;
    return a->c->late.generation ? apply_late(a, check_and_perform) : check_and_perform(a);
}

/* Turn apply's answer into an outcome. What an agreed error leaves of the outcome is the error
 * alone, and for whom the change has to wait. */
static int conclude(int rc, struct fs_outcome *outcome)
{
    if (rc < 0)
        return rc;
    bool keeps_from = rc == ERESTART || rc == EDQUOT || rc == FS_NEEDS_SERVICE ||
                      (rc == ENOSPC && outcome->verdict == FS_SPACE_RECLAIMABLE) ||
                      (rc == EIO && outcome->verdict == APPLY_BARRED);
    if (rc > 0)
        *outcome = (struct fs_outcome){.error = rc, .from = keeps_from ? outcome->from : 0};
    return 0;
}

/* The session's former epoch, if it had one, lets go of its orphans. @ended: the epoch that the
 * client knows to have expired. */
static int open_session(struct apply *a, uint64_t ended)
{
    bool changed = false;
    const struct session *session = session_find(a->s->sessions, a->author);
    int rc = session ? 0 : sessions_make_room(a->s);
    if (rc)
        return rc;
    uint64_t epoch_before = session ? session->epoch : 0;
    bool is_new_life = session && session->life != a->c->nonce;
    a->outcome->epoch = session_open_after(a->s->sessions, a->author, a->c->nonce, ended, &changed);
    if (a->outcome->epoch == 0)
        return EUSERS;
    if (!session || a->outcome->epoch == epoch_before)
        return 0;
    rc = is_new_life ? apply_quota_author_restarted(a) : 0;
    return rc ? rc : apply_session_reopened(a, a->outcome->epoch, !changed, is_new_life);
}

static void remember(struct store *s, const struct command *command,
                     const struct fs_outcome *outcome)
{
    uint8_t bytes[OUTCOME_SIZE_MAX];
    size_t size = fs_outcome_encode(outcome, bytes, sizeof bytes);
    ASSERT(size > 0);
    session_record(s->sessions, command->node, command->sequence, bytes, (uint32_t)size);
}

/* The digest after this slot: what the batch still keeps in memory is written first, so that it
 * does not depend on where batches end. */
static int report_digest(struct apply *a)
{
    int rc = inode_flush(a->s);
    if (rc == 0)
        rc = sessions_flush(a->s);
    if (rc == 0)
        rc = claims_flush(a->s);
    if (rc == 0)
        rc = tree_snapshots_flush(a->s);
    if (rc)
        return rc;
    struct fs_change change = {.kind = FS_DIGEST, .nonce = a->c->nonce};
    if (a->s->meta.stubs == 0) /* otherwise only the light digest equals that of other hosts */
        digest_fold(&a->s->meta, change.digest);
    light_digest_fold(&a->s->meta, change.light_digest);
    apply_emit(a, change);
    return 0;
}

static int apply_new(struct apply *a, const struct command *command, bool decoded)
{
    int rc = conclude(decoded ? apply_command(a) : EINVAL, a->outcome);
    if (rc)
        return rc;
    remember(a->s, command, a->outcome);
    return decoded && a->c->op == FS_VERIFY ? report_digest(a) : 0;
}

/* Sequence 0 is for a session open alone. */
static int apply_unsequenced(struct apply *a, const struct command *command, bool decoded,
                             struct store_applied *result)
{
    if (!decoded || a->c->op != FS_SESSION_OPEN) {
        result->verdict = SESSION_FENCED;
        return 0;
    }
    result->verdict = SESSION_NEW;
    return conclude(open_session(a, command->epoch), a->outcome);
}

static int apply_judged(struct apply *a, const struct command *command, bool decoded,
                        struct store_applied *result)
{
    const struct session_outcome *before = NULL;
    result->verdict = session_judge(a->s->sessions, command->node, command->epoch,
                                    command->sequence, command->low, &before);
    switch (result->verdict) {
    case SESSION_NEW:
        return apply_new(a, command, decoded);
    case SESSION_REPEATED:
        return fs_outcome_decode(before->bytes, before->size, &result->outcome);
    case SESSION_SETTLED:
    case SESSION_FENCED:
        return 0;
    }
    return 0;
}

static int apply_slot(struct store *s, uint64_t slot, uint64_t time_ns,
                      const struct command *command, struct store_applied *result,
                      void (*on_change)(void *context, const struct fs_change *change),
                      void *context)
{
    ASSERT(s->txn != NULL);
    ASSERT(slot == s->meta.applied + 1); /* R3: in slot order, each once */

    *result = (struct store_applied){.verdict = SESSION_SETTLED};
    s->meta.applied = slot;
    s->deletions_left = s->deletions_max;
    int rc = apply_time(s, slot, time_ns);
    if (rc == 0)
        rc = members_advance(s, slot);
    if (rc || command_is_noop(command))
        return rc;

    struct fs_command c;
    bool decoded = fs_command_decode(command->bytes, command->size, &c) == 0 &&
                   fs_op_level(c.op) <= s->membership.level;
    cache_writes_begin_slot(s->cache_writes, slot, command->node);
    struct apply a = {
        .s = s,
        .c = &c,
        .slot = slot,
        .time_ns = s->meta.time_ns,
        .proposed_ns = time_ns,
        .author = command->node,
        .sequence = command->sequence,
        .outcome = &result->outcome,
        .on_change = on_change,
        .context = context,
    };
    uint64_t version = s->membership.version;
    rc = (command->sequence == 0 ? apply_unsequenced : apply_judged)(&a, command, decoded, result);
    bool may_affect_fences = a.has_fenced || s->membership.version != version;
    if (rc == 0)
        rc = apply_extend_fences(&a);
    DEBUG_ASSERT(rc || !may_affect_fences || fence_invariants_hold(s));
    return rc;
}

int store_apply(struct store *s, uint64_t slot, uint64_t time_ns, const struct command *command,
                struct store_applied *result,
                void (*on_change)(void *context, const struct fs_change *change), void *context)
{
    if (s->events)
        s->events->count = 0;
    int rc = apply_slot(s, slot, time_ns, command, result, on_change, context);
    if (rc == 0 && s->events)
        s->events->on_slot_end(s->events->context, slot);
    return rc;
}

int store_try_reap(struct store *s)
{
    int rc = store_begin(s);
    if (rc)
        return rc;
    s->meta.applied++;
    s->deletions_left = s->deletions_max;
    const struct fs_command reap = {.op = FS_REAP, .deletions_max = s->deletions_max};
    rc = apply_reap(&(struct apply){.s = s, .c = &reap});
    store_abort(s);
    s->cannot_reap = rc == -EBADMSG;
    return rc;
}

int write_buffer_apply(struct store *on, uint64_t time_ns, const void *command, size_t size,
                struct fs_outcome *outcome)
{
    struct fs_command c;
    uint64_t node = on->sessions->sessions[0].node;
    struct host_term *t = claims_find_host(on->claims, node);
    *outcome = (struct fs_outcome){.error = 0};
    struct apply a = {
        .s = on,
        .c = &c,
        .slot = on->meta.applied,
        .time_ns = time_ns,
        .author = node,
        .outcome = outcome,
        .term = t->number,
        .term_change = on->over->number,
    };
    bool is_one = a.term_change <= TERM_CHANGES_MAX && fs_ahead_decode(command, size, &c) == 0;
    return conclude(is_one ? apply_perform_ahead(&a, t, apply_command) : ERESTART, outcome);
}
