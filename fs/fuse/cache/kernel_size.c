#include "fs/fuse/cache/kernel_size.h"

#include <sys/param.h>

#include "base/assert.h"
#include "base/limits.h"
#include "fs/writebehind/write_buffer.h"

/* A reply can be overtaken by one with a newer ctime. Beyond this, the clock was set back. */
#define OVERTAKEN_NS (10 * NS_PER_S)

bool attr_is_older(const struct fs_attr *attr, uint64_t ctime_ns)
{
    return attr->ctime_ns < ctime_ns && ctime_ns - attr->ctime_ns < OVERTAKEN_NS;
}

/* An outcome has no slot, and a buffered change has none yet. */
static bool has_slot(const struct fs_attr *attr)
{
    return attr->slot != 0 && !write_buffer_is_slot(attr->slot);
}

/* Attributes that were requested after a truncation include it. Of the others, only a slot can
 * prove that. The ctime cannot, because the clocks may have been set back. */
static bool is_overtaken(const struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch)
{
    if (!has_slot(attr))
        return epoch < k->valid_epoch || epoch < k->shrunk_epoch;
    return attr->slot < k->lowered_slot || (epoch < k->valid_epoch && attr->slot < k->valid_slot);
}

bool kernel_size_is_below(const struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch)
{
    return attr->size > k->likely && !is_overtaken(k, attr, epoch);
}

bool kernel_size_may_be_below(const struct kernel_size *k, const struct fs_attr *attr,
                              uint64_t epoch)
{
    return attr->size > k->least && !is_overtaken(k, attr, epoch) && attr->slot >= k->shrunk_slot;
}

bool kernel_size_is_above(const struct kernel_size *k, const struct fs_attr *attr)
{
    return attr->size < k->excess || k->doubt >= DOUBT_TRANSFER;
}

bool kernel_size_may_be_above(const struct kernel_size *k, const struct fs_attr *attr)
{
    if (k->doubt != DOUBT_NONE)
        return true;
    if (k->excess > 0 && has_slot(attr) && attr->slot < k->shrunk_slot)
        return false; /* it cannot convey that truncation, whatever its ctime */
    return (attr->size < k->excess && attr->slot >= k->shrunk_slot) ||
           (attr->size < k->likely && !attr_is_older(attr, k->ctime_ns));
}

bool kernel_size_may_fall(const struct kernel_size *k)
{
    return k->is_lowered || k->shrunk_slot != 0;
}

/* ---- doubts ---- */

struct kernel_size kernel_size_inherited(uint64_t excess)
{
    return (struct kernel_size){.most = UINT64_MAX, .excess = excess, .doubt = DOUBT_TAKEOVER};
}

void kernel_size_on_installed(struct kernel_size *k, uint64_t epoch)
{
    k->least = k->likely = k->excess = k->owed = 0;
    k->shrunk_epoch = epoch;
    k->doubt = DOUBT_TRANSFER;
}

void kernel_size_on_sweep(struct kernel_size *k)
{
    if (k->doubt != DOUBT_NONE && k->excess > 0)
        k->doubt = DOUBT_SWEPT;
}

void kernel_size_observe(struct kernel_size *k, uint64_t size)
{
    ASSERT(k->least <= k->most);
    if (size > k->most) {
        k->most = size;
        k->doubt = DOUBT_NONE;
    }
}

void kernel_size_end_doubt(struct kernel_size *k, bool is_sweeping)
{
    if (k->doubt == DOUBT_SWEPT && is_sweeping)
        k->excess = 0;
    if (k->excess == 0)
        k->doubt = DOUBT_NONE;
}

void kernel_size_assume(struct kernel_size *k, uint64_t size)
{
    k->least = size;
    k->most = MAX(k->most, size);
    k->is_assumed = true;
}

void kernel_size_end_assumption(struct kernel_size *k)
{
    if (k->is_assumed)
        k->least = 0;
    k->is_assumed = false;
}

/* ---- changes ---- */

void kernel_size_limit(struct kernel_size *k, uint64_t size)
{
    k->least = MIN(k->least, size);
    k->owed = MIN(k->owed, size);
}

/* A truncation is announced before and after its commit. */
void kernel_size_on_shrink(struct kernel_size *k, uint64_t epoch, uint64_t slot, uint64_t from,
                           uint64_t to)
{
    ASSERT(to < from);
    ASSERT(k->least <= to);
    if (slot <= k->shrunk_slot)
        return;
    k->shrunk_epoch = epoch;
    k->shrunk_slot = slot;
    k->excess = MAX(k->excess, from);
    k->likely = MIN(k->likely, to); /* a short READ can lower the size */
    if (k->doubt == DOUBT_SWEPT)
        k->doubt = DOUBT_TRANSFER;
}

void kernel_size_on_write(struct kernel_size *k, uint64_t slot, uint64_t size)
{
    if (slot > k->shrunk_slot && size >= k->excess)
        k->excess = 0;
}

void kernel_size_ignore_before(struct kernel_size *k, uint64_t epoch, uint64_t slot)
{
    k->valid_epoch = epoch;
    k->valid_slot = slot != 0 ? slot : UINT64_MAX;
}

void kernel_size_on_own_write(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch,
                              uint64_t end)
{
    if (end == attr->size)
        kernel_size_on_raised(k, attr, epoch);
    if (end > attr->size) /* an append after another host's truncation */
        k->most = MAX(k->most, end);
}

/* ---- replies and notifications ---- */

void kernel_size_on_lowered(struct kernel_size *k, const struct fs_attr *attr)
{
    kernel_size_limit(k, attr->size);
    k->likely = attr->size;
    k->ctime_ns = attr->ctime_ns;
    k->lowered_slot = MAX(k->lowered_slot, has_slot(attr) ? attr->slot : k->shrunk_slot);
    if (!has_slot(attr) && k->doubt >= DOUBT_TRANSFER) /* the truncation has no slot either */
        kernel_size_ignore_before(k, k->shrunk_epoch, 0);
    k->is_lowered = true;
    k->excess = 0;
    k->doubt = DOUBT_NONE;
}

void kernel_size_on_current(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch)
{
    if (kernel_size_is_below(k, attr, epoch))
        k->likely = attr->size;
    k->ctime_ns = attr->ctime_ns;
}

void kernel_size_on_early_reply(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch)
{
    bool had_doubt = k->doubt != DOUBT_NONE;
    if (kernel_size_may_be_above(k, attr))
        kernel_size_on_lowered(k, attr);
    if (had_doubt) /* if the kernel discards this reply, the next drop must raise the size */
        k->likely = 0;
    if (kernel_size_may_be_below(k, attr, epoch))
        k->owed = attr->size;
    ASSERT(!kernel_size_may_be_above(k, attr)); /* or no reply would ever wait for the drop */
    ASSERT(k->least <= attr->size);
    ASSERT(k->owed <= attr->size);
}

uint64_t kernel_size_take_owed(struct kernel_size *k)
{
    uint64_t size = k->owed > k->least ? k->owed : 0;
    k->owed = 0;
    return size;
}

void kernel_size_on_extended(struct kernel_size *k, uint64_t size)
{
    k->likely = MAX(k->likely, size);
}

void kernel_size_on_raised(struct kernel_size *k, const struct fs_attr *attr, uint64_t epoch)
{
    if (kernel_size_may_be_below(k, attr, epoch)) {
        k->least = attr->size;
        k->most = MAX(k->most, attr->size);
        k->is_assumed = false;
    }
}
