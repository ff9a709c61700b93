#include "mount-helper/cli/common/starting.h"

#include <errno.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/escape.h"
#include "mount-helper/cli/common/report.h"
#include "mount-helper/complain.h"
#include "mount-helper/daemon.h"
#include "mount-helper/fstab.h"
#include "mount-helper/mounting.h"

#define CONNECTS_MS 2000 /* time for a new daemon to connect to its peers */

int starting_daemon(const char *verb, const char *state_dir)
{
    char log_path[PATH_MAX + 16], error[1024];
    snprintf(log_path, sizeof log_path, "%s/paxfsd.log", state_dir);
    struct daemon_launch launch = {.state_dir = state_dir, .log_path = log_path};
    int rc = daemon_ensure(&launch, NULL, error, sizeof error);
    if (rc < 0)
        complain("%s: %s", verb, error);
    return rc;
}

/* Runs mount(8), which takes the options from /etc/fstab. Returns 0, or -EIO after an error was
 * printed. */
static int mount_by_fstab(const char *dir)
{
    char *arguments[] = {(char *)"mount", (char *)dir, NULL};
    pid_t child;
    int status = -1;
    fflush(NULL);
    int rc = posix_spawnp(&child, arguments[0], NULL, NULL, arguments, environ);
    if (rc != 0)
        complain("cannot run mount(8): %s; run instead: paxfs mount %s", strerror(rc), dir);
    else if (waitpid(child, &status, 0) == child && status == 0)
        return 0;
    else if (!fstab_has_helper())
        complain("mount(8) cannot find /sbin/mount.paxfs; link it there, or run: paxfs mount %s",
                 dir);
    return -EIO;
}

int starting_mount(const char *state_dir)
{
    char dir[PATH_MAX];
    bool has_mount = geteuid() == 0 && fstab_find("/etc/fstab", state_dir, dir) == 0;
    if (has_mount && mounting_state(dir, state_dir) != MOUNT_OURS && mount_by_fstab(dir) < 0)
        return -EIO;
    if (has_mount)
        printf("paxfsd is running; %s is mounted\n", ESCAPED(dir));
    else
        printf("paxfsd is running\n");
    fflush(stdout);
    report_quorum(state_dir, CONNECTS_MS);
    return 0;
}
