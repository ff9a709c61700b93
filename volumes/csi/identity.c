/* The methods that describe the driver, to the orchestrator and to the kubelet. */
#include "volumes/csi/driver_internal.h"

#include "base/assert.h"
#include "base/escape.h"
#include "base/log.h"

#define DRIVER_NAME "paxfs"

/* The numbers of the capabilities in the CSI specification. */
enum { PLUGIN_CONTROLLER_SERVICE = 1, EXPANSION_ONLINE = 1 };
enum {
    CONTROLLER_CREATE_DELETE_VOLUME = 1,
    CONTROLLER_LIST_VOLUMES = 3,
    CONTROLLER_GET_CAPACITY = 4,
    CONTROLLER_CREATE_DELETE_SNAPSHOT = 5,
    CONTROLLER_LIST_SNAPSHOTS = 6,
    CONTROLLER_CLONE_VOLUME = 7,
    CONTROLLER_EXPAND_VOLUME = 9,
    CONTROLLER_SINGLE_NODE_MULTI_WRITER = 13,
};
enum { NODE_GET_VOLUME_STATS = 2, NODE_SINGLE_NODE_MULTI_WRITER = 5, NODE_VOLUME_MOUNT_GROUP = 6 };

enum { FEATURES_MAX = 8 };

bool csi_plugin_info(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    (void)driver, (void)message;
    Csi__PluginInfo info = CSI__PLUGIN_INFO__INIT;
    info.name = DRIVER_NAME;
    info.vendor_version = PAXFS_VERSION;
    return grpc_succeed(reply, &info.base);
}

bool csi_plugin_features(const struct csi_driver *driver, const void *message,
                         struct grpc_reply *reply)
{
    (void)driver, (void)message;
    Csi__FeatureType controller = CSI__FEATURE_TYPE__INIT, online = CSI__FEATURE_TYPE__INIT;
    controller.type = PLUGIN_CONTROLLER_SERVICE;
    online.type = EXPANSION_ONLINE;
    Csi__Feature service = CSI__FEATURE__INIT, expansion = CSI__FEATURE__INIT;
    service.provided = &controller;
    expansion.volume_expansion = &online;
    Csi__Features features = CSI__FEATURES__INIT;
    features.capabilities = (Csi__Feature *[]){&service, &expansion};
    features.n_capabilities = 2;
    return grpc_succeed(reply, &features.base);
}

static bool list_features(const int32_t *numbers, size_t count, struct grpc_reply *reply)
{
    ASSERT(count <= FEATURES_MAX);
    Csi__FeatureType types[FEATURES_MAX];
    Csi__Feature entries[FEATURES_MAX], *pointers[FEATURES_MAX];
    for (size_t i = 0; i < count; i++) {
        csi__feature_type__init(&types[i]);
        types[i].type = numbers[i];
        csi__feature__init(&entries[i]);
        entries[i].provided = &types[i];
        pointers[i] = &entries[i];
    }
    Csi__Features features = CSI__FEATURES__INIT;
    features.capabilities = pointers;
    features.n_capabilities = count;
    return grpc_succeed(reply, &features.base);
}

bool csi_controller_features(const struct csi_driver *driver, const void *message,
                             struct grpc_reply *reply)
{
    (void)driver, (void)message;
    static const int32_t numbers[] = {
        CONTROLLER_CREATE_DELETE_VOLUME, CONTROLLER_LIST_VOLUMES,
        CONTROLLER_GET_CAPACITY,         CONTROLLER_CREATE_DELETE_SNAPSHOT,
        CONTROLLER_LIST_SNAPSHOTS,       CONTROLLER_CLONE_VOLUME,
        CONTROLLER_EXPAND_VOLUME,        CONTROLLER_SINGLE_NODE_MULTI_WRITER,
    };
    return list_features(numbers, sizeof(numbers) / sizeof(*numbers), reply);
}

/* Without VOLUME_MOUNT_GROUP, the kubelet would apply fsGroup to all files at every start. */
bool csi_node_features(const struct csi_driver *driver, const void *message,
                       struct grpc_reply *reply)
{
    (void)driver, (void)message;
    static const int32_t numbers[] = {NODE_GET_VOLUME_STATS, NODE_SINGLE_NODE_MULTI_WRITER,
                                      NODE_VOLUME_MOUNT_GROUP};
    return list_features(numbers, sizeof(numbers) / sizeof(*numbers), reply);
}

bool csi_node_info(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    (void)message;
    Csi__NodeInfo info = CSI__NODE_INFO__INIT;
    info.node_id = (char *)driver->node_id;
    return grpc_succeed(reply, &info.base);
}

bool csi_probe(const struct csi_driver *driver, const void *message, struct grpc_reply *reply)
{
    (void)message;
    struct volumes_host host;
    struct volume_error error;
    if (volumes_host(driver->volumes, &host, &error) != VOLUME_OK)
        return grpc_fail(reply, GRPC_FAILED_PRECONDITION, "%s", error.message);
    Csi__Flag ready = CSI__FLAG__INIT;
    ready.value = true;
    Csi__Readiness readiness = CSI__READINESS__INIT;
    readiness.ready = &ready;
    return grpc_succeed(reply, &readiness.base);
}

bool csi_registration_info(const struct csi_driver *driver, const void *message,
                           struct grpc_reply *reply)
{
    (void)message;
    Csi__RegistrationInfo info = CSI__REGISTRATION_INFO__INIT;
    info.type = "CSIPlugin";
    info.name = DRIVER_NAME;
    info.endpoint = (char *)driver->endpoint;
    info.supported_versions = (char *[]){"1.0.0"};
    info.n_supported_versions = 1;
    return grpc_succeed(reply, &info.base);
}

/* After a failure, the kubelet repeats the registration by itself. */
bool csi_registration_status(const struct csi_driver *driver, const void *message,
                             struct grpc_reply *reply)
{
    (void)driver, (void)reply;
    const Csi__RegistrationStatus *status = message;
    char error[GRPC_ERROR_SIZE] = "";
    if (status->error.len)
        snprintf(error, sizeof(error), "%.*s", (int)status->error.len, (char *)status->error.data);
    if (status->plugin_registered)
        log_event(LOG_INFO, "event=csi_registered");
    else
        log_event(LOG_ERROR, "event=csi_not_registered error=\"%s\"", ESCAPED_IN_QUOTES(error));
    return true;
}
