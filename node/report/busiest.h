/* node/report/busiest.h: the busiest threads and files of this host's mount, for `paxfs top`
 * (fs/fuse/tables/activity.h). Names can be secret, so only the admin socket has this report.
 *
 * busiest {viewer, takes, leaves}: renews the viewer, or ends it. With `takes`, the reply has the
 * counts since the previous such reply: {mount, elapsed_ms, threads: [ENTRY], files: [ENTRY]}.
 * An ENTRY is {thread, inode, calls, bytes_read, bytes_written}, and `path` if it was found. */
#ifndef NODE_REPORT_BUSIEST_H
#define NODE_REPORT_BUSIEST_H

#include "rpc/admin.h"

void busiest_on_request(void *host, struct admin_request *r, const msgpack_object *params);

#endif
