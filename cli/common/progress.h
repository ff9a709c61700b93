/* cli/common/progress.h: the progress line of a long command. It is shown on stderr,
 * and only if stderr is a terminal. There is one line per process, used by one thread at a time. */
#ifndef CLI_COMMON_PROGRESS_H
#define CLI_COMMON_PROGRESS_H

#include <msgpack.h>
#include <stdint.h>

bool progress_is_shown(void);
/* Reports that the step @what, a string constant, has processed @bytes of about @total (0:
 * unknown). The rate is measured from the first call with this @what. */
void progress_update(const char *what, uint64_t bytes, uint64_t total);
/* The same for a transfer in the daemon's status: an object with `bytes`, `total_bytes` and
 * `elapsed_ms`. */
void progress_update_from(const char *what, const msgpack_object *transfer);
/* Erases the line. Call it before printing to stdout; complain() erases the line itself. */
void progress_erase(void);

#endif
