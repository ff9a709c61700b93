/* fs/store/read/claim_query.h: looks up claims (fs/store/claims.h) in a reader's open
 * snapshot. Any thread. */
#ifndef FS_CLAIM_QUERY_H
#define FS_CLAIM_QUERY_H

#include "fs/request.h"
#include "fs/store/claims.h"
#include "fs/store/read/pending.h"

/* A fast check. False: no claim generation is open in this snapshot. */
bool store_may_be_claimed(struct store_reader *r);
/* False: @ino is claimed at most through the directory that contains it. */
bool store_may_have_own_claim(struct store_reader *r, uint64_t ino);
/* Reads the claim generations of this snapshot. Returns 0, -EBADMSG or -errno. */
int store_claims(const struct store_reader *r, struct claims *claims);
/* Returns 1 and sets @by if an inode of @set (not counting its children) belongs to a generation
 * that is open in @claims. Otherwise returns 0, -EBADMSG or -errno. */
int store_is_claimed(const struct store_reader *r, struct claims *claims,
                     const struct read_set *set, struct claimed *by);

#endif
