/* fs/command.h: changes as bytes, and their outcomes as bytes. Pure; any thread.
 *
 * All that could differ between hosts travels in the command: uid, gid, mode after umask; the time
 * comes with the slot. Little-endian, with a format version; how a command applies depends on the
 * level of the state alone (base/level.h). Decoded names and data are views of the bytes decoded
 * from. */
#ifndef FS_COMMAND_H
#define FS_COMMAND_H

#include <errno.h>
#include <stddef.h>

#include "base/cursor.h"
#include "base/limits.h"
#include "fs/attr.h"
#include "fs/lock_table.h"

#define FS_COMMAND_VERSION 1

/* Beside each op stand the fields of struct fs_command that it uses; uid and gid are always the
 * caller's. Numbers are on disk: never reuse one. */
enum fs_op {
    FS_CREATE = 1,  /* parent name mode flags(O_EXCL, O_TRUNC, access mode): regular file; an
                       existing one is opened, and emptied with O_TRUNC, unless O_EXCL: where its
                       mode surely lets uid and gid do so; ESTALE: not surely, or not a regular
                       file, and the kernel is to look again */
    FS_MKDIR = 2,   /* parent name mode */
    FS_MKNOD = 3,   /* parent name mode rdev */
    FS_SYMLINK = 4, /* parent name data(target) */
    FS_LINK = 5,    /* ino parent name */
    FS_UNLINK = 6,  /* parent name */
    FS_RMDIR = 7,   /* parent name */
    FS_RENAME = 8,  /* parent name new_parent new_name flags(RENAME_NOREPLACE, RENAME_EXCHANGE) */
    FS_SETATTR = 9, /* ino set + the fields it names */
    FS_WRITE = 10,  /* ino offset data flags(FS_WRITE_*) mask */
    FS_FALLOCATE = 11,   /* ino offset size mode(FALLOC_FL_*) */
    FS_SETXATTR = 12,    /* ino name data(value) flags(XATTR_CREATE, XATTR_REPLACE) */
    FS_REMOVEXATTR = 13, /* ino name */
    FS_FORGET = 14, /* inos, FORGET_INOS_MAX at most: this session holds these orphans no more */
    FS_REAP = 15,   /* deletions_max: records of garbage to delete, no more */
    /* inos: the author has returned, and uses these waiting files (fs/store/orphans/holds.h) */
    FS_HOLD = 89,
    /* size offset slot: if the usage exceeds `size`, reclaims space (fs/apply/apply_space.h) until
     * it is `offset` below that, as far as one slot can; outcome.offset is the number of freed
     * files. With a slot, only the automatic snapshots up to that one yield */
    FS_RECLAIM = 90,
    FS_SESSION_OPEN = 16, /* nonce; sequence 0 */
    FS_VERIFY = 17,       /* nonce: every replica takes the digest at this slot */
    /* Membership (consensus/state/membership.h). Their outcome's error is 0; `verdict` tells. */
    FS_INVITE = 18, /* name data(secret) flags(FS_INVITE_*) good_for_ns replaces(a voter, or 0) */
    /* node data(secret; from LEVEL_HOST_KEYS on, the host's struct key_id can follow) name address
     * level(that its program knows, or 0) */
    FS_JOIN = 19,
    FS_REINVITE = 80, /* node name data(secret) good_for_ns */
    FS_UNINVITE = 81, /* data(secret) */
    FS_ADD_TOKEN = 91, /* name data(secret) */
    FS_SET_KEYS = 92, /* node data(struct public_keys) */
    FS_PROMOTE = 20,        /* node */
    FS_REPLACE = 21,        /* node(the voter) learner */
    FS_REMOVE = 22,         /* node */
    FS_SET_ADDRESS = 23,    /* node address */
    FS_SESSION_EXPIRE = 24, /* node epoch sequence(the highest that was applied of that session when
                               its silence was noticed: had it renewed itself since, by any command,
                               nothing happens) */
    FS_SET_CAPACITY = 25,   /* capacity: bytes the state may take (fs/store/space.h); 0: no bound */
    FS_RETURN = 26,         /* node former(the id that the host had before) name address level */
    /* Locks (fs/lock_table.h). Their outcome's error is 0 where `verdict` tells more. */
    FS_LOCK = 28, /* ino lock: enum fs_lock_verdict; EDEADLK, ENOLCK; EIO: through a handle of which
                     a lock was broken. Again under the same id: the same lock. An optional name
                     is the owner's unit */
    FS_UNLOCK = 29, /* ino lock(its range of what its owner asked for up to its id) */
    FS_LOCK_LEAVE =
        30,            /* ino lock: its owner closes the file: all that it asked for up to its id */
    FS_LOCK_DROP = 31, /* ino lock(handle): the last descriptor of an open file is closed */
    FS_LOCK_CANCEL = 32, /* ino lock(id): nobody waits for it any more */
    FS_LOCK_BREAK = 33,  /* ino node(who holds, 0: whoever): outcome.offset is how many */
    FS_SET_ACL = 36,     /* ino flags(FS_ACL_*) data(the list of fs/store/acl.h; none: it goes) */
    FS_TMPFILE = 37,     /* parent mode: a file without a name, made as if in that directory */
    FS_COPY = 38, /* ino offset from_ino from_offset size flags(FS_WRITE_KILL_PRIV): each replica
                     copies its own bytes, and as many as one slot should; outcome.offset is how
                     many */
    FS_READ = 39, /* inos, each followed by the mtime_ns it had: these were read, and get the
                     slot's time as atime where relatime wants it and they still have that mtime */
    FS_LOCK_STANDS = 40,   /* ino slot: what this host closed before that slot it has told, so
                              what it still has locked is in the way of who asked up to then */
    FS_FOLLOW_CLOCKS = 41, /* clock_ns: what the clocks say. The times of slots are ahead, and go
                              back to them; EALREADY: they are about to, or are not ahead by
                              TIME_AHEAD_NS */
    FS_RAISE_LEVEL = 42, /* level data(each member's node id and life, little-endian u64s, in which
                            it promised to be ready): the state is of that level from now on.
                            EINVAL: a member is missing there, or has begun another life since, or
                            it is of that level; EAGAIN: a host has yet to yield its claims */
    /* Claims (fs/store/claims.h). Any change that looks at what another host has claimed is
     * ERESTART: it goes again once that host's term is over. */
    FS_CLAIM = 43, /* ino(a directory, not the root) number(of this host's term, which the directory
                      belongs to from now on; 0: of a new one) offset(a cookie, behind which strays
                      are taken in; outcome.offset is where to go on, 0: from the start). ESTALE:
                      the term is another one; EPERM: hosts are not to (FS_WORK_AHEAD). ino may
                      also be a regular file that has a `parent` */
    FS_AHEAD = 44, /* term number(of the first) data(changes, see fs_ahead_put()): what this host
                      has answered already. EAGAIN: that is not the next one of the term, or a later
                      one needs a slot of its own, with all behind it; ESTALE: the term is over. Any
                      other error ends it; the changes before the one that cannot be made are made
                      in each case */
    FS_YIELD = 45, /* term number: as FS_AHEAD, and the term is over */
    FS_WANT = 46,  /* term parent(an inode that it has claimed): its host is to yield */
    FS_END = 47,   /* term number(of the last change that was applied of it): it is over, unless
                      there was another one since, which is EAGAIN */
    /* term number. That late change is given up (struct fs_late). EALREADY: it is not the next
     * one */
    FS_SKIP = 82,
    FS_WORK_AHEAD = 48, /* flags(FS_WORK_*): whether hosts may claim anything from now on. EALREADY:
                           it is so, or was decided before */
    /* Write-behind losses (fs/store/read/loss_list.h). */
    FS_RECORD_LOSS = 49, /* name(the host) term(may be 0) number(of changes) offset(wall clock, ns).
                            EALREADY: it is recorded; EOVERFLOW: too many are unacknowledged */
    FS_ACKNOWLEDGE_LOSSES = 50, /* slot: acknowledges the losses recorded up to that slot.
                                   EALREADY: none of them is unacknowledged */
    /* Snapshots (fs/store/tree_snapshots.h). ENOENT: none has the name. */
    /* name flags(enum tree_snapshot_rule) number(the rule's period); outcome.offset is its slot.
     * Deletes the rule's oldest snapshots beyond its count. EEXIST; ENOSPC; EOVERFLOW: there are
     * too many; EALREADY: the rule is off, or its latest snapshot had that period */
    FS_SNAPSHOT = 51,
    FS_SNAPSHOT_DELETE = 52,   /* name slot(that it must have, or 0) */
    FS_SNAPSHOT_KEEP = 53,     /* name: the schedule will not delete it. With the slot that it must
                                  have, it stays in its rule, and only ceases to be automatic */
    FS_SNAPSHOT_SCHEDULE = 54, /* data(how many to keep, as a little-endian u16 for each rule from
                                  TREE_SNAPSHOT_HOURLY on, or TREE_SNAPSHOT_KEEP_*). EOVERFLOW:
                                  too many in all */
    FS_SNAPSHOT_ACCESS = 55,   /* flags(enum tree_snapshot_access) number(the group) */
    FS_SNAPSHOT_COPY = 56, /* as FS_COPY, with from_ino in the snapshot of `slot`. ESTALE: that is
                              deleted */
    FS_SNAPSHOT_BACKED_UP = 71, /* name: it has a good backup */
    /* Jobs and snapshots in use (fs/store/read/job_record.h). */
    FS_SNAPSHOT_PIN = 72,    /* data(struct pin_set): replaces the pins of the author */
    FS_SNAPSHOT_EXPIRE = 73, /* name: as FS_SNAPSHOT_DELETE. EBUSY: it is in use */
    /* flags(enum job_step) data(struct job). The errors of job_list_step(); EBUSY: another restore
     * of these files is running; ESTALE: the snapshot is deleted */
    FS_JOB = 74,
    /* Quotas (fs/store/records/quota.h). EBUSY: a scan must finish first. */
    FS_QUOTA_SET = 57,    /* ino(a directory) flags(FS_QUOTA_*) size(bytes) offset(inodes); a limit
                             of 0 is none. EOVERFLOW: there are too many quotas */
    FS_QUOTA_REMOVE = 58, /* ino. ENOENT: it has no quota; EPERM: it is exclusive */
    FS_QUOTA_SCAN = 59,   /* counts the next files of a new quota. EALREADY: none are left */
    /* ino flags(FS_OWNER_*) number(the quota's generation); outcome.offset is the new generation.
     * ENOENT; ECANCELED: the generation differs; EBUSY: a different owner is alive; EPERM: the
     * author is fenced or removed; EAGAIN: the quota's scan, or an earlier command of the session,
     * must come first */
    FS_QUOTA_OWNER = 65,
    /* ino node. The quota refuses the changes of that member. ENOENT; EBUSY: its session has not
     * expired; EPERM: the author is barred, fenced or removed; EAGAIN: the quota's scan must finish
     * first, or the node is not a member */
    FS_QUOTA_BAR = 76,
    FS_QUOTA_UNBAR = 77, /* ino. Ends the author's bar. ENOENT; EAGAIN: as for FS_FENCE_END */
    /* inos slot flags(FS_CLOSE_WANTED). The author and the removed members have closed those of
     * these files that have not changed after that slot */
    FS_CLOSE = 79,
    /* Fences (fs/apply/apply_fence.h). */
    FS_FENCE = 60,   /* node name. ENOENT: no member has both; EALREADY */
    FS_UNFENCE = 61, /* node name. Likewise */
    /* epoch data(services of the author, as little-endian u16s): their fences end. EAGAIN: the
     * session is in another epoch, or one of its earlier commands is not applied yet */
    FS_FENCE_END = 62,
    FS_MOUNTED = 63,          /* the author has a new mount. EAGAIN: as for FS_FENCE_END */
    FS_SET_LOCK_TIMEOUT = 64, /* number(seconds). ERANGE */
    FS_SET_STALE_ACCESS = 75, /* number(enum stale_access). ERANGE */
};

/* The operation code of an FS_WRITE with `is_stripped`. */
enum { FS_STRIPPED_WRITE_CODE = 78 };

/* The outcome of a change without `has_service` while its host has a fence. The change has no
 * effect, and is to be submitted again with its caller's service. */
#define FS_NEEDS_SERVICE ENOKEY
/* With FS_NEEDS_SERVICE, `from` can be this plus a service whose change must fail instead, because
 * the file was fenced for it in that slot. */
#define FS_FENCED_SERVICE (UINT64_C(1) << 16)

enum { READY_SIZE = 16 }; /* bytes of a member in the data of FS_RAISE_LEVEL */
/* The flags of an FS_AHEAD, or of an FS_FORGET as a no-op: the author waits until the slot is
 * chosen (consensus/witness.h). Apply ignores them. */
enum { FS_ASKS_SYNC = 1 };
/* Bytes of data in an FS_AHEAD: any change fits that FUSE can ask for. */
enum { AHEAD_DATA_MAX = COMMAND_SIZE_MAX - 64 };

/* The mode that something is made with holds, above the permissions that were asked for, the
 * caller's umask: a default ACL takes its place. */
enum { FS_UMASK_SHIFT = 16 };

enum {
    FS_ACL_DEFAULT = 1 << 0,   /* the directory's default ACL, not the inode's own */
    FS_ACL_KILL_SGID = 1 << 1, /* the caller is not of the inode's group, nor privileged */
    FS_ACL_AS_OWNER = 1 << 2,  /* as FS_SET_AS_OWNER */
};

enum {
    FS_INVITE_VOTER = 1 << 0,
    FS_INVITE_ARBITER = 1 << 1,
    FS_INVITE_LIGHT = 1 << 2,
    FS_INVITE_FLAGS = FS_INVITE_VOTER | FS_INVITE_ARBITER | FS_INVITE_LIGHT,
};

enum { FS_CLOSE_WANTED = 1 << 0 }; /* the author wants close events from now on */

enum { FS_QUOTA_BYTES = 1 << 0, FS_QUOTA_INODES = 1 << 1 }; /* the limits that are to change */

enum {
    FS_OWNER_TAKE = 1 << 0,    /* only the author may make changes */
    FS_OWNER_RELEASE = 1 << 1, /* no host may, if the quota is exclusive */
    FS_OWNER_CLEAR = 1 << 2,   /* every host may */
    FS_OWNER_FORCE = 1 << 3,   /* with one of the above: even if the owner is alive */
};

enum {
    FS_WORK_ON = 1 << 0, /* they may; else all terms are to end */
    FS_WORK_UNLESS_DECIDED = 1 << 1,
};

/* The verdict of FS_QUOTA_SET, and of the commands that set a setting of the cluster. */
enum fs_set_verdict {
    FS_VALUE_UNKNOWN = 0, /* under OLD_NO_SETTING_VERDICT (migrate/old_rules.h) */
    FS_VALUE_SAME = 1,
    FS_VALUE_CHANGED = 2,
};

/* Within apply, this verdict marks an ENOSPC whose `from` is part of the outcome. */
enum { FS_SPACE_RECLAIMABLE = 1 };

enum fs_lock_verdict {
    FS_LOCK_GRANTED = 1,
    FS_LOCK_QUEUED = 2,    /* it waits; FS_LOCK_GIVEN or FS_LOCK_DENIED will tell */
    FS_LOCK_REFUSED = 3,   /* another one has it, and it was not to wait; what a flock held before
                              is gone */
    FS_LOCK_CANCELLED = 4, /* it is not granted any more */
    FS_LOCK_NOTHING_LEFT = 5, /* after FS_UNLOCK: nothing is held through that handle */
};

enum fs_set { /* bits of fs_command.set */
              FS_SET_MODE = 1 << 0,
              FS_SET_UID = 1 << 1,
              FS_SET_GID = 1 << 2,
              FS_SET_SIZE = 1 << 3,
              FS_SET_ATIME = 1 << 4,
              FS_SET_MTIME = 1 << 5,
              FS_SET_ATIME_NOW = 1 << 6, /* the slot's time */
              FS_SET_MTIME_NOW = 1 << 7,
              FS_SET_KILL_PRIV = 1
                                 << 8, /* truncate by an unprivileged caller: suid and sgid fall */
              /* EPERM unless the inode belongs to `uid`. */
              FS_SET_AS_OWNER = 1 << 9,
              /* A truncation by path, which no close follows. */
              FS_SET_UNOPENED = 1 << 10,
};

enum {
    FS_WRITE_APPEND = 1 << 0,    /* at the end of the file as it is at apply */
    FS_WRITE_KILL_PRIV = 1 << 1, /* suid and sgid fall; security.capability always does */
    /* Its outcome is that of the FS_COPY for which it stands: a call that is repeated to the next
     * daemon may be the one there and the other here. */
    FS_WRITE_COPIED = 1 << 2,
    /* Pages of a mapping. The part beyond the end of the file is discarded, because the kernel has
     * missed a truncation. */
    FS_WRITE_MAPPED = 1 << 3,
    /* It has a `mask`, and leaves some bytes of its range as they are (fs/write_mask.h). In every
     * other respect it is a write of the whole range. */
    FS_WRITE_MASKED = 1 << 4,
};

enum { FS_GROUPS_MAX = 1024 };
#define FS_GROUP_ANY UINT32_MAX /* in `groups`: the caller is privileged */

/* This makes an FS_WRITE, or an FS_SETATTR without a size, a late change: its call has returned,
 * but its claim generation has ended without it (fs/apply/apply_late.h). A late change always has a
 * service. */
struct fs_late {
    uint64_t generation; /* 0: the change is not late */
    uint64_t number;     /* in that generation */
    uint64_t slot;       /* in which the generation still had the file */
};

struct fs_command {
    enum fs_op op;
    union {
        uint32_t uid;
        uint32_t level; /* base/level.h */
    };
    union {
        uint32_t gid;
        uint32_t device; /* FS_LOCK: as in struct lock */
    };
    uint64_t through; /* handle that something was locked through, of the file `ino`: EIO if that
                         was broken. 0: none; any op */
    bool has_service; /* any op */
    uint16_t service; /* of the caller (consensus/state/fences.h) */
    struct fs_late late;
    /* Fields that share a union are encoded at the same place. */
    union {
        uint64_t ino, term;
        uint64_t epoch;           /* of a session */
        uint64_t learner, former; /* node ids */
    };
    uint64_t parent, new_parent;
    const char *name; /* not NUL-terminated */
    union {
        const char *new_name, *address; /* likewise */
    };
    uint32_t name_size;
    union {
        uint32_t new_name_size, address_size;
    };
    uint32_t mode, rdev, flags, set;
    uint32_t set_uid, set_gid;
    uint64_t offset;
    union {
        uint64_t size, sequence, capacity, deletions_max, good_for_ns, clock_ns, number;
    };
    uint64_t from_ino, from_offset;
    uint64_t atime_ns, mtime_ns;
    union {
        uint64_t nonce, slot;
        uint64_t node, replaces; /* node ids */
    };
    const void *data;
    /* With FS_WRITE_MASKED: write_mask_size(data_size) bytes. If this and `data` are NULL, the
     * encoder leaves their places for the caller to fill. */
    const uint8_t *mask;
    uint32_t data_size;
    bool is_stripped; /* FS_WRITE: it has a `data_size`, but no `data` (fs/stripped.h) */
    struct fs_lock lock;
    const uint8_t *inos; /* FS_FORGET: count little-endian u64s */
    uint32_t ino_count;
    /* Optional: further groups of the caller, as little-endian u32s. A change that clears suid
     * keeps sgid if the file's group is among them. */
    uint32_t group_count;
    const uint8_t *groups;
};

/* Encoded size is at most COMMAND_SIZE_MAX for what FUSE can ask. Returns the size, or 0 when @room
 * is too small. */
size_t fs_command_encode(const struct fs_command *c, void *bytes, size_t room);
/* 0 or -EBADMSG. Checks bounds, the op, the version, names (no '/', no NUL, not empty). */
int fs_command_decode(const void *bytes, size_t size, struct fs_command *c);
/* The inode that @c is about, be it the directory of a name; 0: it is about none. */
uint64_t fs_command_inode(const struct fs_command *c);
/* Append the encoded @change, which was answered at @time_ns, to the data of an FS_AHEAD, of which
 * @size bytes are there already and @room may be, AHEAD_DATA_MAX at most. The new size; 0: there is
 * no room. So the data of two become those of one, one behind the other. */
size_t fs_ahead_put(void *data, size_t size, size_t room, uint64_t time_ns, const void *change,
                    size_t change_size);
/* Encodes @change as the only change in the data of an FS_AHEAD. Returns as fs_ahead_put(). */
size_t fs_ahead_encode(void *data, size_t room, uint64_t time_ns, const struct fs_command *change);
/* Take the next change off @data, of which there is one. 0; -EBADMSG: it is none that can be made
 * ahead. */
int fs_ahead_take(struct cursor *data, uint64_t *time_ns, struct fs_command *c);
/* 0; -EBADMSG: @bytes are no change that can be made ahead. */
int fs_ahead_decode(const void *bytes, size_t size, struct fs_command *c);
/* The number of the last change in the FS_AHEAD @ahead. */
uint64_t fs_ahead_last(const struct fs_command *ahead);
/* How many changes the encoded command makes, at most: 1, but for FS_AHEAD. */
uint32_t fs_command_changes(const void *bytes, size_t size);
/* Checks the operation of an encoded command without decoding it. */
bool fs_command_has_op(const void *bytes, size_t size, enum fs_op op);
const char *fs_op_name(enum fs_op op);
/* The feature level from which on @op is a command; 0: the floor has it. */
uint32_t fs_op_level(enum fs_op op);
/* The same for @c, including its flags and optional fields. */
uint32_t fs_command_level(const struct fs_command *c);
/* Returns true if a fence refuses @op: it changes files or requests a lock for a program. */
bool fs_op_is_fenceable(enum fs_op op);
/* Returns true if @c is of a kind that can be late. */
bool fs_command_can_be_late(const struct fs_command *c);
/* Returns the node whose session @c may expire, or 0. */
uint64_t fs_command_expires(const struct fs_command *c);
bool fs_command_asks_sync(const struct fs_command *c);

/* The effect of a command, on which all replicas agree. */
struct fs_outcome {
    int error;           /* 0, or a positive errno */
    struct fs_attr attr; /* of the object made, found, changed or written; when error is 0 */
    uint64_t offset;     /* FS_WRITE: where the data went; FS_COPY: bytes copied */
    uint64_t epoch;      /* FS_SESSION_OPEN, FS_LOCK: of the session */
    uint32_t verdict;    /* enum membership_verdict, fs_lock_verdict or fs_set_verdict */
    uint64_t from;       /* membership: the slot from which a change of voters governs; 0: none;
                            ERESTART: the term that is to end first;
                            ENOSPC: see fs/apply/apply_space.h;
                            EDQUOT: 1 if deleted data may be about to be freed;
                            FS_NEEDS_SERVICE: see FS_FENCED_SERVICE */
};

/* At most OUTCOME_SIZE_MAX bytes. */
size_t fs_outcome_encode(const struct fs_outcome *o, void *bytes, size_t room);
int fs_outcome_decode(const void *bytes, size_t size, struct fs_outcome *o);

#endif
