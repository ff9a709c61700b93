/* cli/common/bounded.h: runs a function with a time limit.
 *
 * Not even SIGKILL ends a system call on a hung disk or mount, so the function runs in a child
 * process that can be abandoned. The child keeps none of the caller's descriptors; otherwise a
 * program that reads the command's output through a pipe would wait for the child. */
#ifndef CLI_COMMON_BOUNDED_H
#define CLI_COMMON_BOUNDED_H

#include <stddef.h>
#include <stdio.h>

struct bounded {
    int (*run)(void *data); /* returns 0 to 255 */
    void *data;             /* changes to its `size` bytes are kept, also after a timeout */
    size_t size;
    int timeout_s;
    FILE *out; /* receives the function's stdout and stderr; NULL: they stay separate */
};

/* Returns the function's result; -ETIMEDOUT; -EINTR if a signal ended it; or another -errno if it
 * could not start. */
int bounded_run(const struct bounded *b);

#endif
