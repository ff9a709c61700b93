/* fs/store/lmdb/pages.h: all tree pages of a store's file, walked before LMDB may use them.
 *
 * LMDB believes its pages: a flipped bit in one could hide records, give another's, let it write
 * over what is in use, or end the process. So at each start, and of each snapshot, every page that
 * leads to records is read and compared with what must hold. The records have checks of their own
 * (fs/store/records/record.h), and are not looked at; their keys are summed up, for a sum that the store
 * keeps. A page is read once, and no page of file data. */
#ifndef FS_PAGES_H
#define FS_PAGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/store/lmdb/checksums.h"

enum { PAGES_PROBLEM_SIZE = 120 };

struct pages_found {
    uint64_t pages, records;
    uint64_t keys; /* sum of pages_key_term() of all records */
    char problem[PAGES_PROBLEM_SIZE];
};

/* Walk the file @fd as of the later one of @metas (two pages). @trees: the names of those there
 * must be, then of @local_count that there may be, whose keys are not summed; no others. It needs
 * a bit of memory for each page of the file. 0; -EBADMSG with
 * @found->problem: a page is not as it must be, missing, or cannot be read; -ENOMEM. */
int pages_check(int fd, const uint8_t *metas, uint32_t page_size, const char *const *trees,
                uint32_t tree_count, uint32_t local_count, struct pages_found *found);

/* Polled for each page. */
struct pages_stop {
    bool (*is_due)(const void *context);
    const void *context;
};
/* As pages_check(), but returns -ECANCELED once @stop is due. @learner gets the checksums of
 * the pages that were read. Both may be NULL. */
int pages_check_until(int fd, const uint8_t *metas, uint32_t page_size, const char *const *trees,
                      uint32_t tree_count, uint32_t local_count, const struct pages_stop *stop,
                      struct checksums *learner, struct pages_found *found);

/* The part of one record, in the tree trees[@tree], of the sum pages_found.keys. */
uint64_t pages_key_term(uint32_t tree, const void *key, size_t size);

#endif
