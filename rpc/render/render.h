/* rpc/render/render.h: prints a daemon's answers for people: for the commands, and for the files
 * of MNT/.paxfs. Missing keys are left out: the daemon may be older or newer. */
#ifndef NODE_RENDER_H
#define NODE_RENDER_H

#include <msgpack.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "rpc/render/parts.h"

void render_status(FILE *out, const msgpack_object *status);
/* Prints each problem in the status, with its remedy. */
void render_reasons(FILE *out, const msgpack_object *status);
/* Prints each member's unacknowledged incidents in the same way. */
void render_incidents(FILE *out, const msgpack_object *status);

enum { RENDER_PROGRESS_SIZE = 192 };
/* Formats "1.0 GiB of 4.0 GiB (25 %), 80.0 MiB/s, 39 s left". @total is an estimate; 0: unknown.
 * Returns @out. */
const char *render_progress(uint64_t bytes, uint64_t total, uint64_t elapsed_ms,
                            char out[RENDER_PROGRESS_SIZE]);

/* The exit code of `paxfs status`. */
int render_status_exit(const msgpack_object *status);

/* Returns true if there is no snapshot, no schedule and no recorded backup. */
bool render_lacks_undo(const msgpack_object *status);

#endif
