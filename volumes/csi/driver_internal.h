/* volumes/csi/driver_internal.h: the handlers of the methods, and the functions that they share.
 * Each function returns true, or false with an error in the reply. */
#ifndef VOLUMES_CSI_DRIVER_INTERNAL_H
#define VOLUMES_CSI_DRIVER_INTERNAL_H

#include "volumes/csi/driver.h"
#include "volumes/csi/fields.h"

/* The kubelet publishes a volume with the first of its access modes. This key in the volume context
 * keeps a volume shared if its claim lists both ReadWriteOnce and ReadWriteMany. */
#define CSI_CONTEXT_SHARED "shared"

/* @message has the request type of the method in csi.proto. */
typedef bool csi_handler(const struct csi_driver *driver, const void *message,
                         struct grpc_reply *reply);

/* driver.c */
bool csi_fail(struct grpc_reply *reply, const struct volume_error *error);
bool csi_find_volume(const struct csi_driver *driver, const char *id, struct volume_info *info,
                     struct grpc_reply *reply);

/* identity.c */
csi_handler csi_plugin_info, csi_plugin_features, csi_controller_features, csi_node_features,
    csi_node_info, csi_probe, csi_registration_info, csi_registration_status;

/* controller.c */
csi_handler csi_create_volume, csi_delete_volume, csi_validate, csi_list_volumes, csi_capacity,
    csi_expand;

/* snapshots.c */
csi_handler csi_create_snapshot, csi_delete_snapshot, csi_list_snapshots;
bool csi_find_snapshot(const struct csi_driver *driver, const char *id, struct volume_info *info,
                       struct grpc_reply *reply);

/* node.c */
csi_handler csi_publish, csi_unpublish, csi_stats;

#endif
