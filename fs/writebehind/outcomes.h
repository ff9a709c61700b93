/* fs/writebehind/outcomes.h: the outcomes of buffered changes, kept until their replies are sent.
 *
 * A daemon can be killed between a change and its reply. The kernel then resends the request to the
 * next daemon, which must not make the change again. So each outcome is stored in the write buffer,
 * in the transaction of its change, under the request's ID. It is stored with the change's position
 * among all changes of this host, because the reply must wait until the change is confirmed.
 *
 * Invariant: the change of a stored outcome is applied or still in the buffer. Functions return
 * LMDB's codes. */
#ifndef FS_OUTCOMES_H
#define FS_OUTCOMES_H

#include <lmdb.h>
#include <pthread.h>

#include "fs/command.h"

/* Replies tracked between two changes. Further records remain until the next daemon starts. */
#define OUTCOMES_REPLIED_MAX 1024

struct stored_outcome {
    uint64_t call;
    uint64_t position;
    struct fs_outcome outcome;
};

struct outcomes {
    MDB_dbi dbi;
    uint32_t inherited_count; /* records of the previous daemon */
    struct stored_outcome *inherited;
    pthread_mutex_t lock;   /* of the following fields */
    uint32_t replied_count; /* requests that have their replies; their records can be removed */
    uint64_t replied[OUTCOMES_REPLIED_MAX];
};

void outcomes_init(struct outcomes *a);
void outcomes_free(struct outcomes *a);
/* Reads the records of the previous daemon. @a->dbi is open in @txn. */
int outcomes_load(struct outcomes *a, MDB_txn *txn);
/* The inherited record of @call; NULL: there is none. */
const struct stored_outcome *outcomes_find(const struct outcomes *a, uint64_t call);

int outcomes_keep(struct outcomes *a, MDB_txn *txn, const struct stored_outcome *entry);
/* The reply to @call was sent. Any thread. */
void outcomes_on_replied(struct outcomes *a, uint64_t call);
/* Removes the records of all replies sent so far, *@count of them. Call outcomes_removed() once
 * @txn is committed. */
int outcomes_remove(struct outcomes *a, MDB_txn *txn, uint32_t *count);
void outcomes_removed(struct outcomes *a, uint32_t count);
/* Removes the inherited records with positions up to @position. */
int outcomes_forget(struct outcomes *a, MDB_txn *txn, uint64_t position);
/* Removes all records with positions from @position on. */
int outcomes_discard(struct outcomes *a, MDB_txn *txn, uint64_t position);

#endif
