/* node/integrity/digests.h: digests of the whole state. Every replica computes a digest at each
 * FS_VERIFY in the log, and the hosts compare the digests. `paxfs verify` submits an FS_VERIFY, and
 * the leader does so periodically. Loop thread, unless noted. */
#ifndef NODE_INTEGRITY_DIGESTS_H
#define NODE_INTEGRITY_DIGESTS_H

#include "node/host/host.h"
#include "node/integrity/quarantine.h"

enum { DIGESTS_KEPT = 64 };

struct digest_point {
    uint64_t slot, nonce;
    uint64_t digest[2], light_digest[2];
};

/* A `paxfs verify` in progress. */
struct verification {
    struct admin_request *request; /* NULL: none */
    uint64_t nonce, deadline_ns, slot;
    uint64_t answered[MEMBERS_MAX]; /* by member index: the node that replied; 0: none */
    uint64_t digests[MEMBERS_MAX][2], light_digests[MEMBERS_MAX][2];
};

struct digests {
    struct host *host;
    struct quarantine *quarantine;
    struct queue taken;                       /* digests computed by the store thread */
    struct digest_point points[DIGESTS_KEPT]; /* at index (count) % DIGESTS_KEPT */
    uint64_t count;
    uint64_t asked_slot; /* slot of the last FS_VERIFY */
    struct verification verification;
};

void digests_init(struct digests *d, struct host *h, struct quarantine *q);
/* Computes the store's digest at an FS_VERIFY. Store thread. */
void digests_on_change(struct digests *d, const struct fs_change *change);
/* Compares this host's new digests with the other hosts' digests. */
void digests_drain(struct digests *d);
void digests_on_status(struct digests *d, uint32_t seat, const struct peer_status *status);
/* `paxfs verify` */
void digests_on_verify(void *digests, struct admin_request *r, const msgpack_object *params);
/* Computes the current digest of the local store. Returns 0 or -errno. */
int digests_now(const struct host *h, struct store_digest *digest);
/* Submits periodic FS_VERIFY commands, and ends verifications that time out. Twice a second;
 * @digests: a struct digests. */
void digests_tick(void *digests);
/* Fails a pending `paxfs verify` because the daemon is stopping. */
void digests_stop(struct digests *d);

#endif
