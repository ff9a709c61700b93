#include "fs/fuse/browse/browse_read.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include <linux/fuse.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/fuse/browse/browse_access.h"
#include "fs/fuse/browse/browse_times.h"
#include "fs/fuse/direct_request.h"
#include "fs/fuse/file_data.h"
#include "fs/fuse/frontend_ops.h"
#include "fs/fuse/frontend_pseudo.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/open_mode.h"
#include "fs/fuse/stale_read.h"
#include "fs/store/read/tree_snapshot_query.h"

#define LIST_NODE (NODE_SNAPSHOT | TOUCHED_SNAPSHOTS)
/* Set in the nodes of the list by time and of all files below it. The kernel allows a directory
 * only one name, so the two lists cannot share nodes. */
#define NODE_BY_TIME (UINT64_C(1) << 62)
/* A process inside a snapshot notices its deletion after this time at the latest. */
#define CACHE_NS NS_PER_S

static_assert(NODE_INO(TOUCHED_SNAPSHOTS) == TOUCHED_SNAPSHOTS, "the list has tag 0");
static_assert(NODE_INO_BITS + TREE_SNAPSHOT_TAG_BITS <= 62, "a tag fits into a node ID");

/* What one request reads. */
struct source {
    const struct read_op *op;
    struct store_reader *live, *view; /* `view` is NULL in the list */
    struct tree_snapshot snapshot;
    uint64_t ino;
    uint64_t by_time; /* NODE_BY_TIME or 0 */
    struct found *found;
};

/* NODE_BY_TIME gives these files another st_ino than the live ones, for cp and diff. */
bool browse_is_stale(uint64_t node)
{
    return node - NODE_INO(node) == (NODE_SNAPSHOT | NODE_BY_TIME) &&
           NODE_INO(node) != TOUCHED_SNAPSHOTS;
}

/* ---- attributes ---- */

/* st_ino is the node ID without NODE_SNAPSHOT, so it stays positive as a signed number. */
static uint64_t st_ino_of(const struct source *s, const struct tree_snapshot *t, uint64_t ino)
{
    return s->by_time | (uint64_t)t->tag << NODE_INO_BITS | ino;
}

static void qualify(const struct source *s, const struct tree_snapshot *t, struct fs_attr *attr)
{
    attr->ino = st_ino_of(s, t, attr->ino);
    attr->slot = tree_snapshot_slot(t);
}

static struct lifetime lifetime_of(const struct fs_attr *attr)
{
    if (browse_is_stale(attr->ino | NODE_SNAPSHOT))
        return (struct lifetime){0};
    bool is_root = NODE_INO(attr->ino) == FS_ROOT_INO;
    bool is_list = NODE_INO(attr->ino) == TOUCHED_SNAPSHOTS;
    /* The kernel caches the target of a link, so only its LOOKUP can check the caller. */
    bool checks_caller = browse_access_is_device(attr) || S_ISLNK(attr->mode);
    return (struct lifetime){.name_ns = is_root || is_list || checks_caller ? 0 : CACHE_NS,
                             .attributes_ns = is_list ? 0 : CACHE_NS};
}

/* Tags are reused after a long time. The generation then invalidates old inodes and handles. */
static struct fuse_entry_param entry_of(const struct fs_attr *attr)
{
    struct fuse_entry_param entry = attr_to_entry(attr, lifetime_of(attr));
    entry.ino |= NODE_SNAPSHOT;
    entry.generation = (uint32_t)attr->slot;
    return entry;
}

static int get_list_attr(const struct source *s, struct fs_attr *attr)
{
    const struct frontend *f = fuse_req_userdata(s->op->fuse);
    struct tree_snapshot_totals totals;
    struct tree_snapshot newest = {.time_ns = f->pseudo.started_ns};
    int rc = store_snapshot_totals(s->live, &totals);
    if (rc == 0 && totals.newest)
        rc = store_snapshot_by_slot(s->live, totals.newest, &newest);
    if (rc)
        return rc;
    *attr = (struct fs_attr){.ino = s->by_time | TOUCHED_SNAPSHOTS};
    attr->nlink = s->by_time ? 1 : 2 + (uint32_t)totals.count; /* 1: not counted */
    attr->atime_ns = attr->mtime_ns = attr->ctime_ns = attr->btime_ns = newest.time_ns;
    browse_access_describe(&totals, attr);
    return 0;
}

static int get_attr(const struct source *s, struct fs_attr *attr)
{
    if (!s->view)
        return get_list_attr(s, attr);
    int rc = store_getattr(s->view, s->ino, attr);
    qualify(s, &s->snapshot, attr);
    return rc == 0 && attr->nlink == 0 ? -ESTALE : rc; /* a file handle of an orphan */
}

static int find_snapshot(const struct source *s, struct fs_attr *attr)
{
    struct tree_snapshot t;
    struct tree_snapshot_view view;
    int rc = s->by_time ? browse_times_find(s->live, s->op->name, &t)
                        : store_snapshot_by_name(s->live, s->op->name, s->op->name_size, &t);
    if (rc)
        return rc;
    rc = store_getattr(store_snapshot_view(s->live, &t, &view), FS_ROOT_INO, attr);
    qualify(s, &t, attr);
    return rc;
}

/* The kernel looks up "." and ".." only for file handles. */
static int look_up(const struct source *s, struct fs_attr *attr)
{
    const struct read_op *op = s->op;
    bool is_parent = strcmp(op->name, "..") == 0;
    if (op->node == PSEUDO_DIR_INO || strcmp(op->name, ".") == 0)
        return get_attr(s, attr);
    if (!s->view)
        return is_parent ? -ESTALE : find_snapshot(s, attr);
    if (is_parent && s->ino == FS_ROOT_INO)
        return browse_is_stale(op->node) ? -ESTALE : get_list_attr(s, attr);
    int rc = store_lookup(s->view, s->ino, op->name, op->name_size, attr);
    qualify(s, &s->snapshot, attr);
    return rc;
}

/* ---- listings ---- */

static int list_file(void *source, const struct store_dirent *d)
{
    const struct source *s = source;
    struct fs_attr attr;
    struct fuse_entry_param entry = {
        .attr = {.st_ino = st_ino_of(s, &s->snapshot, d->ino), .st_mode = d->mode}};
    if (s->ino == FS_ROOT_INO && strcmp(d->name, "..") == 0)
        entry.attr.st_ino =
            browse_is_stale(s->op->node) ? PSEUDO_DIR_INO : s->by_time | TOUCHED_SNAPSHOTS;
    if (s->op->plus && !is_dots(d->name) && store_getattr(s->view, d->ino, &attr) == 0 &&
        !browse_access_is_device(&attr)) {
        qualify(s, &s->snapshot, &attr);
        entry = entry_of(&attr);
    }
    return !listing_add(s->op, s->found, d->name, &entry, d->cookie);
}

/* The cookie of a snapshot is its slot. Returns false if the reply is full. */
static bool list_snapshot(const struct source *s, const struct tree_snapshot *t, const char *name)
{
    const struct fuse_entry_param entry = {
        .attr = {.st_ino = st_ino_of(s, t, FS_ROOT_INO), .st_mode = S_IFDIR}};
    return listing_add(s->op, s->found, name, &entry, tree_snapshot_slot(t));
}

static int list_times(const struct source *s)
{
    struct browse_times at = {.count = 0};
    int rc;
    while ((rc = browse_times_next(s->live, &at)) == 0)
        if (tree_snapshot_slot(&at.snapshot) > s->op->offset &&
            !list_snapshot(s, &at.snapshot, at.name))
            break;
    return rc == -ENOENT ? 0 : rc;
}

static int list_snapshots(const struct source *s)
{
    struct tree_snapshot t = {.watermark.slot = s->op->offset};
    int rc;
    while ((rc = store_snapshot_after(s->live, tree_snapshot_slot(&t), &t)) == 0)
        if (!list_snapshot(s, &t, t.name))
            break;
    return rc == -ENOENT ? 0 : rc;
}

static int list(struct source *s)
{
    s->found->u.view.bytes = s->found->memory = malloc(s->op->size);
    if (!s->found->memory)
        return -ENOMEM;
    if (s->view)
        return store_readdir(s->view, s->ino, s->op->offset, list_file, s);
    return s->by_time ? list_times(s) : list_snapshots(s);
}

/* ---- contents ---- */

static int open_node(const struct source *s, struct fs_attr *attr)
{
    int rc = get_attr(s, attr);
    if (rc == 0 && (s->op->open_flags & O_ACCMODE) != O_RDONLY)
        return -EROFS;
    if (rc == 0 && s->view && (s->op->open_flags & OPEN_TO_EXECUTE))
        return browse_access_check_exec(s->view,
                                        &(struct fs_attr){.ino = s->ino, .mode = attr->mode});
    return rc;
}

static int read_xattrs(const struct source *s)
{
    struct read_op op = *s->op;
    op.ino = s->ino;
    if (!s->view)
        return op.opcode == FUSE_GETXATTR ? -ENODATA : 0;
    (op.opcode == FUSE_GETXATTR ? xattr_read_value : xattr_read_names)(&op, s->view, s->found);
    return s->found->error;
}

/* Returns a negative errno on failure. */
static int64_t read_source(struct source *s)
{
    const struct read_op *op = s->op;
    struct found *found = s->found;
    found->u.view.bytes = NULL;
    found->u.view.size = 0;
    switch (op->opcode) {
    case FUSE_LOOKUP:
        return look_up(s, &found->u.attr);
    case FUSE_GETATTR:
        return get_attr(s, &found->u.attr);
    case FUSE_OPEN:
        return open_node(s, &found->u.attr);
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
        return list(s);
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
        return read_xattrs(s);
    default:
        break;
    }
    if (!s->view)
        return -EINVAL;
    if (op->opcode == FUSE_READLINK)
        return file_data_read_link(s->view, s->ino, found);
    if (op->opcode == FUSE_LSEEK)
        return found->u.offset = store_seek(s->view, s->ino, op->offset, op->whence);
    return file_data_read(s->view, s->ino, op->offset, op->size, found);
}

/* ---- requests ---- */

/* An open descriptor keeps working, and the kernel reads attributes and ACLs on its own behalf. */
static bool needs_permission(const struct read_op *op)
{
    return op->opcode == FUSE_LOOKUP || op->opcode == FUSE_OPEN || op->opcode == FUSE_READLINK ||
           (op->opcode == FUSE_GETXATTR && strncmp(op->name, "user.", strlen("user.")) == 0);
}

/* A file handle is the slot of its snapshot, which detects a reused tag. */
static int enter_snapshot(struct source *s, struct tree_snapshot_view *view)
{
    const struct read_op *op = s->op;
    struct tree_snapshot_totals totals;
    uint32_t tag = (uint32_t)((op->node & ~(NODE_SNAPSHOT | NODE_BY_TIME)) >> NODE_INO_BITS);
    int rc = store_snapshot_by_tag(s->live, tag, &s->snapshot);
    if (rc == -ENOENT || (rc == 0 && op->handle && op->handle != tree_snapshot_slot(&s->snapshot)))
        return -ESTALE;
    if (rc)
        return rc;
    s->view = store_snapshot_view(s->live, &s->snapshot, view);
    if (!needs_permission(op))
        return 0;
    rc = store_snapshot_totals(s->live, &totals);
    return rc == 0 && !browse_access_permits(op->fuse, &totals) ? -EACCES : rc;
}

static bool is_for_stale(const struct read_op *op)
{
    if (op->node == PSEUDO_DIR_INO && op->opcode == FUSE_LOOKUP)
        return strcmp(op->name, BROWSE_STALE_DIR) == 0;
    return browse_is_stale(op->node);
}

/* These nodes do not keep a deleted file, so every request checks that it still has a name. */
static int enter_stale(struct source *s)
{
    const struct frontend *f = fuse_req_userdata(s->op->fuse);
    struct fs_attr attr;
    if (!stale_read_is_possible(f))
        return -EIO;
    if (needs_permission(s->op) && !browse_access_permits_stale(s->op->fuse))
        return -EACCES;
    s->view = s->live;
    s->by_time = NODE_BY_TIME;
    if (s->op->node == PSEUDO_DIR_INO)
        s->ino = FS_ROOT_INO;
    return get_attr(s, &attr);
}

static bool is_list(uint64_t node)
{
    return (node & ~NODE_BY_TIME) == LIST_NODE || node == PSEUDO_DIR_INO;
}

static uint64_t by_time_of(const struct read_op *op)
{
    if (op->node == PSEUDO_DIR_INO && op->opcode == FUSE_LOOKUP)
        return strcmp(op->name, BROWSE_TIMES_DIR) == 0 ? NODE_BY_TIME : 0;
    return op->node & NODE_BY_TIME;
}

static void look(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    struct source s = {.op = op, .live = reader, .ino = NODE_INO(op->node), .found = found};
    s.by_time = by_time_of(op);
    struct tree_snapshot_view view;
    found->set.inos[0] = TOUCHED_SNAPSHOTS;
    int64_t rc = 0;
    if (is_for_stale(op))
        rc = enter_stale(&s);
    else if (!is_list(op->node))
        rc = enter_snapshot(&s, &view);
    found->needs_index = op->accepts_local && (rc == -ESTALE || rc == -EACCES);
    if (rc == 0)
        rc = read_source(&s);
    if (rc == 0 && op->opcode == FUSE_LOOKUP && browse_access_is_device(&found->u.attr) &&
        !browse_access_is_root(op->fuse))
        rc = -EACCES;
    found->error = rc < 0 ? (int)rc : 0;
}

static void reply_open(const struct read_op *op, const struct fs_attr *attr)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct fuse_file_info file = {.fh = attr->slot, .keep_cache = !browse_is_stale(op->node)};
    unsigned place = browse_is_stale(op->node) ? FILE_IN_STALE_VIEW : FILE_IN_SNAPSHOT;
    if (S_ISREG(attr->mode))
        file.direct_io = open_mode_choose(op->fuse, op->open_flags, place) != DESCRIPTOR_CACHED;
    snapshot_use_note(&f->snapshot_use, file.fh, 1, clock_now_ns());
    if (fuse_reply_open(op->fuse, &file) < 0)
        snapshot_use_note(&f->snapshot_use, file.fh, -1, clock_now_ns());
}

static void reply(const struct read_op *op, const struct found *found)
{
    const struct fs_attr *attr = &found->u.attr;
    struct fuse_entry_param entry;
    switch (op->opcode) {
    case FUSE_LOOKUP:
        entry = entry_of(attr);
        fuse_reply_entry(op->fuse, &entry);
        break;
    case FUSE_GETATTR:
        reply_attr(op->fuse, attr, lifetime_of(attr).attributes_ns, op->is_statx);
        break;
    case FUSE_OPEN:
        reply_open(op, attr);
        break;
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
        xattr_reply(op, found);
        break;
    case FUSE_LSEEK:
        fuse_reply_lseek(op->fuse, found->u.offset);
        break;
    case FUSE_READ:
        if (browse_is_stale(op->node))
            direct_request_on_read(op, op->node, found->u.data.attr.size);
        [[fallthrough]];
    case FUSE_READLINK:
        fuse_reply_iov(op->fuse, found->u.data.pieces, found->u.data.count);
        break;
    default:
        fuse_reply_buf(op->fuse, found->u.view.bytes, found->u.view.size);
    }
}

bool browse_read(fuse_req_t fuse, uint32_t opcode, uint64_t node, const void *body)
{
    struct read_op op = {look, reply, fuse, .what = "snapshot", .node = node, .opcode = opcode};
    const struct fuse_read_in *range = body;
    const struct fuse_lseek_in *seek = body;
    const struct fuse_getxattr_in *xattr = body;
    switch (opcode) {
    case FUSE_LOOKUP:
        op.name = body;
        break;
    case FUSE_GETATTR:
        op.is_statx = worker_self()->asked.statx;
        break;
    case FUSE_OPEN:
    case FUSE_OPENDIR:
        op.opcode = FUSE_OPEN;
        op.open_flags = (int)((const struct fuse_open_in *)body)->flags;
        break;
    case FUSE_READ:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
        op.plus = opcode == FUSE_READDIRPLUS;
        op.handle = range->fh;
        op.open_flags = (int)range->flags & O_DIRECT;
        op.offset = range->offset;
        op.size = range->size < WRITE_SIZE_MAX ? range->size : WRITE_SIZE_MAX;
        break;
    case FUSE_LSEEK:
        op.handle = seek->fh;
        op.offset = seek->offset;
        op.whence = (int)seek->whence;
        break;
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
        op.name = opcode == FUSE_GETXATTR ? (const char *)(xattr + 1) : NULL;
        op.size = xattr->size;
        break;
    case FUSE_READLINK:
        op.size = SYMLINK_MAX;
        break;
    default:
        return false;
    }
    op.name_size = op.name ? strlen(op.name) : 0;
    op.accepts_local = !is_list(node) && op.opcode != FUSE_OPEN;
    if (is_for_stale(&op)) {
        if (opcode != FUSE_LOOKUP && opcode != FUSE_GETATTR) /* the Docker plugin polls so */
            stale_read_note(fuse_req_userdata(fuse));
        read_op_serve_stale(&op);
    } else {
        read_op_serve(&op);
    }
    return true;
}
