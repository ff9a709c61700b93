/* fs/store/records/record_internal.h: shared by the reading and the changing of records. */
#ifndef FS_RECORD_INTERNAL_H
#define FS_RECORD_INTERNAL_H

#include "fs/store/records/record.h"

enum {
    CHECK_SIZE = 8,
    KEY_SIZE_MAX = 511, /* LMDB's */
};

static inline uint64_t check_of(struct term term)
{
    return term.half[0];
}

static inline bool is_same_term(struct term a, struct term b)
{
    return a.half[0] == b.half[0] && a.half[1] == b.half[1];
}

#endif
