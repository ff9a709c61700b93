/* cli/common/can_stop.h: `paxfs status --can-stop`, and the warnings of a stop or an unmount. */
#ifndef CLI_COMMON_CAN_STOP_H
#define CLI_COMMON_CAN_STOP_H

#include "rpc/admin.h"

/* Gives the stores a slot to apply, so that one with a hung disk stalls even in an idle cluster.
 * Also asks the members to connect to this host's advertised address. */
void can_stop_begin_tests(const char *state_dir);
/* Waits until no host or link that failed before this call still counts as up. */
void can_stop_await_evidence(void);
/* Returns 0 if the other hosts can spare this one and it could rejoin them, and otherwise 1. */
int can_stop_exit(const msgpack_object *status);
void can_stop_print(FILE *out, const msgpack_object *status);
/* Repeats the report of refused writes, which ends with the daemon. The program that made them may
 * have received no error. Unless the mount has just been synced, also warns of early changes that
 * the daemon has yet to send. */
void can_stop_warn_of_unmount(const char *state_dir, bool is_synced);
/* The daemon is about to exit without passing a mount to the next one, so the locks that guard its
 * early changes end. Also repeats the report of refused writes. */
void can_stop_warn_of_early_changes(const char *state_dir, const msgpack_object *status);

#endif
