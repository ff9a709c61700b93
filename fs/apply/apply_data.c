#include <errno.h>
#include <linux/falloc.h>
#include <string.h>

#include "base/level.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_preallocation.h"
#include "fs/apply/apply_quota.h"
#include "fs/apply/apply_space.h"
#include "fs/store/cache/cache_writes.h"
#include "fs/store/chunk.h"
#include "fs/store/records/prefetch.h"
#include "fs/store/orphans/orphan.h"
#include "fs/store/sharing/chunk_clone.h"
#include "fs/store/space.h"
#include "fs/store/stale.h"
#include "fs/store/versions.h"
#include "migrate/old_marks.h"
#include "migrate/old_rules.h"
#include "migrate/store/old_space.h"

static int check_file(const struct inode *inode)
{
    if (inode_is_dir(inode))
        return EISDIR;
    return inode_is_file(inode) ? 0 : EINVAL;
}

/* @offset + @size does not pass the largest file; compared so that no sum can wrap. */
static bool fits(uint64_t offset, uint64_t size)
{
    return offset <= FILE_SIZE_MAX && size <= FILE_SIZE_MAX - offset;
}

/* There is room for @size bytes even if none of them replaces stored data. */
static bool has_ample_room(const struct apply *a, uint64_t size)
{
    uint64_t chunks = size / CHUNK_SIZE + 2; /* that it may touch */
    return space_fits(a->s->meta.space, a->s->meta.capacity,
                      chunks * (space_of_chunk(CHUNK_SIZE) + VERSION_OVERHEAD));
}

static bool may_use_reserve(const struct apply *a)
{
    return a->c->op == FS_WRITE && (a->c->flags & FS_WRITE_MAPPED) &&
           !old_rule_applies(a->s->membership.level, OLD_NO_MAPPING_RESERVE);
}

/* There is room for @size bytes at @offset. */
static int check_room(struct apply *a, const struct inode *inode, uint64_t offset, uint64_t size)
{
    if (has_ample_room(a, size))
        return 0;
    uint64_t growth;
    int rc = chunk_growth(a->s, inode->data, offset, size, &growth);
    if (rc == 0)
        rc = apply_subtract_preallocated(a, inode, (struct extent){offset, offset + size}, &growth);
    if (rc == 0 && may_use_reserve(a))
        return apply_check_mapped_space(a, growth);
    return rc ? rc : apply_check_space(a, growth);
}

static void mark(const struct apply *a, struct inode *inode, enum old_mark_cause cause)
{
    inode->attr.mark = old_mark_renew(a->s->membership.level, inode->attr.mark, cause, a->time_ns);
}

/* The number of bytes that a write at @offset stores. */
static uint64_t size_to_write(const struct apply *a, const struct inode *inode, uint64_t offset)
{
    uint64_t size = a->c->data_size;
    if (!(a->c->flags & FS_WRITE_MAPPED))
        return size;
    uint64_t left = offset < inode->attr.size ? inode->attr.size - offset : 0;
    return size < left ? size : left;
}

static int store_bytes(struct apply *a, struct inode *inode, uint64_t offset, uint64_t size)
{
    const struct masked_data data = {.data = a->c->data, .mask = a->c->mask};
    const struct extent e = {offset, offset + size};
    struct data_change change;
    int rc = preallocation_before_change(a->s, inode, e, &change);
    if (rc == 0)
        rc = chunk_write_masked(a->s, inode->data, offset, data, size, &inode->attr.blocks);
    return rc ? rc : preallocation_after_change(a->s, inode, &change);
}

int apply_write(struct apply *a)
{
    if (a->c->is_stripped && !a->s->is_light)
        return -ENODATA;
    if (a->c->is_stripped)
        cache_writes_without_bytes(a->s->cache_writes);
    struct inode inode;
    int rc = apply_inode(a, a->c->ino, &inode);
    if (rc == 0)
        rc = check_file(&inode);
    if (rc)
        return rc;
    uint64_t offset = a->c->flags & FS_WRITE_APPEND ? inode.attr.size : a->c->offset;
    uint64_t size = size_to_write(a, &inode, offset);
    if (!fits(offset, size))
        return EFBIG;
    rc = check_room(a, &inode, offset, size);
    if (rc == 0)
        rc = apply_quota_check_write(a, &inode, offset, size);
    if (rc)
        return rc;
    if (size > 0) {
        rc = store_bytes(a, &inode, offset, size);
        if (rc == 0)
            rc = apply_drop_privileges(a, &inode, a->c->flags & FS_WRITE_KILL_PRIV);
        if (rc)
            return rc;
        if (offset + size > inode.attr.size)
            inode.attr.size = offset + size;
        if (a->c->flags & FS_WRITE_APPEND)
            mark(a, &inode, OLD_MARK_APPEND);
        rc = apply_put_modified(a, &inode);
        apply_emit_data(a, &inode.attr, offset, size);
    }
    bool is_copied = (a->c->flags & FS_WRITE_COPIED) &&
                     !old_rule_applies(a->s->membership.level, OLD_COPIED_WRITE_OFFSET);
    a->outcome->attr = inode.attr;
    a->outcome->offset = is_copied ? size : offset;
    return rc;
}

/* A chunk has 8 blocks at least. */
static bool fits_slot(const struct apply *a, const struct inode *inode)
{
    return inode_data_blocks(inode) / 8 < a->s->deletions_left;
}

/* Snapshots or copies may hold the space of a chunk that is replaced. */
static bool may_be_shared(const struct apply *a)
{
    const struct tree_snapshot_totals *totals = &a->s->snapshots->totals;
    return totals->newest != 0 || totals->saved_chunks != 0;
}

/* There is room for @growth, and to cut the chunks at the ends of a hole. */
static int check_hole_room(struct apply *a, const struct inode *inode, uint64_t offset,
                           uint64_t end, uint64_t growth)
{
    uint64_t cut = 0;
    int rc = may_be_shared(a) ? chunk_punch_growth(a->s, inode->data, offset, end, &cut) : 0;
    return rc ? rc : apply_check_space(a, growth + cut);
}

/* The chunks between the first and the last one of a hole that is not empty. */
static struct chunk_range inner_chunks(uint64_t offset, uint64_t end)
{
    uint64_t last = (end - 1) / CHUNK_SIZE;
    return (struct chunk_range){offset / CHUNK_SIZE + 1, last ? last - 1 : 0};
}

/* ENOSPC: so much that is stale hides in the file already that first some of it must be reaped. */
static int check_punch(struct apply *a, const struct inode *inode, uint64_t offset, uint64_t end)
{
    if (offset >= end)
        return 0;
    /* What becomes stale is older than its slot: the same one must not have written it. */
    if (a->shares_slot && !fits_slot(a, inode))
        return EAGAIN;
    int rc = stale_check_room(a->s, inode->data, inner_chunks(offset, end));
    return rc == -ENOSPC ? ENOSPC : rc;
}

/* After check_punch(): the bytes from @offset to @end become zeroes; the caller puts @inode. */
static int punch(struct apply *a, struct inode *inode, uint64_t offset, uint64_t end)
{
    if (offset >= end)
        return 0;
    struct data_change change;
    struct chunk_range left;
    int rc = preallocation_before_change(a->s, inode, (struct extent){offset, end}, &change);
    if (rc == 0)
        rc = chunk_punch(a->s, inode->data, offset, end, &left, &inode->attr.blocks);
    if (rc == 0 && left.first <= left.last)
        rc = stale_add(a->s, inode, inner_chunks(offset, end), left);
    return rc ? rc : preallocation_after_change(a->s, inode, &change);
}

/* The key for the chunks of an emptied file. A write-behind change empties files of any size this
 * way, so it derives the key from its own position, above all inode numbers, and uses none up. */
static uint64_t new_data_id(const struct apply *a)
{
    if (a->term && !old_rule_applies(a->s->membership.level, OLD_SPARSE_NUMBERS))
        return DATA_ID_OF_CHANGE | (a->term * TERM_CHANGES_MAX + a->term_change);
    return a->s->meta.next_ino++;
}

int apply_size(struct apply *a, struct inode *inode, uint64_t size, uint64_t growth)
{
    int rc = check_file(inode);
    if (rc)
        return rc;
    if (size > FILE_SIZE_MAX)
        return EFBIG;
    uint64_t old = inode->attr.size;
    rc = check_hole_room(a, inode, size, size < old ? FILE_SIZE_MAX : size, growth);
    /* Ahead, nobody knows how many blocks FS_REAP has left by then. */
    bool sheds_data = size == 0 && (a->term ? old > 0 : orphan_is_large(inode));
    if (rc == 0 && !sheds_data && size < old)
        rc = check_punch(a, inode, size, FILE_SIZE_MAX);
    if (rc == 0 && size <= old) /* as on ext4, the same size releases what lies beyond it */
        rc = apply_release_preallocation(a, inode, (struct extent){size, FILE_SIZE_MAX});
    if (rc)
        return rc;
    if (sheds_data)
        rc = orphan_shed_data(a->s, inode, new_data_id(a));
    else if (size < old) /* to the last byte a file can have: so stale records take in older ones */
        rc = punch(a, inode, size, FILE_SIZE_MAX);
    if (rc)
        return rc;
    inode->attr.size = size;
    if (size < old)
        mark(a, inode, OLD_MARK_TRUNCATION);
    apply_emit_data(a, &inode->attr, size < old ? size : old,
                    size < old ? old - size : size - old);
    return 0;
}

/* The file that is copied. */
struct source {
    const struct store *store; /* the store itself, or a view of one of its snapshots */
    struct inode inode;
    bool is_preallocated; /* one of the two ranges is, and sharing would break that promise */
};

/* Both files, and what is to be copied, in the order in which Linux checks. */
static int check_copy(struct apply *a, const struct source *from, struct inode *to)
{
    const struct fs_command *c = a->c;
    int rc = apply_inode(a, c->ino, to);
    if (rc == 0)
        rc = check_file(&from->inode);
    if (rc == 0)
        rc = check_file(to);
    if (rc)
        return rc;
    if (!fits(c->from_offset, c->size) || !fits(c->offset, c->size))
        return EFBIG;
    bool overlaps = from->store == a->s && c->from_ino == c->ino &&
                    c->from_offset < c->offset + c->size && c->offset < c->from_offset + c->size;
    return overlaps ? EINVAL : 0;
}

/* True if the whole chunks of this copy become clones. Within one file, a first partial chunk could
 * change the last chunk of the source after its space was checked. */
static bool makes_clones(const struct apply *a, const struct source *from)
{
    const struct fs_command *c = a->c;
    bool is_same_file = from->store == a->s && c->from_ino == c->ino;
    return !old_rule_applies(a->s->membership.level, OLD_UNSHARED_SPACE) &&
           !from->is_preallocated && c->from_offset % CHUNK_SIZE == c->offset % CHUNK_SIZE &&
           (!is_same_file || c->offset % CHUNK_SIZE == 0);
}

static int check_copy_room(struct apply *a, const struct source *from, const struct inode *to,
                           uint64_t size)
{
    if (!makes_clones(a, from) || has_ample_room(a, size))
        return check_room(a, to, a->c->offset, size);
    uint64_t total = 0;
    for (uint64_t done = 0; done < size;) {
        uint64_t offset = a->c->offset + done, left = CHUNK_SIZE - offset % CHUNK_SIZE, growth = 0;
        const struct chunk_clone clone = {
            .source = {from->store, from->inode.data, (a->c->from_offset + done) / CHUNK_SIZE},
            .data = to->data,
            .index = offset / CHUNK_SIZE,
            .size = left < size - done ? left : size - done};
        int rc = left == CHUNK_SIZE ? chunk_clone_growth(a->s, &clone, &growth) : 0;
        if (rc == 0)
            rc = chunk_growth(a->s, to->data, offset, clone.size, &growth);
        if (rc < 0)
            return rc;
        total += growth;
        done += clone.size;
    }
    return apply_check_space(a, total);
}

/* Returns 1 if the start of @chunk was copied to chunk @index without its bytes, 0, or -errno. */
static int share_piece(struct apply *a, const struct source *from, struct chunk_source chunk,
                       struct inode *to, uint64_t index, size_t size)
{
    if (old_rule_applies(a->s->membership.level, OLD_UNSHARED_SPACE))
        return old_space_share(a->s, chunk, to->data, index, size, &to->attr.blocks);
    const struct chunk_clone clone = {chunk, to->data, index, size};
    return makes_clones(a, from) ? chunk_clone(a->s, &clone, &to->attr.blocks) : 0;
}

/* @size bytes within one chunk of @from; a hole becomes one. The bytes are copied first: they are a
 * view that a change of the batch may move. */
static int copy_piece(struct apply *a, const struct source *from, uint64_t offset, struct inode *to,
                      uint64_t to_offset, uint64_t size)
{
    uint8_t piece[CHUNK_SIZE];
    size_t start = offset % CHUNK_SIZE;
    struct chunk_source chunk = {from->store, from->inode.data, offset / CHUNK_SIZE};
    bool is_aligned = start == 0 && to_offset % CHUNK_SIZE == 0;
    int rc = is_aligned ? share_piece(a, from, chunk, to, to_offset / CHUNK_SIZE, size) : 0;
    if (rc)
        return rc < 0 ? rc : 0;
    size_t stored;
    prefetch_read(chunk.store, a->s->txn, chunk.data, chunk.index, chunk.index);
    rc = chunk_read_for_copy(a->s, chunk, piece, &stored);
    if (rc < 0)
        return rc;
    if (stored <= start) {
        struct chunk_range left; /* nothing: it lies in two chunks at most */
        return chunk_punch(a->s, to->data, to_offset, to_offset + size, &left, &to->attr.blocks);
    }
    if (rc > 0)
        return chunk_write_lost(a->s, to->data, to_offset, size, &to->attr.blocks);
    memset(piece + stored, 0, CHUNK_SIZE - stored);
    return chunk_write(a->s, to->data, to_offset, piece + start, size, &to->attr.blocks);
}

static int copy_pieces(struct apply *a, const struct source *from, struct inode *to, uint64_t size)
{
    struct data_change change;
    const struct extent target = {a->c->offset, a->c->offset + size};
    int rc = preallocation_before_change(a->s, to, target, &change);
    for (uint64_t done = 0; rc == 0 && done < size;) {
        uint64_t offset = a->c->from_offset + done, left = CHUNK_SIZE - offset % CHUNK_SIZE;
        uint64_t piece = left < size - done ? left : size - done;
        rc = copy_piece(a, from, offset, to, a->c->offset + done, piece);
        done += piece;
    }
    return rc ? rc : preallocation_after_change(a->s, to, &change);
}

/* A restore always shares its data, because its space was predicted that way. */
static int find_preallocation(struct apply *a, struct source *from, const struct inode *to,
                              uint64_t size)
{
    const struct fs_command *c = a->c;
    const struct extent read = {c->from_offset, c->from_offset + size};
    const struct extent written = {c->offset, c->offset + size};
    if (c->gid == FS_GID_RESTORE)
        return 0;
    int rc = apply_note_preallocated(a, &from->inode, read, &from->is_preallocated);
    return rc ? rc : apply_note_preallocated(a, to, written, &from->is_preallocated);
}

static int copy_range(struct apply *a, struct source *from)
{
    struct inode to;
    int rc = check_copy(a, from, &to);
    if (rc)
        return rc;
    uint64_t offset = a->c->from_offset, size = a->c->size;
    uint64_t left = offset < from->inode.attr.size ? from->inode.attr.size - offset : 0;
    size = size < left ? size : left;
    size = size < COPY_SIZE_MAX ? size : COPY_SIZE_MAX;
    a->outcome->attr = to.attr;
    a->outcome->offset = size;
    rc = find_preallocation(a, from, &to, size);
    if (rc == 0)
        rc = check_copy_room(a, from, &to, size);
    const struct quota_source source = {from->store, from->inode.data, offset,
                                        makes_clones(a, from)};
    if (rc == 0)
        rc = apply_quota_check_copy(a, &to, a->c->offset, size, &source);
    if (rc || size == 0)
        return rc;
    rc = copy_pieces(a, from, &to, size);
    if (rc == 0)
        rc = apply_drop_privileges(a, &to, a->c->flags & FS_WRITE_KILL_PRIV);
    if (rc)
        return rc;
    if (a->c->offset + size > to.attr.size)
        to.attr.size = a->c->offset + size;
    rc = apply_put_modified(a, &to);
    apply_emit_data(a, &to.attr, a->c->offset, size);
    a->outcome->attr = to.attr;
    return rc;
}

int apply_copy(struct apply *a)
{
    struct source from = {.store = a->s};
    int rc = apply_inode(a, a->c->from_ino, &from.inode);
    return rc ? rc : copy_range(a, &from);
}

/* The view ignores the inode cache. That is correct, because a changed inode has a version. */
int apply_snapshot_copy(struct apply *a)
{
    struct tree_snapshot t;
    const struct past past = {.live = a->s, .watermark = &t.watermark};
    struct store view;
    past_open(&view, &past);
    struct source from = {.store = &view};
    int rc = tree_snapshot_by_slot(a->s, a->s->txn, a->c->slot, &t);
    if (rc == 0)
        rc = inode_read(&view, a->s->txn, a->c->from_ino, &from.inode);
    if (rc == -ENOENT || (rc == 0 && from.inode.attr.nlink == 0)) /* orphans are not kept */
        return ESTALE;
    return rc ? rc : copy_range(a, &from);
}

/* 0, or the errno for a mode the kernel should not have let through. */
static int check_fallocate(const struct fs_command *c)
{
    switch (c->mode) {
    case 0:
    case FALLOC_FL_KEEP_SIZE:
    case FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE:
    case FALLOC_FL_ZERO_RANGE:
    case FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE:
        break;
    default:
        return EOPNOTSUPP;
    }
    if (c->size == 0)
        return EINVAL;
    return fits(c->offset, c->size) ? 0 : EFBIG;
}

/* Below LEVEL_PREALLOCATION, no space is set aside. What could not be written now is refused all
 * the same. The file's own blocks count as room, wherever they lie. */
static int check_allocation(struct apply *a, const struct inode *inode)
{
    uint64_t has = inode->attr.blocks * 512, wants = a->c->size;
    if (wants <= has)
        return 0;
    /* The write buffer does not know the free space, so the change must be synchronous. */
    int rc = a->s->over ? ERESTART : apply_check_free_space(a, wants - has);
    return rc ? rc : apply_quota_check_allocation(a, inode, wants - has);
}

/* A late change is from before the rise, and nothing would limit its preallocation. */
static bool preallocates(const struct apply *a)
{
    return a->s->membership.level >= LEVEL_PREALLOCATION && !a->c->late.generation &&
           !(a->c->mode & FALLOC_FL_PUNCH_HOLE);
}

/* Finds the space that snapshots and copies keep of the last chunk of the punched hole @e, if that
 * chunk remains preallocated. */
static int find_kept(struct apply *a, const struct inode *inode, struct extent e, uint64_t *kept)
{
    size_t size, part = e.end % CHUNK_SIZE;
    int rc = preallocation_in_chunk(a->s, a->s->txn, inode, e.end / CHUNK_SIZE, &size);
    if (rc || size <= part)
        return rc;
    return preallocation_add_kept(a->s, inode, (struct extent){e.end - part, e.end}, kept);
}

/* FALLOC_FL_PUNCH_HOLE releases the space of @e, and FALLOC_FL_ZERO_RANGE preallocates it. */
static int zero_range(struct apply *a, struct inode *inode, struct extent e)
{
    uint64_t kept = 0, stored_end = e.end < inode->attr.size ? e.end : inode->attr.size;
    const bool replaces_shared = may_be_shared(a) && e.start < inode->attr.size;
    int rc = replaces_shared && !preallocates(a) ? find_kept(a, inode, e, &kept) : 0;
    if (rc == 0)
        rc = check_hole_room(a, inode, e.start, stored_end, kept);
    if (rc == 0)
        rc = check_punch(a, inode, e.start, stored_end);
    if (rc == 0 && preallocates(a))
        rc = apply_preallocate(a, inode, e, replaces_shared);
    if (rc == 0 && (a->c->mode & FALLOC_FL_PUNCH_HOLE))
        rc = apply_release_preallocation(a, inode, e);
    if (rc == 0)
        rc = punch(a, inode, e.start, stored_end);
    if (rc == 0)
        apply_emit_data(a, &inode->attr, e.start, e.end - e.start);
    return rc;
}

int apply_fallocate(struct apply *a)
{
    struct inode inode;
    int rc = check_fallocate(a->c);
    if (rc == 0)
        rc = apply_inode(a, a->c->ino, &inode);
    if (rc)
        return rc;
    if (inode_is_dir(&inode))
        return EISDIR;
    if (!inode_is_file(&inode))
        return ENODEV;

    uint64_t end = a->c->offset + a->c->size, old = inode.attr.size;
    const struct extent e = {a->c->offset, end};
    if (a->c->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
        rc = zero_range(a, &inode, e);
    else
        rc = preallocates(a) ? apply_preallocate(a, &inode, e, false) : check_allocation(a, &inode);
    if (rc)
        return rc;
    /* The kernel does so too, if it knows the mode: a chmod of another host may have been since. */
    rc = apply_drop_privileges(a, &inode, a->c->uid != 0);
    if (rc)
        return rc;
    if (!(a->c->mode & FALLOC_FL_KEEP_SIZE) && end > old) {
        inode.attr.size = end;
        apply_emit_data(a, &inode.attr, old, end - old);
    }
    rc = apply_put_modified(a, &inode);
    a->outcome->attr = inode.attr;
    return rc;
}
