/* cli/backup/inventory.h: the names of the backups that a directory should have.
 *
 * The remaining files do not show that the end of a chain, or a whole chain, has disappeared. The
 * inventory does. It may be outdated, because it is written after each change, and an old directory
 * may lack it (migrate/README.md). That is harmless: an unlisted backup is recognized by its
 * header, and a listed one that was pruned has expired.
 *
 * Functions return 0 or -errno, and print nothing. */
#ifndef CLI_BACKUP_INVENTORY_H
#define CLI_BACKUP_INVENTORY_H

#include "cli/backup/directory.h"

#define INVENTORY_FILE "paxfs-backups.list"

struct inventory {
    char *text;
    const char **names; /* sorted; they point into `text` */
    size_t count;
};

/* -ENOENT: the directory has none yet. After a failure @list is empty, and must still be freed. */
int inventory_read(const struct backup_dir *d, struct inventory *list);
void inventory_free(struct inventory *list);
int inventory_write(const struct backup_dir *d, const struct backup_entry *all, size_t count);

#endif
