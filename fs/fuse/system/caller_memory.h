/* fs/fuse/system/caller_memory.h: reads the memory of a process that waits in a call.
 *
 * /proc/PID/maps and /proc/PID/mem wait for the process's mmap_lock. Another of its threads can
 * hold that lock while it waits for this mount, as munmap() does until the modified pages are
 * written back. Each read therefore runs in another thread, which is abandoned if it sleeps for
 * 100 ms. Until that thread ends, further reads of the same process fail immediately. */
#ifndef FS_FUSE_SYSTEM_CALLER_MEMORY_H
#define FS_FUSE_SYSTEM_CALLER_MEMORY_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

/* Copies the string at @address of @thread. @text is empty if it cannot be read. Any thread. */
void caller_memory_read(pid_t thread, uint64_t address, char text[PATH_MAX]);
/* Runs @examine in such a thread, on a copy of the @size bytes at @data, which may be PATH_MAX at
 * most. Returns false, with @data unchanged, if it could not run to its end. Any thread. */
bool caller_memory_examine(pid_t thread, void (*examine)(pid_t thread, void *data), void *data,
                           size_t size);
/* The ID of the process of @thread, or 0. It does not wait for that process. */
pid_t caller_process_id(pid_t thread);

#endif
