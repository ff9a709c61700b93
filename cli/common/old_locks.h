/* cli/common/old_locks.h: reports the fences that the end of a mount causes (fs/lost_locks.h). */
#ifndef CLI_COMMON_OLD_LOCKS_H
#define CLI_COMMON_OLD_LOCKS_H

#include "mount-helper/daemon.h"

/* Before a daemon stops: warns if programs on its host hold locks. @status is that daemon's. */
void old_locks_warn_before_stop(const char *state_dir, const msgpack_object *status);
/* After a mount: waits briefly for the daemon's search, and names a process that it has found.
 * Returns true, after an error that begins with @verb, if the fence covers the whole host. */
[[nodiscard]] bool old_locks_report(const char *verb, const char *state_dir);

#endif
