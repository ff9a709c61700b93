/* cli/snapshot/restore/staging.h: a private directory in which the copy of a restore is built. No
 * other user can enter it and interfere.
 *
 * Functions return 0, or -errno after they have printed the error. */
#ifndef CLI_SNAPSHOT_RESTORE_STAGING_H
#define CLI_SNAPSHOT_RESTORE_STAGING_H

#include "cli/snapshot/place.h"

struct staging {
    int parent; /* the directory of the target; the caller sets and closes it */
    struct place dir;
    int home, fd;            /* the parent of `dir`, and `dir` */
    char name[NAME_MAX + 1]; /* of the entry in `dir` */
    bool is_kept;            /* the entry may be the only copy of a version */
};

/* Creates the directory beside @sibling. From here on, SIGINT, SIGTERM, SIGHUP and SIGQUIT only
 * make staging_copy() fail. */
int staging_create(struct staging *s, const struct place *sibling);
/* Opens the directory @dir that an earlier restore of this user has kept, with the entry @name. */
int staging_open(struct staging *s, const struct place *dir, const char *name);
/* Copies the entry @name of the directory @from, and makes the copy durable. Returns -EINTR after
 * a signal, and -EIO for any error that the copying process has printed. With
 * @has_lost, the copy may lack the files that have lost data. */
int staging_copy(struct staging *s, int from, const char *name, bool has_lost);
/* These two replace nothing, and print no error. */
int staging_rename_directory(struct staging *s, const char *name);
int staging_rename_entry(struct staging *s, const char *name);
/* Makes all changes of the filesystem durable. Returns 0, or -1 with errno and no message. */
int staging_sync(const struct staging *s);
/* Unless `is_kept` is set, removes the directory, and the copy if it is still there. */
void staging_close(struct staging *s);

#endif
