#include "fs/store/read/quota_query.h"

#include <errno.h>

#include "fs/store/inode.h"

static int find_innermost(struct store_reader *r, uint64_t ino, struct quota *q)
{
    struct inode inode;
    int rc = inode_read(r->s, r->txn, ino, &inode);
    if (rc)
        return rc == -ENOENT ? -ESTALE : rc;
    return quota_resolve(r->s, r->txn, inode.quota, q);
}

int store_quota_scanning(struct store_reader *r, uint64_t *id)
{
    struct quota_setup setup;
    int rc = quota_setup_read(r->s, r->txn, &setup);
    *id = setup.scanning;
    return rc;
}

int store_quota(struct store_reader *r, uint64_t ino, struct quota *q)
{
    uint64_t scanning = 0;
    int rc = find_innermost(r, ino, q);
    if (rc == 0)
        rc = store_quota_scanning(r, &scanning);
    if (rc)
        return rc;
    if (q->root != ino)
        return -ENODATA;
    return q->id == scanning ? -EAGAIN : 0;
}

int store_quota_next(struct store_reader *r, uint64_t after, struct quota *q)
{
    int rc = quota_next(r->s, r->txn, after, q);
    while (rc == 0 && q->root == 0)
        rc = quota_next(r->s, r->txn, q->id, q);
    return rc;
}

int store_quota_contains(struct store_reader *r, uint64_t dir, uint64_t ino, bool *contains)
{
    struct quota q;
    int rc = find_innermost(r, ino, &q);
    while (rc == 0 && q.id && q.root != dir)
        rc = quota_resolve(r->s, r->txn, q.parent, &q);
    *contains = rc == 0 && q.id;
    return rc;
}

int store_quota_excludes(struct store_reader *r, uint64_t ino, uint64_t node, bool *is_excluded)
{
    struct quota q;
    int rc = find_innermost(r, ino, &q);
    return rc ? rc : quota_excludes(r->s, r->txn, q.id, node, is_excluded);
}

int store_quota_bounds(struct store_reader *r, uint64_t ino,
                       struct quota_bound bounds[QUOTA_LIMITS])
{
    struct quota q;
    for (int i = 0; i < QUOTA_LIMITS; i++)
        bounds[i] = (struct quota_bound){.room = UINT64_MAX};
    int rc = find_innermost(r, ino, &q);
    for (; rc == 0 && q.id; rc = quota_resolve(r->s, r->txn, q.parent, &q))
        for (int i = 0; i < QUOTA_LIMITS; i++)
            if (quota_room(&q, i) < bounds[i].room)
                bounds[i] = (struct quota_bound){q.limit[i], quota_room(&q, i)};
    return rc;
}
