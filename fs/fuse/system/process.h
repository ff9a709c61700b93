/* fs/fuse/system/process.h: identifies a process, and finds out whether it still runs.
 *
 * These functions can wait for a process that is in execve() or in a page fault. They must not run
 * on a thread that the mount needs to serve that process. */
#ifndef FS_FUSE_SYSTEM_PROCESS_H
#define FS_FUSE_SYSTEM_PROCESS_H

#include <stdint.h>
#include <sys/types.h>

/* Returns the identity of @thread's process, which combines its ID and its start time, if getpid()
 * returns @own_pid in that process. Otherwise, or if /proc does not show it, returns 0. */
uint64_t process_with_pid(pid_t thread, pid_t own_pid);
/* Returns the ID of @process in the daemon's PID namespace. */
pid_t process_id(uint64_t process);
bool process_has_thread(uint64_t process, pid_t thread);
/* The same for the process with the ID @pid. It does not read /proc, and never waits. */
bool process_id_has_thread(pid_t pid, pid_t thread);
/* Returns false once all threads of @process have begun to exit, which is before its files are
 * closed. */
bool process_is_running(uint64_t process);
/* Returns true once @process has also unmapped and closed its files. */
bool process_has_exited(uint64_t process);
/* Returns the wall clock time at which the process @pid has started, or 0. */
uint64_t process_start_time_ns(pid_t pid);
/* Returns true if @thread belongs to @process or to one of its descendants. Does not wait. */
bool process_is_ancestor(uint64_t process, pid_t thread);
/* Returns true if a signal has made @thread exit. It must have begun to exit, and then the function
 * does not wait. */
bool process_was_killed(pid_t thread);
/* Returns true if @thread is in an uninterruptible sleep. */
bool process_is_blocked(pid_t thread);
/* Returns true if the kernel has created @thread for io_uring: a worker, or the thread of SQPOLL.
 */
bool process_is_io_worker(pid_t thread);
bool process_is_postgresql(pid_t thread);
/* Returns true if a child of a PostgreSQL server has the working directory @ino, on the filesystem
 * whose st_dev has the minor @device. */
bool process_is_backend_in(uint32_t device, uint64_t ino);
/* Returns true if @thread is such a child. */
bool process_is_backend(pid_t thread, uint32_t device, uint64_t ino);

#endif
