/* cli/backup/destination.h: the file that `paxfs backup FILE` writes.
 *
 * FILE can be a mistake: the file that the user wants to save, or a backup that was meant for
 * `paxfs backup ls`. Only an empty file or an earlier single backup is therefore replaced. A
 * snapshot backup is replaced only by a complete backup of the same snapshots, because the later
 * files of its chain can be anywhere.
 *
 * The data goes to FILE.paxfs-unfinished-RANDOM.new, which no file of the user is called. The name
 * is unique, so even without locks a backup cannot publish the incomplete file of another one.
 *
 * Functions return 0, or -1 after they have printed the error. */
#ifndef CLI_BACKUP_DESTINATION_H
#define CLI_BACKUP_DESTINATION_H

#include "cli/backup/backup_stream.h"

struct destination {
    const char *file;
    char dir[PATH_MAX], temporary[PATH_MAX];
    char other_name[PATH_MAX + 48]; /* `file` points here if an incomplete backup needs it */
    int fd;                         /* of the temporary file */
};

/* Checks @file, deletes the remains of interrupted backups to it, and creates the temporary file.
 */
[[nodiscard]] int destination_open(struct destination *d, const struct backup_source *from,
                                   const char *file);
/* Checks the file again, and gives the finished backup its name durably. A backup that @is_behind
 * replaces nothing, but still takes a free name: it may be all that is left of the cluster.
 * Returns 1, after printing the error, if the name of such a backup is taken.
 *
 * An incomplete backup replaces no backup, not even an incomplete one, which may have other files
 * intact. It becomes FILE.incomplete-SLOT instead, with a further number if that name is taken.
 * Afterwards, *@is_incomplete describes `file`, which can be an earlier backup of the same
 * snapshot. */
[[nodiscard]] int destination_commit(struct destination *d, bool is_behind, bool *is_incomplete);
/* Deletes the temporary file, if it is left. */
void destination_close(struct destination *d);

#endif
