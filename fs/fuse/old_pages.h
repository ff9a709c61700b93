/* fs/fuse/old_pages.h: pages of files whose mtime another host has set. That may be the mtime from
 * before a write: then the kernel sees no change, and has to be told.
 *
 * After such a notice it ignores the attributes that it had asked for before, and goes on with the
 * old size and mode. So the notice is put off until no read has waited for a moment. Meanwhile the
 * file's attributes are not lent, and where the kernel asks for them in order to read, it gets an
 * mtime that is some nanoseconds off: so it drops the pages by itself. A stat that asks gets the
 * true one; should that answer overtake the other, the read goes on with the old pages, unless
 * the file is steady (fs/fuse/followed.h).
 *
 * A directory's entries cannot be dropped in that way: its notice waits only for a read that is
 * waiting already. Any thread. */
#ifndef FS_OLD_PAGES_H
#define FS_OLD_PAGES_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct frontend;

/* Notices that wait; beyond so many they go at once. Changed under the frontend's calls_lock. */
struct old_pages {
    _Atomic uint32_t count;
    uint32_t total; /* ever put off */
    struct late_notice {
        uint64_t ino;
        uint64_t since_ns; /* the kernel may have had old pages for so long */
        uint64_t busy_ns;  /* when an mtime was last set, or a read seen to wait */
        uint32_t skew;     /* see old_pages_skew() */
    } late[256];
};

void old_pages_drop(struct frontend *f, uint64_t ino, bool is_dir);
void old_pages_tick(struct frontend *f, uint64_t now_ns);
/* A notice of @ino waits. */
bool old_pages_has(struct frontend *f, uint64_t ino);
/* The kernel is about to read @ino: the bits that are to be flipped in the mtime that it gets. */
uint32_t old_pages_skew(struct frontend *f, uint64_t ino);
/* Notices wait: should this daemon end, the next one has to send them. */
bool old_pages_are_left(const struct frontend *f);

#endif
