/* volumes/csi/driver.h: the methods of paxfs-csi. The driver has no state of its own. Volumes and
 * their users are in the volume layer, and published volumes are in the kernel's mount table. */
#ifndef VOLUMES_CSI_DRIVER_H
#define VOLUMES_CSI_DRIVER_H

#include "volumes/csi/reply.h"
#include "volumes/volume.h"

struct csi_driver {
    struct volumes *volumes;
    const char *node_id;
    const char *endpoint; /* the path of the socket */
};

/* Performs a call that csi_decode() has accepted. Thread-safe; may wait for the mount. */
void csi_perform(const struct csi_driver *driver, const char *method,
                 const ProtobufCMessage *request, struct grpc_reply *reply);

/* The volume, snapshot or target path that a call changes, or NULL if it changes nothing. Two calls
 * with the same subject must not run at the same time. The result points into @request. */
const char *csi_subject(const char *method, const ProtobufCMessage *request);

#endif
