/* fs/store/read/quota_query.h: reads of directory quotas. Usage excludes write-behind changes that
 * the store has not applied. Functions return 0 or -errno. */
#ifndef FS_QUOTA_QUERY_H
#define FS_QUOTA_QUERY_H

#include "fs/store/records/quota.h"
#include "fs/store/store.h"

/* Reads the quota of directory @ino. -ENODATA: it has none of its own; -EAGAIN: its files are still
 * being counted; -ESTALE. */
int store_quota(struct store_reader *r, uint64_t ino, struct quota *q);
/* Reads the first quota with an ID above @after. -ENOENT: there is none. */
int store_quota_next(struct store_reader *r, uint64_t after, struct quota *q);
/* Sets *@id to the quota whose files are being counted, or 0. */
int store_quota_scanning(struct store_reader *r, uint64_t *id);
/* Finds out whether @ino is within the quota of directory @dir. -ESTALE. */
int store_quota_contains(struct store_reader *r, uint64_t dir, uint64_t ino, bool *contains);
/* Finds out whether an exclusive quota or a bar keeps @node from changing @ino. -ESTALE. */
int store_quota_excludes(struct store_reader *r, uint64_t ino, uint64_t node, bool *is_excluded);

/* The limit that has the least room left. */
struct quota_bound {
    uint64_t limit; /* 0: there is none */
    uint64_t room;
};
/* Finds the tightest limits of all quotas that contain @ino. -ESTALE: there is no such inode. */
int store_quota_bounds(struct store_reader *r, uint64_t ino,
                       struct quota_bound bounds[QUOTA_LIMITS]);

#endif
