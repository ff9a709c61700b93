/* fs/store/maintenance/audit.h: compares the records of one commit with the sum of their hashes.
 *
 * The checksums of the pages (fs/store/lmdb/checksums.h) begin with the file that a daemon finds.
 * If the disk has lost a write of an earlier daemon, only this sum reveals it. The functions note
 * the damage that they find, and return 0, -EBADMSG, -ECANCELED or a different -errno. Any thread.
 */
#ifndef FS_STORE_MAINTENANCE_AUDIT_H
#define FS_STORE_MAINTENANCE_AUDIT_H

#include <stdatomic.h>

#include "fs/store/catch_up/view.h"

/* Checks the latest commit, without the data of large records. It is also cancelled if the store
 * is being replaced, or if its transaction makes the file grow too much. */
int store_audit(struct store *s, const _Atomic bool *is_cancelled);
/* For a caller that has itself computed the @sum of all records of the commit with @meta. */
int audit_sum(const struct store *s, const uint64_t sum[2], const struct meta *meta);

struct audit_losses {
    uint64_t chunks;
    bool affect_named_files; /* live ones, or in snapshots */
};

/* A restore refuses a backup with any corrupt page or record. These two functions surround an
 * export, and together make the same checks. The first walks the pages, so that LMDB can copy them,
 * and opens @v. The second reads all records and file data of @v; any other page of the export was
 * written after @v was opened. The caller closes @v if the first has succeeded. A light store
 * cannot be backed up, and gives -EREMOTE. Lost chunks are only counted. */
int audit_before_export(struct store *s, const _Atomic bool *is_cancelled, struct view *v);
int audit_after_export(const struct view *v, const _Atomic bool *is_cancelled,
                       struct audit_losses *losses);

#endif
