/* cli/backup/catalog.h: the backup files of an open directory.
 *
 * A file is named CHAIN-INDEX-TIME-KIND.pax, so a shell pattern lists a chain in order. A file
 * belongs to the directory if its header has the directory's cluster and one of its snapshots, and
 * matches the name; or if its header is damaged and the inventory lists it. No other file is
 * changed. An empty file NAME.damaged records that NAME has failed a check.
 *
 * Functions return 0, or a negative number after they have printed the error. */
#ifndef CLI_BACKUP_CATALOG_H
#define CLI_BACKUP_CATALOG_H

#include "cli/backup/directory.h"

#define BACKUP_NAME_PATTERN "[0-9][0-9][0-9][0-9][0-9][0-9]-[0-9][0-9][0-9]-*Z-????.pax"

struct catalog {
    const struct backup_dir *dir;
    struct backup_entry *entries; /* oldest first */
    size_t count;
    struct backup_entry *unreadable; /* not in the inventory, but possibly older than it */
    size_t unreadable_count;
    unsigned last_chain;        /* the highest number in any file name */
    bool is_last_chain_foreign; /* some file with that number is not in `entries` */
    bool has_found_damage;      /* that no earlier command has recorded */
    bool has_inventory, is_inventory_outdated;
};

/* Call catalog_free() even after a failure. */
int catalog_load(struct catalog *c, const struct backup_dir *d);
void catalog_free(struct catalog *c);
/* Returns the number of kept backups that cannot be restored. */
size_t catalog_count_lost(const struct catalog *c);
bool catalog_keeps_incomplete(const struct catalog *c);
bool catalog_has_restorable(const struct catalog *c);

/* Gives the verified and synced file @from its final name, durably. On success, the new entry takes
 * over @lost. */
int catalog_add(struct catalog *c, const char *from, unsigned chain, unsigned index,
                struct lost_chunks *lost);

/* Creates the empty file @mark durably, or prints why it cannot. */
void catalog_create_mark(const struct catalog *c, const char *mark);
/* In an unlocked directory, this neither prints nor stores anything. */
void catalog_mark_damaged(struct catalog *c, struct backup_entry *e, const char *cause);
/* Verifies the checksums of all files, marks the damaged ones, and learns what they lack. */
int catalog_scrub(struct catalog *c);
/* Makes the next read of the file @name come from its disk instead of the page cache. */
void catalog_drop_cache(const char *name);

/* Stops keeping the backups that cannot be restored. Fails if a damaged one looks good again. */
int catalog_give_up_lost(struct catalog *c);
/* Deletes the files that no kept backup needs, and their entries. Needs no free space. Call
 * catalog_scrub() first, or a damaged or incomplete backup may displace a good one. */
int catalog_prune(struct catalog *c);
/* Brings the inventory up to date. */
int catalog_save(struct catalog *c);

#endif
