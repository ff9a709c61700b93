/* fs/fuse/cache/doubts.h: the inodes of which the kernel may have an old copy, and the order of the
 * rounds that settle them (docs/internals/settling.md).
 *
 * A change that the kernel has not made itself adds a doubt before it is committed. A round takes
 * all doubts of its inode once they are committed, and fs/fuse/settle.h then corrects the kernel.
 * An inode without doubts has the right pages, size and permissions, whichever replies the kernel
 * discards.
 *
 * This module does no I/O and reads no clock. All functions are thread-safe. */
#ifndef FS_FUSE_CACHE_DOUBTS_H
#define FS_FUSE_CACHE_DOUBTS_H

#include <stddef.h>
#include <sys/types.h>

#include "base/limits.h"
#include "fs/attr.h"

/* The time that a thread may take to apply a reply. */
constexpr uint64_t DOUBTS_APPLY_NS = 500 * NS_PER_MS;
/* No other host waits for a round that has been blocked for this long. */
constexpr uint64_t DOUBTS_STUCK_NS = 10 * NS_PER_S;

/* The kernel's size may always be too small. */
struct doubt {
    uint64_t from, to; /* the bytes whose pages may be old */
    bool may_be_large, has_old_rights;
};
constexpr struct doubt DOUBT_DATA = {.to = UINT64_MAX, .may_be_large = true};
constexpr struct doubt DOUBT_ALL = {.to = UINT64_MAX, .may_be_large = true, .has_old_rights = true};

struct doubts;

struct doubts_host {
    void *context;
    bool (*is_held)(void *context, uint64_t ino);
    bool (*is_open)(void *context, uint64_t ino);
    /* The kernel may hold the inode from before a takeover, so its data is in doubt. */
    bool (*is_inherited)(void *context, uint64_t ino);
    /* Calls doubts_begin_round() soon, in another thread. All these run under the table's mutex. */
    void (*start_round)(void *context, uint64_t ino);
};

/* The store has applied @slot. Returns nullptr without memory. */
struct doubts *doubts_new(struct doubts_host host, uint64_t slot);
void doubts_free(struct doubts *t);

/* ---- changes ---- */

/* The change in @slot, which need not be committed yet, or with 0 one of this host. A round begins
 * without a call that waits for it if the file is open, or if the permissions are in doubt. */
void doubts_add(struct doubts *t, uint64_t ino, struct doubt doubt, uint64_t slot);
/* Any slot may have changed @ino. Only an open file is settled without a call that waits. */
void doubts_add_unknown(struct doubts *t, uint64_t ino, bool is_committed);
/* Another host's change of @ino is committed. Call this before looking whether the kernel holds it.
 */
void doubts_on_committed(struct doubts *t, uint64_t ino, uint64_t slot);
/* All changes up to @slot are committed, and have their doubts. */
void doubts_on_announced(struct doubts *t, uint64_t slot);
/* Another host's change of @ino after @slot has been committed. Rarely, this misses one. */
bool doubts_is_overtaken(struct doubts *t, uint64_t ino, uint64_t slot);
/* A reply with the attributes of @slot gives @ino to the kernel, which now counts as holding it. */
void doubts_on_entry(struct doubts *t, uint64_t ino, uint64_t slot);
void doubts_on_forget(struct doubts *t, uint64_t ino);

/* The slot through which the kernel has all changes of @ino that other hosts wait for. */
uint64_t doubts_settled_slot(struct doubts *t, uint64_t ino, uint64_t now_ns);
uint64_t doubts_announced_slot(const struct doubts *t);
/* Some round is due or running. */
bool doubts_are_active(const struct doubts *t);

/* ---- calls ---- */

/* Returns false if @ino has no doubt. Otherwise sets *@all, unless it is nullptr. */
bool doubts_find(struct doubts *t, uint64_t ino, struct doubt *all);

struct doubt_wait {
    uint64_t round;
    struct doubt_wait *next;
};
/* Returns false if @ino has no doubt. Otherwise doubts_end_round() will return @wait. */
[[nodiscard]] bool doubts_await(struct doubts *t, uint64_t ino, struct doubt_wait *wait);

/* ---- replies that the kernel never discards ---- */

/* The kernel applies a reply when its thread runs again, which can be after a later round. */
struct forced_reply {
    uint64_t ino;
    pid_t thread;
    uint64_t ctime_ns; /* of a reply with attributes; otherwise 0 */
    uint64_t end;      /* a WRITE raises the kernel's size to this; otherwise 0 */
    uint64_t until_ns;
    bool is_suspect; /* see doubts_on_lowered() */
};
/* Call it before @reply is sent. Returns false, and records nothing, if doubts_is_overtaken(). */
[[nodiscard]] bool doubts_on_forced(struct doubts *t, struct forced_reply reply, uint64_t slot);
/* Returns the last such reply for @ino, if the kernel may not have applied it yet; otherwise zeros.
 * @thread, which may be 0, has sent a request, and has therefore applied its own. */
struct forced_reply doubts_find_forced(struct doubts *t, uint64_t ino, pid_t thread,
                                       uint64_t now_ns);
void doubts_end_forced(struct doubts *t, const struct forced_reply *reply);
/* The size is lowered below the end of the WRITE @reply. Nothing shows whether the kernel has
 * applied that, so the size stays in doubt, and doubts_tick() repeats the round until the reply's
 * time is over. */
void doubts_on_lowered(struct doubts *t, const struct forced_reply *reply);
void doubts_tick(struct doubts *t, uint64_t now_ns);

/* ---- rounds ---- */

struct doubt doubts_begin_round(struct doubts *t, uint64_t ino);
/* The round is between reading the file's size and raising the kernel's to it. */
void doubts_set_raising(struct doubts *t, uint64_t ino, bool is_raising);
bool doubts_is_raising(struct doubts *t, uint64_t ino);
/* The running round covers all changes of @ino up to this slot. */
uint64_t doubts_round_slot(struct doubts *t, uint64_t ino);
/* Returns the waits that have ended. Unless @is_settled, the next call that waits starts a round.
 */
[[nodiscard]] struct doubt_wait *doubts_end_round(struct doubts *t, uint64_t ino, bool is_settled);
/* Ends and returns all waits. */
[[nodiscard]] struct doubt_wait *doubts_take_waits(struct doubts *t);
/* The same when no round will run any more. Refuses later waits. */
[[nodiscard]] struct doubt_wait *doubts_close(struct doubts *t);

#endif
