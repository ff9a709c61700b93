/* node/quota/quota_summary.h: the quotas in the status and the metrics. Loop thread. */
#ifndef NODE_QUOTA_SUMMARY_H
#define NODE_QUOTA_SUMMARY_H

#include "node/host/host.h"
#include "rpc/admin.h"

/* Adds the map `quotas` to the status. */
void quota_summary_pack(struct buffer *b, const struct host *h);
/* Returns the directory of the fullest quota. */
uint64_t quota_summary_fullest(const struct host *h);
/* Returns true if a quota has used 90 % of a limit, and describes the fullest one in @text,
 * by its @path unless that is NULL. */
bool quota_summary_warn(const struct host *h, const char *path, char *text, size_t room);
/* Returns true if this host has a mount and is barred from a volume. Every user can read the
 * status, so @text names the directory only by its inode number. */
bool quota_summary_bars(const struct host *h, char *text, size_t room);

#endif
