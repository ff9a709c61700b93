/* fs/fuse/read_op.h: serves requests that change nothing.
 *
 * A worker reads its own snapshot, and replies if the node confirms that the result is current.
 * Otherwise the request waits for a read index, and a reader thread serves it. Each operation
 * therefore has two steps: one that reads and can be repeated, and one that replies. */
#ifndef FS_READ_OP_H
#define FS_READ_OP_H

#include "fs/fuse/frontend_internal.h"
#include "fs/store/read/light_query.h"
#include "fs/store/read/quota_query.h"

/* The timeouts of a reply, in nanoseconds; 0: the kernel may not cache it. */
struct lifetime {
    uint64_t name_ns, attributes_ns;
    struct kcache_grant offer; /* for the attributes, if they have a timeout */
    bool is_forced;            /* see FORCED_BLOCK_SIZE */
};

/* The result of a read, before the kernel has it. */
struct found {
    int error;                         /* 0, or a negative errno of the store */
    struct read_set set;               /* the objects that were read */
    void *memory;                      /* freed after the reply; may be NULL */
    uint64_t timeout_ns;               /* the longest allowed timeout */
    struct lifetime life;              /* of the reply */
    const struct kcache_grant *offers; /* grants to settle after the reply */
    size_t offer_count;
    bool needs_alias;        /* reply with an alias node ID (fs/fuse/ops/node_ids.h) */
    struct claimed claimed;  /* the claim to wait for; term 0: none */
    bool is_unconfirmed;     /* it depends on a change that a majority may not have */
    bool needs_index;        /* the result is valid only after a read index */
    bool has_hole;           /* the reply would report a hole */
    uint64_t cached_link;    /* its target must be dropped first (fs/fuse/access_times.h); or 0 */
    bool has_no_slot;        /* the result needs a slot number, so it waits for the log */
    struct read_spans spans; /* of file data on a light member */
    unsigned file_facts;     /* of an OPEN (fs/fuse/open_mode.h) */
    union {
        struct fs_attr attr;
        struct { /* in the snapshot, or in `memory` */
            const void *bytes;
            size_t size;
            uint64_t slot; /* of a listing */
        } view;
        struct {
            struct iovec pieces[STORE_IOV_MAX];
            int count;
            struct fs_attr attr; /* for the atime update */
        } data;
        int64_t offset;
        struct lock lock; /* node 0: none */
        struct {
            struct store_usage store;
            struct quota_bound bounds[QUOTA_LIMITS];
        } usage;
    } u;
};

/* What becomes of a read that has waited for OVERDUE_NS (fs/fuse/session/overdue.h). */
enum overdue_rule {
    OVERDUE_STALE_FOR_INIT,
    OVERDUE_STALE_FOR_MOUNT_POINT, /* or for process 1 */
    OVERDUE_STALE,
    OVERDUE_WAITS, /* its caller has been examined */
};
#define OVERDUE_NS (3 * NS_PER_S)

/* A read request. It is copied into a call if it has to wait. */
struct read_op {
    /* Reads into @found, whose read set defaults to the inode `ino`. @reader includes this host's
     * write buffer. */
    void (*look)(const struct read_op *op, struct store_reader *reader, struct found *found);
    /* Sends the reply of a successful read. The snapshot is still open. */
    void (*reply)(const struct read_op *op, const struct found *found);
    fuse_req_t fuse;
    const char *what; /* the name of the call, for `paxfs ps` */
    uint64_t ino, offset, handle;
    uint64_t through; /* the file handle of a read or a listing; otherwise 0 */
    size_t size;
    int whence, open_flags;
    uint64_t size_before_fetch; /* the largest size of the file at a cache miss */
    uint32_t repairs;           /* how often it waited for the repair of a record */
    bool is_gate;               /* the reply lets path walks use a directory's cached names */
    bool has_attributes;        /* the reply reports the attributes that were found */
    bool is_for_read;           /* a GETATTR that the kernel sends before a read */
    bool is_statx;              /* a GETATTR whose reply has the time of birth */
    bool accepts_local;         /* the local store suffices, even if it is behind */
    bool is_open;  /* an OPEN of a file: other hosts' changes must precede it, not its own */
    bool is_gauge; /* fs/fuse/system/gauge.h waits for it, so it waits for nothing */
    bool is_measured, has_wrong_size; /* the results of settle_end(), with `measured_size` */
    bool is_written_back;             /* it has waited for a drop of pages */
    bool has_index;     /* it has waited for a read index, so any later snapshot is current */
    bool has_old_index; /* another wait has followed */
    bool has_slots;     /* it has waited for this host's write-behind changes */
    bool has_fetched;   /* it has waited for chunks that were not cached */
    bool needs_quorum;  /* it fails on a mount that has fallen back */
    bool is_passed_on;  /* it has skipped a read index because the mount had fallen back */
    bool is_stale;      /* it is being served as fs/fuse/stale_read.h describes */
    bool is_overdue;    /* its `overdue` rule applies now */
    bool plus;          /* READDIRPLUS */
    const char *name;   /* NUL-terminated, or NULL */
    size_t name_size;
    struct fs_lock lock;
    uint64_t node; /* of a request for a snapshot, which ignores the write buffer; otherwise 0 */
    uint32_t opcode;
    enum overdue_rule overdue;
    uint64_t measured_size;
    unsigned file_facts;     /* of an OPEN whose reply is held */
    uint64_t since_ns;       /* the start of a wait that was restarted; otherwise 0 */
    uint64_t overlap_serial; /* of a READ: overlaps_serial() before its snapshot */
};

static inline bool read_op_is_lookup(const struct read_op *op)
{
    return op->has_attributes && !op->is_gate;
}

void read_op_serve(const struct read_op *op);
/* Serves @op immediately from the store, without the write buffer. Worker threads. */
void read_op_serve_stale(const struct read_op *op);
/* Serves @op after a read index: for reads that fs/store/read/pending.h cannot check. */
void read_op_serve_later(const struct read_op *op);
/* Serves @op again after a wait, on a reader thread. Any thread. */
void read_op_repeat(const struct read_op *op);
/* Passes @op to a reader thread. As its `overdue` rule says, that thread serves it from the store
 * as it is, or lets it wait for a read index. */
void read_op_serve_overdue(const struct read_op *op);
/* For use in look(): another host has claimed a part of @set. */
bool read_op_is_claimed(const struct read_op *op, struct store_reader *reader,
                        const struct read_set *set, struct claimed *by);

#endif
