#include "fs/fuse/inotify/replay_requests.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <linux/fs.h>
#include <linux/fuse.h>
#include <utlist.h>

#include "base/level.h"
#include "fs/fuse/frontend_cache.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/frontend_pseudo.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/inotify/eviction.h"
#include "fs/fuse/inotify/replayer.h"

/* Other replies are postponed for at most this long, even if the replayer is stopped. */

static_assert(REPLAY_SINK_INO > PSEUDO_DIR_INO + PSEUDO_FILES, "pseudo_refuses() covers the sink");
static_assert(REPLAY_RENAME_FLAGS == (RENAME_NOREPLACE | RENAME_WHITEOUT));

/* A diverted request. Its handlers return 0 if they have replied, and otherwise -errno. */
struct diverted {
    struct frontend *f;
    fuse_req_t fuse;
    uint64_t ino;
    const void *body;
    struct replay_step step;
};

/* ---- recognition ---- */

static bool is_reserved_mode(uint32_t mode, uint32_t umask)
{
    return (mode & 07777) == REPLAY_MODE && umask == REPLAY_UMASK;
}

static bool has_reserved_argument(const struct fuse_in_header *in)
{
    const struct fuse_setattr_in *setattr = (const void *)(in + 1);
    const struct fuse_mknod_in *mknod = (const void *)(in + 1);
    const struct fuse_mkdir_in *mkdir = (const void *)(in + 1);
    const struct fuse_rename_in *move = (const void *)(in + 1);
    const struct fuse_rename2_in *move2 = (const void *)(in + 1);
    const struct fuse_release_in *release = (const void *)(in + 1);
    if (in->nodeid == REPLAY_SINK_INO)
        return in->opcode != FUSE_FORGET;
    switch (in->opcode) {
    case FUSE_RENAME:
        return move->newdir == REPLAY_SINK_INO;
    case FUSE_RENAME2: /* not by the store's feature level, which can lag behind after a crash */
        return move2->newdir == REPLAY_SINK_INO ||
               (move2->flags == REPLAY_RENAME_FLAGS && level_known() >= LEVEL_RENAME_EVENTS);
    case FUSE_SETATTR:
        return setattr->mtime == REPLAY_MTIME_S && setattr->mtimensec == REPLAY_MTIME_NS;
    case FUSE_MKNOD:
        return is_reserved_mode(mknod->mode, mknod->umask);
    case FUSE_MKDIR:
        return is_reserved_mode(mkdir->mode, mkdir->umask);
    case FUSE_FLUSH: /* its arguments also begin with the handle */
    case FUSE_RELEASE:
        return release->fh == REPLAY_HANDLE;
    default:
        return false;
    }
}

static bool is_from_replayer(struct frontend *f, pid_t thread)
{
    return thread != 0 && thread == atomic_load(&f->replay.pid);
}

static const char *xattr_name(const void *body)
{
    return (const char *)body + sizeof(struct fuse_getxattr_in);
}

/* Other requests are served normally: the kernel may write back the pages of another process in
 * the replayer's context. Until REPLAY_HELLO has succeeded, the process ID may be from a different
 * namespace. */
static bool is_part_of_step(struct frontend *f, const struct fuse_in_header *in)
{
    LOCK_UNTIL_RETURN(&f->replay);
    if (f->replay.step.actions == REPLAY_HELLO)
        return in->opcode == FUSE_GETXATTR && strcmp(xattr_name(in + 1), REPLAY_XATTR) == 0;
    if (f->replay.step.node == 0 && f->replay.step.parent == 0)
        return false;
    return in->opcode == FUSE_LOOKUP || in->opcode == FUSE_GETATTR ||
           in->opcode == FUSE_REMOVEXATTR || in->opcode == FUSE_OPEN ||
           (in->opcode == FUSE_GETXATTR && strncmp(xattr_name(in + 1), "system.", 7) == 0);
}

bool replay_intercept(struct frontend *f, const struct fuse_in_header *in)
{
    if (has_reserved_argument(in))
        return true;
    if (is_from_replayer(f, (pid_t)in->pid))
        return is_part_of_step(f, in);
    if (atomic_load(&f->replay.pid) != 0)
        eviction_on_request(f, in);
    return false;
}

/* ---- attributes ---- */

/* A reply with attributes makes the kernel discard the replies to earlier requests for that inode.
 * A request that is waiting may receive newer attributes, so it goes first. */
static bool is_awaited(struct frontend *f, uint64_t ino, uint64_t parent)
{
    const struct call *c;
    LOCK_UNTIL_RETURN(&f->calls);
    DL_FOREACH(f->calls.waiting, c)
    {
        if (c->request.run && c->u.read.has_attributes &&
            (c->u.read.ino == ino || (parent && c->u.read.ino == parent)))
            return true;
    }
    return false;
}

/* Reads the attributes of the request's inode, or of its entry @name. */
static int read_attr(const struct diverted *d, const char *name, struct fs_attr *attr)
{
    struct look *l = &worker_self()->look;
    if (stopped_is(d->f) || look_begin(l) < 0)
        return -EAGAIN;
    int rc = name ? store_lookup(l->both, d->ino, name, strlen(name), attr)
                  : store_getattr(l->both, d->ino, attr);
    bool is_unconfirmed = write_buffer_read_is_unconfirmed(l->both);
    look_end(l);
    if (rc < 0 || (name && attr->ino != NODE_INO(d->step.node)))
        return -ENOENT;
    return is_unconfirmed || is_awaited(d->f, attr->ino, NODE_INO(d->step.parent)) ? -EAGAIN : 0;
}

static void send_attr(const struct read_op *op, const struct found *found)
{
    reply_attr(op->fuse, &found->u.attr, 0, op->is_statx);
}

static void send_entry(const struct read_op *op, const struct found *found)
{
    reply_entry(fuse_req_userdata(op->fuse), op->fuse, &found->u.attr, false, (struct lifetime){0});
}

/* Replies with the true attributes, after the kernel's outdated pages are dropped. */
static int report(const struct diverted *d, const char *name)
{
    const struct read_op op = {.reply = name ? send_entry : send_attr,
                               .fuse = d->fuse,
                               .what = "notify",
                               .ino = d->ino,
                               .has_attributes = true,
                               .is_statx = worker_self()->asked.statx};
    struct found found = {0};
    int rc = read_attr(d, name, &found.u.attr);
    if (rc == 0)
        settle_and_reply(&op, &found);
    return rc;
}

static int serve_setattr(const struct diverted *d)
{
    struct doubts *doubts = d->f->caches.doubts;
    struct fs_attr attr;
    if (d->ino != NODE_INO(d->step.node))
        return -EAGAIN; /* a stale dentry, which is about to be invalidated */
    int rc = read_attr(d, NULL, &attr);
    if (rc < 0)
        return rc;
    /* The kernel holds the inode's lock, so this reply must not wait for a round. */
    const struct forced_reply reply = {d->ino, fuse_req_ctx(d->fuse)->pid, attr.ctime_ns,
                                       .until_ns = clock_now_ns() + DOUBTS_APPLY_NS};
    if ((open_files_is_open(d->f->open_files, d->ino) && doubts_find(doubts, d->ino, NULL)) ||
        !doubts_on_forced(doubts, reply, attr.slot))
        return -EAGAIN;
    reply_setattr(d->fuse, &attr);
    return 0;
}

/* ---- names ---- */

int replay_look_up(struct look *l, uint64_t parent, const char *name, struct fs_attr *attr)
{
    if (look_begin(l) < 0)
        return -EAGAIN;
    int rc = store_getattr(l->both, parent, attr);
    if (rc == 0)
        rc = attr->nlink ? store_lookup(l->both, parent, name, strlen(name), attr) : -ESTALE;
    if (write_buffer_read_is_unconfirmed(l->both))
        rc = -EAGAIN;
    look_end(l);
    if (rc < 0)
        *attr = (struct fs_attr){0};
    return rc == -ENOENT ? 0 : rc;
}

/* The attributes of the sink or of the step's placeholder. */
static struct fs_attr invented_attr(const struct diverted *d, uint64_t node)
{
    bool is_dir = node == REPLAY_SINK_INO || S_ISDIR(d->step.type);
    return (struct fs_attr){
        .ino = node, .mode = (is_dir ? S_IFDIR : S_IFREG) | S_IRWXU, .nlink = 1};
}

/* The dentry has no timeout, so the next use of the name replaces it. */
static int reply_invented(const struct diverted *d, uint64_t node)
{
    const struct fs_attr attr = invented_attr(d, node);
    const struct fuse_entry_param entry = attr_to_entry(&attr, (struct lifetime){0});
    fuse_reply_entry(d->fuse, &entry);
    return 0;
}

/* The source of a rename is a placeholder, and the target of a call does not exist. */
static int reply_operand(const struct diverted *d, bool is_source)
{
    if (is_source)
        return reply_invented(d, atomic_load(&d->f->replay.placeholder));
    fuse_reply_err(d->fuse, ENOENT);
    return 0;
}

/* A false reply would invalidate a true dentry, and detach the mounts below it. The replay thread
 * has marked the inode and then found no such dentry. None can appear after this check, because the
 * replayer has locked the directory. */
static int falsify_name(const struct diverted *d, uint64_t node, atomic_bool *has_reached,
                        bool is_source)
{
    struct fs_attr attr;
    if (stopped_is(d->f) || replay_look_up(&worker_self()->look, d->ino, d->body, &attr) < 0 ||
        attr.ino != NODE_INO(node))
        return -EAGAIN;
    if (attr.ino && !inode_refs_is_marked(d->f->config.inodes, attr.ino))
        return -EEXIST;
    atomic_store(has_reached, true);
    return reply_operand(d, is_source);
}

static int serve_lookup(const struct diverted *d)
{
    struct frontend *f = d->f;
    if (d->step.actions == REPLAY_OPEN_SINK)
        return reply_invented(d, REPLAY_SINK_INO);
    if (d->ino == REPLAY_SINK_INO)
        return reply_operand(d, d->step.actions == REPLAY_MOVE_IN);
    if (d->ino == NODE_INO(d->step.source.parent) && strcmp(d->body, d->step.source.name) == 0)
        return falsify_name(d, d->step.source.node, &f->replay.has_reached_source, true);
    if (d->ino != NODE_INO(d->step.parent) || strcmp(d->body, d->step.name) != 0)
        return -ESTALE; /* "." or "..": the inode of a file handle, or its dentry, is not cached */
    if (d->step.actions == REPLAY_PROBE)
        return -EAGAIN;
    if (d->step.actions & REPLAY_NAME_CHANGES)
        return falsify_name(d, d->step.node, &f->replay.has_reached_name,
                            d->step.actions == REPLAY_MOVE_OUT);
    atomic_store(&f->replay.has_reached_name, true);
    if (S_ISDIR(d->step.type))
        return report(d, d->step.name);
    /* While the file counts as held, a removal after the read also invalidates the new dentry. */
    int rc = inode_refs_get(f->config.inodes, f->mount, NODE_INO(d->step.node));
    if (rc < 0)
        return rc;
    rc = report(d, d->step.name);
    (void)inode_refs_put(f->config.inodes, f->mount, d->step.node, 1);
    return rc;
}

/* Without a LOOKUP, the kernel has used a cached dentry, which it must not move or replace. */
static int serve_rename(const struct diverted *d)
{
    struct replay_state *s = &d->f->replay;
    if (!(d->step.actions & REPLAY_RENAMES) || !atomic_load(&s->has_reached_name) ||
        (d->step.actions == REPLAY_RENAME && !atomic_load(&s->has_reached_source)))
        return -EAGAIN;
    fuse_reply_err(d->fuse, 0);
    return 0;
}

/* ---- dispatch ---- */

static int serve_getattr(const struct diverted *d)
{
    struct replay_state *s = &d->f->replay;
    if (d->ino == REPLAY_SINK_INO || d->ino == atomic_load(&s->placeholder)) {
        const struct fs_attr attr = invented_attr(d, d->ino);
        reply_attr(d->fuse, &attr, 0, worker_self()->asked.statx);
        return 0;
    }
    if (d->step.actions & REPLAY_REFRESH && d->ino == NODE_INO(d->step.node))
        atomic_store(&s->has_reached_name, true);
    return frontend_cache_is_blocked(d->f, d->ino, 0) ? -EAGAIN : report(d, NULL);
}

/* The flags keep the kernel from dropping the file's pages, and from writing them back. */
static int serve_open(const struct diverted *d)
{
    const struct fuse_file_info file = {
        .fh = REPLAY_HANDLE, .direct_io = true, .keep_cache = true, .noflush = true};
    if (stopped_is(d->f))
        return -EAGAIN;
    fuse_reply_open(d->fuse, &file);
    return 0;
}

static int serve(const struct diverted *d, uint32_t opcode)
{
    switch (opcode) {
    case FUSE_LOOKUP:
        return serve_lookup(d);
    case FUSE_GETATTR:
        return serve_getattr(d);
    case FUSE_SETATTR:
        return serve_setattr(d);
    case FUSE_MKNOD:
    case FUSE_MKDIR:
        if (d->step.actions != REPLAY_CREATE)
            return -EAGAIN;
        return reply_invented(d, atomic_load(&d->f->replay.placeholder));
    case FUSE_RENAME:
    case FUSE_RENAME2:
        return serve_rename(d);
    case FUSE_OPEN:
        return serve_open(d);
    case FUSE_REMOVEXATTR:
        if (d->ino != NODE_INO(d->step.node))
            return -EAGAIN;
        fuse_reply_err(d->fuse, 0);
        return 0;
    default:
        /* The kernel would cache an ACL. After EACCES, it checks the replayer's capabilities. */
        if (d->step.actions == REPLAY_HELLO)
            fuse_reply_xattr(d->fuse, REPLAY_HELLO_SIZE);
        else
            fuse_reply_err(d->fuse, EACCES);
        return 0;
    }
}

void replay_serve(fuse_req_t fuse, const struct fuse_in_header *in)
{
    struct diverted d = {
        .f = fuse_req_userdata(fuse), .fuse = fuse, .ino = in->nodeid, .body = in + 1};
    struct replay_state *s = &d.f->replay;
    int rc = -EINVAL;
    if (in->opcode == FUSE_FLUSH || in->opcode == FUSE_RELEASE) {
        fuse_reply_err(fuse, 0);
        return;
    }
    if (is_from_replayer(d.f, (pid_t)in->pid)) {
        pthread_mutex_lock(&s->lock);
        d.step = s->step;
        pthread_mutex_unlock(&s->lock);
        rc = serve(&d, in->opcode);
    }
    if (rc == 0)
        return;
    if (d.step.node || d.step.parent)
        atomic_store(&s->refusal, rc);
    /* After any other error of a LOOKUP, the kernel may invalidate the dentry. */
    fuse_reply_err(fuse, in->opcode == FUSE_LOOKUP ? ENOMEM : EINVAL);
}
