/* volumes/ownership.h: the admin requests that move an exclusive quota between hosts.
 * node/quota/README.md has the rules. Any process and thread, except for the daemon's.
 *
 * @ino is a directory with a quota of its own. Each call needs a quorum, and gives up after about
 * 10 s without one. It returns 0, or a negative errno with a cause and a remedy in `error`:
 *
 *   -EBUSY   a different host owns the quota and is alive
 *   -ENOENT  the directory does not exist, or has no quota of its own
 *   -EIO     any other failure, such as no daemon or no quorum; the call can be repeated */
#ifndef VOLUMES_OWNERSHIP_H
#define VOLUMES_OWNERSHIP_H

#include <stdint.h>

#define OWNERSHIP_FORCE UINT64_MAX

struct ownership {
    bool is_exclusive;   /* false: every host can make changes */
    bool is_local;       /* this host is the owner */
    bool has_restarted;  /* the owner's mount has ended, so any host can take the quota */
    uint64_t generation; /* grows with each take, release and clear */
    char owner[128];     /* a member's name; empty if no member owns the quota */
    char error[640];     /* does not name the directory */
};

int ownership_query(const char *state_dir, uint64_t ino, struct ownership *o);
/* Makes the quota exclusive and this host its owner, always in a new generation. No program that
 * used an earlier generation may still run on this host. An owner that is alive loses the quota
 * only if @evicts is its generation, or OWNERSHIP_FORCE. */
int ownership_take(const char *state_dir, uint64_t ino, uint64_t evicts, struct ownership *o);
/* Checks that this host still owns the quota in @generation, and has not restarted. Otherwise
 * returns -ESTALE. */
int ownership_confirm(const char *state_dir, uint64_t ino, uint64_t generation,
                      struct ownership *o);
/* Ends @generation, after which no host can make changes. Returns 0 if it has already ended. */
int ownership_release(const char *state_dir, uint64_t ino, uint64_t generation,
                      struct ownership *o);
/* Lets every host make changes again. @evicts is as for ownership_take(). */
int ownership_clear(const char *state_dir, uint64_t ino, uint64_t evicts, struct ownership *o);

#endif
