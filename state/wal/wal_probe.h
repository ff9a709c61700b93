/* state/wal/wal_probe.h: tests the log's disk on a separate thread, which may hang with that disk.
 *
 * The test writes its own file. A failed write to the log itself would stop the daemon, which could
 * otherwise still serve reads, relay messages and report the fault. One thread calls all functions,
 * and only wal_probe_open() accesses the disk. */
#ifndef STATE_WAL_WAL_PROBE_H
#define STATE_WAL_WAL_PROBE_H

#include <stdint.h>

struct wal_probe;

/* Call after the log of @state_dir has been opened. Returns 0 or -errno. */
int wal_probe_open(const char *state_dir, struct wal_probe **out);
/* Begins a test; none may be in progress. @segment is the ID of the segment that the log is
 * writing, or 0. Without @writes, the test only reads metadata. */
void wal_probe_begin(struct wal_probe *p, uint32_t segment, bool writes);
/* Returns the result of the last test: 0; -EINPROGRESS; -ENOENT if a restart would not find the
 * log; -ENOSPC if no file can be created; another negative errno of the disk. */
int wal_probe_result(const struct wal_probe *p);
/* Does not wait for a test that is in progress. */
void wal_probe_close(struct wal_probe *p);

#endif
