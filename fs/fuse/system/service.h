/* fs/fuse/system/service.h: identifies the systemd unit or container of a process by its cgroup.
 *
 * A fence must cover all threads, children and helpers of a program, and must outlive each of them.
 * The cgroup v2 path has these properties. Two services that share a number are fenced together,
 * which is safe, but one service with two numbers would be fenced only in part. The path is
 * therefore cut where the subgroups of a unit, a container or a pod begin.
 *
 * Locks and handles record the numbers, so a daemon that cuts a path differently must not take over
 * the mount (node/takeover_floor.h). */
#ifndef FS_FUSE_SYSTEM_SERVICE_H
#define FS_FUSE_SYSTEM_SERVICE_H

#include <stdint.h>
#include <sys/types.h>

#include "consensus/state/fences.h"
#include "fs/lock_table.h"

struct service {
    uint16_t number;           /* SERVICE_ANY: unidentified */
    char unit[LOCK_UNIT_SIZE]; /* the last name in the cut path, shortened; "": there is none */
};

#define LOGIN_UID_NONE UINT32_MAX

/* @text is the content of /proc/PID/cgroup, and @login_uid that of /proc/PID/loginuid. */
struct service service_of_cgroups(const char *text, uint32_t login_uid);
/* Takes several microseconds, unless @thread is 0. */
struct service service_of_thread(pid_t thread);

#endif
