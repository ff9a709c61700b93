/* fs/fuse/system/interruption.h: decides whether its caller's signals end a waiting call.
 *
 * A change that was sent cannot be taken back, but EINTR means that a call had no effect, and
 * programs repeat it. Others do not expect EINTR from a file at all. As on a hard NFS mount, a call
 * therefore waits unless its process is about to die. There are two exceptions, for calls that
 * leave no effect and have waited for INTERRUPT_PATIENCE_NS:
 *
 * - Any handled signal ends a blocking lock request, because programs limit that wait with a timer.
 * - SIGINT, SIGTERM and SIGQUIT end a system call that only reads, so that Ctrl-C frees a shell.
 *
 * FUSE_INTERRUPT does not name its cause, which can also be a stop, a debugger, the freezer or
 * io_uring. The kernel sends it once per request, and then waits for the reply even after SIGKILL.
 * The caller's signals must therefore be read from /proc, repeatedly.
 *
 * If /proc does not show the caller, any FUSE_INTERRUPT may stand for a kill. The call then ends
 * after HIDDEN_PATIENCE_NS, which outlasts an election or a short outage. */
#ifndef FS_FUSE_SYSTEM_INTERRUPTION_H
#define FS_FUSE_SYSTEM_INTERRUPTION_H

#include <stdint.h>
#include <sys/types.h>

#include "base/limits.h"

/* The longest stall while a majority is available. */
constexpr uint64_t INTERRUPT_PATIENCE_NS = 2 * NS_PER_S;
constexpr uint64_t HIDDEN_PATIENCE_NS = 10 * NS_PER_S;

enum interrupted_call {
    INTERRUPTED_CHANGE, /* also a sync, a close, an unlock, or a lock request that must not block */
    INTERRUPTED_READ,
    INTERRUPTED_LOCK_WAIT,
};

/* Returns the errno that ends the call of @thread after a FUSE_INTERRUPT, or 0 if the call must
 * continue to wait. A change gets EINTR only if its caller certainly cannot repeat it, and
 * otherwise EIO. Any thread; does not wait. */
[[nodiscard]] int interruption_error(pid_t thread, enum interrupted_call call, uint64_t waited_ns);
/* Returns true if a signal is killing @thread, or has killed it. The files of a killed process are
 * closed without a FUSE_INTERRUPT. Any thread; does not wait. */
[[nodiscard]] bool interruption_is_killed(pid_t thread);

#endif
