/* cli/inspect/lock_owners.h: delays the break of a database's locks while their host is out of
 * reach.
 *
 * Only that host can refuse the old instance's writes to files without a lock, such as FILE-wal. If
 * it returned within `lock-timeout`, it would send them before it learns of the break. After that
 * time, it learns of the break first (fs/fuse/locks/lost_databases.h). */
#ifndef CLI_INSPECT_LOCK_OWNERS_H
#define CLI_INSPECT_LOCK_OWNERS_H

#include <stdint.h>

/* Waits until each host with a lock of SQLite or LMDB on @ino is known to follow the log, or its
 * locks are silent. Returns immediately if this host has no quorum. */
void lock_owners_await(const char *state_dir, uint64_t ino);

#endif
