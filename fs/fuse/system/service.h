/* fs/fuse/system/service.h: identifies the systemd unit or container of a process by its cgroup.
 *
 * A fence must cover all threads, children and helpers of a program, and must outlive each of them.
 * The cgroup v2 path has these properties. Two services that share a number are fenced together,
 * which is safe, but one service with two numbers would be fenced only in part. The path is
 * therefore cut where the subgroups of a unit, a container or a pod begin. */
#ifndef FS_FUSE_SYSTEM_SERVICE_H
#define FS_FUSE_SYSTEM_SERVICE_H

#include <stdint.h>
#include <sys/types.h>

#include "consensus/state/fences.h"

/* Returns the service of the content of /proc/PID/cgroup, or SERVICE_ANY. */
uint16_t service_of_cgroups(const char *text);
/* Returns the service of @thread, or SERVICE_ANY. Takes several microseconds. */
uint16_t service_of_thread(pid_t thread);

#endif
