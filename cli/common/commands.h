/* cli/common/commands.h: the verbs of `paxfs`, one function each: arguments in (argv[0] is
 * the verb), exit code out. They print and complain by themselves. */
#ifndef MOUNT_HELPER_COMMANDS_H
#define MOUNT_HELPER_COMMANDS_H

#include "base/exit_codes.h"

int command_init(int argc, char **argv);  /* init.c */
int command_mount(int argc, char **argv); /* mount.c */
int command_umount(int argc, char **argv);
int command_start(int argc, char **argv);
int command_stop(int argc, char **argv);
int command_restart(int argc, char **argv); /* restart.c */
int command_leader(int argc, char **argv);
int command_status(int argc, char **argv); /* report.c */
int command_verify(int argc, char **argv);
int command_top(int argc, char **argv);     /* top.c */
int command_member(int argc, char **argv);  /* member.c */
int command_keys(int argc, char **argv);    /* keys.c */
int command_locks(int argc, char **argv);   /* locks.c */
int command_ps(int argc, char **argv);      /* ps.c */
int command_trace(int argc, char **argv);   /* trace.c */
int command_watch(int argc, char **argv);   /* watch.c */
int command_debug(int argc, char **argv);   /* debug.c */
int command_join(int argc, char **argv);    /* join.c */
int command_backup(int argc, char **argv);  /* backup.c */
int command_compact(int argc, char **argv); /* compact.c */
int command_restore(int argc, char **argv); /* restore.c */
int command_recover(int argc, char **argv); /* recover.c */
int command_fsck(int argc, char **argv);    /* fsck.c */
int command_doctor(int argc, char **argv);  /* doctor.c */
int command_bench(int argc, char **argv);   /* bench.c */
int command_upgrade(int argc, char **argv); /* upgrade.c */
int command_ahead(int argc, char **argv);   /* ahead.c */
int command_fence(int argc, char **argv);   /* fence.c */
int command_unfence(int argc, char **argv);
int command_notify(int argc, char **argv);  /* notify.c */
int command_quota(int argc, char **argv);   /* quota.c */
int command_config(int argc, char **argv);  /* config.c */
int command_incidents(int argc, char **argv);
int command_snapshot(int argc, char **argv);
int command_volume(int argc, char **argv);
int command_dev(int argc, char **argv);     /* dev.c */

/* restart.c: restarts the daemon. Returns its new process ID, or 0 after printing an error. */
int restart_daemon(const char *state_dir);
/* notify.c: sets `notify` to "on" or "off" in a running daemon, and waits for the effect. Returns 0,
 * or -1 after printing an error. */
int notify_change(const char *state_dir, const char *value);

#endif
