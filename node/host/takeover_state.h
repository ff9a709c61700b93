/* node/host/takeover_state.h: the state that a daemon leaves to the next daemon (node/takeover.h).
 * The daemon can be killed at any time, so it keeps this state up to date in shared memory that the
 * holder owns (mount-helper/holder/holding.h).
 *
 * Each daemon truncates that memory to the size that it knows. A field that is added at the end is
 * therefore zero after a daemon that lacks it, and needs no new layout. */
#ifndef NODE_HOST_TAKEOVER_STATE_H
#define NODE_HOST_TAKEOVER_STATE_H

#include "fs/fuse/system/name_probe.h"
#include "fs/fuse/system/uring_probe.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/fuse/tables/lost_pages.h"
#include "fs/fuse/tables/open_files.h"
#include "fs/fuse/tables/overlaps.h"
#include "fs/fuse/tables/sqlite_memory.h"
#include "fs/fuse/tables/takeover_mount.h"
#include "fs/writebehind/refusals.h"
#include "node/engine/takeover_commands.h"
#include "node/host/old_buffers.h"
#include "state/wal/wal_mirror.h"
#include "state/wal/wal_summary.h"

#define MOUNT_DIR_SIZE 4096 /* maximum size of a mount point's path */

/* Identifies the layout. If the previous daemon used a different layout, the next daemon remounts
 * and opens a new session. Increment the version when a field changes its offset or meaning, or
 * when the FUSE_INIT reply changes. */
#define TAKEOVER_LAYOUT (UINT64_C(1) << 32 | offsetof(struct takeover_state, held))
/* The mount has the option `buffered`. */
constexpr uint64_t TAKEOVER_IS_BUFFERED = UINT64_C(1) << 48;
/* The last release also sets bit 49, which has no meaning for this daemon. */
constexpr uint64_t TAKEOVER_FLAGS = TAKEOVER_IS_BUFFERED | UINT64_C(1) << 49;

/* Increment the version when a field of struct takeover_hints changes its offset or meaning. */
#define TAKEOVER_HINTS_LAYOUT (UINT64_C(1) << 48 | sizeof(struct takeover_hints))

/* Knowledge that makes a restart independent of the size of the store and the log. Without it, the
 * next daemon reads or probes everything. */
struct takeover_hints {
    _Atomic uint64_t layout; /* the hints are valid only if this is TAKEOVER_HINTS_LAYOUT */
    _Atomic bool is_store_checked, has_crashed; /* node/integrity/page_check.h */
    _Atomic bool are_votes_synced;              /* node/engine/synced_votes.h */
    struct wal_summaries log;
    struct inode_refs_shared inodes;
};

/* The last progress that this node reported, which it does only once it is known not to be an
 * outdated copy (node/members/copies.h). */
struct takeover_checked {
    _Atomic uint64_t life, batch;
};

struct takeover_state {
    _Atomic uint64_t layout;    /* TAKEOVER_LAYOUT, with any of TAKEOVER_FLAGS */
    uint64_t node_id;           /* owner of the session */
    _Atomic uint64_t announced; /* the frontend has received all changes through this slot */
    _Atomic uint64_t told;      /* the kernel has been notified through this slot */
    struct {
        char dir[MOUNT_DIR_SIZE];
        bool read_only, keeps_atimes, is_direct;
        uint64_t timeo_ns;
    } mount;
    struct takeover_session session;
    struct takeover_mount kept;
    struct takeover_held held[KEPT_HELD_MAX];
    struct takeover_hints hints;
    uint64_t reserved[5];
    struct wal_mirror_memory mirror; /* has its own validity check */
    struct takeover_fallback fallback;
    bool has_current_services; /* node/takeover_floor.h */
    uint64_t unused[8192];
    struct takeover_held more_held[KEPT_MORE_HELD_MAX]; /* used while `held` is full */
    uint64_t more_reserved[65536];
    struct takeover_checked checked;
    enum name_probe name_probe;
    struct refusals_memory refusals;
    struct old_buffers old_buffers;
    bool is_parallel;         /* the mount option */
    bool awaits_first_quorum; /* as in struct mount */
    enum uring_probe uring_probe;
    struct sqlite_memory sqlite;
    struct open_files_memory open_files;
    struct current_pages current_pages[KEPT_HELD_MAX + KEPT_MORE_HELD_MAX];
    struct lost_pages_memory lost_pages;
    bool is_relaxed;        /* the mount option */
    uint64_t floor;         /* node/takeover_floor.h */
    bool knows_cache_pages; /* false if the last release has made or served the mount */
    bool caches_pages;      /* the mount option */
    _Atomic uint64_t cores[KEPT_CORES_MAX]; /* the handles of core dumps; 0: free */
};
static_assert(offsetof(struct takeover_state, floor) % alignof(struct takeover_state) == 0,
              "the last release would not erase a field in its padding");

#endif
