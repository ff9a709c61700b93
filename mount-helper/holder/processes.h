/* mount-helper/holder/processes.h: finds holders and daemons in /proc. */
#ifndef MOUNT_HELPER_HOLDER_PROCESSES_H
#define MOUNT_HELPER_HOLDER_PROCESSES_H

#include <stddef.h>
#include <sys/types.h>

/* Reads the start of /proc/@pid/@name into @out, which must be zeroed. Two NUL bytes remain. */
bool processes_read(pid_t pid, const char *name, char *out, size_t room);

/* Returns true if @pid has the caller's user, mount namespace and root directory. */
bool processes_is_trusted(pid_t pid);

/* Returns a trusted process named @program for which @matches returns true, or 0. @argument is the
 * value of its option --state, or "". */
typedef bool processes_matches(pid_t pid, const char *argument, const char *state_dir);
pid_t processes_search(const char *program, processes_matches *matches, const char *state_dir);

#endif
