/* backup/read/wanted.h: the path that is to be listed or extracted, and the files whose data an
 * outline (backup/format/outline.h) needs for it. */
#ifndef BACKUP_WANTED_H
#define BACKUP_WANTED_H

#include "backup/format/outline.h"

struct wanted {
    const char *path;
    const char *otherwise; /* nullptr, or the path to use if the backup lacks `path` */
    bool reads_files;      /* false: only symbolic links are read */

    /* The latest verdict on a file in a pipe. */
    uint64_t ino;
    bool may_read;
};

/* Sets the callbacks of @o. */
void wanted_attach(struct wanted *w, struct outline *o);
/* As walk_find(). *@found is allocated, and the caller frees it also after an error. */
[[nodiscard]] int wanted_find(const struct wanted *w, struct store_reader *r, struct fs_attr *attr,
                              char **found);

#endif
