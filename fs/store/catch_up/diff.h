/* fs/store/catch_up/diff.h: brings an old store up to date by transferring only the records that
 * differ from a donor's. node/transfer/README.md describes the exchange.
 *
 * The receiver produces questions, and the donor answers them from one snapshot of its store. The
 * caller carries the bytes. The differences are collected in a file (spool.h) while the receiver's
 * store stays as it is, and are then applied in place (patch.h).
 *
 * Each object belongs to one thread at a time, which is not the store thread. All calls can block
 * on the disk. They return 0 or -errno. */
#ifndef FS_DIFF_H
#define FS_DIFF_H

#include <stdatomic.h>

#include "base/limits.h"
#include "fs/store/store.h"

#define DIFF_ANSWER_MAX (2 * MIB)
/* Memory for the index of the values that an interrupted transfer has fetched. */
#define DIFF_INDEX_BYTES (32 * MIB)

struct diff_edges {
    void *context;
    /* Makes the store thread call store_update_sums(). NULL: stale sums are not waited for. */
    void (*wake_store)(void *context);
    const _Atomic bool *stop; /* NULL, or ends long calls with -ECANCELED once it is true */
    _Atomic uint64_t *steps;  /* NULL, or increases as long as a call makes progress */
};

/* ---- the donor ---- */

struct diff_donor;

/* Takes the snapshot. LMDB reuses no page that is freed before diff_donor_close().
 * -EREMOTE: @s is a light store. */
int diff_donor_open(struct store *s, const struct diff_edges *edges, struct diff_donor **out);
/* @answer has room for DIFF_ANSWER_MAX bytes. -EPROTO: the question is invalid. -EBADMSG: a record
 * of this store is corrupt. */
int diff_donor_answer(struct diff_donor *d, const void *question, size_t size, uint8_t *answer,
                      size_t *answer_size);
void diff_donor_close(struct diff_donor *d);

/* ---- the receiver ---- */

struct diff;

/* Returns false if @s can only be replaced as a whole: it is empty, light, known to be corrupt, or
 * without local tables. Any thread; does not block. */
bool diff_is_possible(struct store *s);
/* @node must be a member in the donor's state. -EBUSY: an import is in progress. */
int diff_begin(struct store *s, uint64_t node, const struct diff_edges *edges, struct diff **out);
/* Writes the next question, and returns its size; 0 means that the difference is complete. */
size_t diff_question(struct diff *d, uint8_t question[DIFF_QUESTION_MAX]);
/* Processes the answer to the last question. After an error, only diff_free() may be called.
 *
 * -ESTALE   the donor is not ahead, or does not know @node
 * -EXDEV    a full copy is better: the donor has a different feature level, or most data is new
 * -EPROTO   the answer is invalid
 * -EBADMSG  a record of this store is corrupt */
int diff_take_answer(struct diff *d, const void *answer, size_t size);
/* The donor's slot, once the difference is complete. */
uint64_t diff_slot(const struct diff *d);
/* Applies the complete difference; see patch_apply() for the arguments and the results. Also
 * returns -ESTALE if the store has changed since diff_begin(). */
int diff_install(struct diff *d, void (*after)(void *context, struct store *former), void *context,
                 bool *is_final);
/* Keeps the values that were fetched and not installed, for the next diff_begin(). */
void diff_free(struct diff *d);
/* Deletes those values. No struct diff of @s may exist. */
void diff_discard(const struct store *s);

#endif
