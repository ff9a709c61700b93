/* volumes/docker/plugin.h: performs the calls of the volume plugin protocol. Mount mounts nothing:
 * it records a user of the volume and returns its directory, which the engine binds. Any thread. */
#ifndef VOLUMES_DOCKER_PLUGIN_H
#define VOLUMES_DOCKER_PLUGIN_H

#include <json-c/json.h>

#include "volumes/docker/request.h"

struct docker_plugin {
    struct volumes *volumes;
    /* The same with a shorter timeout, for calls that can fall back on the name cache. Docker makes
     * several of them for each container. */
    struct volumes *lookups;
    int name_cache;
};

/* On success, adds the results to the JSON object @reply. */
enum volume_code docker_plugin_call(const struct docker_plugin *plugin,
                                    const struct docker_request *request, struct json_object *reply,
                                    struct volume_error *error);
/* Updates the name cache with the changes of other hosts, if paxfs is available. */
void docker_plugin_refresh(const struct docker_plugin *plugin);
/* Adds the volumes in this host's store to the name cache, which needs the mount but no quorum.
 * @version is as in volume_list_stored(). */
void docker_plugin_cache_stored(const struct docker_plugin *plugin, struct volumes *volumes,
                                uint64_t *version);

#endif
