/* migrate/old_levels.h: the feature levels up to the floor, and what each has added. The tests use
 * these names to build old states. */
#ifndef MIGRATE_OLD_LEVELS_H
#define MIGRATE_OLD_LEVELS_H

enum {
    LEVEL_FIRST = 1, /* version 0.1.0 */
    /* The membership record contains the feature level. Timestamps can follow clocks that were set
     * back (FS_FOLLOW_CLOCKS). A rename can leave a whiteout. A write by a user outside the file's
     * group clears setgid regardless of the mode. A p1a carries vote runs. Long frames are sent in
     * parts. */
    LEVEL_SECOND = 2, /* version 0.2.0 */
    /* Hosts claim directories for write-behind (fs/store/claims.h). */
    LEVEL_THIRD = 3, /* version 0.3.0 */
    /* Acceptors send `held`, and write-behind replies only once a majority has accepted the change.
     * Below this level, hosts take no claims. An expired session also loses its claims.
     * The lock limits are higher, F_GETLK probes OFD locks, a command can carry the caller's groups
     * and require ownership, and write-behind takes inode numbers and cookies only when needed. */
    LEVEL_FOURTH = 4, /* version 0.4.0 */
    /* A store can have local tables, which differ between hosts: the bodies of large records.
     * A write-behind command can ask for a sync, which `held` then reports.
     * A p2a can name a command that its receiver submitted (rpc/submitted.h).
     * Heartbeats and their replies report a leader's slow links (consensus/links/).
     * Hosts keep range sums, and fetch only the differing records of a snapshot (`diff_get`). */
    LEVEL_FIFTH = 5, /* version 0.5.0 */
    /* The store keeps snapshots (fs/store/tree_snapshots.h) and directory quotas
     * (fs/store/records/quota.h). Every daemon refuses the reserved arguments of
     * fs/fuse/inotify/replayer.h, so `paxfs notify` may use them. */
    LEVEL_SIXTH = 6, /* version 0.6.0 */
    /* An expired session keeps its locks until another host asks for them, which fences the owner's
     * service (fs/apply/apply_fence.h). A command can name its caller's service. The membership
     * record contains the fences and the lock timeout. The writeback of a mapping does not extend
     * the file (FS_WRITE_MAPPED). */
    LEVEL_SEVENTH = 7, /* version 0.7.0 */
    /* Data that several files or snapshots share is charged once. A quota can belong to one host.
     * Backups of the store and of snapshots consist of frames (backup/format/framing.h). The
     * store records the last good backup (FS_SNAPSHOT_BACKED_UP). A member can be an arbiter
     * (consensus/arbiter/). Heartbeats and their replies report distant members
     * (consensus/links/distance.h). */
    LEVEL_EIGHTH = 8, /* version 0.8.0 */
    /* A member that waits for a slot counts the votes and lease acknowledgements itself
     * (consensus/delegation.h). A refused FS_CLAIM does not recall the other host. */
    LEVEL_NINTH = 9, /* version 0.9.0 */
    /* Members report their progress, and refuse an outdated copy of a state directory
     * (node/members/copies.h). The cluster ID depends on the founders' node IDs. FS_SET_ADDRESS
     * gives a member that has the new address the previous one. */
    LEVEL_TENTH = 10, /* version 0.10.0 */
    /* An unlock releases a revoked lock, which also fences its own file (fs/apply/apply_fence.h).
     * A lock records the name of its owner's unit. */
    LEVEL_ELEVENTH = 11, /* version 0.11.0 */
    /* The store records restores in place, backup directories and the snapshots that are in use
     * (fs/store/read/job_record.h). The schedule does not delete such a snapshot. A change with
     * FS_GID_RESTORE may exceed the limits of quotas. A `status` reports a failing mount.
     * A `lease_ask` states whether its sender is reading (consensus/links/lease_demand.h).
     * Members exchange and store their positions in the log (node/members/gossip.h).
     * The membership record contains the setting `stale-access` (FS_SET_STALE_ACCESS).
     * Members whose programs both support this level exchange `probe` and `proofs` (rpc/proof/). */
    LEVEL_TWELFTH = 12, /* version 0.12.0 */
    /* A heartbeat states the length of the leader lease (consensus/links/lease_length.h).
     * A quota can bar hosts (FS_QUOTA_BAR, FS_QUOTA_UNBAR). */
    LEVEL_THIRTEENTH = 13, /* version 0.13.0 */
    /* Members answer `chunk_get`, and keep and report a light digest. A member can be light: its
     * store has stubs instead of file data, and it receives the writes of other hosts without their
     * data (node/light/README.md). */
    LEVEL_FOURTEENTH = 14, /* version 0.14.0 */
    /* A truncation or an append marks its inode (migrate/old_marks.h).
     * FS_CLAIM accepts a regular file.
     * Administrative commands carry their conditions. The log records the closing of a written
     * file. Members report their incidents, and which members they cannot connect to.
     * The membership record contains the names of removed members. A write-behind change cannot
     * undo FS_FOLLOW_CLOCKS. */
    LEVEL_FIFTEENTH = 15, /* version 1.0.0 */
    LEVEL_MARKS = LEVEL_FIFTEENTH,
    LEVEL_FILE_CLAIMS = LEVEL_FIFTEENTH,
    LEVEL_CONDITIONS = LEVEL_FIFTEENTH,
    LEVEL_CLOSE_EVENTS = LEVEL_FIFTEENTH,
    LEVEL_INCIDENTS = LEVEL_FIFTEENTH,
    /* The writeback of a mapping may exceed the capacity by a 64th (fs/store/space.h).
     * A change can be late, and inodes record the changes that overtake it (fs/apply/apply_late.h).
     */
    LEVEL_SIXTEENTH = 16, /* version 1.1.0 */
    LEVEL_MAPPING_RESERVE = LEVEL_SIXTEENTH,
    LEVEL_LATE_CHANGES = LEVEL_SIXTEENTH,
};

#endif
