/* volumes/docker/name_cache.h: the names of the volumes, as empty files in the local directory
 * @dir. The plugin replies from them while paxfs is not available; see "Outages" in
 * volumes/README.md. They survive a reboot, because the mount may fail at boot.
 *
 * Any thread. Names must be valid. Errors are logged. */
#ifndef VOLUMES_DOCKER_NAME_CACHE_H
#define VOLUMES_DOCKER_NAME_CACHE_H

#include "volumes/volume.h"

bool name_cache_has(int dir, const char *name);
void name_cache_add(int dir, const char *name);
void name_cache_remove(int dir, const char *name);

typedef void name_visitor(const char *name, void *context);
void name_cache_for_each(int dir, name_visitor *visit, void *context);
/* Makes the names equal to @list, but keeps the ones that were added since @listed_s, the
 * time at which the listing began. */
void name_cache_update(int dir, const struct volume_list *list, int64_t listed_s);

#endif
