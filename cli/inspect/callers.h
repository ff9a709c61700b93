/* cli/inspect/callers.h: looks up the users of a mount in /proc. It sends no request to the mount,
 * which may hang. */
#ifndef CLI_INSPECT_CALLERS_H
#define CLI_INSPECT_CALLERS_H

#include <stddef.h>
#include <stdint.h>

/* Sets @out to the name of @pid's program, or to "". */
void callers_name(uint64_t pid, char *out, size_t room);
/* Finds the path below @mount by which @pid has opened @ino. @out has PATH_MAX bytes. */
bool callers_find_path(uint64_t pid, const char *mount, uint64_t ino, char *out);
/* Returns the process of @thread, or 0 if the thread has exited. */
uint64_t callers_process(uint64_t thread);

#endif
