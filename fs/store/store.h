/* fs/store/store.h: the replicated state in LMDB: opened, changed in batches, read, checkpointed.
 *
 * Changes: one thread (the store thread). Reads: any thread, through a reader. Nothing but 0 and
 * -errno leaves this module; an error of a change means that this host's disk failed or is full:
 * the batch is aborted and the node must leave the quorum. */
#ifndef FS_STORE_H
#define FS_STORE_H

#include <stdbool.h>
#include <sys/uio.h>

#include "consensus/command.h"
#include "consensus/state/membership.h"
#include "consensus/state/session.h"
#include "fs/command.h"
#include "fs/event.h"

struct store;
struct store_reader;

/* Open STATE/`checkpoint`'s environment: put the saved metas back, remove LMDB's lock file, open,
 * pin that snapshot. A new directory gets an empty filesystem (root: mode 0755, owner 0:0, times
 * 0). 0; -EBADMSG: damaged; -EPROTONOSUPPORT: of a level that this program does not know; -errno;
 * @error is what a person reads. */
int store_open(const char *state_dir, struct store **out, char *error, size_t error_size);
enum store_flags {
    /* Omits the check of all tree pages. Only for a store that has been in use since that check
     * (fs/store/maintenance/recheck.h). */
    STORE_UNCHECKED = 1,
    /* The store has stubs instead of file data. It never changes its kind: opening or importing a
     * store of the other kind fails with -EREMOTE. */
    STORE_LIGHT = 2,
};
/* As store_open(), with enum store_flags. */
int store_open_with(const char *state_dir, unsigned flags, struct store **out, char *error,
                    size_t error_size);
void store_close(struct store *s);

/* Committed, any thread: the last applied slot, its time, and the last one durable here. */
uint64_t store_applied(const struct store *s);
uint64_t store_time_ns(const struct store *s);
uint64_t store_checkpointed(const struct store *s);
/* Bytes of the file that were freed since the last checkpoint began: some 50 KiB by a small commit.
 * LMDB does not use them again before the next checkpoint has ended, and the file grows by as much:
 * one is due when this gets large. Any thread. */
uint64_t store_held_back(const struct store *s);
/* Bytes of the environment's file. Any thread. */
uint64_t store_file_size(const struct store *s);
/* The file has pages of more than 4 KiB (migrate/store/repage.h). Any thread. */
bool store_has_large_pages(const struct store *s);
/* The capacity (fs/store/space.h) of a store whose file may grow to @disk_bytes. Any thread. */
uint64_t store_capacity(const struct store *s, uint64_t disk_bytes);
/* The disk has room for a checkpoint, which must not fail. Any thread. */
bool store_has_room(const struct store *s);

/* ---- changes: store thread ---- */

/* An effect of one slot that this host's kernel caches, or its open files, need to know of. Valid
 * during the callback. */
enum fs_change_kind {
    FS_ENTRY_GONE,  /* (parent, name) no longer names ino */
    FS_ORPHANED,    /* ino has no name any more; sessions may hold it: send FS_FORGET when this host
                       does not; `node`, if any, made it by O_TMPFILE, and no other can */
    FS_ADOPTED,     /* ino, an orphan that O_TMPFILE made, has got its first name */
    FS_DATA,        /* bytes offset..offset+size of ino changed */
    FS_MTIME_SET,   /* the mtime of ino is no later than before: it may be one under which a kernel
                       already holds other pages of it, which the same mtime would make it keep */
    FS_RIGHTS_SET,  /* the permission bits, owner, group or ACL of ino changed */
    FS_LOCK_GIVEN,  /* `node` waited with the id `nonce` for a lock of ino, and has it now */
    FS_LOCK_DENIED, /* `node` does not get that lock: it was not to wait, and another has it */
    FS_LOCK_DOUBTED, /* `node` has locked ino, and may have closed it: FS_LOCK_STANDS is to tell */
    FS_LOCKS_LOST,   /* a session of `node` has ended: nobody of it waits any more, and it holds
                        nothing that was granted up to the epoch `nonce` */
    FS_LOCK_TAKEN_AWAY, /* what `node` held of ino through the handle `nonce` was broken */
    FS_DIGEST,          /* FS_VERIFY: digest[2] of the state after this slot, nonce */
};

struct fs_change {
    enum fs_change_kind kind;
    uint64_t slot, ino, parent, offset, size, nonce;
    uint64_t digest[2], light_digest[2]; /* see fs/store/light_digest.h */
    const char *name;
    uint32_t name_size;
    bool is_deleted;   /* FS_ENTRY_GONE: by unlink or rmdir, and it was the last name */
    bool is_renamed_dir; /* FS_ENTRY_GONE: a directory, which has another name or parent now */
    bool is_moved_dir; /* FS_ENTRY_GONE: a directory, which has another parent now */
    bool is_shrink;    /* FS_DATA: a truncation from offset + size to offset */
    bool is_revoked;   /* FS_LOCK_TAKEN_AWAY: by another host, not by an operator */
    struct fs_attr attr; /* FS_DATA, FS_MTIME_SET: has the size, mode and owner after the change */
    uint64_t author;   /* node id whose command it was */
    uint64_t node;     /* the `node` of fs_change_kind */
};

struct store_applied {
    enum session_verdict verdict; /* NEW and REPEATED come with an outcome */
    struct fs_outcome outcome;
    uint64_t gathered_ns; /* set by the store thread: how long the slot has waited for its batch */
};

/* ---- members ---- */

/* The cluster begins: put @m into the state, before slot 1 and without a slot, the same on every
 * replica. Not while a batch is open; no other thread uses the store yet. 0 or -errno. */
int store_begin_membership(struct store *s, const struct membership *m);
/* The membership as of a commit no older than what store_applied() said before the call; empty: a
 * node that joins and has installed no snapshot yet. Any thread. */
void store_membership(struct store *s, struct membership *m);
/* The feature level of that membership. Any thread. */
uint32_t store_level(struct store *s);
/* It has stubs instead of file data. Any thread. */
bool store_is_light(const struct store *s);
/* The version of the membership alone, cheap. Any thread. */
uint64_t store_membership_version(const struct store *s);

/* ---- changes, in batches ---- */

int store_begin(struct store *s);
/* Apply the command decided in @slot (the next one after the last) inside the open batch.
 * @on_change may be NULL. A command whose bytes do not decode is an agreed EINVAL. 0 or -errno
 * (abort); -ENODATA: the command is stripped (fs/stripped.h), but the store is not light. */
int store_apply(struct store *s, uint64_t slot, uint64_t time_ns, const struct command *command,
                struct store_applied *result,
                void (*on_change)(void *context, const struct fs_change *change), void *context);
/* From now on store_apply() reports change events to @sink, which stays the caller's. */
void store_set_event_sink(struct store *s, struct fs_event_sink *sink);
/* The batch has freed so many pages that it should be committed before the next slot. */
bool store_batch_is_full(const struct store *s);
int store_commit(struct store *s);
void store_abort(struct store *s);
/* Between batches, now and then: takes one step of building the range sums (fs/store/records/sums.h)
 * and the light digest, or brings the sums up to date for a transfer.
 * Returns 1 if it built some, 0, or -errno. */
int store_update_sums(struct store *s);
/* True when something waits to be reaped by FS_REAP. Store thread. */
bool store_has_garbage(const struct store *s);
/* Between batches: applies the largest FS_REAP and aborts it. 0 or -errno. After -EBADMSG,
 * store_has_garbage() is false, so that nothing reaps the garbage or waits for its space. */
int store_try_reap(struct store *s);

/* ---- checkpoint: begin on the store thread between batches, finish on any other thread ---- */

struct store_checkpoint;
/* Pin the last commit and copy the meta pages. One at a time. 0 or -errno. */
int store_checkpoint_begin(struct store *s, struct store_checkpoint **out);
/* Sync, write and rename `checkpoint`, release the one before. Blocks on the disk. Frees @c. Sets
 * store_checkpointed(). 0; -ENOSPC: there was no room for its file, or the state directory is moved
 * or covered; begin another later. -errno: stop the node. */
int store_checkpoint_finish(struct store *s, struct store_checkpoint *c);
/* Let the checkpoint under way, if any, no longer take its time so that others get at the disk. Any
 * thread. */
void store_checkpoint_hurry(struct store *s);

/* ---- snapshots for other hosts ---- */

/* Write the whole replicated state, compacted, as one LMDB file to @fd (a pipe, mostly). Blocks
 * until the reader took it all; any thread but the store thread. While it runs LMDB reuses no page
 * that was freed since it began: the caller bounds its time (closing the read end ends it with
 * -EPIPE). 0 or -errno. */
int store_export(struct store *s, int fd);

/* A snapshot being received into a directory of its own, STATE/store.N. One at a time; one thread.
 * The remains of an import that did not end are removed by the next one, and by store_open(). */
struct store_import;
#define STORE_IMPORT_ROOM (256 * MIB) /* left free for others; less on a small disk */
/* The space that an import leaves free. Otherwise the log and the store, which are written
 * meanwhile, would find the disk full and stop the node. */
uint64_t store_import_reserve(const char *state_dir);
int store_import_begin(struct store *s, struct store_import **out);
/* 0 or -errno. -ENOSPC before the disk is full: the own log and store need the rest. */
int store_import_write(struct store_import *i, const void *bytes, size_t size);
/* All bytes are written: sync them, check that they are a state of a later slot than the store's in
 * which @node (0: anybody) is a member, and pin it. Frees @i where it fails. Blocks on the disk. 0,
 * -EBADMSG (damaged), -EPROTONOSUPPORT (of a level that this program does not know), -ESTALE (no
 * later than what the store holds, or than the joining of @node: a
 * member that lags has given it), -errno. */
int store_import_finish(struct store_import *i, uint64_t node);
/* The slot and the level of an import that is finished. */
uint64_t store_import_slot(const struct store_import *i);
uint32_t store_import_level(const struct store_import *i);
/* Replace the state: save the checkpoint that names the new directory (its rename is the switch),
 * then use it in the place of the old one, which is deleted. No batch may be open and none begins
 * meanwhile (the store's thread is quiet); readers wait. Frees @i, but for -EBUSY: a checkpoint is
 * under way, finish it first. 0; -ESTALE (the store has come as far since; nothing happened); any
 * other -errno: stop the node, a restart finds either state whole.
 *
 * @after  NULL, or called once the state is replaced, while the @former one can still be read */
int store_import_install(struct store *s, struct store_import *i,
                         void (*after)(void *context, struct store *former), void *context);
void store_import_abort(struct store_import *i);

/* ---- compaction: an import of the own store's export, which lacks what is free in it ----
 *
 * One thread receives it, and applies to it what the store has applied since: with store_begin(),
 * store_apply(), store_commit() on store_import_copy(). Then, the store quiet, it takes its place.
 */

/* In the place of store_import_finish(). 0; -EBADMSG; -errno: @i is freed. */
int store_import_finish_copy(struct store_import *i);
struct store *store_import_copy(struct store_import *i);
/* From now on no checkpoint of the store begins. 0; -EBUSY: one is under way: ask again. */
int store_import_hold(struct store_import *i);
/* Make the present state of the copy durable: a restart after the exchange finds it. Blocks on the
 * disk. 0 or -errno. */
int store_import_settle(struct store_import *i);
/* As store_import_install(), for a copy of the store's slot, in milliseconds; all that was settled
 * is durable in the log. 0: store_import_end() is next, and may wait until the store is in use
 * again. -EBADMSG: they are not equal; -errno; with *@is_final stop the node, else nothing
 * happened. */
int store_import_exchange(struct store_import *i, bool *is_final);
/* Delete the replaced state. Frees @i. */
void store_import_end(struct store_import *i);
/* Bytes of the file that hold nothing, as of the last checkpoint: they are used again, or a
 * compaction gives them back. Any thread. */
uint64_t store_free_bytes(const struct store *s);

/* ---- sessions ---- */

struct store_session {
    uint64_t node, epoch;
    uint64_t sequence; /* highest applied, as FS_SESSION_EXPIRE names it */
};
/* List the sessions that have not expired (room SESSIONS_MAX). Returns how many, or -errno. */
int store_sessions(struct store_reader *r, struct store_session *list);
/* Reads the epoch of @node's session; 0 if it has expired or does not exist. 0 or -errno. */
int store_session_epoch(struct store_reader *r, uint64_t node, uint64_t *epoch);
/* Reads the incarnation that opened @node's last session; 0 if there is none. 0 or -errno. */
int store_session_life(struct store_reader *r, uint64_t node, uint64_t *life);
/* Copy what @node's session remembers as of this snapshot; the caller frees @out. 0 or -errno. */
struct store_outcomes;
int store_outcomes_read(struct store_reader *r, uint64_t node, struct store_outcomes **out);
/* Look up the outcome of the command of @epoch with @sequence: NEW (undecided still), REPEATED with
 * @outcome, SETTLED, FENCED (an ended epoch: it never applies). 0 or -errno. */
int store_outcome_of(struct store_outcomes *o, uint64_t epoch, uint64_t sequence,
                     enum session_verdict *verdict, struct fs_outcome *outcome);
void store_outcomes_free(struct store_outcomes *o);

/* ---- reads ---- */

/* A snapshot: everything read between begin and end is of one slot. A reader belongs to one thread
 * at a time; it may be made once and used again and again. A thread reads with one reader at a time
 * and is not long about it, nor waits for a peer: an install waits for it, and all others for that.
 */
int store_reader_new(struct store *s, struct store_reader **out);
void store_reader_free(struct store_reader *r);
int store_read_begin(struct store_reader *r);
/* The slot of the snapshot (0: it cannot be read); between begin and end. */
uint64_t store_read_slot(struct store_reader *r);
void store_read_end(struct store_reader *r);
/* A reader for one look alone, begun already. 0 or -errno. */
int store_look(struct store *s, struct store_reader **out);
void store_look_end(struct store_reader *r);

/* 0, -ESTALE (no such inode), -errno. */
int store_getattr(struct store_reader *r, uint64_t ino, struct fs_attr *attr);
/* A claim of @dir covers @ino, or may take it in (fs/store/claims.h). */
bool store_goes_with(struct store_reader *r, uint64_t ino, uint64_t dir);
/* The path of a directory below the root, "" for that, or of a file that is known to have names in
 * one directory alone, into @out; looks at no more than *@entries
 * names, and takes from it what it did. 0, -E2BIG (more names, or no room), -ENOTDIR, -ESTALE,
 * -errno. */
int store_path(struct store_reader *r, uint64_t ino, uint32_t *entries, char *out, size_t room);
/* The last component of that path, with its slash, and its directory. Scans the directory. */
int store_name(struct store_reader *r, uint64_t ino, uint64_t *dir, char out[FILE_NAME_MAX + 2]);
/* The same, but -E2BIG if the name is not among the first @entries. */
int store_name_among(struct store_reader *r, uint64_t ino, uint32_t entries, uint64_t *dir,
                     char out[FILE_NAME_MAX + 2]);
/* The @dir of store_name(), without reading its entries. 0, -ENOTDIR (it is unknown), -ESTALE. */
int store_parent(struct store_reader *r, uint64_t ino, uint64_t *dir);
/* The slot in which @ino was last changed, and the node id whose command that was (0: nobody's). 0,
 * -ESTALE, -errno. */
int store_last_change(struct store_reader *r, uint64_t ino, uint64_t *slot, uint64_t *author);
/* 0, -ENOENT, -ESTALE (no such parent), -ENOTDIR. "." and ".." are answered too. */
int store_lookup(struct store_reader *r, uint64_t parent, const char *name, size_t name_size,
                 struct fs_attr *attr);
/* Entries after @cookie (0: from the start), "." and ".." included, each with the cookie to go on
 * from; cookies are stable under change. Stops when @each returns non-zero. */
struct store_dirent {
    uint64_t ino, cookie;
    uint32_t mode;    /* type bits only */
    const char *name; /* NUL-terminated, valid during the callback */
    uint32_t name_size;
};
int store_readdir(struct store_reader *r, uint64_t ino, uint64_t cookie,
                  int (*each)(void *context, const struct store_dirent *entry), void *context);
/* Up to @size bytes at @offset as @iov pieces of the LMDB map (holes point to shared zeroes), valid
 * until store_read_end(). @count: room in, pieces out; STORE_IOV_MAX is enough for WRITE_SIZE_MAX
 * bytes. @attr, if not NULL: the file's. Returns bytes (short at the end of the file), or -errno.
 */
#ifndef STORE_IOV_MAX /* other chunk sizes are tried with another one */
#define STORE_IOV_MAX 330
#endif
int64_t store_read(struct store_reader *r, uint64_t ino, uint64_t offset, uint64_t size,
                   struct iovec *iov, int *count, struct fs_attr *attr);
/* Target as a view until store_read_end() or the next call. 0, -EINVAL (no symlink), -ESTALE. */
int store_readlink(struct store_reader *r, uint64_t ino, const char **target, size_t *size);
/* Value as a view until store_read_end() or the next call. 0, -ENODATA, -ESTALE. */
int store_getxattr(struct store_reader *r, uint64_t ino, const char *name, const void **value,
                   size_t *size);
/* NUL-separated names into @list (@room 0: only the size). Bytes, -ERANGE, -ESTALE. */
int64_t store_listxattr(struct store_reader *r, uint64_t ino, char *list, size_t room);
/* Offset of the next data or hole at or after @offset (SEEK_DATA, SEEK_HOLE). Offset, -ENXIO. */
int64_t store_seek(struct store_reader *r, uint64_t ino, uint64_t offset, int whence);

struct store_usage {
    uint64_t next_ino; /* above all inode numbers, including those reserved for write-behind */
    uint64_t inodes, bytes;         /* in the state: the same on every replica */
    uint64_t disk_total, disk_free; /* of this host's disk; only while there is no capacity */
    uint64_t orphans;
    uint64_t space, capacity; /* in the state: fs/store/space.h */
    /* The part of `space` and `inodes` that counts as free (fs/apply/apply_space.h). */
    uint64_t reclaimable_space, reclaimable_inodes;
};
int store_usage(struct store_reader *r, struct store_usage *usage);
/* The space that users see as used. */
static inline uint64_t store_usage_used(const struct store_usage *usage)
{
    return usage->space - usage->reclaimable_space;
}

/* The orphans that the session of @node may hold: numbers >= @from, ascending, at most @room. How
 * many, or -errno. */
int64_t store_orphans(struct store_reader *r, uint64_t node, uint64_t from, uint64_t *inos,
                      size_t room);

/* The numbers of all inodes, those >= @from, ascending, at most @room. How many, or -errno. */
int64_t store_inodes(struct store_reader *r, uint64_t from, uint64_t *inos, size_t room);

struct store_digest {
    uint64_t slot;
    uint64_t digest[2];
};
int store_digest(struct store_reader *r, struct store_digest *digest);
/* Recompute the digest from every record (slow; tests and verify of a stopped node). */
int store_digest_recompute(struct store_reader *r, struct store_digest *digest);

#endif
