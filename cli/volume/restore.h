/* cli/volume/restore.h: the steps of `paxfs volume restore` for
 * cli/snapshot/restore/overwrite.h. The plan comes from a scan, because a volume and its
 * snapshot have no inode in common. */
#ifndef CLI_VOLUME_RESTORE_H
#define CLI_VOLUME_RESTORE_H

#include "volumes/volume.h"

/* A volume_restorer. The caller has checked the locks. */
int volume_overwrite(struct volume_restore *volume);
int volume_overwrite_ignoring_locks(struct volume_restore *volume);

#endif
