/* migrate/old_rules.h: the ways in which commands applied differently below the floor.
 *
 * The log of an older cluster can hold commands that one host has applied and another has not. The
 * other host must reach the same state, so it applies them by the rules of their feature level
 * (migrate/README.md). Pure; any thread. */
#ifndef MIGRATE_OLD_RULES_H
#define MIGRATE_OLD_RULES_H

#include <stdint.h>

enum old_rule {
    /* A rename with RENAME_WHITEOUT fails with EINVAL. */
    OLD_NO_WHITEOUT,
    /* A write clears setgid only if the group may execute the file. */
    OLD_SETGID_NEEDS_EXECUTE,
    /* A file does not record its directory. */
    OLD_NO_FILE_PARENT,
    /* The outcome of a write with FS_WRITE_COPIED is its offset, not its size. */
    OLD_COPIED_WRITE_OFFSET,
    /* Change n of a claim generation owns the nth inode number and cookie of its range, even if it
     * needs none. A change that empties a file uses that number for the new data. */
    OLD_SPARSE_NUMBERS,
    /* The limits are OLD_LOCKS_MAX and OLD_LOCKS_PER_INODE_MAX. */
    OLD_LOCK_LIMITS,
    /* An expired session keeps its claims. */
    OLD_EXPIRY_KEEPS_CLAIMS,
    /* An expired session loses its locks, and nothing is fenced. */
    OLD_NO_FENCES,
    /* Each copy of shared data is charged in full, and snapshots reserve no space for a restore. */
    OLD_UNSHARED_SPACE,
    /* An FS_CLAIM that another host's claim refuses recalls that claim. */
    OLD_REFUSED_CLAIM_RECALLS,
    /* FS_SET_ADDRESS refuses the address of another member, instead of exchanging the two. */
    OLD_NO_ADDRESS_EXCHANGE,
    /* An unlock does not release a revoked lock, and such a lock does not fence its own file. */
    OLD_NO_LOCK_RELEASE,
    /* Quotas limit FS_GID_RESTORE like any other group. */
    OLD_NO_RESTORE_GROUP,
    /* A truncation or an append does not mark its inode. */
    OLD_NO_MARKS,
    /* The outcome of a setting does not state whether its value has changed. */
    OLD_NO_SETTING_VERDICT,
    /* A flock that its owner requests again gets the time of the new request. */
    OLD_FLOCK_GETS_NEW_TIME,
    /* A write-behind change can advance the time that FS_FOLLOW_CLOCKS has set back. */
    OLD_WRITE_BEHIND_UNDOES_CLOCKS,
    /* The truncated path of a job does not overlap the paths that begin with it. */
    OLD_TRUNCATED_PATHS_DIFFER,
    /* The writeback of a mapping cannot exceed the capacity. */
    OLD_NO_MAPPING_RESERVE,
    /* An inode does not record the changes that overtake a late change. */
    OLD_NO_OVERTAKING,
    OLD_RULE_COUNT,
};

constexpr uint32_t OLD_LOCKS_MAX = 16384;
constexpr uint32_t OLD_LOCKS_PER_INODE_MAX = 1024;

/* Returns true if a store at the feature level @level follows @rule. */
[[nodiscard]] bool old_rule_applies(uint32_t level, enum old_rule rule);

#endif
