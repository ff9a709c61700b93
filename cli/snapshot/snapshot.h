/* cli/snapshot/snapshot.h: the subcommands of `paxfs snapshot`. Each takes its
 * arguments, where argv[0] is the subcommand, and returns an exit code. */
#ifndef CLI_SNAPSHOT_SNAPSHOT_H
#define CLI_SNAPSHOT_SNAPSHOT_H

#include "fs/command.h"
#include "rpc/admin.h"

int snapshot_create(int argc, char **argv);   /* create.c */
int snapshot_keep(int argc, char **argv);     /* create.c */
int snapshot_list(int argc, char **argv);     /* list.c */
int snapshot_abandon(int argc, char **argv);  /* abandon.c */
int snapshot_delete(int argc, char **argv);   /* delete.c */
int snapshot_restore(int argc, char **argv);  /* restore.c */
int snapshot_diff(int argc, char **argv);     /* diff.c */
int snapshot_schedule(int argc, char **argv); /* settings.c */
int snapshot_access(int argc, char **argv);   /* settings.c */

/* Returns a bit for each automatic rule of @snapshots, which is a list or that key of a status. */
unsigned snapshot_automatic_rules(const msgpack_object *snapshots);

/* For `paxfs config set`. The schedule is "off" or all its rules, as in "hourly=24,daily=7"; the
 * access is "root", "group:GROUP" or "all". Return 0, -EINVAL, or -EIO after printing an error. */
int snapshot_set_schedule(const char *state_dir, const char *value, enum fs_set_verdict *verdict);
int snapshot_set_access(const char *state_dir, const char *value, enum fs_set_verdict *verdict);

#endif
