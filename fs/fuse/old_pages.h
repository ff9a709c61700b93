/* fs/fuse/old_pages.h: pages of files whose mtime another host has set. That may be the mtime from
 * before a write: then the kernel sees no change, and has to be told.
 *
 * After such a notice it ignores the attributes that it had asked for before, and goes on with the
 * old size and mode. A read that waits for the end of a claim has asked before all that comes with
 * it: so the notice waits for that read. */
#ifndef FS_OLD_PAGES_H
#define FS_OLD_PAGES_H

#include <stdbool.h>
#include <stdint.h>

struct frontend;

/* Notices that wait; beyond so many they go at once. Under the frontend's calls_lock. */
struct old_pages {
    uint32_t count;
    struct late_notice {
        uint64_t ino;
        uint64_t since_ns, read_ns; /* when a read was first, and last, seen to wait */
    } late[256];
};

/* Any thread. */
void old_pages_drop(struct frontend *f, uint64_t ino);
void old_pages_tick(struct frontend *f, uint64_t now_ns);
/* Notices wait: should this daemon end, the next one has to send them. */
bool old_pages_are_left(struct frontend *f);

#endif
