/* volumes/csi/server.h: the event loop of paxfs-csi. It never accesses the mount. */
#ifndef VOLUMES_CSI_SERVER_H
#define VOLUMES_CSI_SERVER_H

#include "volumes/csi/calls.h"
#include "volumes/csi/listener.h"

enum { CSI_LISTENERS_MAX = 9 };

/* Serves until @stop_fd is readable. A listener is opened whenever its directory exists and its
 * socket does not, so the kubelet may be installed or reset while the driver runs. Calls may still
 * be running afterwards. */
void csi_serve(struct csi_calls *calls, struct csi_listener *listeners, size_t count, int stop_fd);

#endif
