#include "cli/snapshot/restore/wrappers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/libc.h"
#include "mount-helper/daemon.h"

static void add_files(struct wrappers *w, pid_t pid, dev_t device)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/fd", (int)pid);
    DIR *descriptors = opendir(path);
    if (!descriptors)
        return;
    for (const struct dirent *e; w->file_count < WRAPPERS_MAX && (e = readdir(descriptors));) {
        struct statx st; /* from the cache, because another filesystem may hang */
        if (statx(dirfd(descriptors), e->d_name, AT_STATX_DONT_SYNC, STATX_TYPE | STATX_INO, &st) ==
                0 &&
            S_ISREG(st.stx_mode) && makedev(st.stx_dev_major, st.stx_dev_minor) == device)
            w->files[w->file_count++] = st.stx_ino;
    }
    closedir(descriptors);
}

void wrappers_find(struct wrappers *w, dev_t device)
{
    *w = (struct wrappers){.process_count = 0};
    for (pid_t pid = getpid(); pid > 0 && w->process_count < WRAPPERS_MAX;
         pid = daemon_parent_of(pid)) {
        w->processes[w->process_count++] = pid;
        add_files(w, pid, device);
    }
}

bool wrappers_own_flock(const struct wrappers *w, uint64_t ino, pid_t pid)
{
    for (unsigned i = 0; i < w->process_count; i++)
        if (w->processes[i] == pid)
            return true;
    for (unsigned i = 0; i < w->file_count; i++)
        if (w->files[i] == ino)
            return pid > 0 && kill(pid, 0) < 0 && errno == ESRCH;
    return false;
}
