/* fs/apply/apply_quota.h: directory quotas: their commands, and the checks that other commands
 * make. node/quota/README.md has the rules. Results are as in fs/apply/apply.h.
 *
 * A check that passes may use up part of a grant, so it must be the last one that can refuse a
 * write-behind change. It fails with EDQUOT, or with ERESTART if grants must be returned first. In
 * a write buffer, ERESTART means that the change must be synchronous. */
#ifndef FS_APPLY_QUOTA_H
#define FS_APPLY_QUOTA_H

#include "fs/apply/apply.h"
#include "fs/store/records/quota.h"

/* After a recall, no new claim or grant is given for this long, so that the command that waits
 * finds none when it is repeated. It covers the forced end of a silent host's generation. */
#define QUOTA_RECALL_NS (3 * NS_PER_S)

static inline bool apply_quota_is_recalling(const struct apply *a, uint64_t recalled_ns)
{
    return recalled_ns && a->s->meta.time_ns - recalled_ns < QUOTA_RECALL_NS;
}

/* ---- apply_quota.c: the commands, and which quota an inode belongs to ---- */

int apply_quota_set(struct apply *a);
int apply_quota_remove(struct apply *a);
int apply_quota_scan(struct apply *a);
/* Finds the quota whose root is the directory of the command. ESTALE, ENOTDIR, ENOENT. */
int apply_quota_find_target(struct apply *a, struct quota *q, struct quota_setup *setup);
/* EAGAIN: no directory may be claimed now, because a quota is being set. */
int apply_quota_may_claim(struct apply *a);
/* Sets *@id to the innermost quota that contains directory @dir, or 0. */
int apply_quota_of(struct apply *a, const struct inode *dir, uint64_t *id);
/* Call after the stored inode @ino has been renamed into @dir, where a running scan could miss
 * it. */
int apply_quota_adopt(struct apply *a, uint64_t ino, uint64_t dir);

/* ---- apply_quota_owner.c: exclusive quotas and bars ---- */

int apply_quota_owner(struct apply *a);
int apply_quota_bar(struct apply *a);
int apply_quota_unbar(struct apply *a);
/* Precedes every command. EROFS: it would change or claim an inode in an exclusive quota that its
 * author does not own, or in a quota that bars its author. */
int apply_quota_check_owner(struct apply *a);
/* Gives the quotas and bars of @former, whose claims have ended, to the host's new ID @node. */
int apply_quota_member_rejoined(struct apply *a, uint64_t former, uint64_t node);
/* The author has started without a takeover, so other hosts can take its quotas. */
int apply_quota_author_restarted(struct apply *a);

/* ---- apply_quota_check.c: limits and grants ---- */

/* Checks that the new @inode fits into @dir, with @size bytes of data, and sets its quota. */
int apply_quota_check_new(struct apply *a, const struct inode *dir, struct inode *inode,
                          uint64_t size);
/* Checks that @size bytes can be written at @offset. */
int apply_quota_check_write(struct apply *a, const struct inode *inode, uint64_t offset,
                            uint64_t size);
/* The source of a copy. Its holes take no room. */
struct quota_source {
    const struct store *s; /* the store, or a view of one of its snapshots */
    uint64_t data, offset;
    bool makes_clones; /* see fs/store/sharing/chunk_clone.h */
};
/* Checks that @size bytes can be copied from @source to @offset. */
int apply_quota_check_copy(struct apply *a, const struct inode *inode, uint64_t offset,
                           uint64_t size, const struct quota_source *source);
/* Checks that @inode can grow by @bytes. */
int apply_quota_check_preallocation(struct apply *a, const struct inode *inode, uint64_t bytes);
/* Checks only the limits: whether @inode could grow by @bytes now. Changes nothing. */
int apply_quota_check_allocation(struct apply *a, const struct inode *inode, uint64_t bytes);
/* Checks that @inode may get an additional name in @dir, and updates its quota. EXDEV: it has a
 * name in a different quota. */
int apply_quota_check_link(struct apply *a, struct inode *inode, const struct inode *dir);
/* Checks that @inode may be moved between two directories, and updates its quota. EXDEV: they are
 * in different quotas, and this is not the @is_plain rename of a file with one name. */
int apply_quota_check_move(struct apply *a, struct inode *inode, uint64_t from, uint64_t to,
                           bool is_plain);

#endif
