/* cli/inspect/render_waits.h: what `paxfs ps` tells, as a table. */
#ifndef MOUNT_HELPER_RENDER_WAITS_H
#define MOUNT_HELPER_RENDER_WAITS_H

#include <msgpack.h>
#include <stdio.h>

/* @answer: as `paxfs ps --json` prints it. */
void render_waits(FILE *out, const msgpack_object *answer);

#endif
