/* cli/snapshot/restore/lock_list.h: fetches the current locks of other programs.
 *
 * The list has the held locks, and the silent ones, whose host may return and continue. It omits
 * the flock of a script that runs this command, which is how scripts keep programs away from it.
 *
 * Users without access to the admin socket read MNT/.paxfs/locks. That file can lack a lock that
 * another host was granted with write-behind in the last few milliseconds, unless this host has
 * made a change since. */
#ifndef CLI_SNAPSHOT_RESTORE_LOCK_LIST_H
#define CLI_SNAPSHOT_RESTORE_LOCK_LIST_H

#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "cli/snapshot/place.h"

enum { LOCK_WORD_SIZE = 64 };

struct listed_lock {
    uint64_t ino;
    pid_t pid;
    bool is_exclusive;
    char state[LOCK_WORD_SIZE], kind[LOCK_WORD_SIZE], host[LOCK_WORD_SIZE]; /* as in paxfs locks */
};

struct lock_list {
    struct listed_lock *items; /* the caller frees it, also after an error */
    size_t count, room;
    char error[512];
};

/* Lists at least the locks at or below @target, whose attributes are @top. Returns 0, or -1 with
 * the cause in `error`. */
int lock_list_fetch(const struct place *target, const struct stat *top, struct lock_list *list);

#endif
