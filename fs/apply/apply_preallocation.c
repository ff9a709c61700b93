#include "fs/apply/apply_preallocation.h"

#include <errno.h>
#include <linux/falloc.h>
#include <sys/param.h>

#include "fs/apply/apply_quota.h"
#include "fs/apply/apply_space.h"
#include "fs/store/space.h"

/* Keeps the counters from wrapping while the cluster has no capacity yet. */
static constexpr uint64_t SPACE_MAX = UINT64_C(1) << 62;

/* A change whose call has returned cannot be repeated. Its write buffer has observed the limit. */
static uint64_t steps_of_slot(const struct apply *a)
{
    bool has_returned = (a->term && !a->s->over) || a->c->late.generation;
    return has_returned ? UINT64_MAX : SLOT_STEPS_MAX;
}

static int continue_later(struct apply *a, struct inode *inode)
{
    int rc = apply_put_changed(a, inode);
    return rc ? rc : ERESTART;
}

int apply_preallocate(struct apply *a, struct inode *inode, struct extent e, bool replaces_shared)
{
    if (a->term) /* a write buffer does not know the free space */
        return ERESTART;
    /* Chunks that this slot has written could not become stale in it. */
    const struct preallocation_request request = {
        .extent = e,
        .zeroed = a->c->mode & FALLOC_FL_ZERO_RANGE ? e : (struct extent){},
        .steps = steps_of_slot(a)};
    struct preallocation_plan plan;
    int rc = preallocation_plan(a->s, inode, request, &plan);
    if (rc)
        return rc;
    /* This looks at every chunk of @e, so the earlier steps must not repeat it. */
    const bool is_last_step = plan.range.end >= e.end;
    uint64_t kept = 0;
    rc = is_last_step && replaces_shared ? preallocation_add_kept(a->s, inode, e, &kept) : 0;
    if (rc)
        return rc;
    if (!space_fits(a->s->meta.space, SPACE_MAX, plan.growth))
        return ENOSPC;
    /* A lack of space costs snapshots and removed volumes, so the quota refuses first. */
    rc = apply_quota_check_allocation(a, inode, plan.cost.blocks * 512);
    if (rc)
        return rc;
    /* On a full filesystem, the record for bytes that are all stored is paid like a mapping. */
    bool is_stored = plan.growth + kept == SPACE_PREALLOCATION && plan.cost.space == 0;
    rc = (is_stored ? apply_check_mapped_space : apply_check_space)(a, plan.growth + kept);
    if (rc == 0)
        rc = apply_quota_check_preallocation(a, inode, plan.cost.blocks * 512);
    if (rc == 0)
        rc = preallocation_add(a->s, inode, &plan);
    return rc == 0 && !is_last_step ? continue_later(a, inode) : rc;
}

int apply_release_preallocation(struct apply *a, struct inode *inode, struct extent e)
{
    int rc = preallocation_release(a->s, inode, e, steps_of_slot(a));
    return rc > 0 ? continue_later(a, inode) : rc;
}

int apply_subtract_preallocated(struct apply *a, const struct inode *inode, struct extent e,
                                uint64_t *growth)
{
    struct cost unused = {};
    const struct extent stored = {extent_of_chunks(e).start, e.end};
    int rc = preallocation_unused(a->s, a->s->txn, inode, stored, &unused);
    *growth -= MIN(*growth, unused.space);
    return rc;
}

int apply_note_preallocated(struct apply *a, const struct inode *inode, struct extent e,
                            bool *is_preallocated)
{
    struct extent range;
    int rc = preallocation_find(a->s, a->s->txn, inode, extent_of_chunks(e).start, &range);
    *is_preallocated |= rc == 0 && range.start < e.end;
    return rc == -ENOENT ? 0 : rc;
}
