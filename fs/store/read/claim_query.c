#include "fs/store/read/claim_query.h"

#include <errno.h>

#include "base/assert.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"

bool store_may_be_claimed(struct store_reader *r)
{
    /* An overlay exists only while this host has an open claim generation. */
    if (r->s->over)
        return true;
    uint64_t through = atomic_load(&r->s->claimed_through);
    return through == UINT64_MAX || (through > 0 && store_read_slot(r) <= through);
}

bool store_may_have_own_claim(struct store_reader *r, uint64_t ino)
{
    struct inode inode;
    return store_may_be_claimed(r) && (inode_read(r->s, r->txn, ino, &inode) < 0 || inode.claim);
}

int store_claims(const struct store_reader *r, struct claims *claims)
{
    return claims_read(r->s, r->txn, claims);
}

static int check_inode(const struct store_reader *r, struct claims *claims, uint64_t ino,
                       struct claimed *by)
{
    struct claim_place place;
    int rc = ino ? claims_place(r->s, r->txn, ino, &place) : -ENOENT;
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    *by = (struct claimed){place.term, place.holder};
    return claims_find(claims, by->term) != NULL;
}

int store_is_claimed(const struct store_reader *r, struct claims *claims,
                     const struct read_set *set, struct claimed *by)
{
    int rc = check_inode(r, claims, set->parent, by);
    for (size_t i = 0; rc == 0 && i < ARRAY_COUNT(set->inos); i++)
        rc = check_inode(r, claims, set->inos[i], by);
    return rc;
}
