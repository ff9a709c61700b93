/* base/exit_codes.h: the exit codes of the programs. scripts/reference turns the comments below
 * into docs/reference/exit-codes.md. The man pages quote them, which tests/packaging checks. */
#ifndef BASE_EXIT_CODES_H
#define BASE_EXIT_CODES_H

/* paxfsd, and the commands of paxfs that are not named below */
enum {
    EXIT_FINE = 0,   /* on success */
    EXIT_FAILED = 1, /* on failure */
};

/* paxfs status */
enum {
    STATUS_FINE = 0,        /* fine */
    STATUS_DEGRADED = 1,    /* degraded */
    STATUS_NOT_WORKING = 2, /* not working */
    STATUS_NO_DAEMON = 3,   /* no daemon, no access to it, or a wrong option */
};

/* paxfs verify */
enum {
    VERIFY_EQUAL = 0,     /* all replicas are equal */
    VERIFY_NO_ANSWER = 1, /* a member did not respond */
    VERIFY_DIFFERENT = 2, /* the replicas differ */
};

/* paxfs doctor */
enum {
    DOCTOR_WELL = 0,    /* all checks passed */
    DOCTOR_WARNING = 1, /* there are warnings */
    DOCTOR_WRONG = 2,   /* a check failed */
};

/* paxfs fsck */
enum {
    FSCK_WELL = 0,      /* no problems found */
    FSCK_WRONG = 1,     /* problems found */
    FSCK_UNCHECKED = 2, /* the check could not run */
};

/* paxfs restart */
enum {
    RESTART_DONE = 0,        /* restarted */
    RESTART_FAILED = 1,      /* the restart failed */
    RESTART_NOT_WORKING = 2, /* restarted, but the host does not work yet, or the mount was lost */
};

/* paxfs backup FILE */
enum {
    BACKUP_CURRENT = 0,    /* the backup is current */
    BACKUP_FAILED = 1,     /* no backup was written */
    BACKUP_BEHIND = 2,     /* no majority confirmed the backup, so it replaced no file */
    BACKUP_INCOMPLETE = 3, /* the backup lacks file data, so it replaced no file */
};

/* paxfs backup run, paxfs backup prune */
enum {
    BACKUP_RUN_DONE = 0,    /* success */
    BACKUP_RUN_FAILED = 1,  /* no backup was added, or prune could not run */
    BACKUP_RUN_WARNING = 2, /* done, but a problem was found; run counts damage only once */
};

/* paxfs backup verify, paxfs backup list */
enum {
    RESTORABLE_YES = 0,     /* every backup would restore */
    RESTORABLE_UNKNOWN = 1, /* the check could not run */
    RESTORABLE_NO = 2,      /* a backup would not restore */
    RESTORABLE_PARTLY = 3,  /* every backup would restore, but one lacks file data */
};

/* paxfs backup ls, paxfs backup extract, paxfs restore */
enum {
    SALVAGE_COMPLETE = 0, /* nothing was lost */
    SALVAGE_FAILED = 1,   /* the command failed */
    SALVAGE_PARTIAL = 3,  /* only a part was recovered */
};

/* paxfs mount, mount.paxfs: as mount(8) */
enum mount_exit {
    MOUNT_OK = 0,          /* mounted */
    MOUNT_USAGE = 1,       /* wrong usage or no permission */
    MOUNT_SYSTEM = 2,      /* system error */
    MOUNT_INTERRUPTED = 8, /* interrupted */
    MOUNT_FSTAB = 16,      /* mounted, but /etc/fstab not updated */
    MOUNT_FAILED = 32,     /* not mounted, or the mount cannot work */
};

#endif
