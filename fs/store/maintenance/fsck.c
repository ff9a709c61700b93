#include "fs/store/maintenance/fsck.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uthash.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/limits.h"
#include "base/text/advice.h"
#include "fs/store/checkpoint.h"
#include "fs/store/chunk.h"
#include "fs/store/claims.h"
#include "fs/store/orphans/garbage.h"
#include "fs/store/orphans/waiting_check.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/sums.h"
#include "fs/store/digest.h"
#include "fs/store/dirent.h"
#include "fs/store/environment.h"
#include "fs/store/lmdb/calls.h"
#include "fs/store/inode.h"
#include "fs/store/light_digest.h"
#include "fs/store/locks.h"
#include "fs/store/maintenance/quota_recount.h"
#include "fs/store/maintenance/fsck_shared.h"
#include "fs/store/maintenance/fsck_snapshots.h"
#include "fs/store/read/job_record.h"
#include "fs/store/read/loss_list.h"
#include "fs/store/members.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/records/record.h"
#include "fs/store/sessions.h"
#include "fs/store/space.h"
#include "fs/store/store.h"

/* Addresses, as in fs/store/environment.c. */
#define MAP_SIZE_MAX (16 * 1024 * GIB)
#define MAP_SIZE_MIN (16 * GIB)

enum { BLOCK_BYTES = 4096 };

/* The findings about one inode. */
struct seen {
    struct inode inode;
    uint64_t names, subdirs, xattrs, xattr_bytes;
    uint64_t named_in; /* the directory of its last name */
    uint64_t astray;   /* names that are not in `inode.parent` */
    UT_hash_handle by_ino;
};

/* Chunks of one data id. */
struct data {
    uint64_t id, blocks, owner_blocks;
    bool has_owner;
    UT_hash_handle hh;
};

struct check {
    struct store_fsck *f;
    struct store *s;
    MDB_txn *txn;
    struct meta meta;
    struct seen *inodes;
    struct data *datas;
    struct pages_found found;
    uint64_t page_size;
    uint64_t sum[2];
    uint64_t orphans, garbage, blocks, names, cookies, space, stubs;
    uint64_t ranges, ranges_recorded; /* preallocated ones */
    struct lock_table locks; /* room for one */
    struct locks_totals locked;
    struct claims claims;
};

__attribute__((format(printf, 2, 3))) static void say(struct check *k, const char *format, ...)
{
    char text[512];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (k->f->problems++ < FSCK_SAID_MAX)
        k->f->say(k->f->context, text);
}

/* ---- opening ---- */

/* The metas of the checkpoint take the place of the file's, in memory alone: what a daemon does to
 * the file itself when it starts. LMDB looks at them as a transaction begins. */
static int lay_metas_over(const struct checkpoint *c, const char *file)
{
    void *map = calls_last_map();
    size_t size = 2 * (size_t)c->page_size;
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    /* The file's own bytes stay behind the metas, where a memory page is larger than they are. */
    void *own = mmap(map, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_FIXED, fd, 0);
    int rc = own == MAP_FAILED ? -errno : 0;
    close(fd);
    if (rc == 0)
        memcpy(own, c->metas, size);
    return rc;
}

static int open_env(struct store *s, const char *path)
{
    int rc = ENOMEM;
    for (uint64_t size = MAP_SIZE_MAX; rc == ENOMEM && size >= MAP_SIZE_MIN; size /= 4) {
        rc = mdb_env_create(&s->env);
        if (rc)
            break;
        rc = mdb_env_set_mapsize(s->env, size);
        if (rc == 0)
            rc = mdb_env_set_maxdbs(s->env, (int)DB_COUNT + LOCAL_COUNT);
        if (rc == 0)
            rc = mdb_env_open(s->env, path, MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS, 0600);
        if (rc) {
            mdb_env_close(s->env);
            s->env = NULL;
        }
    }
    return store_errno(rc);
}

/* Where a page leads nowhere LMDB cannot be asked. -EBADMSG: that was said. */
static int check_pages(struct check *k, const struct checkpoint *c, const char *file)
{
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = environment_check_pages(fd, c->metas, c->page_size, &k->found);
    close(fd);
    k->page_size = c->page_size;
    if (rc == -EBADMSG)
        say(k, "STATE/%s: %s; the records were not checked", c->name, k->found.problem);
    return rc;
}

static int open_store(struct check *k, const struct checkpoint *c)
{
    struct store *s = k->s;
    char path[PATH_MAX], file[PATH_MAX];
    int rc = environment_path(path, s, c->name, NULL);
    if (rc == 0)
        rc = environment_path(file, s, c->name, "data.mdb");
    if (rc == 0)
        rc = check_pages(k, c, file);
    if (rc == 0)
        rc = open_env(s, path);
    if (rc == 0)
        rc = lay_metas_over(c, file);
    if (rc == 0)
        rc = store_errno(mdb_txn_begin(s->env, NULL, MDB_RDONLY, &k->txn));
    s->txn = k->txn;
    return rc ? rc : environment_open_dbs(s, 0);
}

/* ---- records ---- */

static struct seen *find_inode(struct check *k, uint64_t ino)
{
    struct seen *found;
    HASH_FIND(by_ino, k->inodes, &ino, sizeof ino, found);
    return found;
}

static struct data *data_of(struct check *k, uint64_t id)
{
    struct data *d;
    HASH_FIND(hh, k->datas, &id, sizeof id, d);
    if (d)
        return d;
    d = calloc(1, sizeof *d);
    ASSERT(d);
    d->id = id;
    HASH_ADD(hh, k->datas, id, sizeof d->id, d);
    return d;
}

static void on_inode(struct check *k, MDB_val key)
{
    struct seen *seen = calloc(1, sizeof *seen);
    ASSERT(seen);
    uint64_t ino = key.mv_size == 8 ? record_key_read_u64(key.mv_data) : 0;
    if (ino == 0 || inode_read(k->s, k->txn, ino, &seen->inode)) {
        say(k, "inode %" PRIu64 " cannot be decoded", ino);
        free(seen);
        return;
    }
    k->f->inodes++;
    k->space += SPACE_INODE + seen->inode.preallocated.cost.space;
    k->blocks += seen->inode.preallocated.cost.blocks;
    k->ranges_recorded += seen->inode.preallocated.ranges;
    k->orphans += seen->inode.attr.nlink == 0;
    HASH_ADD(by_ino, k->inodes, inode.attr.ino, sizeof ino, seen);
    struct data *d = data_of(k, seen->inode.data);
    d->has_owner = true;
    d->owner_blocks = inode_data_blocks(&seen->inode);
}

static void on_dirent(struct check *k, MDB_val key)
{
    k->names++;
    struct dirent d;
    struct dirent_name n = {.size = 0};
    if (key.mv_size > 8)
        n = (struct dirent_name){record_key_read_u64(key.mv_data), (const char *)key.mv_data + 8,
                                 key.mv_size - 8};
    if (n.size == 0 || n.size > FILE_NAME_MAX || dirent_get(k->s, k->txn, &n, &d)) {
        say(k, "an entry of directory %" PRIu64 " cannot be decoded", n.parent);
        return;
    }
    k->space += space_of_name(n.size);
    int size = (int)n.size;
    struct seen *dir = find_inode(k, n.parent), *named = find_inode(k, d.ino);
    if (!dir || !inode_is_dir(&dir->inode))
        say(k, "'%.*s' has parent %" PRIu64 ", which is not a directory", size, n.name, n.parent);
    if (!named) {
        say(k, "'%.*s' in directory %" PRIu64 " refers to inode %" PRIu64 ", which does not exist",
            size, n.name, n.parent, d.ino);
        return;
    }
    named->names++;
    named->named_in = n.parent;
    named->astray += n.parent != named->inode.parent;
    if ((named->inode.attr.mode & S_IFMT) != d.mode)
        say(k, "'%.*s' in directory %" PRIu64 " has a different file type than inode %" PRIu64,
            size, n.name, n.parent, d.ino);
    if (dir && inode_is_dir(&named->inode))
        dir->subdirs++;
}

/* Each entry by cookie must have its other half, the entry by name. */
static void on_cookie(struct check *k, MDB_val key, MDB_val value)
{
    k->cookies++;
    struct dirent d;
    bool is_whole = key.mv_size == 16 && value.mv_size > 9 && value.mv_size <= 9 + FILE_NAME_MAX;
    struct dirent_name n = {.size = 0};
    if (is_whole)
        n = (struct dirent_name){record_key_read_u64(key.mv_data), (const char *)value.mv_data + 9,
                                 value.mv_size - 9};
    is_whole = is_whole && dirent_get(k->s, k->txn, &n, &d) == 0 &&
               d.cookie == record_key_read_u64((const uint8_t *)key.mv_data + 8);
    if (!is_whole)
        say(k, "the listing of directory %" PRIu64 " has an entry that cannot be looked up",
            n.parent);
}

static void say_snapshot_corrupt(struct check *k, enum db db, MDB_val key)
{
    char record[DAMAGE_TEXT_SIZE];
    damage_describe(db, key, record);
    say(k, "%s is corrupt", record);
}

static void on_chunk(struct check *k, MDB_val key, MDB_val value)
{
    if (key.mv_size != CHUNK_KEY_SIZE) {
        say(k, "a record of file data cannot be decoded");
        return;
    }
    k->stubs += !k->s->is_light && chunk_is_stub(value.mv_data, value.mv_size);
    if (record_key_read_u64(key.mv_data) == SAVED_CHUNKS_ID) {
        if (!chunk_is_sound(k->s, value))
            say_snapshot_corrupt(k, DB_CHUNKS, key);
        return;
    }
    if (!chunk_is_sound(k->s, value))
        say(k, "file data %" PRIu64 " is corrupt in chunk %" PRIu64,
            record_key_read_u64(key.mv_data),
            record_key_read_u64((const uint8_t *)key.mv_data + 8));
    struct chunk_reference ref;
    bool is_reference = chunk_reference_decode(value.mv_data, value.mv_size, &ref);
    size_t size = is_reference ? ref.size : chunk_data_size(value.mv_data, value.mv_size);
    uint64_t blocks = (size + BLOCK_BYTES - 1) / BLOCK_BYTES * (BLOCK_BYTES / 512);
    data_of(k, record_key_read_u64(key.mv_data))->blocks += blocks;
    k->blocks += blocks;
    k->space += space_of_chunk_record(value.mv_data, value.mv_size);
}

static void on_xattr(struct check *k, MDB_val key, MDB_val value)
{
    struct seen *seen = key.mv_size > 8 ? find_inode(k, record_key_read_u64(key.mv_data)) : NULL;
    if (!seen) {
        say(k, "an extended attribute belongs to an inode that does not exist");
        return;
    }
    k->space += space_of_xattr(key.mv_size - 8, value.mv_size);
    seen->xattrs++;
    seen->xattr_bytes += key.mv_size - 8 + value.mv_size;
}

static void on_orphan(struct check *k, MDB_val key, MDB_val value)
{
    const uint8_t *kind = key.mv_data;
    struct tree_snapshot_totals totals;
    if (kind[0] == HISTORY_TOTALS && tree_snapshots_read(k->s, k->txn, &totals) == 0) {
        k->space += totals.held + totals.reserve;
        k->garbage += totals.deleted;
    }
    k->space += fsck_shared_space(k->s, k->txn, key, value);
    k->ranges += kind[0] == KIND_PREALLOCATION;
    if (kind[0] >= HISTORY_TOTALS)
        return;
    if (key.mv_size != (kind[0] == WAITING_ORDER ? ORDER_KEY_SIZE : KIND_KEY_SIZE)) {
        say(k, "an orphan record cannot be decoded");
        return;
    }
    k->garbage += orphan_kind_is_garbage(kind[0]);
    if (kind[0] == HELD && !find_inode(k, record_key_read_u64(kind + 1)))
        say(k, "orphan inode %" PRIu64 " does not exist", record_key_read_u64(kind + 1));
    if (kind[0] == GARBAGE && value.mv_size >= 9) {
        struct cursor c = cursor_of(value.mv_data, value.mv_size);
        (void)cursor_u8(&c);
        struct data *d = data_of(k, record_key_read_u64(kind + 1));
        d->has_owner = true;
        d->owner_blocks = cursor_u64(&c);
    }
}

static void on_record(struct check *k, enum db db, MDB_val key, MDB_val value)
{
    if (db == DB_INODES)
        on_inode(k, key);
    else if (db == DB_DIRENTS)
        on_dirent(k, key);
    else if (db == DB_COOKIES)
        on_cookie(k, key, value);
    else if (db == DB_CHUNKS)
        on_chunk(k, key, value);
    else if (db == DB_XATTRS)
        on_xattr(k, key, value);
    else if (db == DB_ORPHANS)
        on_orphan(k, key, value);
    else if (db == DB_STALE)
        k->garbage++;
}

static void say_damaged(struct check *k, enum db db, MDB_val key)
{
    static const char *const names[DB_COUNT] = {
        [DB_INODES] = "inodes",     [DB_DIRENTS] = "names",     [DB_COOKIES] = "listings",
        [DB_CHUNKS] = "file data",  [DB_XATTRS] = "attributes", [DB_ORPHANS] = "orphans",
        [DB_SESSIONS] = "sessions", [DB_STALE] = "stale data",  [DB_LOCKS] = "locks",
    };
    if (damage_is_in_snapshot(db, key))
        say_snapshot_corrupt(k, db, key);
    else if (key.mv_size >= 8)
        say(k, "a record of %s is corrupt (number %" PRIu64 ")", names[db],
            record_key_read_u64(key.mv_data));
    else
        say(k, "a record of %s is corrupt", names[db]);
}

/* The total includes unused parts of pages, so the bytes of the records alone would never reach it.
 * The share of the records that have been checked makes up the difference. */
static void report_progress(const struct check *k)
{
    const struct store_fsck *f = k->f;
    if (!f->progress || k->found.records == 0)
        return;
    uint64_t total = k->found.pages * k->page_size;
    double unread = total > f->bytes ? (double)(total - f->bytes) : 0;
    double share = (double)f->records / (double)k->found.records;
    f->progress(f->context, f->bytes + (uint64_t)(unread * share), total);
}

static void check_db(struct check *k, enum db db)
{
    struct record_cursor cursor;
    if (record_cursor_open(k->s, k->txn, db, &cursor)) {
        say(k, "database %d cannot be read", (int)db);
        return;
    }
    MDB_val key = {0}, value = {0}, before = {0};
    int rc;
    while ((rc = record_cursor_get(k->s, &cursor, db, &key, &value, MDB_NEXT)) != -ENOENT) {
        bool has_moved = key.mv_data != before.mv_data;
        before = key;
        if (rc)
            say_damaged(k, db, has_moved ? key : (MDB_val){0});
        if (rc && (rc != -EBADMSG || !has_moved))
            break; /* no way to what follows */
        k->f->records++;
        k->f->bytes += key.mv_size + value.mv_size;
        report_progress(k);
        if (rc)
            continue;
        digest_add(k->sum, db, key, value);
        on_record(k, db, key, value);
    }
    record_cursor_close(&cursor);
}

/* ---- the whole ---- */

static void judge_inode(struct check *k, const struct seen *seen)
{
    const struct inode *i = &seen->inode;
    uint64_t ino = i->attr.ino, names = seen->names;
    if (inode_is_dir(i)) {
        bool is_root = ino == FS_ROOT_INO;
        if (names > 1 || (is_root && names > 0))
            say(k, "directory %" PRIu64 " has %" PRIu64 " names", ino, names);
        if (names == 1 && seen->named_in != i->parent)
            say(k,
                "directory %" PRIu64 " is in directory %" PRIu64
                ", but its parent field is %" PRIu64,
                ino, seen->named_in, i->parent);
        bool is_there = names > 0 || is_root;
        names = is_there ? 2 + seen->subdirs : 0;
    }
    if (!inode_is_dir(i) && i->parent != 0 && seen->astray > 0)
        say(k, "inode %" PRIu64 " has names outside its recorded parent directory %" PRIu64, ino,
            i->parent);
    if (i->claim > k->claims.last)
        say(k, "%s %" PRIu64 " refers to a claim generation that never existed",
            inode_is_dir(i) ? "directory" : "file", ino);
    if (names != i->attr.nlink)
        say(k, "inode %" PRIu64 " has %" PRIu64 " links, but its link count is %" PRIu32, ino,
            names, i->attr.nlink);
    if (seen->xattrs != i->xattr_count || seen->xattr_bytes != i->xattr_bytes)
        say(k, "inode %" PRIu64 " has a wrong count or size of extended attributes", ino);
    if (!preallocation_is_consistent(k->s, k->txn, i))
        say(k, "inode %" PRIu64 " has a wrong amount of preallocated space", ino);
}

static void judge_number(struct check *k, const char *what, uint64_t found, uint64_t counted)
{
    if (found != counted)
        say(k, "%s: %" PRIu64 " found, %" PRIu64 " recorded", what, found, counted);
}

/* The file may be gone: its last descriptor was closed, and tells of it a moment later. */
static int on_locks(void *context, uint64_t ino, const struct lock_table *t)
{
    (void)ino;
    struct check *k = context;
    k->locked.cost += lock_table_cost(t);
    k->locked.uncounted += lock_table_size(t) - lock_table_cost(t);
    k->locked.waits += locks_count_searched(t);
    return 0;
}

static void judge_locks(struct check *k)
{
    struct locks_totals counted;
    if (locks_walk(k->s, k->txn, &k->locks, on_locks, k) ||
        locks_read_totals(k->s, k->txn, &counted)) {
        say(k, "the locks cannot be read");
        return;
    }
    judge_number(k, "locks", k->locked.cost, counted.cost);
    judge_number(k, "lost locks", k->locked.uncounted, counted.uncounted);
    judge_number(k, "processes waiting for locks", k->locked.waits, counted.waits);
}

/* Numbers that a term may use are nobody else's. */
static void judge_claims(struct check *k)
{
    if (claims_read(k->s, k->txn, &k->claims)) {
        say(k, "the claims cannot be read");
        return;
    }
    for (uint32_t i = 0; i < k->claims.count; i++) {
        const struct host_term *t = &k->claims.terms[i];
        if (t->number > k->claims.last || t->ahead > TERM_CHANGES_MAX ||
            t->numbers + (t->is_dense ? t->ahead : 0) < TERM_CHANGES_MAX ||
            t->ino + t->numbers >= k->meta.next_ino ||
            t->cookie + t->numbers >= k->meta.next_cookie)
            say(k, "claim generation %" PRIu64 " is inconsistent with the allocation counters",
                t->number);
    }
}

static void judge_losses(struct check *k)
{
    struct loss_list list;
    if (loss_list_read(k->s, k->txn, &list))
        say(k, "the record of write-behind losses cannot be read");
}

static void check_jobs(struct check *k)
{
    struct job_record record;
    if (job_record_read(k->s, k->txn, &record))
        say(k, "the record of restores and backup directories cannot be read");
}

static void say_sentence(void *check, const char *sentence)
{
    say(check, "%s", sentence);
}

static void judge_quotas(struct check *k)
{
    if (k->f->problems == 0 && quota_recount(k->s, k->txn, say_sentence, k))
        say(k, "the quota records cannot be read");
    if (k->f->problems == 0 && waiting_check(k->s, k->txn))
        say(k, "the records of the deleted files that are kept for absent hosts are inconsistent");
}

static void judge_bodies(struct check *k)
{
    if (k->f->problems == 0 && record_check_bodies(k->s, k->txn))
        say(k, "the pieces or reference counts of large records do not match the records");
}

static void judge_sums(struct check *k)
{
    struct range_source from = {
        .s = k->s, .txn = k->txn, .has_sums = sums_are_current(k->s, k->txn, &k->meta)};
    uint64_t wrong;
    if (k->f->problems == 0 && (sums_check(&from, &wrong) || wrong > 0))
        say(k, "the range sums for incremental state transfers are wrong; no file is affected, and "
               "'%s' rebuilds them",
            COMMAND("compact"));
    if (k->f->problems == 0 && light_digest_check(k->s, k->txn, &k->meta.light))
        say(k, "the digest for light members is wrong; no file is affected, and '%s' rebuilds it",
            COMMAND("compact"));
}

static void judge_snapshots(struct check *k)
{
    const struct snapshot_check check = {.fsck = k->f, .store = k->s, .txn = k->txn};
    if (k->f->problems > 0)
        return;
    fsck_snapshots(&check);
    if (k->f->checks_snapshots)
        fsck_snapshot_trees(&check);
}

static void judge(struct check *k)
{
    judge_bodies(k);
    judge_snapshots(k);
    judge_claims(k);
    judge_losses(k);
    check_jobs(k);
    struct seen *seen, *next;
    struct data *d, *after;
    HASH_ITER(by_ino, k->inodes, seen, next)
    judge_inode(k, seen);
    HASH_ITER(hh, k->datas, d, after)
    {
        if (!d->has_owner)
            say(k, "file data %" PRIu64 " belongs to no inode", d->id);
        else if (d->blocks != d->owner_blocks)
            say(k, "file data %" PRIu64 " has %" PRIu64 " blocks, but %" PRIu64 " are recorded",
                d->id, d->blocks, d->owner_blocks);
    }
    judge_number(k, "inodes", k->f->inodes, k->meta.inodes);
    judge_number(k, "bytes", k->blocks * 512, k->meta.bytes);
    judge_number(k, "space", k->space, k->meta.space);
    judge_number(k, "chunks without data", k->stubs, k->meta.stubs);
    judge_number(k, "preallocated ranges", k->ranges, k->ranges_recorded);
    judge_number(k, "orphans", k->orphans, k->meta.orphans);
    judge_number(k, "garbage records", k->garbage, k->meta.garbage);
    judge_number(k, "names in listings", k->cookies, k->names);
    judge_locks(k);
    judge_quotas(k);
    if (environment_check_keys(&k->meta, &k->found))
        say(k, "the key checksum does not match the stored keys");
    if (memcmp(k->sum, k->meta.sum, sizeof k->sum) != 0)
        say(k, "the digest does not match the records: records are missing or unexpected");
    judge_sums(k);
}

static void free_all(struct check *k)
{
    struct seen *seen, *next;
    struct data *d, *after;
    HASH_ITER(by_ino, k->inodes, seen, next)
    {
        HASH_DELETE(by_ino, k->inodes, seen);
        free(seen);
    }
    HASH_ITER(hh, k->datas, d, after)
    {
        HASH_DELETE(hh, k->datas, d);
        free(d);
    }
    store_close(k->s);
}

static int check_all(struct check *k, const struct checkpoint *c)
{
    int rc = open_store(k, c);
    if (rc == 0)
        rc = store_meta_read(k->s, k->txn, &k->meta);
    if (rc == -EBADMSG && k->f->problems == 0) {
        say(k, "the header or global metadata of STATE/%s is corrupt", c->name);
        return 0;
    }
    if (rc)
        return rc;
    k->s->is_light = k->meta.is_light;
    k->f->slot = k->meta.applied;
    if (k->meta.applied != c->applied)
        say(k, "the store is at slot %" PRIu64 ", but its checkpoint is at slot %" PRIu64,
            k->meta.applied, c->applied);
    for (int db = DB_META + 1; db < DB_COUNT; db++) /* inodes before what points to them */
        check_db(k, (enum db)db);
    judge(k);
    return 0;
}

int store_fsck(const char *state_dir, struct store_fsck *f)
{
    struct check k = {.f = f, .s = store_new(state_dir)};
    struct checkpoint c;
    if (!k.s)
        return -ENOMEM;
    int rc = checkpoint_load(state_dir, &c);
    if (rc == -EBADMSG)
        say(&k, "STATE/checkpoint is corrupt");
    else if (rc == 0)
        rc = check_all(&k, &c);
    checkpoint_free(&c);
    free_all(&k);
    return rc == -EBADMSG ? 0 : rc;
}
