/* The limits of quotas, and the grants that let write-behind changes respect them.
 *
 * Invariant: a quota's usage plus the unspent grants of open claim generations grows only up to its
 * limit. A write-behind change spends an upper bound of its growth that depends on the command and
 * the file size alone, so the store subtracts no more than the write buffer did. It subtracts less
 * for writes that were joined (fs/writebehind/batch.h). Only a restore (FS_GID_RESTORE), a late
 * change (fs/apply/apply_late.h) and the deleted files that a returning host still uses
 * (fs/store/orphans/holds.h) can exceed a limit. */
#include "fs/apply/apply_quota.h"

#include <errno.h>
#include <sys/param.h>

#include "fs/store/chunk.h"
#include "fs/store/preallocation/preallocation.h"
#include "migrate/old_rules.h"

enum { BLOCK_SIZE = 4096 }; /* the unit in which a chunk adds to st_blocks */

/* A grant is refilled to this fraction of the unreserved room, within these bounds. Close to a
 * limit there are no grants, and all changes that need room are synchronous. */
enum { GRANT_SHARE = 4 };
static const uint64_t grant_min[QUOTA_LIMITS] = {128 * KIB, 4};
static const uint64_t grant_max[QUOTA_LIMITS] = {256 * MIB, 4096};

/* The growth that a change needs room for. */
struct need {
    uint64_t amount[QUOTA_LIMITS]; /* an upper bound, until `is_exact` */
    bool is_exact;
    const struct inode *inode; /* the file, or the directory of a new inode */
    /* Of a write or a copy: */
    uint64_t offset, size;
    const struct quota_source *source; /* NULL: all bytes are data */
};

/* ---- the growth of a file ---- */

static uint64_t rounded(uint64_t size)
{
    return (size + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
}

/* The growth if no chunk were stored. A chunk has no holes before its last byte. */
static uint64_t growth_bound(uint64_t offset, uint64_t size)
{
    return size ? rounded(offset % CHUNK_SIZE + size) : 0;
}

/* Updates *@stored, the size of one chunk, for the change of its bytes from @start to @end. They
 * are at @position in the data of @n. This follows copy_piece() in apply_data.c. */
static int predict_chunk(MDB_txn *txn, const struct need *n, uint64_t position, size_t start,
                         size_t end, size_t *stored)
{
    while (start < end) {
        size_t count = end - start;
        bool is_hole = false;
        if (n->source) {
            uint64_t offset = n->source->offset + position, index = offset / CHUNK_SIZE;
            size_t left = CHUNK_SIZE - offset % CHUNK_SIZE, size;
            int rc = chunk_size(n->source->s, txn, n->source->data, index, &size);
            if (rc)
                return rc;
            count = count < left ? count : left;
            if (n->source->makes_clones && start == 0 && size <= count && *stored <= count) {
                *stored = size;
                return 0;
            }
            /* What is copied from one chunk is a hole only if none of it is stored. */
            is_hole = size == 0 || index * CHUNK_SIZE + size <= n->source->offset;
        }
        if (!is_hole && *stored < start + count)
            *stored = start + count;
        if (is_hole && *stored > start && *stored <= start + count)
            *stored = start;
        start += count;
        position += count;
    }
    return 0;
}

/* Replaces the bound in @n by the real growth. A stale chunk counts as absent, and
 * preallocated bytes count as stored. */
static int measure(struct apply *a, struct need *n)
{
    uint64_t before = 0, after = 0;
    for (uint64_t done = 0; done < n->size;) {
        uint64_t offset = n->offset + done, left = n->size - done;
        size_t start = offset % CHUNK_SIZE, stored, preallocated = 0;
        size_t count = left < CHUNK_SIZE - start ? left : CHUNK_SIZE - start;
        int rc = chunk_size(a->s, a->s->txn, n->inode->data, offset / CHUNK_SIZE, &stored);
        if (rc == 0)
            rc = preallocation_in_chunk(a->s, a->s->txn, n->inode, offset / CHUNK_SIZE,
                                        &preallocated);
        before += rounded(MAX(stored, preallocated));
        if (rc == 0)
            rc = predict_chunk(a->s->txn, n, done, start, start + count, &stored);
        if (rc)
            return rc;
        after += rounded(MAX(stored, preallocated));
        done += count;
    }
    n->amount[QUOTA_BYTES] = after > before ? after - before : 0;
    n->is_exact = true;
    return 0;
}

/* ---- grants ---- */

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t unspent(const struct quota_grant *g, int which)
{
    return minus(g->granted[which], g->spent[which]);
}

static struct quota_grant *find_grant(struct quota *q, uint64_t generation)
{
    for (uint32_t i = 0; i < q->grant_count; i++)
        if (q->grants[i].generation == generation)
            return &q->grants[i];
    return NULL;
}

static void drop_ended_grants(struct apply *a, struct quota *q)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < q->grant_count; i++)
        if (claims_find(a->s->claims, q->grants[i].generation))
            q->grants[kept++] = q->grants[i];
    q->grant_count = kept;
}

static uint64_t unreserved(const struct quota *q, int which)
{
    uint64_t room = quota_room(q, which);
    for (uint32_t i = 0; q->limit[which] && i < q->grant_count; i++)
        room = minus(room, unspent(&q->grants[i], which));
    return room;
}

/* Refills the grant of @generation if half of it is spent. The growth @n is not charged yet.
 * Returns true if @q has changed. */
static bool refill(struct apply *a, struct quota *q, uint64_t generation, const struct need *n)
{
    struct quota_grant first = {.generation = generation}, *g = find_grant(q, generation);
    if (apply_quota_is_recalling(a, q->recalled_ns) || (!g && q->grant_count == MEMBERS_MAX))
        return false;
    g = g ? g : &first;
    bool is_changed = false;
    for (int i = 0; i < QUOTA_LIMITS; i++) {
        if (q->limit[i] == 0)
            continue;
        uint64_t has = unspent(g, i);
        uint64_t share = minus(unreserved(q, i), n->amount[i]) / GRANT_SHARE + has / GRANT_SHARE;
        share = share < grant_max[i] ? share : grant_max[i];
        if (share < grant_min[i] || has >= share / 2)
            continue;
        g->granted[i] = g->spent[i] + share;
        is_changed = true;
    }
    if (is_changed && g == &first)
        q->grants[q->grant_count++] = first;
    return is_changed;
}

/* In the write buffer: @q is as the store had it before the changes that are still buffered. */
static int spend_in_buffer(struct apply *a, struct quota *q, const struct need *n)
{
    struct quota_grant none = {.generation = a->term}, *g = find_grant(q, a->term);
    g = g ? g : &none;
    int rc = quota_buffered_read(a->s, q->id, g->spent);
    if (rc)
        return rc;
    for (int i = 0; i < QUOTA_LIMITS; i++) {
        if (q->limit[i] == 0)
            continue;
        if (n->amount[i] > unspent(g, i))
            return ERESTART;
        g->spent[i] += n->amount[i];
    }
    return quota_buffered_put(a->s, q->id, g->spent);
}

/* In the store: the claimer has replied already, so the change is never refused. */
static int spend_in_store(struct apply *a, struct quota *q, const struct need *n)
{
    struct quota_grant *g = find_grant(q, a->term);
    for (int i = 0; g && i < QUOTA_LIMITS; i++)
        g->spent[i] += q->limit[i] ? n->amount[i] : 0;
    (void)refill(a, q, a->term, n);
    return quota_put(a->s, q);
}

/* ---- synchronous changes ---- */

static bool fits(const struct quota *q, const struct need *n,
                 uint64_t (*room)(const struct quota *q, int which))
{
    return n->amount[QUOTA_BYTES] <= room(q, QUOTA_BYTES) &&
           n->amount[QUOTA_INODES] <= room(q, QUOTA_INODES);
}

/* A change exceeds a limit of @q. The limits of a new quota apply once its scan has finished. */
static int refuse(struct apply *a, const struct quota *q)
{
    struct quota_setup setup;
    if (a->c->gid == FS_GID_RESTORE &&
        !old_rule_applies(a->s->membership.level, OLD_NO_RESTORE_GROUP))
        return 0;
    int rc = quota_setup_read(a->s, a->s->txn, &setup);
    if (rc || setup.scanning == q->id)
        return rc;
    /* Deleted files count until all hosts have released them, and truncated data until it is
     * reaped. */
    a->outcome->from = q->used[QUOTA_UNLINKED] > q->used[QUOTA_WAITING_INODES] ||
                       record_count(a->s, a->s->txn, DB_STALE) > 0;
    return EDQUOT;
}

/* @n fits below the limits of @q, but not beside its grants. */
static int recall_grants(struct apply *a, struct quota *q, const struct need *n)
{
    for (int which = 0; which < QUOTA_LIMITS; which++) {
        for (uint32_t i = 0; n->amount[which] > unreserved(q, which) && i < q->grant_count; i++) {
            if (unspent(&q->grants[i], which) == 0)
                continue;
            a->outcome->from = q->grants[i].generation;
            claims_want(a->s->claims, claims_find(a->s->claims, a->outcome->from), q->root);
        }
    }
    q->recalled_ns = a->s->meta.time_ns;
    int rc = quota_put(a->s, q);
    return rc ? rc : ERESTART;
}

/* A host gets its first grant with a synchronous change in a directory that it has claimed. */
static int check_synchronous(struct apply *a, struct quota *q, struct need *n)
{
    int rc = n->is_exact || fits(q, n, unreserved) ? 0 : measure(a, n);
    if (rc)
        return rc;
    if (!fits(q, n, quota_room))
        return refuse(a, q);
    if (!fits(q, n, unreserved))
        return recall_grants(a, q, n);
    struct host_term *t;
    uint64_t dir;
    rc = claims_of(a->s, n->inode, &t, &dir);
    return rc == 0 && t && refill(a, q, t->number, n) ? quota_put(a->s, q) : rc;
}

/* Checks @n in quota @id and in the enclosing quotas inside @outer, which may be 0. */
static int check(struct apply *a, uint64_t id, uint64_t outer, struct need *n)
{
    struct quota q;
    for (; id; id = q.parent) {
        int rc = quota_resolve(a->s, a->s->txn, id, &q);
        if (rc || q.id == 0 || q.id == outer)
            return rc;
        if (!quota_has_limit(&q))
            continue;
        drop_ended_grants(a, &q);
        if (a->s->over)
            rc = spend_in_buffer(a, &q, n);
        else
            rc = a->term ? spend_in_store(a, &q, n) : check_synchronous(a, &q, n);
        if (rc)
            return rc;
    }
    return 0;
}

/* ---- data and new inodes ---- */

int apply_quota_check_new(struct apply *a, const struct inode *dir, struct inode *inode,
                          uint64_t size)
{
    struct need n = {.amount = {rounded(size), 1}, .is_exact = true, .inode = dir};
    int rc = apply_quota_of(a, dir, &inode->quota);
    return rc ? rc : check(a, inode->quota, 0, &n);
}

int apply_quota_check_copy(struct apply *a, const struct inode *inode, uint64_t offset,
                           uint64_t size, const struct quota_source *source)
{
    if (inode->quota == 0 || size == 0 || (a->c && a->c->late.generation))
        return 0;
    /* Within one chunk of a file, a copy can turn a hole of its own source into stored zeroes. */
    bool is_same_file = source && source->s == a->s && source->data == inode->data;
    uint64_t from = is_same_file ? source->offset : 0;
    bool shares_chunk = is_same_file && from / CHUNK_SIZE <= (offset + size - 1) / CHUNK_SIZE &&
                        offset / CHUNK_SIZE <= (from + size - 1) / CHUNK_SIZE;
    struct need n = {.amount = {growth_bound(offset, size), 0},
                     .inode = inode,
                     .offset = offset,
                     .size = size,
                     .source = shares_chunk ? NULL : source};
    return check(a, inode->quota, 0, &n);
}

int apply_quota_check_write(struct apply *a, const struct inode *inode, uint64_t offset,
                            uint64_t size)
{
    return apply_quota_check_copy(a, inode, offset, size, NULL);
}

int apply_quota_check_preallocation(struct apply *a, const struct inode *inode, uint64_t bytes)
{
    struct need n = {.amount = {bytes, 0}, .is_exact = true, .inode = inode};
    return check(a, inode->quota, 0, &n);
}

int apply_quota_check_allocation(struct apply *a, const struct inode *inode, uint64_t bytes)
{
    struct quota q;
    for (uint64_t id = a->term ? 0 : inode->quota; id; id = q.parent) {
        int rc = quota_resolve(a->s, a->s->txn, id, &q);
        if (rc || q.id == 0)
            return rc;
        rc = bytes > quota_room(&q, QUOTA_BYTES) ? refuse(a, &q) : 0;
        if (rc)
            return rc;
    }
    return 0;
}

/* ---- links and renames ---- */

/* Finds the innermost quota that contains both @x and @y, or 0. */
static int find_common(struct apply *a, uint64_t x, uint64_t y, uint64_t *common)
{
    struct quota p = {.parent = x}, q = {.id = 0};
    do {
        int rc = quota_resolve(a->s, a->s->txn, p.parent, &p);
        q.parent = y;
        do
            rc = rc ? rc : quota_resolve(a->s, a->s->txn, q.parent, &q);
        while (rc == 0 && q.id && q.id != p.id);
        if (rc)
            return rc;
    } while (q.id != p.id);
    *common = p.id;
    return 0;
}

/* Moves the file @inode to quota @target, which contains @dir. */
static int transfer(struct apply *a, struct inode *inode, const struct inode *dir, uint64_t target)
{
    struct need n = {.amount = {inode->attr.blocks * 512, 1}, .is_exact = true, .inode = dir};
    uint64_t common;
    if (a->term)
        return ERESTART;
    int rc = find_common(a, inode->quota, target, &common);
    if (rc == 0)
        rc = check(a, target, common, &n);
    if (rc == 0)
        inode->quota = target;
    return rc;
}

int apply_quota_check_link(struct apply *a, struct inode *inode, const struct inode *dir)
{
    struct quota own, target;
    struct quota_setup setup;
    uint64_t id;
    int rc = apply_quota_of(a, dir, &id);
    if (rc == 0)
        rc = quota_resolve(a->s, a->s->txn, inode->quota, &own);
    if (rc || own.id == id)
        return rc;
    if (inode->attr.nlink == 0)
        return transfer(a, inode, dir, id);
    if (a->term) /* the quota may just have been removed */
        return ERESTART;
    /* During a scan, the file's other names may be in the part that has not been visited. */
    rc = quota_setup_read(a->s, a->s->txn, &setup);
    if (rc || id == 0 || id != setup.scanning)
        return rc ? rc : EXDEV;
    rc = quota_read(a->s, a->s->txn, id, &target);
    if (rc == 0)
        rc = quota_resolve(a->s, a->s->txn, target.parent, &target);
    if (rc)
        return rc;
    return own.id == target.id ? transfer(a, inode, dir, id) : EXDEV;
}

int apply_quota_check_move(struct apply *a, struct inode *inode, uint64_t from, uint64_t to,
                           bool is_plain)
{
    struct inode from_dir, to_dir;
    uint64_t source = 0, target = 0;
    if (from == to)
        return 0;
    int rc = inode_get(a->s, from, &from_dir);
    if (rc == 0)
        rc = inode_get(a->s, to, &to_dir);
    if (rc == 0)
        rc = apply_quota_of(a, &from_dir, &source);
    if (rc == 0)
        rc = apply_quota_of(a, &to_dir, &target);
    if (rc || source == target)
        return rc;
    if (is_plain && !inode_is_dir(inode) && inode->attr.nlink == 1)
        return transfer(a, inode, &to_dir, target);
    return a->term ? ERESTART : EXDEV;
}
