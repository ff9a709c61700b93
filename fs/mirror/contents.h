/* fs/mirror/contents.h: compares and copies the data and holes of regular files. Functions return 0
 * or -errno; -EAGAIN if a file has become shorter meanwhile. */
#ifndef FS_MIRROR_CONTENTS_H
#define FS_MIRROR_CONTENTS_H

#include <stddef.h>
#include <stdint.h>

struct mirror_range {
    uint64_t start, end;
    bool is_hole; /* in the source */
};

/* In ascending order. The owner frees `list`. */
struct mirror_ranges {
    struct mirror_range *list;
    size_t count, room;
};

int mirror_ranges_add(struct mirror_ranges *r, struct mirror_range range);
/* From the start of the first range to the end of the last. */
struct mirror_range mirror_ranges_span(const struct mirror_ranges *r);

/* Adds to @r where the first @size bytes differ. A @target of -1 stands for an empty file. */
int mirror_contents_compare(int source, int target, uint64_t size, struct mirror_ranges *r);
/* Returns true if a single call makes the bytes of @target equal: a truncation, or a copy of the
 * span of its differences @r that paxfs applies as one command. */
bool mirror_contents_is_atomic(int source, int target, const struct mirror_ranges *r);
/* Reads the data in @range, and discards it. @source has O_DIRECT, so that no cache hides a loss.
 */
int mirror_contents_read(int source, struct mirror_range range);
/* Copies a part of @range, and advances its start. Within paxfs, the files then share the data. */
int mirror_contents_copy(int source, int target, struct mirror_range *range);

#endif
