/* node/report/stats.h: counts what this host has done since its daemon started, from which `paxfs
 * top`, the status page and Prometheus compute rates. Counts only grow: the difference of two
 * answers is what happened between them. If uptime_ms went back, the daemon was started anew, and
 * the second answer alone counts. Counting is always on: it makes small synced writes 3 % slower,
 * and does not affect reads (bench/beside).
 *
 *   now_ms, uptime_ms           of the wall clock; since the start
 *   bucket_us: [...]            bucket i of each `buckets` below counts those that took less
 *                               than bucket_us[i] microseconds, and no less than the bound before;
 *                               one more bucket counts the rest (base/histogram.h)
 *   operations: [{name, count, errors, failures, sum_us, buckets}]
 *                               calls of programs that the kernel brought (lookup, getattr, read,
 *                               write, create, ...; those that never came are left out), from when
 *                               each was read until it was answered. errors: answered with an
 *                               errno. failures: of these, without a lookup's ENOENT, a
 *                               getxattr's ENODATA and the like, which answer what was asked.
 *                               buckets: trailing zeros are left out
 *   errnos: [{name, count}]     answers with each errno, of all operations; EIO and ENOSPC always
 *   bytes_read, bytes_written   by programs, through the mount
 *   bytes_sent, bytes_received  on the connections to other hosts
 *   cpu_us                      CPU time of all threads of the daemon
 *   traffic: [{name, uptime_ms, calls, bytes_read, bytes_written}]
 *                               of this host and of each connected member, as last reported;
 *                               uptime_ms is that member's
 *   stages: [{name, count, sum_us, buckets}]
 *                               where the time of this host's changes goes, in this order: queue
 *                               (until it is proposed), decide, apply (until it is committed here),
 *                               answer; and, of every change of all hosts, sync: one write and
 *                               fdatasync of the log
 *   slot_decided, slot_applied  by all hosts, as known here; a snapshot makes them jump
 *   log: {batches, records, bytes}       written, one sync a batch
 *   store: {transactions, slots}         applied here, several slots a transaction
 *   elections                   leaders that this host has followed, one after the other
 *   queues: {...}               how many there are now, each bounded:
 *       calls     that the kernel waits for       changes   of this host, proposed, not decided
 *       held      slots in the core's memory      log       records not yet written
 *       store     slots decided, not yet applied  notices   for the kernel's caches
 *       send_bytes  for the other members */
#ifndef NODE_REPORT_STATS_H
#define NODE_REPORT_STATS_H

#include "node/report/sources.h"

/* Packed msgpack, appended to @b. */
void stats_pack(const struct sources *s, struct buffer *b);
/* `stats`; @sources: a struct sources. */
void stats_on_request(void *sources, struct admin_request *r, const msgpack_object *params);

#endif
