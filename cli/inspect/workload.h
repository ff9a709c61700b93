/* cli/inspect/workload.h: what programs do with files, timed, in a new directory below a given
 * one: any filesystem. It takes WORKLOAD_BYTES there at most, and all of it is removed at the end.
 */
#ifndef MOUNT_HELPER_WORKLOAD_H
#define MOUNT_HELPER_WORKLOAD_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/clock.h"
#include "base/limits.h"

#define WORKLOAD_BYTES (512 * MIB) /* with what filesystems add to small files */

struct workload {
    char dir[PATH_MAX]; /* its own */
    int dir_fd, file_fd;
    uint64_t files, renamed, removed, synced; /* small ones */
    uint64_t big_bytes;
    pid_t rival;                 /* who wants the same locks; 0: nobody */
    volatile int *interrupted;   /* not 0: end soon */
    uint64_t *samples;           /* ns, of the last step; sorted */
    uint64_t count, duration_ns; /* of samples; of the whole step */
};

struct workload_step {
    const char *key, *title;
    uint64_t bytes; /* that one operation moves, where that is what counts; else 0 */
};
extern const struct workload_step workload_steps[];
extern const unsigned workload_step_count;

/* 0 or -errno: nothing is there then. */
int workload_open(struct workload *w, const char *dir, volatile int *interrupted);
/* Do step @index, in ascending order, over and over for @limit_ns, or less where there is enough
 * to tell. 0; -EINTR: interrupted; -errno of the operation that failed. */
int workload_run(struct workload *w, unsigned index, uint64_t limit_ns);
/* The duration within which @part (0 to 1) of the last step's operations were done. */
uint64_t workload_percentile(const struct workload *w, double part);
/* Remove everything. 0 or -errno: something is left in w->dir. */
int workload_close(struct workload *w);

#endif
