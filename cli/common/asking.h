/* cli/common/asking.h: ask the daemon of a state directory, and tell a person what went
 * wrong. */
#ifndef MOUNT_HELPER_ASKING_H
#define MOUNT_HELPER_ASKING_H

#include <limits.h>
#include <stdbool.h>

#include "cli/common/print.h"
#include "state/config.h"

/* Sets the name that begins the error if the daemon does not respond. @name is not copied. */
void asking_set_command(const char *name);
const char *asking_command(void);

/* Complains by itself: no daemon, no answer, or the daemon's refusal. 0: free @response with
 * admin_response_deinit(); else -errno, with a refusal in @response->error.
 * @params: packed map or NULL. */
int asking_call(const char *state_dir, const char *method, const struct buffer *params,
                struct admin_response *response);
/* The same, and prints the answer on stdout. Returns an exit code. */
int asking_print(const char *state_dir, const char *method, const struct buffer *params,
                 print_value *print);
/* As asking_call(), without a time limit. Passes the descriptor @fd along, unless it is -1. */
int asking_call_unlimited(const char *state_dir, const char *method, const struct buffer *params,
                          int fd, struct admin_response *response);
/* Prints the failure of admin_ask(). */
void asking_complain(const char *state_dir, const struct admin_response *response);

enum { ASKING_PROBLEM_SIZE = 2 * PATH_MAX + 1536 };
/* Prints an error and returns true if this host was removed, or its state is known to be outdated.
 * Its daemon then stops by itself, so the start of one proves nothing. */
bool asking_report_exclusion(const char *state_dir);
/* Why admin_call() failed with @rc. Returns @out. */
const char *asking_problem(const char *state_dir, int rc, char out[ASKING_PROBLEM_SIZE]);
/* Whether no daemon can start on @state_dir because this host lacks its address. Loads @c. */
bool asking_has_lost_address(const char *state_dir, struct config *c);
/* True when admin_call() failed with @rc because no daemon runs. */
bool asking_found_none(int rc);

/* Call this before a question about state that all hosts share, or a change to it: the answer then
 * knows of all that was acknowledged on any host, as far as that is to be had in a moment.
 * Returns false if the host has not caught up in time. */
bool asking_catch_up(const char *state_dir);
/* The same before printing such state. Warns if the host has not caught up, but only on a terminal,
 * because scripts expect no message. */
void asking_catch_up_or_warn(const char *state_dir);

enum asking_progress { ASKING_CURRENT, ASKING_BEHIND, ASKING_BEFORE_FIRST_QUORUM };
/* The same, but also tells if the host is behind because its mount has never had a quorum. */
enum asking_progress asking_progress(const char *state_dir);

/* Prints that this host has no quorum, followed by @consequence. */
void asking_complain_of_quorum(const char *consequence);
/* Until the process exits, reports each loss of the quorum, during which calls on the mount wait.
 */
void asking_watch_quorum(const char *state_dir);
bool asking_lacks_quorum(const char *state_dir);
bool asking_has_reason(const msgpack_object *status, const char *code);

/* Before a daemon stops: prints a warning if its host has the only current copy of the files. */
void asking_warn_of_one_copy(const char *state_dir);

#endif
