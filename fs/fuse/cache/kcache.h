/* fs/fuse/cache/kcache.h: keeps the kernel's dentry and attribute caches coherent.
 *
 * While this host holds a read lease, a FUSE reply may carry a nonzero entry_timeout or
 * attr_timeout (a "grant"). The kernel then serves path walks and stat without a request, so each
 * grant must be withdrawn before a change to its object is visible anywhere in the cluster.
 * FUSE_NOTIFY_INVAL_INODE does that for attributes without waiting. FUSE_NOTIFY_INVAL_ENTRY needs
 * the directory's lock, whose holder may be waiting for the same change. But a path walk checks a
 * directory's attributes before it uses a dentry in it, so withholding the attributes of the
 * directory makes its dentries unreachable. There are three rules:
 *
 * Invalidation (invalidate.c). Record a grant before replying. Invalidate the granted attributes
 *     that a command touches before acknowledging the command.
 * Gate (gate.c). Withhold a directory's attributes ("block" it) until its doubtful dentries are
 *     invalidated or have expired.
 * Restraint (grant.c). Grant nothing that is changing, and no attributes that the kernel may not
 *     have yet.
 *
 * docs/internals/kernel-cache.md explains the cases, and tests/model/kernel.py checks the rules.
 * This module does no I/O and reads no clock; fs/fuse/frontend_cache.c sends the notifications.
 * Any thread may call it. It makes no callback while it holds its one mutex. */
#ifndef FS_KCACHE_H
#define FS_KCACHE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/limits.h"
#include "fs/touched.h"

#define KCACHE_TIMEOUT_NS (400 * NS_PER_MS) /* the longest entry_timeout and attr_timeout */

struct kcache;

struct kcache *kcache_new(void); /* NULL if out of memory */
void kcache_free(struct kcache *c);
size_t kcache_size(void); /* upper bound in bytes */

/* ---- grant.c ---- */

/* The inode of a dentry, with the attributes that some system calls use without refreshing them. */
struct kcache_target {
    uint64_t ino; /* 0 for a negative dentry */
    uint32_t uid, gid, mode;
};
/* Attributes that a reply is about to report. */
struct kcache_attr {
    uint64_t ino;
    uint64_t slot; /* of the inode's last change */
    bool is_new;   /* the kernel does not hold the inode */
    pid_t thread;  /* that sent the request */
    bool is_named; /* kcache_record_name() has succeeded for this reply */
};
/* A grant of attributes whose reply has not been sent yet. */
struct kcache_grant {
    uint64_t ino;
    uint32_t invalidations; /* the inode's invalidation count when the grant began */
};

/* Record a lookup result. Returns true if @wanted is set and the kernel may cache the dentry. */
bool kcache_grant_entry(struct kcache *c, const struct touched_name *name,
                        const struct kcache_target *target, bool wanted, uint64_t now_ns);

/* Where to look for the name of a file that is used only through a descriptor. */
struct kcache_name_hint {
    uint64_t parent;
    uint32_t size;    /* of the last recorded name; 0: there is none */
    uint32_t entries; /* how many entries of the directory are worth a scan */
    char name[FILE_NAME_MAX];
};
/* Returns true if the attributes of @ino can be granted only after kcache_record_name(). */
bool kcache_needs_name(struct kcache *c, uint64_t ino, uint64_t now_ns,
                       struct kcache_name_hint *hint);
/* Record the @name that @ino has in the snapshot of one reply. Returns false if that fails. */
bool kcache_record_name(struct kcache *c, const struct touched_name *name, uint64_t ino,
                        uint64_t now_ns);

/* Returns true if the kernel may cache @attr. The caller must then end @grant. */
bool kcache_grant_attr(struct kcache *c, const struct kcache_attr *attr, uint64_t now_ns,
                       struct kcache_grant *grant);
/* Call after sending the reply (@is_sent), or after discarding it. */
void kcache_end_grants(struct kcache *c, const struct kcache_grant *grants, size_t count,
                       bool is_sent);
/* Call before every reply that reports attributes, with or without a grant. */
void kcache_on_reply(struct kcache *c, const struct kcache_attr *attr, uint64_t now_ns);
/* Call before a reply that contains an ACL. The kernel keeps the ACL until the next lookup. */
void kcache_on_acl(struct kcache *c, uint64_t now_ns);
/* This host has created @dir, and will probably create entries in it next. */
void kcache_on_mkdir(struct kcache *c, uint64_t dir, uint64_t now_ns);
/* This host is about to claim @dir, so no other host will change it. */
void kcache_on_claim(struct kcache *c, uint64_t dir);

/* ---- listings.c ---- */

enum kcache_listing { LISTING_UNCACHED, LISTING_RENEWED, LISTING_KEPT };
/* How the kernel may cache @dir, last changed in @slot. It validates a cached listing with a
 * GETATTR under the directory's lock, which would delay unblocking, so a changing directory is
 * uncached. */
enum kcache_listing kcache_on_opendir(struct kcache *c, uint64_t dir, uint64_t slot,
                                      uint64_t now_ns);
/* An open has dropped the pages older than @slot. 0 means that the kernel will cache none. */
void kcache_on_pages_dropped(struct kcache *c, uint64_t ino, uint64_t slot);
/* Whether another host's next change will block @dir because of its cached listing. */
bool kcache_tracks_listing(struct kcache *c, uint64_t dir);
/* A READDIRPLUS reply has granted the first entries of @dir. */
void kcache_on_listed(struct kcache *c, uint64_t dir, uint64_t now_ns);

/* ---- invalidate.c ---- */

/* A change that is not visible yet. */
struct kcache_change {
    uint64_t slot; /* 0 for a write-behind change */
    bool is_own;   /* this host's kernel requested it, and will update its own dentries */
    pid_t thread;  /* that makes a write-behind change; otherwise 0 */
    uint64_t now_ns;
};
/* Inodes whose attributes the caller must invalidate before the change becomes visible. */
struct kcache_invalidation {
    uint32_t count;
    bool has_open_grants; /* the replies in progress must be sent first */
    uint64_t inos[TOUCHED_INOS_MAX + TOUCHED_NAMES_MAX];
};

struct kcache_invalidation kcache_invalidate(struct kcache *c, const struct kcache_change *change,
                                             const struct touched *touched);
/* The kernel checks the owner, the ACL and the setuid, setgid and sticky bits without refreshing
 * them. If a change that the kernel did not request affects these, block the parent of each cached
 * dentry of the inode until the dentry expires; invalidating it would detach mounts on it. Call
 * after kcache_invalidate(). Each call handles one parent; returns false when none is left. */
bool kcache_invalidate_owner(struct kcache *c, const struct touched *touched, uint64_t now_ns,
                             struct kcache_invalidation *stale);
/* This host changes @name in a directory that has an alias node ID. The kernel updates only one of
 * its two dentries, so the directory is blocked until both are invalidated. */
void kcache_invalidate_alias(struct kcache *c, uint64_t slot, const struct touched_name *name,
                             uint64_t now_ns);
/* Invalidate all attributes. The caller frees the list of inodes. NULL: no memory. */
uint64_t *kcache_invalidate_all(struct kcache *c, size_t *count);

/* ---- revalidate.c ---- */

/* Another host claims @dir, and will change it without announcing each change. Invalidate the
 * attributes of all its entries. The caller frees the list of inodes. NULL: no memory. */
uint64_t *kcache_invalidate_claimed(struct kcache *c, uint64_t slot, uint64_t dir, uint64_t now_ns,
                                    size_t *count);

/* The dentries that the kernel has cached since before another host's claim. */
struct kcache_revalidation {
    uint64_t dir, block_id;
    uint64_t claim_slot; /* of the first claim since the grants */
    size_t count;
    struct kcache_check {
        struct kcache_target current; /* from the store; ino is UINT64_MAX after a read error */
        bool is_changed, has_acl;     /* from the store; changed means after claim_slot */
        uint64_t ino;                 /* the cached target */
        uint32_t size;
        char name[FILE_NAME_MAX];
    } * checks;
};
/* @dir is not claimed in the snapshot of @slot. Returns true if an earlier claim still blocks it.
 * The caller must then complete each check from that snapshot, and end the revalidation. */
bool kcache_begin_revalidation(struct kcache *c, uint64_t dir, uint64_t slot, uint64_t now_ns,
                               struct kcache_revalidation *r);
/* Returns true if a notification is due. */
bool kcache_end_revalidation(struct kcache *c, struct kcache_revalidation *r, uint64_t now_ns);

/* ---- gate.c ---- */

/* A FUSE_NOTIFY_INVAL_ENTRY that must be sent before a directory is unblocked. */
struct kcache_notification {
    uint64_t block_id, dir;
    uint32_t size; /* 0: invalidate nothing, but wait for the directory's lock */
    char name[FILE_NAME_MAX + 1];
};

/* Whether a reply with the attributes of @dir must wait. If so, a notification may be due. */
bool kcache_is_blocked(struct kcache *c, uint64_t dir, uint64_t now_ns);
/* Block all directories until every dentry has expired, recorded or not. */
void kcache_block_all(struct kcache *c, uint64_t now_ns);
/* The change of @thread has succeeded in @slot, and the kernel is about to get its reply. */
void kcache_on_own_reply(struct kcache *c, uint64_t slot, pid_t thread);
/* @thread requests the attributes of any inode, so the kernel has finished that thread's earlier
 * changes. Returns true if other requests may be waiting for this. */
bool kcache_on_getattr(struct kcache *c, pid_t thread);
/* The command in @slot has removed a name. */
void kcache_on_removed(struct kcache *c, uint64_t slot);
/* All slots up to @slot are applied. @is_unawaited: the caller of one of this host's commands
 * among them had already received an error. Returns true if a notification is due. */
bool kcache_on_applied(struct kcache *c, uint64_t slot, bool is_unawaited);
/* Take the next due notification, if any. Send it, then call kcache_on_notified(). */
bool kcache_next_notification(struct kcache *c, struct kcache_notification *n);
void kcache_on_notified(struct kcache *c, const struct kcache_notification *n);
/* Whether the kernel may still have a stale name of @ino other than @name. It would take the two
 * names for hard links, and complete a rename from one to the other without a request. */
bool kcache_is_losing_name(struct kcache *c, uint64_t ino, const struct touched_name *name);

#endif
