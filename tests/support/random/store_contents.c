#include "tests/support/random/store_contents.h"

#include <errno.h>
#include <stdio.h>

#include "base/assert.h"
#include "fs/store/claims.h"
#include "fs/store/digest.h"
#include "fs/store/inode.h"
#include "fs/store/locks.h"
#include "fs/store/read/job_record.h"
#include "fs/store/read/writers.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/quota.h"
#include "fs/store/tree_snapshots.h"
#include "migrate/old_levels.h"
#include "tests/support/random/reached.h"

static bool has_snapshots(struct store_reader *r)
{
    return r->s->snapshots->totals.count > 0;
}

static bool find_quota(struct store_reader *r, bool needs_bar)
{
    struct quota q = {.id = 0};
    while (quota_next(r->s, r->txn, q.id, &q) == 0)
        if (q.root != 0 && (!needs_bar || q.bars.count > 0))
            return true;
    return false;
}

static bool has_quotas(struct store_reader *r)
{
    return find_quota(r, false);
}

static bool has_bars(struct store_reader *r)
{
    return find_quota(r, true);
}

static bool has_fences(struct store_reader *r)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (fences_exist(&r->s->membership.members[i].fences))
            return true;
    return false;
}

static int is_any_revoked(void *context, uint64_t ino, const struct lock_table *table)
{
    (void)context, (void)ino;
    for (uint32_t i = 0; i < table->held_count; i++)
        if (table->held[i].as.flags & FS_LOCK_REVOKED)
            return 1;
    return 0;
}

static bool has_revoked_locks(struct store_reader *r)
{
    static struct lock_table table;
    return locks_walk(r->s, r->txn, &table, is_any_revoked, NULL) == 1;
}

static bool has_shared_chunks(struct store_reader *r)
{
    struct chunk_owner first = {.number = 0, .owner = OWNER_LIVE};
    return chunk_owner_seek(r->s, r->txn, &first) == 0;
}

static bool has_marks(struct store_reader *r)
{
    uint64_t ino = 0;
    struct inode inode;
    if (r->s->membership.level < LEVEL_MARKS) /* saves the walk */
        return false;
    while (store_inodes(r, ino + 1, &ino, 1) == 1)
        if (inode_read(r->s, r->txn, ino, &inode) == 0 && inode.attr.mark != 0)
            return true;
    return false;
}

static bool has_claims(struct store_reader *r)
{
    for (uint32_t i = 0; i < r->s->claims->count; i++)
        if (!r->s->claims->terms[i].is_over)
            return true;
    return false;
}

static bool has_jobs(struct store_reader *r)
{
    static struct job_record record;
    return job_record_read(r->s, r->txn, &record) == 0 && record.list.count > 0;
}

static bool has_writers(struct store_reader *r)
{
    uint64_t ino = WRITERS_AUDIENCE + 1;
    struct node_set writers;
    return writers_seek(r->s, r->txn, &ino, &writers) == 0;
}

static bool has_learners(struct store_reader *r)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (r->s->membership.members[i].role == MEMBER_LEARNER)
            return true;
    return false;
}

static const struct {
    const char *name;
    bool (*is_in)(struct store_reader *r);
} kinds[CONTENT_COUNT] = {
    [CONTENT_SNAPSHOTS] = {"snapshots", has_snapshots},
    [CONTENT_QUOTAS] = {"quotas", has_quotas},
    [CONTENT_BARS] = {"bars", has_bars},
    [CONTENT_FENCES] = {"fences", has_fences},
    [CONTENT_REVOKED_LOCKS] = {"revoked_locks", has_revoked_locks},
    [CONTENT_SHARED_CHUNKS] = {"shared_chunks", has_shared_chunks},
    [CONTENT_MARKS] = {"marks", has_marks},
    [CONTENT_CLAIMS] = {"claims", has_claims},
    [CONTENT_JOBS] = {"jobs", has_jobs},
    [CONTENT_WRITERS] = {"writers", has_writers},
    [CONTENT_LEARNERS] = {"learners", has_learners},
};

unsigned store_contents(struct store_fixture *f)
{
    unsigned contents = 0;
    int rc = store_read_begin(f->reader);
    ASSERT(rc == 0);
    for (unsigned i = 0; i < CONTENT_COUNT; i++)
        contents |= (unsigned)kinds[i].is_in(f->reader) << i;
    store_read_end(f->reader);
    return contents;
}

uint64_t store_contents_hash(struct store_fixture *f, uint64_t node)
{
    uint8_t bytes[SESSION_KEY_SIZE];
    uint64_t session[2] = {0, 0};
    record_key_u64(bytes, node);
    MDB_val key = record_val(bytes, sizeof bytes), value;
    int rc = store_read_begin(f->reader);
    ASSERT(rc == 0);
    rc = record_get(f->store, f->reader->txn, DB_SESSIONS, key, &value);
    ASSERT(rc == 0 || rc == -ENOENT);
    if (rc == 0)
        digest_add(session, DB_SESSIONS, key, value);
    store_read_end(f->reader);
    return f->store->meta.sum[0] - session[0] + f->store->meta.capacity;
}

void store_contents_count(uint64_t cuts[CONTENT_COUNT], unsigned contents)
{
    for (unsigned i = 0; i < CONTENT_COUNT; i++)
        cuts[i] += contents >> i & 1;
}

void store_contents_expect(const uint64_t cuts[CONTENT_COUNT], uint64_t minimum)
{
    for (unsigned i = 0; i < CONTENT_COUNT; i++) {
        if (i == CONTENT_MARKS && level_known() >= LEVEL_SETTLING)
            continue; /* only the few slots before the rise store marks */
        char name[64];
        snprintf(name, sizeof name, "cuts_with_%s", kinds[i].name);
        expect_reached(name, cuts[i], minimum);
    }
}
