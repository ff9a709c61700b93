/* node/members/lookups.h: tracks members that were configured by host name (state/names.h). If
 * such a member is not connected, or this host has lost its address, the name is resolved again and
 * the new address is tried. Once the member connects there, the address is committed to the log, as
 * by `paxfs member set-addr`. Loop thread, except for name resolution, which can block. */
#ifndef NODE_MEMBERS_LOOKUPS_H
#define NODE_MEMBERS_LOOKUPS_H

#include "node/host/host.h"
#include "state/names.h"

struct lookups {
    struct host *host;
    uint64_t asked_ns; /* time of the last lookup */
    uint32_t asked;    /* member index of the last lookup */
    uint64_t asked_node;
    char name[HOST_NAME_SIZE];
    bool is_own;
    char previous[ADDRESS_MAX + 1]; /* the registered address */
    char found[ADDRESS_MAX + 1];    /* "": no result */
    _Atomic bool is_asking;         /* while true, the resolver thread owns the fields above */
    uint32_t sought;                /* members that are being tried at a resolved address */
    uint64_t told_node;             /* member whose new address is being committed; 0: none */
};

/* Twice a second; @lookups: a struct lookups. */
void lookups_tick(void *lookups);

#endif
