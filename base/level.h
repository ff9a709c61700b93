/* base/level.h: feature levels, the cluster-wide version of the formats and commands.
 *
 * During a rolling upgrade, hosts of two versions apply the same log and must get the same result.
 * So the set of commands, their effects, and the formats of records, files and messages depend only
 * on the feature level, never on the program version.
 *
 * The feature level is part of the replicated state (consensus/state/membership.h). A command
 * raises it (fs/apply/apply_level.c) after every member has marked its files so that older programs
 * refuse to open them (node/members/levels.h). A finished feature level never changes.
 *
 * Files are served only from the floor on. An older state is first migrated, and only migrate/
 * knows its rules and formats. CONTRIBUTING.md describes how to add a feature, finish a feature
 * level and raise the floor. */
#ifndef BASE_LEVEL_H
#define BASE_LEVEL_H

#include <stdint.h>

enum {
    /* The feature level of the last release, which is FLOOR_RELEASE. */
    LEVEL_FLOOR = 16,
    /* That of version 2.0. Each of its features is described here, and gets a name for it. */
    LEVEL_BEGUN = 17,
    /* A change that needs corrupt file data stores a stub in a full store, and `meta` counts the
     * stubs. A host with stubs is compared by its light digest. Backups omit and name the chunks
     * that have no good copy (fs/store/lost/). */
    LEVEL_LOST_CHUNKS = LEVEL_BEGUN,
    /* Locks that end with their mount fence their services, a lost exclusive lock bars its host
     * from the file, and lost locks do not count toward the limits (fs/lost_locks.h). */
    LEVEL_LOST_LOCKS = LEVEL_BEGUN,
    /* The deleted files that an absent host may have open are kept, count as free, and are freed
     * when a change needs their space (FS_HOLD, FS_RECLAIM). An expired session closes no file. */
    LEVEL_ABSENT_FILES = LEVEL_BEGUN,
    /* The replayer raises both inotify events of a rename with one renameat2(), whose reserved
     * flags a daemon without this level would execute after a takeover. */
    LEVEL_RENAME_EVENTS = LEVEL_BEGUN,
    /* Each host authenticates with its own key pair. The membership has the public keys of the
     * members and of the join tokens, and no secret (docs/internals/keys.md). */
    LEVEL_HOST_KEYS = LEVEL_BEGUN,
    /* Hosts tell each other which files they change and use, and a change returns only after the
     * others have corrected their kernels' copies (docs/internals/settling.md). Inodes get no
     * marks.
     */
    LEVEL_SETTLING = LEVEL_BEGUN,
    /* The writeback of a mapping names the bytes that it changes, and leaves the others. */
    LEVEL_MASKED_WRITES = LEVEL_BEGUN,
    /* A rule of the schedule can be automatic, and its snapshots then yield their space and their
     * places (fs/store/read/automatic_snapshots.h). */
    LEVEL_AUTOMATIC_SNAPSHOTS = LEVEL_BEGUN,
    /* The daemon has removed volumes purged for a change that lacks space, and the services no
     * longer purge them in advance. */
    LEVEL_YIELDING_VOLUMES = LEVEL_BEGUN,
    /* fallocate() reserves its range (fs/store/preallocation/preallocation.h). */
    LEVEL_PREALLOCATION = LEVEL_BEGUN,
    /* The highest feature level that users run. */
    LEVEL_FINISHED = LEVEL_FLOOR,
};

#define FLOOR_RELEASE "1.1.0"

/* The highest feature level that this program supports. LEVEL_BEGUN counts only if PAXFS_UNFINISHED
 * is set in the environment, which is for tests: no release has to open data stored at that
 * level. */
uint32_t level_known(void);

/* The error message for data of a higher feature level. */
#define LEVEL_UNKNOWN                                                                              \
    "it requires a feature level that paxfs " PAXFS_VERSION                                        \
    " does not support; upgrade paxfs on this host"

#endif
