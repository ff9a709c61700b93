/* fs/fuse/ops/rollback.h: recognizes the SETATTR with which the kernel undoes a failed write.
 *
 * If a direct write beyond the kernel's cached size fails, fuse_direct_IO() truncates the file to
 * that size. This would discard everything that other hosts have appended. The request is identical
 * to that of ftruncate(), and no WRITE precedes it if the caller's buffer is invalid.
 *
 * Rule: a truncation through a descriptor is applied only if a program requested it. The caller's
 * state in /proc shows this. If it does not, the order of the requests decides: the kernel probes
 * security.capability before every real truncation, and never between a WRITE and its rollback.
 *
 * All functions are thread-safe. Callers outside the PID namespace share the thread ID 0. */
#ifndef FS_ROLLBACK_H
#define FS_ROLLBACK_H

#include <stdint.h>
#include <sys/types.h>

/* A GETXATTR has requested the size of security.capability. */
void rollback_on_probe(uint64_t ino, pid_t thread);
/* A WRITE counts as failed from its arrival until rollback_on_written(). */
void rollback_on_write(uint64_t ino, pid_t thread);
void rollback_on_written(uint64_t ino, pid_t thread);
/* Call this for every SETATTR with a size. @may_be_rollback: it has a handle and sets nothing else.
 * False: the request must not be applied. */
bool rollback_permits_truncation(uint64_t ino, pid_t thread, bool may_be_rollback);

#endif
