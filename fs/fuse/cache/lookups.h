/* fs/fuse/cache/lookups.h: the most recent lookup of each calling thread, and the node ID that was
 * last offered to it. fs/fuse/ops/node_ids.h explains their use.
 *
 * Thread-safe. The requests of one thread arrive in sequence, so an entry is lost only if another
 * thread has the same position in the table. */
#ifndef FS_LOOKUPS_H
#define FS_LOOKUPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/limits.h"

struct lookup {
    pid_t thread;
    uint64_t parent, ino;
    size_t name_size;
    char name[FILE_NAME_MAX + 1];
};

struct lookup_offer {
    uint64_t ino;
    uint64_t syscall;        /* caller_syscall_id() */
    uint64_t time_ns;
    uint32_t moves, forgets; /* of struct inode_moves, at the time of the offer */
    uint32_t requests;       /* that the thread has sent since */
    bool is_replaced;        /* the thread has used an alias of the inode since */
};

struct lookups;

struct lookups *lookups_new(void); /* NULL: no memory */
void lookups_free(struct lookups *l);

void lookups_put(struct lookups *l, const struct lookup *last);
/* False: @thread did something else since, or nothing. */
bool lookups_get(struct lookups *l, pid_t thread, struct lookup *last);
/* @thread does something else. Cheap where there is nothing to clear. */
void lookups_clear(struct lookups *l, pid_t thread);

/* A NULL @offer removes the offer. Callers outside the daemon's pid namespace have thread 0, and
 * share one offer. */
void lookups_put_offer(struct lookups *l, pid_t thread, const struct lookup_offer *offer);
/* Returns false, without locking, if there is no offer. */
bool lookups_get_offer(struct lookups *l, pid_t thread, struct lookup_offer *offer);

/* A lookup by @thread has read the name @key (renamed_dirs_key()) as of @slot. */
void lookups_put_slot(struct lookups *l, pid_t thread, uint64_t key, uint64_t slot);
/* Returns that slot, or 0 if it is unknown, as it always is for thread 0. */
uint64_t lookups_get_slot(struct lookups *l, pid_t thread, uint64_t key);

#endif
