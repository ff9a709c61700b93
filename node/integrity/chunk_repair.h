/* node/integrity/chunk_repair.h: fetches the lost chunks (fs/store/lost/lost_set.h) from the other
 * data hosts, one at a time. A failure never leads to a quarantine; reads of that chunk fail.
 *
 * A repair fails when each available host has replied that it lacks the data too. A host that was
 * available shortly before is awaited, so that a restart causes no EIO.
 *
 * The other hosts have only their current version of a chunk. If programs keep changing it, each
 * reply can be outdated when it arrives. After such a reply, this host therefore applies no slots
 * while it asks again, and then stores the reply at the slot that wrote it. Loop thread. */
#ifndef NODE_INTEGRITY_CHUNK_REPAIR_H
#define NODE_INTEGRITY_CHUNK_REPAIR_H

#include "fs/store/records/damage.h"
#include "node/host/host.h"

/* Set in the numbers of its requests, which share a message with those of other records. */
#define CHUNK_REPAIR_NUMBER (UINT64_C(1) << 63)

struct chunk_repair {
    struct host *host;
    enum { CHUNK_IDLE, CHUNK_ASKING, CHUNK_WRITING } phase;
    struct chunk_position chunk;
    uint64_t number, began_ns;
    uint64_t asked_ns, awaited_ns; /* of the last request; 0: none is outstanding */
    uint32_t seat;                 /* the member that was asked, or has replied */
    uint32_t lacking;              /* the members that lack the data too */
    uint32_t available;
    uint64_t available_ns[MEMBERS_MAX];
};

void chunk_repair_init(struct chunk_repair *r, struct host *h);
/* Call every tick while no other record is being repaired. */
void chunk_repair_advance(struct chunk_repair *r);
void chunk_repair_on_record(struct chunk_repair *r, uint32_t seat, const struct peer_record *m);
/* Takes the store thread's result in CHUNK_WRITING. */
void chunk_repair_on_written(struct chunk_repair *r, int rc);
/* True if a repair could still succeed. */
bool chunk_repair_has_source(const struct chunk_repair *r);

#endif
