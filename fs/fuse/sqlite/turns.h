/* fs/fuse/sqlite/turns.h: makes hosts take turns on a database in WAL mode.
 *
 * Only one host gets the open lock on FILE-shm (fs/fuse/locks/host_memory.h), but SQLite calls no
 * busy handler for that lock. It does for its first lock on the main file, so the mount delays or
 * refuses that lock while another host has the database. This is no safety rule: a connection that
 * passes by mistake is still refused the open lock. See docs/internals/locks.md. */
#ifndef FS_FUSE_SQLITE_TURNS_H
#define FS_FUSE_SQLITE_TURNS_H

#include "fs/fuse/frontend_call.h"

/* @c is an encoded lock request of @user that has begun to wait. Returns true if the caller is to
 * submit it. Otherwise this module refuses it, or submits it later. Worker threads. */
bool sqlite_turns_admit(struct call *c, uid_t user);

/* ---- any thread ---- */

/* The cluster has granted @c, or has refused it with the errno @error. Returns true if that result
 * is not final. The caller must then unlock a granted lock, and call sqlite_turns_wait(). */
bool sqlite_turns_must_yield(struct call *c, int error);
/* Takes the node's reference to @c, and refuses it or submits it again later. */
void sqlite_turns_wait(struct call *c);
/* Continues or ends the requests that need not wait any longer. Call it at each tick and stop. */
void sqlite_turns_tick(struct frontend *f);
/* The last descriptor with @handle is closed. */
void sqlite_turns_on_release(struct frontend *f, uint64_t handle);
void sqlite_turns_deinit(struct frontend *f);

#endif
