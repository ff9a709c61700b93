/* fs/volume_layout.h: the names below the mount point that both the daemon and volumes/ know.
 * volumes/README.md describes them. */
#ifndef FS_VOLUME_LAYOUT_H
#define FS_VOLUME_LAYOUT_H

#define VOLUMES_DIR  "volumes"
#define TRASH_DIR    ".trash"
#define WORK_DIR     ".work"
#define RESERVE_FILE ".reserve"

#endif
