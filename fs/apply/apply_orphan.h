/* fs/apply/apply_orphan.h: what sessions and members mean for the deleted files that a host may
 * have open (fs/store/orphans/holds.h). The functions return as those of fs/apply/apply.h. */
#ifndef FS_APPLY_APPLY_ORPHAN_H
#define FS_APPLY_APPLY_ORPHAN_H

#include "fs/apply/apply.h"

int apply_hold(struct apply *a);

/* A session of @node has expired, or the node has replaced an open one after a restart. */
int apply_orphans_session_ended(struct apply *a, uint64_t node);
/* The author has restarted after its session had expired. */
int apply_orphans_author_restarted(struct apply *a);
/* @node, which has no open session, has been removed or replaced. */
int apply_orphans_member_left(struct apply *a, uint64_t node);
/* The host that was @former has rejoined as @node. @has_expired: this has ended its session. */
int apply_orphans_member_rejoined(struct apply *a, uint64_t former, uint64_t node,
                                  bool has_expired);

#endif
