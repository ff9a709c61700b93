/* state/predecessor.h: STATE/predecessor, a note (base/note.h) about the cluster to which this
 * host belonged before `paxfs recover`. The daemon needs it to tell that cluster's hosts that they
 * are outdated (node/members/recovery.h).
 *
 *   cluster_id=16 hexadecimal digits
 *   recovered=the time of the recovery, in milliseconds since 1970
 *   the lines of its STATE/keys in that cluster */
#ifndef STATE_PREDECESSOR_H
#define STATE_PREDECESSOR_H

#include <stdint.h>

#include "rpc/tls/credentials.h"

/* The time of a recovery whose clock was behind the cluster's last known slot. No slot is later, so
 * the changes that the survivor missed cannot pass for work after the recovery. */
#define PREDECESSOR_UNDATED UINT64_MAX

struct predecessor_cluster {
    uint64_t cluster_id; /* 0: there is none */
    uint64_t recovered_ms;
    struct credentials keys; /* none: it uses plain text */
};

/* Records the present keys of @state_dir as those of @cluster_id. Does nothing if they cannot be
 * read. 0 or -errno. */
int predecessor_write(const char *state_dir, uint64_t cluster_id, uint64_t recovered_ms);
/* A missing or corrupt file counts as none. */
void predecessor_read(const char *state_dir, struct predecessor_cluster *p);

#endif
