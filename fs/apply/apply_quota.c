/* Setting and removing quotas, and the scan that assigns existing files to a new quota. */
#include "fs/apply/apply_quota.h"

#include <errno.h>
#include <string.h>

#include "fs/apply/apply_setting.h"

enum { SCAN_ENTRIES_MAX = 128 }; /* per slot; their pages stay below BATCH_PAGES_MAX */

/* A running scan moves the inodes of a directory tree from quota `outer` to quota `id`. */
struct scan {
    uint64_t id; /* 0: there is none, or its quota has been removed */
    uint64_t outer;
};

static int resolve(struct apply *a, uint64_t id, struct quota *q)
{
    return quota_resolve(a->s, a->s->txn, id, q);
}

/* Reads an inode that an entry or a subdirectory refers to, and that must therefore exist. */
static int get_linked(struct apply *a, uint64_t ino, struct inode *inode)
{
    int rc = inode_get(a->s, ino, inode);
    return rc == -ENOENT ? -EIO : rc;
}

/* ---- the scan ---- */

static int find_scan(struct apply *a, struct scan *scan)
{
    struct quota_setup setup;
    struct quota q, outer;
    *scan = (struct scan){.id = 0};
    if (a->term) /* no claims exist during a scan */
        return 0;
    int rc = quota_setup_read(a->s, a->s->txn, &setup);
    if (rc || setup.scanning == 0)
        return rc;
    rc = quota_read(a->s, a->s->txn, setup.scanning, &q);
    if (rc || q.root == 0)
        return rc == -ENOENT ? 0 : rc;
    rc = resolve(a, q.parent, &outer);
    if (rc == 0)
        *scan = (struct scan){.id = q.id, .outer = outer.id};
    return rc;
}

/* Makes the new quota the parent of @nested, whose files need not be visited. */
static int enclose(struct apply *a, const struct scan *scan, struct quota *nested)
{
    struct quota_charge before = {.quota = nested->parent}, after = {.quota = scan->id};
    memcpy(before.amount, nested->used, sizeof before.amount);
    memcpy(after.amount, nested->used, sizeof after.amount);
    nested->parent = scan->id;
    int rc = quota_put(a->s, nested);
    return rc ? rc : quota_account(a->s, &before, &after);
}

/* Visits @ino, which has a name in the new quota. A second visit has no effect. */
static int visit(struct apply *a, const struct scan *scan, uint64_t ino)
{
    struct inode inode;
    struct quota q;
    int rc = get_linked(a, ino, &inode);
    if (rc == 0)
        rc = resolve(a, inode.quota, &q);
    if (rc)
        return rc;
    if (q.id != scan->outer)
        return q.root == ino && q.id != scan->id && q.parent != scan->id ? enclose(a, scan, &q) : 0;
    inode.quota = scan->id;
    rc = inode_put(a->s, &inode);
    return rc || !inode_is_dir(&inode) ? rc : quota_scan_put(a->s, ino, 0);
}

struct entries {
    uint32_t count, count_max;
    uint64_t cookie; /* of the last one */
    uint64_t inos[SCAN_ENTRIES_MAX];
};

static int note_entry(void *context, const struct dirent *d, const char *name, size_t size)
{
    struct entries *e = context;
    (void)name, (void)size;
    e->inos[e->count++] = d->ino;
    e->cookie = d->cookie;
    return e->count == e->count_max;
}

/* Continues with the first unfinished directory. -ENOENT: there is none. */
static int scan_directory(struct apply *a, const struct scan *scan, uint32_t *budget)
{
    struct entries e = {.count_max = *budget};
    uint64_t dir;
    int rc = quota_scan_first(a->s, a->s->txn, &dir, &e.cookie);
    if (rc == 0 && scan->id)
        rc = dirent_walk(a->s, a->s->txn, dir, e.cookie, note_entry, &e);
    for (uint32_t i = 0; rc == 0 && i < e.count; i++)
        rc = visit(a, scan, e.inos[i]);
    if (rc)
        return rc;
    *budget -= e.count ? e.count : 1;
    return e.count == e.count_max ? quota_scan_put(a->s, dir, e.cookie)
                                  : quota_scan_remove(a->s, dir);
}

int apply_quota_scan(struct apply *a)
{
    struct quota_setup setup;
    struct scan scan;
    int rc = quota_setup_read(a->s, a->s->txn, &setup);
    if (rc || setup.scanning == 0)
        return rc ? rc : EALREADY;
    rc = find_scan(a, &scan);
    uint32_t budget = SCAN_ENTRIES_MAX;
    if (a->s->deletions_max < budget)
        budget = (uint32_t)a->s->deletions_max;
    while (rc == 0 && budget > 0)
        rc = scan_directory(a, &scan, &budget);
    return rc == -ENOENT ? quota_setup_put(a->s, &(struct quota_setup){.scanning = 0}) : rc;
}

/* ---- the quota of a directory ---- */

/* A directory that the scan has not reached still refers to the outer quota. Its nearest ancestor
 * that refers to a different one shows whether it is inside the new quota. */
static int find_quota(struct apply *a, const struct scan *scan, const struct inode *dir,
                      uint64_t *id)
{
    struct quota q;
    int rc = resolve(a, dir->quota, &q);
    *id = q.id;
    if (rc || scan->id == 0)
        return rc;
    struct inode above = *dir;
    while (rc == 0 && q.id == scan->outer && above.attr.ino != FS_ROOT_INO) {
        rc = get_linked(a, above.parent, &above);
        if (rc == 0)
            rc = resolve(a, above.quota, &q);
    }
    if (q.id == scan->id)
        *id = scan->id;
    return rc;
}

int apply_quota_of(struct apply *a, const struct inode *dir, uint64_t *id)
{
    struct scan scan;
    int rc = find_scan(a, &scan);
    return rc ? rc : find_quota(a, &scan, dir, id);
}

int apply_quota_adopt(struct apply *a, uint64_t ino, uint64_t dir)
{
    struct scan scan;
    struct inode inode;
    uint64_t id = 0;
    int rc = find_scan(a, &scan);
    if (rc || scan.id == 0)
        return rc;
    rc = get_linked(a, dir, &inode);
    if (rc == 0)
        rc = find_quota(a, &scan, &inode, &id);
    return rc || id != scan.id ? rc : visit(a, &scan, ino);
}

/* ---- setting and removing ---- */

int apply_quota_may_claim(struct apply *a)
{
    struct quota_setup setup;
    int rc = quota_setup_read(a->s, a->s->txn, &setup);
    if (rc)
        return rc;
    return setup.scanning || apply_quota_is_recalling(a, setup.recalled_ns) ? EAGAIN : 0;
}

/* A claimer may have answered changes that the new quota or limit would refuse. ERESTART: there is
 * a claim generation, and all have been recalled. */
static int recall_all(struct apply *a, uint64_t dir)
{
    struct claims *claims = a->s->claims;
    for (uint32_t i = 0; i < claims->count; i++) {
        if (claims->terms[i].is_over)
            continue;
        claims_want(claims, &claims->terms[i], dir);
        a->outcome->from = claims->terms[i].number;
    }
    const struct quota_setup setup = {.recalled_ns = a->outcome->from ? a->s->meta.time_ns : 0};
    int rc = quota_setup_put(a->s, &setup);
    return rc || a->outcome->from == 0 ? rc : ERESTART;
}

/* Claims do not matter here: a write-behind change cannot move a directory to another quota. */
/* Finds the innermost quota of the directory of the command. */
static int find_innermost(struct apply *a, struct quota *q, struct quota_setup *setup)
{
    struct inode dir;
    int rc = inode_get(a->s, a->c->ino, &dir);
    if (rc)
        return rc == -ENOENT ? ESTALE : rc;
    if (!inode_is_dir(&dir))
        return ENOTDIR;
    if (dir.attr.nlink == 0)
        return ESTALE;
    rc = resolve(a, dir.quota, q);
    return rc ? rc : quota_setup_read(a->s, a->s->txn, setup);
}

int apply_quota_find_target(struct apply *a, struct quota *q, struct quota_setup *setup)
{
    int rc = find_innermost(a, q, setup);
    return rc == 0 && q->root != a->c->ino ? ENOENT : rc;
}

/* Applies the limits of the command to @q. Returns true if one of them is new or lower. */
static bool take_limits(const struct fs_command *c, struct quota *q)
{
    const uint32_t flags[QUOTA_LIMITS] = {FS_QUOTA_BYTES, FS_QUOTA_INODES};
    const uint64_t limits[QUOTA_LIMITS] = {c->size, c->offset};
    bool is_tighter = false;
    for (int i = 0; i < QUOTA_LIMITS; i++) {
        if (!(c->flags & flags[i]))
            continue;
        is_tighter |= limits[i] && (q->limit[i] == 0 || limits[i] < q->limit[i]);
        q->limit[i] = limits[i];
    }
    return is_tighter;
}

/* EOVERFLOW: there are QUOTAS_MAX quotas. */
static int check_count(struct apply *a)
{
    struct quota q = {.id = 0};
    uint32_t count = 0;
    int rc;
    while ((rc = quota_next(a->s, a->s->txn, q.id, &q)) == 0)
        count += q.root != 0;
    if (rc != -ENOENT)
        return rc;
    return count < QUOTAS_MAX ? 0 : EOVERFLOW;
}

static int create(struct apply *a, uint64_t dir, uint64_t outer)
{
    struct quota q = {.id = a->slot, .root = dir, .parent = outer};
    (void)take_limits(a->c, &q);
    int rc = check_count(a);
    if (rc == 0)
        rc = recall_all(a, dir);
    if (rc == 0)
        rc = quota_put(a->s, &q);
    if (rc == 0)
        rc = quota_setup_put(a->s, &(struct quota_setup){.scanning = q.id});
    if (rc == 0)
        rc = visit(a, &(struct scan){.id = q.id, .outer = outer}, dir);
    return rc ? rc : apply_quota_scan(a);
}

static bool changes_limits(const struct fs_command *c, const struct quota *q)
{
    struct quota after = *q;
    (void)take_limits(c, &after);
    return memcmp(after.limit, q->limit, sizeof q->limit) != 0;
}

int apply_quota_set(struct apply *a)
{
    struct quota q;
    struct quota_setup setup;
    if (a->c->flags & ~(uint32_t)(FS_QUOTA_BYTES | FS_QUOTA_INODES))
        return EINVAL;
    int rc = find_innermost(a, &q, &setup);
    if (rc)
        return rc;
    apply_setting_verdict(a, q.root != a->c->ino || changes_limits(a->c, &q));
    if (q.root != a->c->ino)
        return setup.scanning ? EBUSY : create(a, a->c->ino, q.id);
    if (take_limits(a->c, &q) && !setup.scanning)
        rc = recall_all(a, q.root);
    return rc ? rc : quota_put(a->s, &q);
}

int apply_quota_remove(struct apply *a)
{
    struct quota q;
    struct quota_setup setup;
    int rc = apply_quota_find_target(a, &q, &setup);
    if (rc)
        return rc;
    if (q.owner.is_exclusive)
        return EPERM;
    if (setup.scanning && setup.scanning != q.id)
        return EBUSY;
    return quota_retire(a->s, &q);
}
