/* cli/common/report.h: ask a daemon and print what it says: what `paxfs status`, `paxfs
 * verify` and their `dev` forms share. They complain by themselves and return the exit code. */
#ifndef MOUNT_HELPER_REPORT_H
#define MOUNT_HELPER_REPORT_H

#include <msgpack.h>
#include <stdbool.h>

/* Returns true if the daemon has a quorum and can serve calls, in any state of its mount. */
bool report_is_participating(const msgpack_object *status);

int report_status(const char *state_dir, bool json);
int report_verify(const char *state_dir, bool json);
/* One line: how many voters are up, and may be lost. Gives a cluster that is on its way
 * (connecting, a host that has just joined fetches its files) until @wait_ms.
 * Returns true if the cluster has settled with a quorum. */
bool report_quorum(const char *state_dir, int wait_ms);
/* As report_quorum(), but prints nothing. */
bool report_await_quorum(const char *state_dir, int wait_ms);
/* The same after `paxfs join`. On a terminal, it also waits for the files and shows progress. */
void report_joined(const char *state_dir, int wait_ms);

#endif
