/* node/state/predecessor.h: STATE/predecessor, a note (base/note.h) about the cluster to which this
 * host belonged before `paxfs recover`. The daemon needs it to tell that cluster's hosts that they
 * are outdated (node/members/recovery.h).
 *
 *   cluster_id=16 hexadecimal digits
 *   recovered=TIME LAST_CHANGE UPTIME BOOT_ID; in milliseconds. Version 0.14.2 has only TIME
 *   the lines of that cluster's STATE/keys */
#ifndef NODE_STATE_PREDECESSOR_H
#define NODE_STATE_PREDECESSOR_H

#include <stdint.h>

#include "rpc/keyring.h"

struct predecessor_cluster {
    uint64_t cluster_id; /* 0: there is none */
    uint64_t recovered_ms;   /* by this host's clock at that moment */
    uint64_t last_change_ms; /* the time of the latest slot that this host knew of; 0: unknown */
    uint64_t age_ms;         /* of the recovery; depends on the wall clock only after a reboot */
    struct keyring keys; /* none: it uses plain text */
};

/* Records that @state_dir leaves @cluster_id now, with its present keys. Does nothing if they
 * cannot be read. 0 or -errno. */
int predecessor_write(const char *state_dir, uint64_t cluster_id, uint64_t last_change_ms);
/* A missing or corrupt file counts as none. */
void predecessor_read(const char *state_dir, struct predecessor_cluster *p);

#endif
