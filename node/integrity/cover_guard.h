/* node/integrity/cover_guard.h: keeps a host from starting from a copy that has taken the place of
 * its state directory.
 *
 * A daemon continues in its directory when that is covered or replaced (base/anchor.h), so a copy
 * at its path lacks the later changes. A sole host has no member that could notice that
 * (node/members/copies.h). Two checks therefore give such a copy the mark `copied`:
 *
 * - A thread of the running daemon watches the path. It sees every kind of replacement, but it
 *   misses one that a crash follows immediately, and it cannot mark a read-only or hung disk.
 * - A starting daemon compares its directory with the one that a mount hides, where it can reach
 *   that (state/cover.h). It marks the earlier one. If they are equal, it marks the hidden one,
 *   which is about to become outdated and reappears if the disk is ever not mounted.
 *
 * Only an earlier state of this node is marked. A directory that has continued separately may be
 * the current one, as when the disk with the state is mounted after the daemon has started. */
#ifndef NODE_INTEGRITY_COVER_GUARD_H
#define NODE_INTEGRITY_COVER_GUARD_H

#include "node/host/host.h"

struct cover_guard;

/* Call before anything in the state directory changes. Returns 0, or -EPERM with @error. */
[[nodiscard]] int cover_guard_check(struct host *h, char *error, size_t error_size);

/* Begins to watch the path of the state directory, and its other name @alias, which may be nullptr.
 * Call after the incarnation has begun. The guard is never freed, because its thread may hang with
 * the covering disk. Returns 0 or -errno. */
[[nodiscard]] int cover_guard_open(const struct host *h, const char *alias,
                                   struct cover_guard **out);
/* Makes the thread check once more, and end. Does not wait. */
void cover_guard_stop(struct cover_guard *g);
[[nodiscard]] bool cover_guard_has_stopped(const struct cover_guard *g);

#endif
