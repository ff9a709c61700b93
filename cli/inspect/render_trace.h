/* cli/inspect/render_trace.h: what became of one slot, and when, on each host: as a table, and
 * as a space-time diagram: a column for each host, a row for each moment, arrows for messages. */
#ifndef MOUNT_HELPER_RENDER_TRACE_H
#define MOUNT_HELPER_RENDER_TRACE_H

#include <msgpack.h>
#include <stdio.h>

/* @answer: the daemon's (node/report/trace/trace.h). */
void render_trace(FILE *out, const msgpack_object *answer);

#endif
