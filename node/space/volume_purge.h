/* node/space/volume_purge.h: the last step of fs/apply/apply_space.h, in which removed volumes
 * yield their space to a change that would otherwise fail with ENOSPC.
 *
 * A removed volume consists of ordinary files, which kernels cache and programs can lock. Apply
 * therefore cannot delete it. The holder instead runs a process that purges one volume through the
 * mount (volumes/room.c), and the change waits for that process and then for the freed space.
 *
 * A waiting call keeps locks in the kernel. Calls whose locks a purge needs do not wait: those in
 * the directories of volumes/ itself, and renames between directories. A time limit ends any other
 * such deadlock. Loop thread. */
#ifndef NODE_SPACE_VOLUME_PURGE_H
#define NODE_SPACE_VOLUME_PURGE_H

#include "node/host/host.h"

/* The facts on which the result of a purge depends. */
struct purge_inputs {
    uint64_t trash_slot, snapshot_count;
    uint64_t bytes; /* that the change needs */
};

struct volume_purge {
    uint64_t root, trash, work, reserve, capacity; /* inodes, or 0; as of the last update */
    uint64_t free_bytes;                           /* as of the last update */
    struct purge_inputs now, latest;               /* `latest`: of the latest process */
    bool is_running;
    int output;         /* of that process, while it runs */
    uint64_t began_ns;  /* when it was requested */
    uint64_t futile_ns; /* when it ended without finding space; 0: it did not */
};

/* Whether a change that lacks space causes a purge on this host. */
bool volume_purge_works(const struct volume_purge *p, const struct host *h);
/* Collects the result of the process. Every tick. */
void volume_purge_poll(struct volume_purge *p, struct host *h);
/* Call before clients_on_space(). */
void volume_purge_update(struct volume_purge *p, struct host *h, struct store_reader *reader);

#endif
