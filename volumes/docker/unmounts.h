/* volumes/docker/unmounts.h: completes an Unmount that failed in an outage, even if the plugin has
 * restarted since. podman never repeats the call, and its user does not expire. Each unfinished
 * call is an empty file in the local directory @dir. Thread-safe. */
#ifndef VOLUMES_DOCKER_UNMOUNTS_H
#define VOLUMES_DOCKER_UNMOUNTS_H

#include "volumes/volume.h"

/* Returns false, with errno, if the file cannot be created. */
bool unmounts_add(int dir, const char *name);
/* Detaches @user if the volume has such a file. Must succeed before @user is attached again. */
enum volume_code unmounts_finish(int dir, struct volumes *v, const char *name, const char *user,
                                 struct volume_error *error);

#endif
