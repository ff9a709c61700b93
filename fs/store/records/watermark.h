/* fs/store/records/watermark.h: the numbers that were still unused when a snapshot was created.
 *
 * Inode numbers, data IDs and cookies are never reused. A key that contains a number from above the
 * watermark therefore cannot exist in the snapshot, and its changes need no versions. Numbers are
 * not allocated in one sequence, because each host has a range for write-behind
 * (fs/store/claims.h). Pure. */
#ifndef FS_WATERMARK_H
#define FS_WATERMARK_H

#include "base/cursor.h"
#include "fs/store/records/state.h"

/* Set in the data ID that a write-behind change gives to a file that it empties. The other bits are
 * the change's generation * TERM_CHANGES_MAX + its number in that generation. */
#define DATA_ID_OF_CHANGE (UINT64_C(1) << 63)

/* The unused rest of one claim generation. */
struct unused_range {
    uint64_t ino, cookie;         /* the first unused numbers */
    uint64_t count;               /* of each */
    uint64_t generation, changes; /* `changes` of them were applied */
};

struct watermark {
    uint64_t slot;
    uint64_t next_ino, next_cookie, last_generation;
    uint32_t range_count;
    struct unused_range ranges[SESSIONS_MAX];
};

enum { WATERMARK_SIZE_MAX = 4 * 8 + 1 + SESSIONS_MAX * 5 * 8 };

/* Returns true if the inode number or data ID @id was allocated after the snapshot. */
bool watermark_is_new_id(const struct watermark *w, uint64_t id);
/* Returns true if the record @key of @db cannot have existed in the snapshot. */
bool watermark_is_new(const struct watermark *w, enum db db, MDB_val key);

void watermark_encode(const struct watermark *w, struct writer *to);
void watermark_decode(struct cursor *from, struct watermark *w);

#endif
