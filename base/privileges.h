/* base/privileges.h: what root may do and others may not, held back until it is needed.
 *
 * Capabilities belong to threads, and new threads inherit them. A program that never restricts
 * itself, or has no capabilities, may raise and lower all the same. */
#ifndef BASE_PRIVILEGES_H
#define BASE_PRIVILEGES_H

#include <linux/capability.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define PRIVILEGE(capability) (UINT64_C(1) << (capability))

/* This process keeps @held, to be raised, of which @used are in force at all times; it, and what it
 * executes, never has another one again. Before there are other threads. 0 or -errno. */
int privileges_restrict(uint64_t held, uint64_t used);
/* Put @wanted in force for this thread, as far as they are held. Gives what was in force before. */
uint64_t privileges_raise(uint64_t wanted);
void privileges_restore(uint64_t before);
/* @thread (0: this process) is known to be outside the initial user namespace, so its capabilities
 * do not count for devices and trusted.* attributes. */
bool privileges_are_nested(pid_t thread);

#endif
