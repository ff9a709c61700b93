/* fs/doubted_sizes.h: the files of which the kernel may have an outdated size.
 *
 * The set has a fixed size and never omits a file. Each entry covers all smaller inode numbers with
 * the same remainder. Those numbers tend to rise, so a full table still excludes most new files.
 *
 * Thread-safe. All zeros is the empty set. */
#ifndef FS_DOUBTED_SIZES_H
#define FS_DOUBTED_SIZES_H

#include <stdint.h>

enum { DOUBTED_SIZES = 32749 }; /* a prime, because inode numbers come in runs */

struct doubted_sizes {
    _Atomic uint64_t limit;
    _Atomic uint64_t largest[DOUBTED_SIZES];
};

void doubted_sizes_add(struct doubted_sizes *d, uint64_t ino);
/* Includes all inodes below @limit, instead of those below the previous limit. */
void doubted_sizes_set_limit(struct doubted_sizes *d, uint64_t limit);
bool doubted_sizes_has(const struct doubted_sizes *d, uint64_t ino);

#endif
