#include "volumes/csi/driver_internal.h"

#include <string.h>

#include "base/assert.h"
#include "base/escape.h"

static const struct method {
    const char *name;
    csi_handler *handler;
    size_t subject_offset; /* of a string in the request; 0: the call changes nothing */
} methods[] = {
    {"GetPluginInfo", csi_plugin_info, 0},
    {"GetPluginCapabilities", csi_plugin_features, 0},
    {"Probe", csi_probe, 0},
    {"GetInfo", csi_registration_info, 0},
    {"NotifyRegistrationStatus", csi_registration_status, 0},
    {"ControllerGetCapabilities", csi_controller_features, 0},
    {"CreateVolume", csi_create_volume, offsetof(Csi__CreateVolumeRequest, name)},
    {"DeleteVolume", csi_delete_volume, offsetof(Csi__DeleteVolumeRequest, volume_id)},
    {"ValidateVolumeCapabilities", csi_validate, 0},
    {"ListVolumes", csi_list_volumes, 0},
    {"GetCapacity", csi_capacity, 0},
    {"ControllerExpandVolume", csi_expand, offsetof(Csi__ExpandRequest, volume_id)},
    {"CreateSnapshot", csi_create_snapshot, offsetof(Csi__CreateSnapshotRequest, name)},
    {"DeleteSnapshot", csi_delete_snapshot, offsetof(Csi__DeleteSnapshotRequest, snapshot_id)},
    {"ListSnapshots", csi_list_snapshots, 0},
    {"NodeGetCapabilities", csi_node_features, 0},
    {"NodeGetInfo", csi_node_info, 0},
    {"NodePublishVolume", csi_publish, offsetof(Csi__PublishRequest, target_path)},
    {"NodeUnpublishVolume", csi_unpublish, offsetof(Csi__UnpublishRequest, target_path)},
    {"NodeGetVolumeStats", csi_stats, 0},
};

static const struct method *find_method(const char *name)
{
    for (size_t i = 0;; i++) {
        ASSERT(i < sizeof(methods) / sizeof(*methods));
        if (strcmp(methods[i].name, name) == 0)
            return &methods[i];
    }
}

void csi_perform(const struct csi_driver *driver, const char *method,
                 const ProtobufCMessage *request, struct grpc_reply *reply)
{
    if (find_method(method)->handler(driver, request, reply))
        reply->status = GRPC_OK; /* a handler may have tolerated an error */
}

const char *csi_subject(const char *method, const ProtobufCMessage *request)
{
    size_t offset = find_method(method)->subject_offset;
    return offset ? *(char *const *)((const char *)request + offset) : NULL;
}

static enum grpc_status status_of(enum volume_code code)
{
    switch (code) {
    case VOLUME_INVALID:
        return GRPC_INVALID_ARGUMENT;
    case VOLUME_NOT_FOUND:
        return GRPC_NOT_FOUND;
    case VOLUME_EXISTS:
        return GRPC_ALREADY_EXISTS;
    case VOLUME_IN_USE:
    case VOLUME_UNSUPPORTED:
        return GRPC_FAILED_PRECONDITION;
    case VOLUME_IN_PROGRESS:
        return GRPC_ABORTED;
    case VOLUME_TOO_SMALL:
        return GRPC_OUT_OF_RANGE;
    case VOLUME_NO_SPACE:
        return GRPC_RESOURCE_EXHAUSTED;
    case VOLUME_NOT_MOUNTED:
    case VOLUME_UNAVAILABLE:
        return GRPC_UNAVAILABLE;
    case VOLUME_OK:
    case VOLUME_FAILED:
        break;
    }
    return GRPC_INTERNAL;
}

bool csi_fail(struct grpc_reply *reply, const struct volume_error *error)
{
    return grpc_fail(reply, status_of(error->code), "%s", error->message);
}

bool csi_find_volume(const struct csi_driver *driver, const char *id, struct volume_info *info,
                     struct grpc_reply *reply)
{
    if (!csi_require(id, "volume_id", reply))
        return false;
    if (!volume_is_name(id))
        return grpc_fail(reply, GRPC_NOT_FOUND, "volume %s does not exist", ESCAPED(id));
    struct volume_error error;
    return volume_get(driver->volumes, id, info, &error) == VOLUME_OK || csi_fail(reply, &error);
}
