/* volumes/confinement.h: limits the capabilities and system calls of the plugin and the driver.
 *
 * Their units cannot do this, because a unit's limits also bind the commands of its drop-ins. */
#ifndef VOLUMES_CONFINEMENT_H
#define VOLUMES_CONFINEMENT_H

enum confinement { CONFINEMENT_NO_MOUNTS, CONFINEMENT_BIND_MOUNTS };

/* Call this before the first thread starts. If the kernel or an existing system call filter
 * prevents a step, it is skipped with a warning that begins with @program. */
void confinement_enter(const char *program, enum confinement kind);

#endif
