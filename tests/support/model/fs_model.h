/* tests/support/model/fs_model.h: the filesystem once more, small and slow, in plain memory: what apply
 * and the queries are compared with. It knows nothing of the store but the size of a chunk (for
 * st_blocks). */
#ifndef SUPPORT_FS_MODEL_H
#define SUPPORT_FS_MODEL_H

#include "fs/store/store.h"

struct model;

struct model *model_new(void);
void model_free(struct model *m);

/* Do @c as @node at @time_ns. @ino_made: the number that a new object gets: the choice is the
 * store's, if only it is new. */
struct fs_outcome model_apply(struct model *m, uint64_t node, uint64_t time_ns,
                              const struct fs_command *c, uint64_t ino_made);

/* True if @c is an fallocate that reserves its range. */
bool model_preallocates(const struct model *m, const struct fs_command *c);
uint64_t model_preallocated_chunks(const struct model *m, uint64_t ino);
/* The inode @ino exists. */
bool model_has(const struct model *m, uint64_t ino);

/* The cluster rises to @level in the slot of @time_ns. */
void model_raise_level(struct model *m, uint32_t level, uint64_t time_ns);

/* ---- sessions, locks and fences: fs_model_locks.c ---- */

/* @node opens its session for @epoch: after a restart if @is_new_life, or else after an expiry. */
void model_session(struct model *m, uint64_t node, uint64_t epoch, bool is_new_life);
void model_session_expire(struct model *m, uint64_t node);
/* The voter @node, whose session is open, is removed. It has left in the slot of @leaves_ns. */
void model_remove_member(struct model *m, uint64_t node, uint64_t leaves_ns);

enum model_fence {
    MODEL_NO_FENCE,
    MODEL_BARRED_FILE,
    MODEL_FENCED_FILE,
    MODEL_FENCED_SERVICE,
    MODEL_ENDED_MOUNT, /* the service is fenced for a lock that it has lost with its mount */
    MODEL_FENCED_HOST,
    MODEL_REMOVED_HOST,
    MODEL_FENCES,
};
/* Returns the widest fence that refuses the command @c of @node, and sets its outcome @refusal.
 * model_apply() does not check this. */
enum model_fence model_find_fence(const struct model *m, uint64_t node, uint64_t time_ns,
                                  const struct fs_command *c, struct fs_outcome *refusal);

/* ---- claims: fs_model_claims.c ---- */

/* Returns the error of FS_CLAIM. */
int model_claim(struct model *m, uint64_t ino, uint64_t node);
/* Nothing is @node's any more. */
void model_end_claims(struct model *m, uint64_t node);
/* Who has claimed what @c, of @node, needs: nobody (0), @node alone, or others, too (MODEL_OTHERS).
 * Some of it may be claimed where @node is not the answer. */
#define MODEL_OTHERS UINT64_MAX
uint64_t model_claimer(const struct model *m, uint64_t node, const struct fs_command *c);

/* So many bytes may be in use (fs/store/space.h); 0: any. */
void model_set_capacity(struct model *m, uint64_t bytes);
/* What is in use, garbage left out. */
uint64_t model_space(const struct model *m);
/* The space up to which @c may grow the state, if there is a capacity. */
uint64_t model_space_limit(const struct model *m, const struct fs_command *c);
/* The store checks an upper bound of the growth of a copy, and of a change of shared chunks.
 * Returns true if @c is such a command, and the model's own bound does not fit. That bound prices
 * clones as references. model_apply() never refuses these commands. */
bool model_may_lack_space(const struct model *m, const struct fs_command *c);
/* The number of references to shared chunks in the file @ino. */
uint64_t model_reference_count(const struct model *m, uint64_t ino);

/* What nobody holds any more is freed when the store gets to it: forget what @exists denies. */
void model_reconcile(struct model *m, bool (*exists)(void *context, uint64_t ino), void *context);
/* @ino is such an inode, and not freed yet. */
bool model_is_doomed(const struct model *m, uint64_t ino);
uint64_t model_doomed_count(const struct model *m);

/* Call after the expiry of @node. It holds no file from @next_ino on until it returns. */
void model_begin_absence(struct model *m, uint64_t node, uint64_t next_ino);
/* The orphans whose holders are all absent, and the bounds of the space that counts as free. */
struct model_waiting {
    uint64_t files, space_min, space_max;
};
struct model_waiting model_waiting(const struct model *m);
/* Lists the orphans that @node holds, in little-endian order. Returns their number. */
uint32_t model_list_orphans(const struct model *m, uint64_t node, uint64_t inos[FORGET_INOS_MAX]);
/* Forgets the waiting files that @exists denies. Returns their number. */
uint64_t model_reclaim(struct model *m, bool (*exists)(void *context, uint64_t ino), void *context);

/* Everything in @m is in the snapshot, and nothing else; with garbage, more blocks may be in use
 * than the model thinks. False: @why says what differs. */
bool model_compare(const struct model *m, struct store_reader *r, bool has_garbage, char *why,
                   size_t why_size);
/* ... of @ino alone (0: of all), and not what is counted of the whole. */
bool model_compare_files(const struct model *m, struct store_reader *r, uint64_t ino,
                         bool has_garbage, char *why, size_t why_size);

#endif
