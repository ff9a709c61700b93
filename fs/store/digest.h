/* fs/store/digest.h: 128 bits that are equal on two replicas if their state is: the sum of the
 * terms of all records (fs/store/records/record.h), each half modulo 2^64. So a change costs its own record
 * and no other. */
#ifndef FS_DIGEST_H
#define FS_DIGEST_H

#include "fs/store/records/record.h"

/* The digest of a state: the sum, and the numbers of fs/store/records/meta.h. */
void digest_fold(const struct meta *m, uint64_t digest[2]);
/* Add the term of a record that was found in @db. */
void digest_add(uint64_t sum[2], enum db db, MDB_val key, MDB_val value);
struct digest_losses {
    uint64_t stubs, corrupt; /* chunks of a full store */
};
/* As digest_sum(), but notes and counts lost chunks, and goes on. */
int digest_sum_with_losses(const struct store *s, MDB_txn *txn, uint64_t sum[2],
                           struct digest_losses *losses);
/* Sum the terms of every record anew; checks chunks against their own hash. 0; -EBADMSG: a damaged
 * chunk; -errno. */
int digest_sum(const struct store *s, MDB_txn *txn, uint64_t sum[2]);

#endif
