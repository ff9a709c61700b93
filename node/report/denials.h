/* node/report/denials.h: tests which optional facilities the host denies to the daemon.
 *
 * The daemon works without them, and logs no failed query of /proc (fs/fuse/system/README.md). For
 * `paxfs doctor`, it makes those queries on the process of that command. Like a user of the mount,
 * and unlike the daemon's own children, that process has no exemption from Yama, and can be in a
 * different PID namespace or security domain. */
#ifndef NODE_REPORT_DENIALS_H
#define NODE_REPORT_DENIALS_H

#include "node/host/host.h"

/* Replies with a map in which each denied facility is true. @socket identifies the command, which
 * has created it with socketpair(). Closes @socket. */
void denials_on_request(const struct host *h, struct admin_request *r, int socket);

#endif
