/* fs/fuse/tables/activity.h: counts the calls of each thread and on each file, for `paxfs top`.
 *
 * Each running command is a viewer with its own tables. A viewer expires unless it is renewed, so
 * a killed command leaves no cost behind: without a viewer, a call only compares one number. When
 * a table is full, the least busy entries are replaced, so the counts are lower bounds.
 *
 * One instance per process. Any thread. */
#ifndef FS_FUSE_TABLES_ACTIVITY_H
#define FS_FUSE_TABLES_ACTIVITY_H

#include <stdint.h>

enum { ACTIVITY_VIEWERS_MAX = 4, ACTIVITY_ENTRIES = 512, ACTIVITY_EXPIRY_MS = 5000 };
/* For the ranking, a call weighs as much as this many bytes. */
enum { ACTIVITY_CALL_BYTES = 4096 };

struct activity_entry {
    uint32_t thread; /* for a file, its latest known caller; 0: the kernel */
    uint64_t ino;    /* 0: none */
    uint64_t calls, bytes_read, bytes_written;
};

/* An entry without calls is unused. */
struct activity {
    uint64_t since_ns;
    struct activity_entry threads[ACTIVITY_ENTRIES], files[ACTIVITY_ENTRIES];
};

void activity_count(const struct activity_entry *call, uint64_t now_ns);
/* Adds or renews the viewer @id. Unless @taken is NULL, moves the viewer's counts there, the
 * busiest first. Returns 0, or -EBUSY if there are too many viewers. */
int activity_view(uint64_t id, uint64_t now_ns, struct activity *taken);
void activity_leave(uint64_t id);

#endif
