/* cli/backup/directory.h: the settings and the lock of a backup directory.
 *
 * Only `paxfs backup init` creates the settings file, so a run refuses the empty mount point of a
 * disk that is not mounted. The process enters the directory and uses relative names, so it stays
 * on that disk even after a lazy unmount.
 *
 * Functions return 0, or a negative number after they have printed the error. */
#ifndef CLI_BACKUP_DIRECTORY_H
#define CLI_BACKUP_DIRECTORY_H

#include <limits.h>

#include "cli/backup/retention.h"

#define SETTINGS_FILE "paxfs-backups"
#define LOCK_FILE     "paxfs-backups.lock"
/* The suffixes of the empty files that mark a backup (catalog.h, known_losses.h). */
#define DAMAGED_SUFFIX ".damaged"
#define LOST_SUFFIX    ".lost"

#define BACKUP_KEEP_DEFAULT       "last=3,daily=7,weekly=4"
#define BACKUP_FULL_EVERY_DEFAULT "7"
#define BACKUP_OVERDUE_DEFAULT    "36"

enum {
    BACKUP_CHAIN_MAX = 500, /* files; a restore opens them all */
    BACKUP_ID_SIZE = 16,    /* hexadecimal digits */
    BACKUP_WORK_DIR_SIZE = 32,
    BACKUP_OVERDUE_MAX = 100000, /* hours */
};

struct backup_dir {
    char path[PATH_MAX];                 /* for messages */
    int lock;                            /* -1: the directory is only read */
    char work_dir[BACKUP_WORK_DIR_SIZE]; /* for the temporary files of a run */
    uint64_t recorded_slot; /* of the cluster's last good backup; see backup_dir_check_cluster() */
    /* The settings. */
    char id[BACKUP_ID_SIZE + 1]; /* random; part of the names of its snapshots */
    char cluster_id[BACKUP_ID_SIZE + 1];
    char state_dir[PATH_MAX];
    struct retention retention;
    uint64_t full_every;
    bool has_overdue;       /* false: the settings lack `overdue-after`, so the default applies */
    uint64_t overdue_hours; /* 0: never */
};

/* Command-line values. NULL leaves a setting as it is. */
struct backup_settings {
    const char *state, *keep, *full_every, *overdue_after;
};

/* Creates the directory, or changes its settings. Leaves @d closed. Returns 1 if it has changed
 * them while the cluster's daemon is not running. */
int backup_dir_init(struct backup_dir *d, const char *path, const struct backup_settings *given);
/* Applies @given, except for `state`, to the settings in memory. */
int backup_dir_change(struct backup_dir *d, const struct backup_settings *given);
int backup_dir_save(const struct backup_dir *d);
/* Prints nothing, and returns 0 or -errno. */
int backup_dir_save_quietly(const struct backup_dir *d);

/* Enters and locks the directory. Call backup_dir_close() even after a failure. */
int backup_dir_open(struct backup_dir *d, const char *path);
int backup_dir_open_unlocked(struct backup_dir *d, const char *path);
void backup_dir_close(struct backup_dir *d);
int backup_dir_remove_work(const struct backup_dir *d);
/* If `state_dir` has no daemon, replaces it by the directory in which this host now runs the
 * cluster, if there is one. The settings file is not changed. */
void backup_dir_follow_state(struct backup_dir *d);
/* Fails unless the daemon of `state_dir` belongs to the directory's cluster. */
int backup_dir_check_cluster(struct backup_dir *d);
uint64_t backup_dir_overdue_s(const struct backup_dir *d);

void backup_dir_name_snapshot(const struct backup_dir *d, uint64_t number,
                              char name[TREE_SNAPSHOT_NAME_MAX + 1]);
bool backup_dir_owns_snapshot(const struct backup_dir *d, const char *name);

/* Prints that @action failed on the file @name with the negative errno @rc. Returns @rc. */
int backup_dir_fail(const struct backup_dir *d, const char *action, const char *name, int rc);

/* Fails if @state_dir, which may be "", belongs to a light member. */
int backup_dir_check_source(const char *state_dir);

#endif
