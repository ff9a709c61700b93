/* fs/fuse/tables/fence_state.h: the state of fs/fuse/ops/fencing.h within a mount. */
#ifndef FS_FUSE_TABLES_FENCE_STATE_H
#define FS_FUSE_TABLES_FENCE_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "consensus/state/fences.h"
#include "fs/fuse/tables/locked.h"
#include "fs/request.h"

enum { FENCE_CLOSE_BUCKETS = 251 }; /* a prime, so that inode numbers with any stride spread */

struct revoked_lock {
    struct locked_key key;
    uint16_t service;
    uint64_t released_by; /* the number of the call that released it; UINT64_MAX: none has */
};

/* fs/fuse/ops/refused_handles.h */
struct refused_handles {
    pthread_mutex_t lock; /* never held across a call out */
    _Atomic size_t count; /* mostly 0, and then nobody takes the lock */
    struct refused_handle {
        uint64_t handle;
        uint16_t service;
    } *list;
};

/* The end of the fences whose locks are released. Loop thread, except for `barriers`. */
struct fence_ending {
    enum { ENDING_NONE, ENDING_WRITEBACK, ENDING_CALLS } phase;
    struct fences services;
    uint64_t epoch;
    uint64_t since_ns;         /* the calls that began before this time must end first */
    _Atomic uint32_t barriers; /* unfinished steps of ENDING_WRITEBACK */
};

/* The directories of the quotas that are drained together (fs/fuse/ops/exclusive.h). */
struct drain_round {
    uint64_t began_ns;
    uint32_t count;
    uint64_t dirs[32];
};

/* Loop thread. The thread that drops pages reads `current` during ENDING_WRITEBACK. */
struct drains {
    struct drain_round next, current, finished;
};

struct fence_state {
    /* Copies from the membership of `version`, for the path of every change. */
    _Atomic uint64_t version, freed_epoch;
    _Atomic bool is_supported, has_releases, is_any;

    /* The mount has not been usable yet, so every `paxfs fence` so far was meant for earlier ones.
     */
    _Atomic bool is_new_mount;
    _Atomic bool is_current; /* the store has caught up since a new mount began */
    _Atomic bool is_stopped; /* by `paxfs fence` */
    _Atomic bool is_command_pending;
    _Atomic bool has_unlocked; /* since `revoked` was read */
    _Atomic uint64_t refused_count;
    /* The number of the latest call that may have closed a lock, by inode number. */
    _Atomic uint64_t closes[FENCE_CLOSE_BUCKETS];
    struct request first_read, command;
    struct fence_ending ending;
    struct drains drains;
    struct refused_handles refused_handles;

    pthread_mutex_t lock; /* of the following fields */
    struct fences own;
    struct call *held; /* linked by `later` */
    /* This host's revoked locks, as of the membership `revoked_version` and the session `epoch`. */
    struct revoked_lock *revoked;
    size_t revoked_count;
    uint64_t revoked_version; /* 0: they could not be read */
    uint64_t epoch;           /* 0: the session has expired */
};

#endif
