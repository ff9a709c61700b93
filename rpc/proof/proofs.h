/* rpc/proof/proofs.h: the results of the members' disk and link tests, as one host knows them. Each
 * set of members is a bit mask of member indexes. See rpc/proof/README.md. */
#ifndef RPC_PROOF_PROOFS_H
#define RPC_PROOF_PROOFS_H

#include <stdint.h>

#include "base/limits.h"

/* The numbers are sent to other members. */
enum disk_proof {
    DISK_UNKNOWN,
    DISK_PROVED,
    DISK_HUNG,
    DISK_FAILED,
    DISK_READ_ONLY,
    DISK_FULL,      /* the log is waiting for space or an inode */
    DISK_NO_FILES,  /* the log still works, but no file can be created */
    DISK_DISPLACED, /* the log still works, but a restart would not find it */
    DISK_PROOF_COUNT
};

/* Whether members can connect to a host's advertised address. The numbers are sent too. */
enum port_proof {
    PORT_OPEN,    /* or it is not being tested */
    PORT_TESTING, /* in this state and the next, the host asks the members for probes */
    PORT_CLOSED,
};

struct proofs {
    enum disk_proof disks[MEMBERS_MAX];
    uint32_t with_store; /* the members that need no state transfer */
    uint32_t with_closed_port;
    /* Symmetric relations: for each member, the other ends of its links. */
    uint32_t connected[MEMBERS_MAX];
    uint32_t proved[MEMBERS_MAX];  /* large messages arrive in both directions */
    uint32_t failing[MEMBERS_MAX]; /* this host reaches both ends, and the proof is overdue */
};

#endif
