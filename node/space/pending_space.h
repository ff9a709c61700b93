/* node/space/pending_space.h: makes changes wait for space that deleted files are about to free.
 *
 * A deleted file keeps its space until every host has confirmed that it does not have the file
 * open, and until its data is freed. That usually takes under a second, or 10 s if a host has just
 * failed. On a full cluster, a program that deletes one file and writes another would therefore get
 * ENOSPC, or EDQUOT in a full quota. While such space is expected, the change waits instead
 * (node/engine/clients.h).
 *
 * A host that keeps a file open reports nothing, so the wait ends 1 s after the deletion. A stall
 * must not use up that second, because a false ENOSPC makes volumes/room.c purge a volume. The time
 * therefore counts only while this daemon runs and has no FS_FORGET in flight, and a silent host
 * gets another second when it returns. These extensions end 15 s after the deletion.
 *
 * If that space does not suffice, this module reclaims the rest (fs/apply/apply_space.h). Deletions
 * that follow each other without a pause delay this for only 2 s, because each write would
 * otherwise wait for the next deletion. */
#ifndef NODE_SPACE_PENDING_SPACE_H
#define NODE_SPACE_PENDING_SPACE_H

#include "fs/fuse/tables/inode_reports.h"
#include "node/space/volume_purge.h"

struct pending_space {
    struct host *host;
    const struct inode_reports *reports;
    _Atomic uint64_t deleted_ns; /* when a file last lost its last name; 0: never */
    uint64_t tick_ns;            /* when the previous tick ran */
    _Atomic uint64_t running_ns; /* the time without stalls, and the clock of the deadlines */
    _Atomic uint64_t until_ns;   /* the deadline for releasing the file that was deleted last */
    _Atomic uint64_t series_ns;  /* when the deletions without a pause began */
    bool is_reclaiming;          /* an FS_RECLAIM is in flight */
    uint64_t reclaimed_files, logged_ns; /* since the last log line, and its time */
    uint64_t peer_until_ns[MEMBERS_MAX]; /* the deadline of each host that has been silent */
    struct volume_purge purge;
};

/* Records that a file has lost its last name, or that a snapshot was deleted. Store thread. */
void pending_space_on_deleted(struct pending_space *v);
/* Whether deleted files are kept for a silent host, which can last longer than a change waits. */
bool pending_space_is_held(const struct host *h, struct store_reader *reader);
/* Updates the changes that wait for space. Every tick, on the loop; @pending_space: a struct
 * pending_space. */
void pending_space_tick(void *pending_space);

#endif
