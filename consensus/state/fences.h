/* consensus/state/fences.h: the programs of one member whose changes the cluster refuses. This is
 * part of the replicated membership (docs/internals/locks.md).
 *
 * A service is a 16-bit number that identifies a systemd unit or a container on its host. */
#ifndef CONSENSUS_STATE_FENCES_H
#define CONSENSUS_STATE_FENCES_H

#include <stdint.h>

enum {
    SERVICE_ANY = 0,          /* an unidentified service, which matches every service */
    FENCED_SERVICES_MAX = 64, /* per member; one more fences SERVICE_ANY instead */
};

/* Seconds of silence after which the leader expires a session. */
enum { LOCK_TIMEOUT_S_MIN = 3, LOCK_TIMEOUT_S_DEFAULT = 10, LOCK_TIMEOUT_S_MAX = 3600 };

struct fences {
    uint64_t freed_epoch; /* the locks that were granted up to this session epoch have ended */
    bool is_host_fenced;  /* between `paxfs fence` and `paxfs unfence` */
    bool needs_mount;     /* the member has not mounted since the last `paxfs fence` */
    uint16_t count;
    uint16_t services[FENCED_SERVICES_MAX]; /* in the order of fencing; SERVICE_ANY only alone */
};

/* Returns true if any change of the member can be refused. */
bool fences_exist(const struct fences *f);
/* Returns true if a change by @service is refused. */
bool fences_refuse(const struct fences *f, uint16_t service);
/* Returns true if the fence of the service @fenced was caused by, or extends to, a lock of the
 * service @owner. */
bool fence_covers(uint16_t fenced, uint16_t owner);
/* Returns true if one of the fenced services covers @owner. */
bool fences_cover(const struct fences *f, uint16_t owner);

/* Both return false if nothing has changed. */
bool fences_add(struct fences *f, uint16_t service);
bool fences_remove(struct fences *f, uint16_t service);

#endif
