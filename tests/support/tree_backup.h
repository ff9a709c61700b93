/* tests/support/tree_backup.h: snapshot backups of a store fixture, without a daemon. */
#ifndef SUPPORT_TREE_BACKUP_H
#define SUPPORT_TREE_BACKUP_H

#include "backup/format/tree_export.h"
#include "rpc/frame.h"
#include "tests/support/store_fixture.h"

enum { TREE_BACKUP_CLUSTER = 0x1234, TREE_BACKUP_ERROR_SIZE = 512 };

/* A fixture with one member, at test_level(LEVEL_SIXTH). */
void tree_backup_init_fixture(struct store_fixture *f);
struct tree_snapshot tree_backup_snapshot(struct store_fixture *f, const char *name);
void tree_backup_delete(struct store_fixture *f, const char *name);

/* Returns the same exporter each time. */
struct tree_export *tree_backup_begin(struct store_fixture *f, const struct tree_snapshot *base,
                                      const struct tree_snapshot *snapshot);
/* Runs one read transaction of @e, and appends to @out what a daemon of its level wrote: frames
 * from LEVEL_EIGHTH on, and otherwise a block. @out is the same in all steps. Returns 0 or -errno.
 */
int tree_backup_step(struct store_fixture *f, struct tree_export *e, struct buffer *out);
/* Runs the whole export @e, and appends only its records. */
void tree_backup_records(struct store_fixture *f, struct tree_export *e, struct buffer *records);

/* Makes a backup with correct checksums, in the layout of the feature level in @h. The @records
 * may be malformed, and go into one frame or block. */
void tree_backup_forge(const struct tree_header *h, const void *records, size_t size,
                       struct buffer *out);
bool tree_backup_has_frames(const struct buffer *backup);

/* Unpacks a chain into the blank fixture @to. Returns 0 or -errno; @error starts with the index of
 * the file that was used last. */
int tree_backup_unpack(const struct buffer *backups, size_t count, struct store_fixture *to,
                       char error[TREE_BACKUP_ERROR_SIZE]);
/* Makes the state of a new cluster from @f, and asserts that fsck finds nothing. */
void tree_backup_fsck(struct store_fixture *f);

#endif
