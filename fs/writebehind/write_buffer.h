/* fs/writebehind/write_buffer.h: this host's write-behind changes, until the store has them.
 *
 * The buffer is a second LMDB environment, in memory. It holds the records that the changes wrote,
 * which hide the store's records (fs/store/records/overlay.h), the encoded changes themselves, and
 * the number of the last confirmed one. All of these change in transactions. The memory is a memfd
 * that paxfs-holder keeps, so the next daemon knows what to send and which calls may have returned.
 *
 * The records are valid only over a snapshot of the store in which their claim generation is open
 * (fs/store/claims.h). One thread at a time changes the buffer; others use readers. Functions
 * return 0 or -errno. */
#ifndef FS_WRITE_BUFFER_H
#define FS_WRITE_BUFFER_H

#include "fs/barrier.h"
#include "fs/fetch.h"
#include "fs/store/store.h"

struct write_buffer;

/* @memory: a memfd that the caller keeps open, of which @size_max bytes may be used. @node: this
 * host. Contents with a different layout are removed; for a different node, see `former_node`. */
int write_buffer_open(struct store *store, uint64_t node, int memory, uint64_t size_max,
                      struct write_buffer **out);
void write_buffer_close(struct write_buffer *b);
/* Writes the buffer durably to the state directory, for a next daemon that gets an empty memfd. */
int write_buffer_save(struct write_buffer *b);

/* ---- state ---- */

/* Stored in the buffer as it is. A saved queue may lack the last fields, so add new ones at the
 * end. */
struct write_buffer_extent {
    uint64_t generation;
    uint64_t first, last; /* the changes in the buffer; first > last: none */
    /* The store had applied this slot. After a crash the store restarts from its checkpoint, and
     * may not know the generation until it reaches this slot again. */
    uint64_t slot;
    uint64_t confirmed; /* the calls of the changes up to this one may have returned */
    /* The host lost its log and rejoined under a new node ID. The changes of `generation` were made
     * under this one and cannot be sent again; those up to `confirmed` must be in the log. */
    uint64_t former_node;
    uint64_t is_stopped; /* confirmed changes were lost since the filesystem was last mounted */
    uint64_t returned;   /* the calls of the changes up to this one may have returned early */
    uint64_t abandoned;  /* those up to this one must not be written late */
    uint64_t open_slot;  /* the generation was still open in this slot */
    /* The store had applied this slot when a change that had returned early last left the buffer.
     */
    uint64_t returned_slot;
};
struct write_buffer_extent write_buffer_extent(const struct write_buffer *b);
/* Any thread. True: every change made before now is in each later snapshot of the store. */
bool write_buffer_is_empty(const struct write_buffer *b);

/* To be called before any call returns because of change @number. */
int write_buffer_confirm(struct write_buffer *b, uint64_t number);
/* To be called before the call of change @number returns early. */
int write_buffer_return(struct write_buffer *b, uint64_t number);
/* The changes that have returned must not be written late, also after a reboot. */
int write_buffer_abandon(struct write_buffer *b);
/* Any thread. Stands for the changes that have returned early up to now. */
uint64_t write_buffer_last_returned(const struct write_buffer *b);
/* Any thread. One of those changes is neither confirmed, nor applied, nor given up. */
bool write_buffer_is_unconfirmed(const struct write_buffer *b, uint64_t last_returned);
int write_buffer_set_stopped(struct write_buffer *b, bool is_stopped);
int write_buffer_forget_former(struct write_buffer *b);

/* ---- changes ---- */

/* Begins the next change of this host's generation: apply it to @on, then commit or abort it.
 * -ESTALE: there is no generation, or the buffer holds changes of a different generation. -EAGAIN:
 * the store lacks changes that have already left the buffer, as after a crash. */
int write_buffer_begin(struct write_buffer *b, struct store **on);
/* The epoch of this host's session in the state that the change sees; 0: the session has ended. */
int write_buffer_epoch(const struct write_buffer *b, uint64_t *epoch);
/* Applies @command (defined in fs/apply), with the outcome that it will have in its slot. The
 * outcome ERESTART means that the change must be synchronous. Commit only a change that succeeded
 * and was not a refused lock. */
int write_buffer_apply(struct store *on, uint64_t time_ns, const void *command, size_t size,
                       struct fs_outcome *outcome);
/* On a light member, write_buffer_apply() returns -EREMOTE if it changes a part of a chunk that is
 * not cached. This is that chunk of the file @ino, until the next change begins. */
struct chunk_span write_buffer_missing(const struct write_buffer *b, uint64_t ino);
/* -ENOSPC: the buffer is full, and the change was aborted. */
int write_buffer_commit(struct write_buffer *b, const void *command, size_t size);
void write_buffer_abort(struct write_buffer *b);

/* ---- replies ----
 *
 * The kernel resends a request without a reply to the next daemon, even if its change was made. */

/* Before write_buffer_commit(): the FUSE request @call is to get @outcome for this change. */
int write_buffer_keep_outcome(struct write_buffer *b, uint64_t call,
                              const struct fs_outcome *outcome);
/* The reply to @call was sent. Any thread. */
void write_buffer_on_replied(struct write_buffer *b, uint64_t call);
/* True: the previous daemon made the change of @call, with @outcome, at @position. */
bool write_buffer_find_outcome(const struct write_buffer *b, uint64_t call,
                               struct fs_outcome *outcome, struct barrier_position *position);
/* The kernel has resent all requests of the previous daemon, or its mount is gone. Forgets their
 * outcomes, except those whose replies may still have to wait. */
int write_buffer_forget_outcomes(struct write_buffer *b, bool is_mount_gone);

/* ---- the queue ---- */

/* The bytes of change @number, valid until the buffer next changes. -ENOENT. */
int write_buffer_command(struct write_buffer *b, uint64_t number, const void **command,
                         size_t *size);
/* Removes the changes up to @number, which the store has committed. */
int write_buffer_drop(struct write_buffer *b, uint64_t number);
/* Removes all changes. Those from @number on will never be applied, so their outcomes go too. */
int write_buffer_discard(struct write_buffer *b, uint64_t number);

/* ---- reading ---- */

/* True: @slot, from an inode or a lock, stands for a buffered change, which has no slot yet. */
bool write_buffer_is_slot(uint64_t slot);

struct write_buffer_reader;
int write_buffer_reader_new(struct write_buffer *b, struct write_buffer_reader **out);
void write_buffer_reader_free(struct write_buffer_reader *r);
/* Combines the buffer with @store, an open snapshot. *@together reads both, or is @store itself if
 * the buffer is not valid over it. -EAGAIN: changes have left the buffer since that snapshot, or
 * are being written late; take a new one. -EIO: the snapshot shows that confirmed changes are lost.
 */
int write_buffer_read_begin(struct write_buffer_reader *r, struct store_reader *store,
                            struct store_reader **together);
/* True: something that was read through @together depends on an unconfirmed change that has not
 * returned early. */
bool write_buffer_read_is_unconfirmed(const struct store_reader *together);
/* True: the buffer has confirmed or returned changes that the snapshot below @together lacks. */
bool write_buffer_read_has_confirmed(const struct store_reader *together);
void write_buffer_read_end(struct write_buffer_reader *r);

#endif
