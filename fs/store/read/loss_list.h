/* fs/store/read/loss_list.h: the replicated record of write-behind losses.
 *
 * A host that has lost changes after their calls returned adds an entry with FS_RECORD_LOSS, so
 * that every host reports the loss, even while that host is down. FS_ACKNOWLEDGE_LOSSES ends the
 * report. Acknowledged entries stay until their space is needed, so a repeated FS_RECORD_LOSS is
 * recognized.
 *
 * The list is one record of DB_META. It is therefore part of the digest, of snapshots and of
 * backups, and it survives `paxfs restore` and `paxfs recover`, as the gap in the data does. It
 * exists only after the first loss. */
#ifndef FS_STORE_LOSS_LIST_H
#define FS_STORE_LOSS_LIST_H

#include "fs/store/records/state.h"

enum { LOSSES_MAX = 16 };

/* A loss is identified by its host, generation and time. */
struct loss {
    char host[MEMBER_NAME_MAX + 1]; /* a name, because a host that rejoins gets a new node ID */
    uint64_t generation;            /* the claim generation of the changes; 0: unknown */
    uint64_t time_ns;               /* when the host detected the loss, by its wall clock */
    uint64_t changes;               /* how many were lost; 0: unknown */
    uint64_t slot;                  /* of its FS_RECORD_LOSS; 0: not replicated */
    bool is_closed;                 /* this list no longer has to report it */
};

struct loss_list {
    uint32_t count;
    struct loss losses[LOSSES_MAX]; /* oldest first */
};

/* The entry that describes the same loss as @loss, or NULL. */
struct loss *loss_list_find(struct loss_list *list, const struct loss *loss);
/* Appends @loss; a full list drops its oldest closed entry. False: all entries are open. */
bool loss_list_append(struct loss_list *list, const struct loss *loss);

/* Reads the record from a snapshot or from the open batch. 0, -EBADMSG or -errno; the list is empty
 * if there is no record, and after an error. */
int loss_list_read(const struct store *s, MDB_txn *txn, struct loss_list *list);
/* The same from the snapshot of a reader. Any thread. */
int store_losses(const struct store_reader *reader, struct loss_list *list);
/* Writes the record in the open batch. Store thread. 0 or -errno. */
int loss_list_write(struct store *s, const struct loss_list *list);

#endif
