/* node/report/trace/trace.h: answers `paxfs trace` (rpc/admin.h): when a slot was proposed, voted for,
 * decided and applied on each host. Each member remembers that of its last slots
 * (node/engine/history.h), and the asked one collects it. If none remembers the command, the log
 * may have it. Loop thread.
 *
 * trace {slot} or {inode}: its last change, or {}: the last slot applied here
 *   -> {slot, known, ballot, proposer, began_unix_ns, command, hosts: [...], messages: [...]}; all
 *      times after `began`, by one clock (node/report/trace/space_time.h). */
#ifndef NODE_REPORT_TRACE_H
#define NODE_REPORT_TRACE_H

#include "node/host/host.h"

struct traces {
    struct host *host;
    struct trace *list; /* under way */
};

/* `trace`; @traces: a struct traces. */
void trace_on_request(void *traces, struct admin_request *r, const msgpack_object *params);
void trace_on_message(void *traces, uint32_t seat, const struct peer_message *m);
/* The seat to give to wal_thread_read() if its answer is for trace_on_log(), which takes the
 * references. */
#define TRACE_READER MEMBERS_MAX
void trace_on_log(struct traces *all, const struct pvalue *pvalues, uint32_t count);
/* Answers requests that have waited long enough. Every tick; @traces: a struct traces. */
void trace_tick(void *traces);
/* Answers all: the daemon stops. */
void trace_stop(struct traces *all);

#endif
