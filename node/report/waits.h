/* node/report/waits.h: answers `paxfs ps` (rpc/admin.h): which file operations wait on this host's
 * mount, and for whom. No majority is needed: all is in memory, but for the holders of locks and
 * the paths of directories, which the own store has. Loop thread.
 *
 * ps {} -> {mount, count, waits: [{operation, inode, path, pid, age_ms, cause, waits_for, slot}]}:
 * the oldest WAITS_MAX of `count`. `cause` is a code, `waits_for` a sentence's end. */
#ifndef NODE_REPORT_WAITS_H
#define NODE_REPORT_WAITS_H

#include "node/host/host.h"

enum {
    WAITS_MAX = 256,          /* told in one answer */
    WAITS_ENTRIES_MAX = 4096, /* names looked at for their paths */
};

/* Packed msgpack, appended to @b. */
void waits_pack(struct host *h, struct buffer *b);
/* `ps`; @host: a struct host. */
void waits_on_request(void *host, struct admin_request *r, const msgpack_object *params);

#endif
