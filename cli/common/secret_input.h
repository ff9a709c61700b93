/* cli/common/secret_input.h: secrets that a person gives: keys and tokens. On a command line
 * everybody on the host can see them (ps) while the command runs; a file or stdin shows them to
 * nobody. */
#ifndef MOUNT_HELPER_SECRET_INPUT_H
#define MOUNT_HELPER_SECRET_INPUT_H

#include <stddef.h>

enum { SECRET_INPUT_MAX = 4096 };

/* All of the file @path, or of stdin for "-"; without the line end after a single line. Complains
 * by itself: 0 or -errno. */
int secret_input_read(const char *path, char out[SECRET_INPUT_MAX]);
/* Take a secret from an argument, and the argument out of sight from now on. -E2BIG. */
int secret_input_take(char *argument, char out[SECRET_INPUT_MAX]);

#endif
