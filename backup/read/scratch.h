/* backup/read/scratch.h: a private temporary directory. A child process removes it when
 * this process releases it or exits, so it is also removed after a signal, including SIGKILL. */
#ifndef BACKUP_SCRATCH_H
#define BACKUP_SCRATCH_H

#include <limits.h>
#include <sys/types.h>

struct scratch {
    char path[PATH_MAX];
    pid_t remover;
    int pipe; /* the remover waits until this descriptor is closed */
};

/* Returns $TMPDIR, or /var/tmp. */
const char *scratch_default_parent(void);
/* Creates the directory in @parent, with mode 0700. Returns 0 or -errno. */
int scratch_create(struct scratch *s, const char *parent);
/* Removes the directory and its contents. Release several in the reverse order of creation. */
void scratch_release(struct scratch *s);

#endif
