#include "backup/format/tree_export.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/store/chunk.h"
#include "fs/store/records/prefetch.h"

enum {
    STEPS_MAX = 4096,
    /* An inode is summed if it has at most SUM_BASE + SUM_PER_RECORD * (its records) items. */
    SUM_BASE = 4096,
    SUM_PER_RECORD = 64,
};

static void identify(struct tree_identity *id, const struct tree_snapshot *t)
{
    id->slot = tree_snapshot_slot(t);
    id->time_ns = t->time_ns;
    memcpy(id->name, t->name, sizeof id->name);
}

void tree_export_init(struct tree_export *e, struct store *s, uint64_t cluster_id,
                      const struct tree_snapshot *base, const struct tree_snapshot *snapshot)
{
    struct membership m;
    store_membership(s, &m);
    memset(e, 0, offsetof(struct tree_export, block));
    tree_changes_init(&e->changes, base, snapshot);
    e->steps_max = STEPS_MAX;
    e->sum_base = SUM_BASE;
    e->header = (struct tree_header){.level = m.level,
                                     .cluster_id = cluster_id,
                                     .next_ino = snapshot->watermark.next_ino,
                                     .ahead = m.ahead};
    identify(&e->header.snapshot, snapshot);
    if (base)
        identify(&e->header.base, base);
}

void tree_export_deinit(struct tree_export *e)
{
    lost_chunks_deinit(&e->base_lacks);
    lost_chunks_deinit(&e->lost);
}

static const struct store *source_of(const struct tree_export *e)
{
    return e->changes.sides[TREE_NEW];
}

/* The TREE_INODE record is written only when something turns out to differ. */
static void announce(struct tree_export *e)
{
    if (e->records++ > 0)
        return;
    write_u8(&e->out, TREE_INODE);
    write_u8(&e->out, !e->pair.has[TREE_OLD]);
    tree_inode_encode(&e->pair.of[TREE_NEW], &e->out);
}

static void begin_record(struct tree_export *e, enum tree_record kind)
{
    announce(e);
    write_u8(&e->out, (uint8_t)kind);
}

static void write_name(struct tree_export *e)
{
    write_u8(&e->out, (uint8_t)tree_key_name_size(&e->key));
    write_bytes(&e->out, tree_key_name(&e->key), tree_key_name_size(&e->key));
}

static bool has_same_fields(const struct inode_pair *p)
{
    uint8_t bytes[TREE_SIDES][128] = {{0}};
    for (int side = 0; side < TREE_SIDES; side++) {
        struct writer w = writer_of(bytes[side], sizeof bytes[side]);
        tree_inode_encode(&p->of[side], &w);
        ASSERT(!w.failed);
    }
    return memcmp(bytes[TREE_OLD], bytes[TREE_NEW], sizeof bytes[0]) == 0;
}

/* ---- steps: each writes at most one record besides TREE_INODE, or ends its phase with -ENOENT */

static int next_inode(struct tree_export *e)
{
    const struct lost_chunk *lacked =
        lost_chunks_seek(&e->base_lacks, (struct lost_chunk){e->pair.ino + 1, 0});
    int rc = tree_changes_next_inode(&e->changes, &e->pair);
    if (lacked && (rc == -ENOENT || (rc == 0 && lacked->file < e->pair.ino)))
        return tree_changes_read_inode(&e->changes, lacked->file, &e->pair);
    return rc;
}

static int step_inode(struct tree_export *e)
{
    const struct inode_pair *p = &e->pair;
    int rc = next_inode(e);
    if (rc == -ENOENT) {
        write_u8(&e->out, TREE_END);
        e->phase = EXPORT_DONE;
        return 0;
    }
    if (rc == 0 && p->has[TREE_OLD] && !p->has[TREE_NEW]) {
        write_u8(&e->out, TREE_INODE_GONE);
        write_u64(&e->out, p->ino);
    }
    if (rc || !p->has[TREE_NEW])
        return rc;
    e->records = 0;
    e->index = 0;
    tree_sum_start(&e->sum, p->ino);
    if (!p->has[TREE_OLD] || !has_same_fields(p))
        announce(e);
    return -ENOENT;
}

static int step_entry(struct tree_export *e)
{
    uint64_t inos[TREE_SIDES];
    uint32_t mode;
    int rc = tree_changes_next_key(&e->changes, &e->pair, DB_DIRENTS, &e->key);
    if (rc == 0)
        rc = tree_changes_compare_entry(&e->changes, &e->pair, &e->key, inos, &mode);
    if (rc <= 0)
        return rc;
    begin_record(e, TREE_ENTRY);
    write_name(e);
    write_u64(&e->out, inos[TREE_NEW]);
    write_u8(&e->out, (uint8_t)(mode >> 12));
    return 0;
}

static int step_xattr(struct tree_export *e)
{
    MDB_val value;
    int rc = tree_changes_next_key(&e->changes, &e->pair, DB_XATTRS, &e->key);
    if (rc == 0)
        rc = tree_changes_compare_xattr(&e->changes, &e->pair, &e->key);
    if (rc <= 0)
        return rc;
    rc = record_get(source_of(e), e->changes.txn, DB_XATTRS, history_val(&e->key), &value);
    if (rc && rc != -ENOENT)
        return rc;
    begin_record(e, rc ? TREE_XATTR_GONE : TREE_XATTR);
    write_name(e);
    if (rc == 0) {
        write_u32(&e->out, (uint32_t)value.mv_size);
        write_bytes(&e->out, value.mv_data, value.mv_size);
    }
    return 0;
}

/* Raises e->index to the next chunk that may have changed, or that the base lacks. */
static int next_chunk(struct tree_export *e)
{
    const struct lost_chunk *lacked =
        lost_chunks_seek(&e->base_lacks, (struct lost_chunk){e->pair.ino, e->index});
    uint64_t index = e->index;
    int rc = tree_changes_next_chunk(&e->changes, &e->pair, &index);
    if (lacked && lacked->file == e->pair.ino &&
        (rc == -ENOENT || (rc == 0 && lacked->index < index))) {
        index = lacked->index;
        rc = 0;
    }
    if (rc == 0)
        e->index = index;
    return rc;
}

/* Another backup of the base may have the unchanged chunk, so only a changed one replaces it. */
static int write_lost(struct tree_export *e, bool is_changed)
{
    size_t size = 0;
    int rc = lost_chunks_add(&e->lost, (struct lost_chunk){e->pair.ino, e->index});
    if (rc == 0 && e->header.level < LEVEL_LOST_CHUNKS)
        rc = -ENODATA;
    if (rc == 0 && is_changed)
        rc = chunk_size(source_of(e), e->changes.txn, e->pair.of[TREE_NEW].data, e->index, &size);
    if (rc)
        return rc;
    begin_record(e, TREE_CHUNK_LOST);
    write_u64(&e->out, e->index);
    write_u32(&e->out, (uint32_t)size);
    return 0;
}

static int write_chunk(struct tree_export *e)
{
    const struct inode *inode = &e->pair.of[TREE_NEW];
    const uint64_t index = e->index;
    int rc = tree_changes_compare_chunk(&e->changes, &e->pair, index);
    const bool is_changed = rc > 0;
    if (rc < 0 ||
        (!is_changed && !lost_chunks_has(&e->base_lacks, (struct lost_chunk){e->pair.ino, index})))
        return rc;
    struct chunk_view view;
    prefetch_read(e->changes.live, e->changes.txn, inode->data, index, index);
    rc = chunk_read(source_of(e), e->changes.txn, inode->data, index, &view);
    if (rc == -EBADMSG &&
        (view.loss == CHUNK_HAS_NO_COPY || (view.loss == CHUNK_AWAITS_REPAIR && e->gives_up)))
        return write_lost(e, is_changed);
    if (rc)
        return rc;
    begin_record(e, TREE_CHUNK);
    write_u64(&e->out, index);
    write_u32(&e->out, (uint32_t)view.size);
    for (int i = 0; i < view.count; i++)
        write_bytes(&e->out, view.parts[i].iov_base, view.parts[i].iov_len);
    return 0;
}

/* A corrupt record of a chunk can be repaired like its data, but not left out. */
static int step_chunk(struct tree_export *e)
{
    int rc = next_chunk(e);
    if (rc == 0)
        rc = write_chunk(e);
    e->awaits_repair = rc == -EBADMSG && !e->gives_up;
    e->gives_up = false;
    e->index += rc == 0;
    return e->awaits_repair ? 0 : rc;
}

static int step_check(struct tree_export *e)
{
    const struct inode *inode = &e->pair.of[TREE_NEW];
    if (e->records == 0)
        return -ENOENT;
    bool is_only_read = e->records == 1 && e->pair.has[TREE_OLD] &&
                        e->pair.of[TREE_OLD].slot == inode->slot; /* the atime has changed */
    bool is_summed = e->sum.db == DB_COUNT && !e->sum.is_unknown;
    if (e->sum.db != DB_COUNT && !is_only_read &&
        e->sum.count < e->sum_base + SUM_PER_RECORD * e->records) {
        e->changes.visited++;
        return tree_sum_step(&e->sum, source_of(e), e->changes.txn, inode);
    }
    /* The block count includes truncated chunks until they are freed. */
    int has_stale = inode_is_file(inode) ? tree_changes_has_stale(&e->changes, &e->pair, 0) : 0;
    if (has_stale < 0)
        return has_stale;
    write_u8(&e->out, TREE_CHECK);
    write_u8(&e->out, (is_summed ? TREE_CHECK_SUM : 0) | (has_stale ? 0 : TREE_CHECK_BLOCKS));
    write_u32(&e->out, inode->xattr_count);
    write_u32(&e->out, inode->xattr_bytes);
    if (is_summed)
        write_u64(&e->out, e->sum.value);
    if (!has_stale)
        write_u64(&e->out, inode->attr.blocks);
    return -ENOENT;
}

static int step(struct tree_export *e)
{
    static int (*const steps[])(struct tree_export *e) = {
        [EXPORT_INODE] = step_inode,  [EXPORT_ENTRIES] = step_entry, [EXPORT_XATTRS] = step_xattr,
        [EXPORT_CHUNKS] = step_chunk, [EXPORT_CHECK] = step_check,
    };
    int rc = steps[e->phase](e);
    if (rc != -ENOENT)
        return rc;
    e->phase = e->phase == EXPORT_CHECK ? EXPORT_INODE : e->phase + 1;
    tree_key_start(&e->key, e->pair.ino);
    return 0;
}

static int fill_block(struct tree_export *e, struct store_reader *r)
{
    int rc = store_read_begin(r);
    if (rc)
        return rc;
    rc = tree_changes_begin(&e->changes, r);
    e->awaits_repair = false;
    for (uint64_t i = 0; rc == 0 && i < e->steps_max && e->phase != EXPORT_DONE &&
                         !e->awaits_repair && e->out.room - e->out.size >= TREE_RECORD_SIZE_MAX;
         i++)
        rc = step(e);
    tree_changes_end(&e->changes);
    store_read_end(r);
    return rc == 0 && e->out.failed ? -EBADMSG : rc;
}

int tree_export_next(struct tree_export *e, struct store_reader *r, size_t *size)
{
    ASSERT(e->phase != EXPORT_DONE);
    *size = 0;
    if (e->phase == EXPORT_HEADER) {
        (void)tree_header_encode(&e->header, e->block);
        e->phase = EXPORT_INODE;
        *size = TREE_HEADER_SIZE;
        return 0;
    }
    e->out = writer_of(e->block, TREE_BLOCK_SIZE_MAX);
    int rc = fill_block(e, r);
    if (rc == 0)
        *size = e->out.size;
    return rc;
}
