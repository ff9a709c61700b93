/* backup/read/extract.h: copies files from the outline of a backup to a local directory, as `cp -a`
 * would: with modes, owners, times, extended attributes, ACLs, hard links and holes. Existing files
 * are never replaced, and symbolic links in the destination are never followed. */
#ifndef BACKUP_EXTRACT_H
#define BACKUP_EXTRACT_H

#include "backup/format/lost_chunks.h"
#include "backup/format/outline.h"

struct extraction {
    const struct outline *outline;
    const struct lost_chunks *lost; /* their files are left out, and the caller reports them */
    /* Called for each file that is not extracted exactly. The other files are still extracted. */
    void (*on_error)(const char *path, const char *action, int error);
    void (*on_progress)(const char *step, uint64_t bytes, uint64_t total);

    uint64_t files, bytes, errors;
    uint64_t other_owners; /* files whose owner or group only root could have set */
};

/* Extracts the file that walk_find() returned into the directory @to, which is created if it does
 * not exist. For the root, the entries go directly into @to, which receives the root's attributes
 * only if it is new. Returns 0, also after calls of `on_error`, or -errno. */
int extract_tree(struct store_reader *r, const struct fs_attr *attr, const char *found,
                 const char *to, struct extraction *out);

/* Converts a time of struct fs_attr, which is negative before 1970. */
struct timespec extract_time(uint64_t ns);

#endif
