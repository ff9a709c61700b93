/* volumes/docker/name_cache.h: the names of the volumes, as empty files in the local directory
 * @dir.
 *
 * Docker treats every error of the call Get as "no such volume". It then forgets the volume, and
 * `docker run -v NAME:DIR` creates one of that name on the host's own disk. While paxfs is not
 * available, Get must therefore still succeed for existing volumes, so that the following Mount can
 * report the error. The cache survives a reboot, because the mount may fail at boot.
 *
 * Any thread. Names must be valid. Errors are logged. */
#ifndef VOLUMES_DOCKER_NAME_CACHE_H
#define VOLUMES_DOCKER_NAME_CACHE_H

#include "volumes/volume.h"

bool name_cache_has(int dir, const char *name);
void name_cache_add(int dir, const char *name);
void name_cache_remove(int dir, const char *name);
/* Makes the cache equal to @list, but keeps the names that were added since @listed_s, the time at
 * which the listing began. */
void name_cache_update(int dir, const struct volume_list *list, int64_t listed_s);

#endif
