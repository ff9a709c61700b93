#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/disk_space.h"
#include "fs/store/acl.h"
#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/chunk.h"
#include "fs/store/digest.h"
#include "fs/store/dirent.h"
#include "fs/store/inode.h"
#include "fs/store/orphans/holders.h"
#include "fs/store/records/prefetch.h"
#include "fs/store/orphans/orphan.h"
#include "fs/store/read/warm_chunk.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"
#include "fs/store/sessions.h"
#include "fs/store/space.h"
#include "fs/store/store.h"
#include "fs/store/xattr.h"

static_assert(STORE_IOV_MAX >= (CHUNK_PARTS_MAX + 1) * (WRITE_SIZE_MAX / CHUNK_SIZE + 1),
              "each chunk may need its parts and a piece of zeroes");

static const uint8_t zeroes[CHUNK_SIZE];

static int get_inode(struct store_reader *r, uint64_t ino, struct inode *inode)
{
    ASSERT(r->is_open);
    int rc = inode_read(r->s, r->txn, ino, inode);
    return rc == -ENOENT ? -ESTALE : rc;
}

int store_getattr(struct store_reader *r, uint64_t ino, struct fs_attr *attr)
{
    struct inode inode;
    int rc = get_inode(r, ino, &inode);
    if (rc == 0)
        *attr = inode.attr;
    if (rc == 0)
        attr->slot = inode.slot;
    return rc;
}

bool store_goes_with(struct store_reader *r, uint64_t ino, uint64_t dir)
{
    struct inode inode;
    return get_inode(r, ino, &inode) == 0 &&
           (inode_claimed_with(&inode) == dir || inode_is_stray(&inode));
}

int store_last_change(struct store_reader *r, uint64_t ino, uint64_t *slot, uint64_t *author)
{
    struct inode inode;
    int rc = get_inode(r, ino, &inode);
    if (rc == 0) {
        *slot = inode.slot;
        *author = inode.author;
    }
    return rc;
}

int store_lookup(struct store_reader *r, uint64_t parent, const char *name, size_t name_size,
                 struct fs_attr *attr)
{
    struct inode dir;
    int rc = get_inode(r, parent, &dir);
    if (rc)
        return rc;
    if (name_size == 1 && name[0] == '.') { /* of a file handle: any inode, no directory alone */
        *attr = dir.attr;
        return 0;
    }
    if (!inode_is_dir(&dir))
        return -ENOTDIR;
    if (name_size == 2 && name[0] == '.' && name[1] == '.')
        return store_getattr(r, dir.parent, attr);
    if (name_size == 0 || name_size > FILE_NAME_MAX)
        return name_size ? -ENAMETOOLONG : -ENOENT;
    struct dirent_name n = {parent, name, name_size};
    struct dirent d;
    rc = dirent_get(r->s, r->txn, &n, &d);
    return rc ? rc : store_getattr(r, d.ino, attr);
}

/* ---- directories ---- */

struct listing {
    int (*each)(void *context, const struct store_dirent *entry);
    void *context;
};

static int list_one(void *context, const struct dirent *d, const char *name, size_t size)
{
    const struct listing *l = context;
    char terminated[FILE_NAME_MAX + 1];
    memcpy(terminated, name, size);
    terminated[size] = '\0';
    struct store_dirent entry = {
        .ino = d->ino,
        .cookie = d->cookie,
        .mode = d->mode,
        .name = terminated,
        .name_size = (uint32_t)size,
    };
    return l->each(l->context, &entry);
}

int store_readdir(struct store_reader *r, uint64_t ino, uint64_t cookie,
                  int (*each)(void *context, const struct store_dirent *entry), void *context)
{
    struct inode dir;
    int rc = get_inode(r, ino, &dir);
    if (rc)
        return rc;
    if (!inode_is_dir(&dir))
        return -ENOTDIR;
    struct listing l = {each, context};
    struct dirent dot = {ino, DIRENT_COOKIE_DOT, S_IFDIR};
    struct dirent dot_dot = {dir.parent, DIRENT_COOKIE_DOT_DOT, S_IFDIR};
    if (cookie < DIRENT_COOKIE_DOT && list_one(&l, &dot, ".", 1))
        return 0;
    if (cookie < DIRENT_COOKIE_DOT_DOT && list_one(&l, &dot_dot, "..", 2))
        return 0;
    return dirent_walk(r->s, r->txn, ino, cookie, list_one, &l);
}

struct path {
    uint64_t ino; /* the inode whose name is looked for */
    uint32_t *entries;
    char *out;
    size_t at; /* where the path begins in `out`: it grows towards the front */
    int rc;
};

static int prepend_if_found(void *context, const struct dirent *d, const char *name, size_t size)
{
    struct path *p = context;
    bool is_found = d->ino == p->ino;
    if (*p->entries == 0 || (is_found && size + 1 > p->at)) {
        p->rc = -E2BIG;
        return 1;
    }
    --*p->entries;
    if (!is_found)
        return 0;
    p->rc = 0;
    p->at -= size + 1;
    p->out[p->at] = '/';
    memcpy(p->out + p->at + 1, name, size);
    return 1;
}

int store_path(struct store_reader *r, uint64_t ino, uint32_t *entries, char *out, size_t room)
{
    ASSERT(room > 0);
    struct path p = {.entries = entries, .out = out, .at = room - 1};
    struct inode dir;
    out[room - 1] = '\0';
    for (p.ino = ino; p.ino != FS_ROOT_INO; p.ino = dir.parent) { /* each has a name, or ends it */
        int rc = get_inode(r, p.ino, &dir);
        if (rc == 0 && dir.parent == 0) /* a file whose directory is not known, or one of several */
            rc = -ENOTDIR;
        p.rc = -ESTALE; /* without a name: removed, and in use still */
        if (rc == 0)
            rc = dirent_walk(r->s, r->txn, dir.parent, 0, prepend_if_found, &p);
        if (rc == 0)
            rc = p.rc;
        if (rc < 0)
            return rc;
    }
    memmove(out, out + p.at, room - p.at);
    return 0;
}

int store_parent(struct store_reader *r, uint64_t ino, uint64_t *dir)
{
    struct inode inode = {.parent = 0};
    int rc = get_inode(r, ino, &inode);
    *dir = inode.parent;
    return rc == 0 && *dir == 0 ? -ENOTDIR : rc;
}

int store_name(struct store_reader *r, uint64_t ino, uint64_t *dir, char out[FILE_NAME_MAX + 2])
{
    return store_name_among(r, ino, UINT32_MAX, dir, out);
}

int store_name_among(struct store_reader *r, uint64_t ino, uint32_t entries, uint64_t *dir,
                     char out[FILE_NAME_MAX + 2])
{
    struct path p = {ino, &entries, out, .at = FILE_NAME_MAX + 1, .rc = -ESTALE};
    out[p.at] = '\0';
    int rc = store_parent(r, ino, dir);
    if (rc == 0)
        rc = dirent_walk(r->s, r->txn, *dir, 0, prepend_if_found, &p);
    memmove(out, out + p.at, FILE_NAME_MAX + 2 - p.at);
    return rc < 0 ? rc : p.rc;
}

/* ---- data ---- */

/* The pieces of one chunk from @start to @end within it. Returns how many, at most one more than
 * it has parts. */
static int chunk_pieces(const struct chunk_view *view, size_t start, size_t end, struct iovec *iov)
{
    int count = 0;
    size_t at = 0; /* where the part begins */
    for (int i = 0; i < view->count && start < end; at += view->parts[i++].iov_len) {
        size_t part_end = at + view->parts[i].iov_len, stop = end < part_end ? end : part_end;
        if (start >= stop)
            continue;
        iov[count++] =
            (struct iovec){(uint8_t *)view->parts[i].iov_base + (start - at), stop - start};
        start = stop;
    }
    if (start < end)
        iov[count++] = (struct iovec){(void *)(uintptr_t)zeroes, end - start};
    return count;
}

int64_t store_read(struct store_reader *r, uint64_t ino, uint64_t offset, uint64_t size,
                   struct iovec *iov, int *count, struct fs_attr *attr)
{
    int room = *count;
    *count = 0;
    struct inode inode;
    int rc = get_inode(r, ino, &inode);
    if (rc)
        return rc;
    if (attr)
        *attr = inode.attr;
    if (!inode_is_file(&inode))
        return inode_is_dir(&inode) ? -EISDIR : -EINVAL;
    if (offset >= inode.attr.size)
        return 0;
    if (size > inode.attr.size - offset)
        size = inode.attr.size - offset;
    if (size == 0)
        return 0;

    uint64_t done = 0, first = offset / CHUNK_SIZE,
             last = (offset + MIN(size, WRITE_SIZE_MAX) - 1) / CHUNK_SIZE;
    /* A request for a single page is no faster than its page fault. */
    bool is_warm = inode.attr.size > FORMAT_PAGE_SIZE;
    if (!is_warm && inode.attr.size > SPACE_IN_PAGE_MAX)
        prefetch_following(r->s, r->txn, inode.data, first, last);
    while (done < size) {
        uint64_t at = offset + done, start = at % CHUNK_SIZE;
        uint64_t end = CHUNK_SIZE - start < size - done ? CHUNK_SIZE : start + (size - done);
        struct chunk_view view;
        struct iovec pieces[CHUNK_PARTS_MAX + 1];
        struct chunk_position chunk = {inode.data, at / CHUNK_SIZE};
        struct byte_range range = {start, end};
        if (is_warm && !warm_chunk_read(r->s, r->txn, chunk, range, &view)) {
            is_warm = false;
            prefetch_chunks(r->s, r->txn, inode.data, chunk.index, MAX(last, chunk.index));
            prefetch_following(r->s, r->txn, inode.data, first, last);
        }
        rc = is_warm ? 0 : chunk_read(r->s, r->txn, chunk.data, chunk.index, &view);
        if (rc)
            return view.loss == CHUNK_HAS_NO_COPY ? -EIO : rc;
        int added = chunk_pieces(&view, start, end, pieces);
        if (added > room - *count)
            break;
        memcpy(iov + *count, pieces, (size_t)added * sizeof *pieces);
        *count += added;
        done += end - start;
    }
    if (is_warm)
        prefetch_on_warm_read(r->s, r->txn, inode.data, first, last);
    return (int64_t)done;
}

int store_readlink(struct store_reader *r, uint64_t ino, const char **target, size_t *size)
{
    struct inode inode;
    int rc = get_inode(r, ino, &inode);
    if (rc)
        return rc;
    if (!S_ISLNK(inode.attr.mode))
        return -EINVAL;
    const uint8_t *bytes = NULL;
    rc = chunk_read_first(r->s, r->txn, inode.data, &bytes, size);
    if (rc)
        return rc;
    if (*size != inode.attr.size)
        return -EBADMSG;
    *target = (const char *)bytes;
    return 0;
}

/* The first chunk that is stored, from @index on; UINT64_MAX: none. */
static int next_stored(struct store_reader *r, uint64_t data, uint64_t index, uint64_t *found,
                       size_t *size)
{
    *found = index;
    int rc = chunk_next(r->s, r->txn, data, found, size);
    if (rc == -ENOENT) {
        *found = UINT64_MAX;
        return 0;
    }
    return rc;
}

static int64_t seek_data(struct store_reader *r, const struct inode *inode, uint64_t offset)
{
    uint64_t index = offset / CHUNK_SIZE, found;
    size_t size;
    int rc = next_stored(r, inode->data, index, &found, &size);
    if (rc == 0 && found == index && offset % CHUNK_SIZE >= size)
        rc = next_stored(r, inode->data, index + 1, &found, &size);
    if (rc)
        return rc;
    if (found == UINT64_MAX)
        return -ENXIO;
    uint64_t start = found * CHUNK_SIZE;
    return (int64_t)(start > offset ? start : offset);
}

/* The end of the file is a hole. */
static int64_t seek_hole(struct store_reader *r, const struct inode *inode, uint64_t offset)
{
    uint64_t end = inode->attr.size;
    for (uint64_t index = offset / CHUNK_SIZE; index <= (end - 1) / CHUNK_SIZE; index++) {
        size_t size;
        int rc = chunk_size(r->s, r->txn, inode->data, index, &size);
        if (rc)
            return rc;
        uint64_t hole = index * CHUNK_SIZE + size;
        if (size < CHUNK_SIZE && hole < end)
            return (int64_t)(hole > offset ? hole : offset);
    }
    return (int64_t)end;
}

int64_t store_seek(struct store_reader *r, uint64_t ino, uint64_t offset, int whence)
{
    struct inode inode;
    int rc = get_inode(r, ino, &inode);
    if (rc)
        return rc;
    if (!inode_is_file(&inode))
        return -EINVAL;
    if (offset >= inode.attr.size)
        return -ENXIO;
    if (whence == SEEK_DATA)
        return seek_data(r, &inode, offset);
    return whence == SEEK_HOLE ? seek_hole(r, &inode, offset) : -EINVAL;
}

/* ---- attributes ---- */

int store_getxattr(struct store_reader *r, uint64_t ino, const char *name, const void **value,
                   size_t *size)
{
    struct inode inode;
    int rc = get_inode(r, ino, &inode);
    if (rc)
        return rc;
    size_t name_size = strlen(name);
    rc = acl_is_name(name) ? 0 : xattr_check_name(name, name_size);
    if (rc)
        return -rc;
    if (inode.xattr_count == 0)
        return -ENODATA;
    MDB_val found;
    rc = xattr_get(r->s, r->txn, ino, name, name_size, &found);
    if (rc)
        return rc == -ENOENT ? -ENODATA : rc;
    *value = found.mv_data;
    *size = found.mv_size;
    return 0;
}

struct name_list {
    char *to;
    size_t room, size;
};

static int list_name(void *context, const char *name, size_t size)
{
    struct name_list *l = context;
    if (l->size <= l->room && size + 1 <= l->room - l->size) {
        memcpy(l->to + l->size, name, size);
        l->to[l->size + size] = '\0';
    }
    l->size += size + 1;
    return 0;
}

int64_t store_listxattr(struct store_reader *r, uint64_t ino, char *list, size_t room)
{
    struct inode inode;
    int rc = get_inode(r, ino, &inode);
    if (rc)
        return rc;
    struct name_list l = {.to = list, .room = room};
    if (inode.xattr_count)
        rc = xattr_walk(r->s, r->txn, ino, list_name, &l);
    if (rc)
        return rc;
    return room && l.size > room ? -ERANGE : (int64_t)l.size;
}

/* ---- sessions ---- */

int store_session_epoch(struct store_reader *r, uint64_t node, uint64_t *epoch)
{
    ASSERT(r->is_open);
    return sessions_read_epoch(r->s, r->txn, node, epoch);
}

int store_session_life(struct store_reader *r, uint64_t node, uint64_t *life)
{
    ASSERT(r->is_open);
    return sessions_read_life(r->s, r->txn, node, life);
}

int store_sessions(struct store_reader *r, struct store_session *list)
{
    ASSERT(r->is_open);
    struct session_table *table = calloc(1, sizeof *table);
    if (!table)
        return -ENOMEM;
    int count = 0, rc = sessions_read(r->s, r->txn, table);
    for (size_t i = 0; rc == 0 && i < SESSIONS_MAX; i++) {
        const struct session *session = &table->sessions[i];
        if (session->node == 0 || session->is_expired)
            continue;
        list[count++] = (struct store_session){
            .node = session->node,
            .epoch = session->epoch,
            .sequence = session_highest(session),
        };
    }
    free(table);
    return rc ? rc : count;
}

struct store_outcomes {
    uint64_t node;
    struct session_table table; /* of that session alone; large, and hardly touched */
};

int store_outcomes_read(struct store_reader *r, uint64_t node, struct store_outcomes **out)
{
    ASSERT(r->is_open);
    struct store_outcomes *o = calloc(1, sizeof *o);
    if (!o)
        return -ENOMEM;
    o->node = node;
    int rc = sessions_read_one(r->s, r->txn, node, &o->table);
    if (rc) {
        free(o);
        return rc;
    }
    *out = o;
    return 0;
}

int store_outcome_of(struct store_outcomes *o, uint64_t epoch, uint64_t sequence,
                     enum session_verdict *verdict, struct fs_outcome *outcome)
{
    memset(outcome, 0, sizeof *outcome);
    const struct session_outcome *before = NULL;
    /* A daemon that continues a session can install a snapshot from before that session. */
    const struct session *session = session_find(&o->table, o->node);
    bool is_later = !session || session->epoch < epoch;
    *verdict =
        is_later ? SESSION_NEW : session_judge(&o->table, o->node, epoch, sequence, 0, &before);
    return before ? fs_outcome_decode(before->bytes, before->size, outcome) : 0;
}

void store_outcomes_free(struct store_outcomes *o)
{
    free(o);
}

/* ---- the whole ---- */

static int get_meta(struct store_reader *r, struct meta *meta)
{
    ASSERT(r->is_open);
    return store_meta_read(r->s, r->txn, meta);
}

/* Measured gain of remembering the slot, together with the omitted prefetch in store_read(): cold
 * reads of small files are 10 % faster (bench/beside --work cold). */
uint64_t store_read_slot(struct store_reader *r)
{
    struct meta meta;
    ASSERT(r->is_open);
    if (r->commit == 0 || r->slot == 0)
        r->slot = store_meta_read(r->s, r->txn, &meta) == 0 ? meta.applied : 0;
    return r->slot;
}

int store_usage(struct store_reader *r, struct store_usage *usage)
{
    struct meta meta;
    struct holder_table holders;
    int rc = get_meta(r, &meta);
    if (rc == 0)
        rc = holder_table_read(r->s, r->txn, &holders);
    uint64_t automatic = 0;
    if (rc == 0)
        rc = automatic_snapshots_space(r->s, r->txn, &automatic);
    if (rc)
        return rc;
    struct disk_space disk = {0};
    if (meta.capacity == 0 && (rc = disk_space_at(r->s->state_dir, &disk)) < 0)
        return rc;
    *usage = (struct store_usage){
        .next_ino = meta.next_ino,
        .inodes = meta.inodes,
        .bytes = meta.bytes,
        .disk_total = disk.total,
        .disk_free = disk.available,
        .orphans = meta.orphans,
        .space = meta.space,
        .capacity = meta.capacity,
        .reclaimable_space = MIN(holders.waiting.space + automatic, meta.space),
        .reclaimable_inodes = holders.waiting.files,
    };
    return 0;
}

int64_t store_orphans(struct store_reader *r, uint64_t node, uint64_t from, uint64_t *inos,
                      size_t room)
{
    return orphan_list(r->s, r->txn, node, from, inos, room);
}

int store_digest(struct store_reader *r, struct store_digest *digest)
{
    struct meta meta;
    int rc = get_meta(r, &meta);
    if (rc)
        return rc;
    digest->slot = meta.applied;
    digest_fold(&meta, digest->digest);
    return 0;
}

int store_digest_recompute(struct store_reader *r, struct store_digest *digest)
{
    struct meta meta;
    int rc = get_meta(r, &meta);
    if (rc == 0)
        rc = digest_sum(r->s, r->txn, meta.sum);
    if (rc)
        return rc;
    digest->slot = meta.applied;
    digest_fold(&meta, digest->digest);
    return 0;
}
