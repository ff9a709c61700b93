/* cli/snapshot/restore/staging.h: a private directory beside the target of a restore, in
 * which the copy is built. No other user can enter it and interfere.
 *
 * Functions return 0, or -errno after they have printed the error. */
#ifndef CLI_SNAPSHOT_RESTORE_STAGING_H
#define CLI_SNAPSHOT_RESTORE_STAGING_H

struct staging {
    int parent, fd;
    char name[40]; /* of the directory in `parent`, and of the copy in the directory */
};

/* From here on, SIGINT, SIGTERM, SIGHUP and SIGQUIT only make staging_copy() fail. */
int staging_create(struct staging *s, int parent);
/* Copies the entry @name of the directory @from, and makes the copy durable. Returns -EINTR after
 * a signal, and -EIO for any error that the copying process has printed. With
 * @has_lost, the copy may lack the files that have lost data. */
int staging_copy(struct staging *s, int from, const char *name, bool has_lost);
/* Makes all changes of the filesystem durable. Returns 0, or -1 with errno and no message. */
int staging_sync(const struct staging *s);
/* Removes the directory, and the copy if it is still there. */
void staging_remove(struct staging *s);

#endif
