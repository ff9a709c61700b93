/* backup/salvage/losses.h: the list of everything that a salvage has not recovered exactly, or that
 * an incomplete backup lacks. */
#ifndef BACKUP_LOSSES_H
#define BACKUP_LOSSES_H

#include <stddef.h>

enum salvage_loss_kind {
    /* These concern the whole backup, and have the path "". */
    SALVAGE_LOST_SNAPSHOTS, /* and quotas */
    SALVAGE_LOST_ENTRIES,   /* of unknown directories */
    SALVAGE_LOST_HISTORY,   /* data that only snapshots have */
    SALVAGE_UNPROVEN,       /* a part may be from another backup */

    SALVAGE_LOST_FILE,
    SALVAGE_LOST_VERSION,   /* the file was left out, because a change to it may be lost */
    SALVAGE_LOST_NAME,      /* the file is in lost+found, or has only its other names */
    SALVAGE_LOST_XATTRS,    /* the file was made private */
    SALVAGE_LOST_DIRECTORY, /* entries or attributes; the directory was made private */
    SALVAGE_LOST_DATA,      /* the backup is incomplete, so a part of the file gives EIO */
};

struct salvage_loss {
    enum salvage_loss_kind kind;
    char *path;     /* the last known one; "#INODE" stands for an unknown beginning */
    char *found_at; /* NULL, or the path in lost+found */
};

struct salvage_losses {
    struct salvage_loss *of;
    size_t count, room;
};

/* Copies the strings. Returns 0 or -ENOMEM. */
int salvage_losses_add(struct salvage_losses *all, enum salvage_loss_kind kind, const char *path,
                       const char *found_at);
void salvage_losses_sort(struct salvage_losses *all);
void salvage_losses_deinit(struct salvage_losses *all);

#endif
