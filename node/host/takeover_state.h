/* node/host/takeover_state.h: the state that a daemon leaves to the next daemon (node/takeover.h).
 * The daemon can be killed at any time, so it keeps this state up to date in shared memory that the
 * holder owns (mount-helper/holder/holding.h). */
#ifndef NODE_HOST_TAKEOVER_STATE_H
#define NODE_HOST_TAKEOVER_STATE_H

#include "fs/fuse/cache/pages.h"
#include "fs/fuse/cache/shrunk_files.h"
#include "fs/fuse/system/name_probe.h"
#include "fs/fuse/system/uring_probe.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/fuse/tables/lost_pages.h"
#include "fs/fuse/tables/open_files.h"
#include "fs/fuse/tables/overlaps.h"
#include "fs/fuse/tables/sqlite_memory.h"
#include "fs/fuse/tables/takeover_mount.h"
#include "fs/writebehind/streams.h"
#include "node/engine/takeover_commands.h"
#include "state/wal/wal_mirror.h"
#include "state/wal/wal_summary.h"

#define MOUNT_DIR_SIZE 4096 /* maximum size of a mount point's path */

/* Identifies the layout. If the previous daemon used a different layout, the next daemon remounts
 * and opens a new session. Increment the version when a field changes its offset or meaning, or
 * when the FUSE_INIT reply changes. */
#define TAKEOVER_LAYOUT (UINT64_C(1) << 32 | offsetof(struct takeover_state, held))
/* The layout of a mount with the option `buffered`. A daemon that does not know `streams` must not
 * continue such a mount, because the buffers that it erases would leave holes. */
#define TAKEOVER_LAYOUT_BUFFERED (UINT64_C(1) << 48 | TAKEOVER_LAYOUT)

/* Increment the version when a field of struct takeover_hints changes its offset or meaning. */
#define TAKEOVER_HINTS_LAYOUT (UINT64_C(1) << 48 | sizeof(struct takeover_hints))

/* Knowledge that makes a restart independent of the size of the store and the log. Without it, the
 * next daemon reads or probes everything. Versions up to 0.4.0 do not maintain it, but they erase
 * it, because each daemon truncates the shared memory to the size that it knows. */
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
    _Atomic uint64_t layout;    /* one of the two layouts, perhaps with TAKEOVER_HAS_SQLITE */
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
    /* Fields from here on are not part of the layout. They are zero after version 0.3.0. */
    struct takeover_held held[KEPT_HELD_MAX];
    struct takeover_hints hints;
    /* Only version 0.6.0 uses this. It records its leader lease here, and trusts the record only if
     * no other daemon has run since. */
    uint64_t reserved[5];
    /* Has its own validity check; versions up to 0.6.0 erase it. */
    struct wal_mirror_memory mirror;
    /* Versions up to 0.6.0 erase this too, which turns the option off. */
    struct takeover_fallback fallback;
    /* The mount uses SERVICE_RULES_CURRENT. Versions up to 0.10.0 erase this. */
    bool has_current_services;
    /* Versions up to 0.12.0 erase this. */
    struct pages_truncations truncations;
    /* Used while `held` is full. Versions up to 0.13.0 erase this. */
    struct takeover_held more_held[KEPT_MORE_HELD_MAX];
    /* Versions up to 0.14.1 erase the fields from here on. */
    struct shrunk_files shrunk_files;
    struct takeover_checked checked;
    enum name_probe name_probe;
    struct streams_memory streams;
    /* The mount option. Versions up to 0.14.2 erase this, which turns it off. */
    bool is_parallel;
    /* As in struct mount. Versions up to 0.14.2 erase this. */
    bool awaits_first_quorum;
    /* An older daemon may erase or keep this. The kernel stays the same, so both are safe. */
    enum uring_probe uring_probe;
    /* In use only with TAKEOVER_HAS_SQLITE. */
    struct sqlite_memory sqlite;
    /* Versions up to 0.14.2 erase this. */
    struct open_files_memory open_files;
    /* Versions up to 1.0.0 erase the fields from here on. */
    struct current_pages current_pages[KEPT_HELD_MAX + KEPT_MORE_HELD_MAX];
    struct lost_pages_memory lost_pages;
    bool is_relaxed; /* the mount option */
};
static_assert(offsetof(struct takeover_state, is_parallel) % alignof(struct takeover_state) == 0,
              "version 0.14.2 would not erase a field in its padding");

#endif
