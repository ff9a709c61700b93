/* fs/apply/apply.h: one command on the open batch: the same outcome and the same state everywhere,
 * for ever.
 *
 * Nothing from the host: no clock, no uid tables, no free space. The functions here and in
 * apply_*.c return 0, a positive errno that all replicas agree on (nothing has changed then), or a
 * negative one: this host's disk failed, or its program does not know the level that the state has
 * from here on (-EPROTONOSUPPORT), and the batch is to be aborted. */
#ifndef FS_APPLY_H
#define FS_APPLY_H

#include "fs/store/acl.h"
#include "fs/store/claims.h"
#include "fs/store/dirent.h"
#include "fs/store/inode.h"
#include "fs/store/store.h"

#define FILE_SIZE_MAX ((uint64_t)INT64_MAX)

struct apply {
    struct store *s;
    const struct fs_command *c;
    uint64_t slot, time_ns;
    uint64_t proposed_ns; /* the leader's timestamp of the slot */
    uint64_t author; /* node id */
    uint64_t sequence; /* of the command in the author's session */
    bool has_fenced;   /* this slot has revoked a lock (fs/apply/apply_fence.h) */
    /* Of a change that was made ahead (fs/store/claims.h): its term, and its number there; else 0.
     */
    uint64_t term, term_change;
    bool shares_slot; /* ... another one went before it in the same slot */
    struct fs_outcome *outcome;
    void (*on_change)(void *context, const struct fs_change *change);
    void *context;
};

/* apply_entry.c: what makes names and takes them away */
int apply_create(struct apply *a);
int apply_tmpfile(struct apply *a);
int apply_mkdir(struct apply *a);
int apply_mknod(struct apply *a);
int apply_symlink(struct apply *a);
int apply_link(struct apply *a);
int apply_unlink(struct apply *a);
int apply_rmdir(struct apply *a);
/* apply_rename.c */
int apply_rename(struct apply *a);
/* apply_data.c */
int apply_write(struct apply *a);
int apply_fallocate(struct apply *a);
int apply_copy(struct apply *a);
int apply_snapshot_copy(struct apply *a);
/* Set the size of a regular file; the caller puts @inode. ENOSPC unless there is also room for
 * @growth, which the rest of the command needs. */
int apply_size(struct apply *a, struct inode *inode, uint64_t size, uint64_t growth);
/* apply_attr.c */
int apply_setattr(struct apply *a);
int apply_read(struct apply *a);
/* apply_xattr.c */
int apply_setxattr(struct apply *a);
int apply_removexattr(struct apply *a);
/* @inode's content changes, whoever does it: security.capability falls, and, if @kill_priv, suid
 * and sgid (of what the group may execute). The caller puts @inode. */
int apply_drop_privileges(struct apply *a, struct inode *inode, bool kill_priv);
/* Set an attribute of @inode, within what one may have and what there is room for; the caller puts
 * it. */
int apply_put_xattr(struct apply *a, struct inode *inode, const char *name, size_t name_size,
                    const void *value, size_t size);
/* apply_acl.c */
int apply_set_acl(struct apply *a);
/* @inode has a new mode: so has its ACL, if it has one. The caller puts @inode. */
int apply_acl_chmod(struct apply *a, struct inode *inode);
/* Adds to *@growth what snapshots need for that. */
int apply_acl_chmod_growth(struct apply *a, const struct inode *inode, uint64_t *growth);
int apply_has_acl(const struct apply *a, const struct inode *inode, bool *has);
/* The ACLs that a new object gets from the default ACL of its directory. */
struct inherited_acl {
    size_t size;    /* of each; 0: there is none */
    uint64_t space; /* that it takes */
    bool is_own;    /* it says more than the mode does, and is kept */
    uint8_t own[ACL_SIZE_MAX], of_dir[ACL_SIZE_MAX];
};
/* Read them before anything changes, and give @inode its final mode: without a default ACL the
 * caller's umask applies. */
int apply_acl_inherit(const struct apply *a, const struct inode *parent, struct inode *inode,
                      struct inherited_acl *acl);
/* Store them, once @inode has its number. */
int apply_acl_give(struct apply *a, struct inode *inode, const struct inherited_acl *acl);

/* apply_lock.c */
int apply_lock(struct apply *a);
int apply_unlock(struct apply *a);
int apply_lock_leave(struct apply *a);
int apply_lock_drop(struct apply *a);
int apply_lock_cancel(struct apply *a);
int apply_lock_break(struct apply *a);
int apply_lock_stands(struct apply *a);
/* EIO: something that was locked through the handle of the command was broken. */
int apply_check_handle(struct apply *a);
/* Calls @change for the table of each file in which @node holds or awaits a lock, and then grants
 * the locks that have become free. */
typedef void lock_change_fn(struct lock_table *t, uint64_t node, uint64_t argument);
int apply_locks_change(struct apply *a, uint64_t node, lock_change_fn *change, uint64_t argument);

/* apply_claim.c */
int apply_claim(struct apply *a);
/* @perform: what applies a change itself. EAGAIN: it needs a slot of its own. */
int apply_ahead(struct apply *a, int (*perform)(struct apply *a));
/* The change alone, @a->term_change of @t: in its slot, or on a layer (fs/writebehind/write_buffer.h). */
int apply_perform_ahead(struct apply *a, struct host_term *t, int (*perform)(struct apply *a));
int apply_yield(struct apply *a);
int apply_want(struct apply *a);
int apply_end(struct apply *a);
int apply_work_ahead(struct apply *a);

/* apply_snapshot.c */
int apply_snapshot(struct apply *a);
int apply_snapshot_delete(struct apply *a);
int apply_snapshot_expire(struct apply *a);
int apply_snapshot_keep(struct apply *a);
int apply_snapshot_backed_up(struct apply *a);
int apply_snapshot_schedule(struct apply *a);
int apply_snapshot_access(struct apply *a);

/* apply_job.c */
int apply_job(struct apply *a);
int apply_snapshot_pin(struct apply *a);

/* apply_event.c */
/* Reports the event of a command that has succeeded. @next_ino: meta.next_ino before it. */
void apply_event(const struct apply *a, uint64_t next_ino);
/* @moved and @other: the entries that the two names had before; @other may be NULL. */
void apply_event_rename(const struct apply *a, const struct dirent *moved,
                        const struct dirent *other);
void apply_event_close(const struct apply *a, const struct fs_attr *file, uint64_t writer);
/* The command, which has succeeded, has changed the data of a file or created it for writing. */
bool apply_has_written(const struct apply *a, uint64_t next_ino);

/* apply_close.c */
int apply_close(struct apply *a);
/* Records that the author has written @ino, if any host wants close events. */
int apply_add_writer(const struct apply *a, uint64_t ino);
/* A host has rejoined as @node, and its programs keep their files open. */
int apply_move_writer(const struct apply *a, uint64_t former, uint64_t node);

/* apply_loss.c */
int apply_record_loss(struct apply *a);
int apply_acknowledge_losses(struct apply *a);

/* apply_member.c: all ops that change the membership; the answer is outcome.verdict */
int apply_membership(struct apply *a);
/* apply_level.c */
int apply_raise_level(struct apply *a);
int apply_set_stale_access(struct apply *a);
int apply_follow_clocks(struct apply *a);
/* The time of the slot that begins, by that of its proposal. */
int apply_time(struct store *s, uint64_t slot, uint64_t proposed_ns);

/* ---- apply_shared.c ---- */

/* Find an inode that the change looks at. ESTALE: there is none. ERESTART: another host has claimed
 * it, which is now told that it is wanted; or the change was made ahead, and its host has not. */
int apply_inode(struct apply *a, uint64_t ino, struct inode *inode);
/* Find a directory. ESTALE; ENOTDIR; ENOENT: it was removed, and cannot get entries any more. */
int apply_dir(struct apply *a, uint64_t ino, struct inode *inode);
/* Make a name to look up. ENAMETOOLONG; EINVAL for "." and "..", which the kernel resolves. */
int apply_name(struct dirent_name *n, uint64_t parent, const char *name, uint32_t size);
/* Find an entry. ENOENT: there is none. */
int apply_find(struct apply *a, const struct dirent_name *n, struct dirent *d);
/* A new object of the caller's, not stored yet; a setgid directory hands its group down, and to
 * directories the bit. */
struct inode apply_new_inode(const struct apply *a, const struct inode *parent, uint32_t mode);
/* A sticky directory lets go of an entry only for its owner, the entry's, or the privileged, whose
 * commands say uid 0. ESTALE: the caller's kernel, which thought otherwise, is to look again. */
int apply_may_take(const struct apply *a, const struct inode *dir, const struct inode *inode);
/* @inode, which is no directory, gets a name in @dir, before it is put. @is_only: and has no other.
 */
void apply_named_in(const struct apply *a, struct inode *inode, uint64_t dir, bool is_only);
/* Make sure that there is no such entry. EEXIST: there is. */
int apply_absent(struct apply *a, const struct dirent_name *n);
/* Put @inode, which this slot changed, with a new ctime. */
int apply_put_changed(struct apply *a, struct inode *inode);
/* Put @inode, whose content this slot changed, with a new ctime and mtime. */
int apply_put_modified(struct apply *a, struct inode *inode);
/* Take one name off @inode, and put it; without a name it is an orphan. */
int apply_unlinked(struct apply *a, struct inode *inode);

void apply_emit(struct apply *a, struct fs_change change);
/* @ino has no name, or, @is_adopted, has got its first one. */
void apply_emit_orphaned(struct apply *a, uint64_t ino, bool is_adopted);
/* @is_deleted: by unlink or rmdir, and it was the last name; else the inode may have others. */
void apply_emit_gone(struct apply *a, const struct dirent_name *n, uint64_t ino, bool is_deleted);
/* @inode has another name now. */
void apply_emit_moved(struct apply *a, const struct dirent_name *n, const struct inode *inode,
                      uint64_t new_parent);
void apply_emit_mtime(struct apply *a, const struct fs_attr *attr);
void apply_emit_data(struct apply *a, const struct fs_attr *attr, uint64_t offset, uint64_t size);

#endif
