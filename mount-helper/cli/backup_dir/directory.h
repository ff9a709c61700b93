/* mount-helper/cli/backup_dir/directory.h: the settings and the lock of a backup directory.
 *
 * Only `paxfs backup init` creates the settings file, so a run refuses the empty mount point of a
 * disk that is not mounted. The process enters the directory and uses relative names, so it stays
 * on that disk even after a lazy unmount.
 *
 * Functions return 0, or -1 after they have printed the error. */
#ifndef MOUNT_HELPER_BACKUP_DIR_DIRECTORY_H
#define MOUNT_HELPER_BACKUP_DIR_DIRECTORY_H

#include <limits.h>

#include "mount-helper/cli/backup_dir/retention.h"

#define BACKUP_KEEP_DEFAULT       "last=3,daily=7,weekly=4"
#define BACKUP_FULL_EVERY_DEFAULT "7"

enum {
    BACKUP_CHAIN_MAX = 500, /* files; a restore opens them all */
    BACKUP_ID_SIZE = 16,    /* hexadecimal digits */
};

struct backup_dir {
    char path[PATH_MAX]; /* for messages */
    int lock;
    /* The settings. */
    char id[BACKUP_ID_SIZE + 1]; /* random; part of the names of its snapshots */
    char cluster_id[BACKUP_ID_SIZE + 1];
    char state_dir[PATH_MAX];
    struct retention retention;
    uint64_t full_every;
};

/* Command-line values. NULL leaves a setting as it is. */
struct backup_settings {
    const char *state, *keep, *full_every;
};

/* Creates the directory, or changes its settings. */
int backup_dir_init(const char *path, const struct backup_settings *given);

/* Enters and locks the directory. Call backup_dir_close() even after a failure. */
int backup_dir_open(struct backup_dir *d, const char *path);
void backup_dir_close(struct backup_dir *d);
/* If `state_dir` has no daemon, replaces it by the directory in which this host now runs the
 * cluster, if there is one. The settings file is not changed. */
void backup_dir_follow_state(struct backup_dir *d);
/* Fails unless the daemon of `state_dir` belongs to the directory's cluster. */
int backup_dir_check_cluster(struct backup_dir *d);

void backup_dir_name_snapshot(const struct backup_dir *d, uint64_t number,
                              char name[TREE_SNAPSHOT_NAME_MAX + 1]);
bool backup_dir_owns_snapshot(const struct backup_dir *d, const char *name);

/* Prints that @action failed on the file @name with the negative errno @rc. Returns -1. */
int backup_dir_fail(const struct backup_dir *d, const char *action, const char *name, int rc);

#endif
