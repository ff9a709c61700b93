/* cli/backup/selection.h: opens the backup that the arguments of `paxfs backup ls` or `extract`
 * name, and finds their path in it. */
#ifndef CLI_BACKUP_SELECTION_H
#define CLI_BACKUP_SELECTION_H

#include "backup/read/chain_outline.h"
#include "backup/read/scratch.h"
#include "cli/backup/chain_at.h"

struct backup_reading {
    char **words; /* the backup files or a directory, then a path, which is optional for `ls` */
    int count;
    const char *at; /* may be nullptr */
    bool salvages;
};

struct selection {
    struct chain_names names; /* of the files that were found in a directory */
    struct chain chain;
    struct wanted wanted;
    char inner_path[PATH_MAX];
    struct scratch scratch;
    struct chain_outline backup;
    struct fs_attr attr;
    char *found; /* the file's absolute path in the backup */
};

/* Returns 0, or a negative number after it has printed the error and closed @s. */
[[nodiscard]] int selection_open(struct selection *s, const struct backup_reading *from,
                                 bool extracts);
void selection_close(struct selection *s);

#endif
