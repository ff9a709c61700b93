#include "fs/fuse/inotify/replay_requests.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include <linux/fuse.h>
#include <utlist.h>

#include "fs/fuse/frontend_cache.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/frontend_pages.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/inotify/replayer.h"

/* Other replies are postponed for at most this long, even if the replayer is stopped. */
#define SETTING_NS_MAX NS_PER_S

/* Node IDs that no inode has, below those of the files in .paxfs. */
#define PLACEHOLDER_COUNT (UINT64_C(1) << 24)
#define PLACEHOLDER_FIRST (NODE_INO(UINT64_MAX) + 1 - 2 * PLACEHOLDER_COUNT)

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
    switch (in->opcode) {
    case FUSE_SETATTR:
        return setattr->mtime == REPLAY_MTIME_S && setattr->mtimensec == REPLAY_MTIME_NS;
    case FUSE_MKNOD:
        return is_reserved_mode(mknod->mode, mknod->umask);
    case FUSE_MKDIR:
        return is_reserved_mode(mkdir->mode, mkdir->umask);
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
    if (f->replay.step.node == 0)
        return false;
    return in->opcode == FUSE_LOOKUP || in->opcode == FUSE_GETATTR ||
           in->opcode == FUSE_REMOVEXATTR ||
           (in->opcode == FUSE_GETXATTR && strncmp(xattr_name(in + 1), "system.", 7) == 0);
}

bool replay_intercept(struct frontend *f, const struct fuse_in_header *in)
{
    return has_reserved_argument(in) ||
           (is_from_replayer(f, (pid_t)in->pid) && is_part_of_step(f, in));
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
                               .is_statx = worker_self()->asked.statx};
    struct found found = {0};
    int rc = read_attr(d, name, &found.u.attr);
    if (rc == 0)
        reply_after_drop(&op, &found);
    return rc;
}

static int serve_setattr(const struct diverted *d)
{
    struct replay_state *s = &d->f->replay;
    struct page_table *pages = d->f->caches.pages;
    struct fs_attr attr;
    if (d->ino != NODE_INO(d->step.node))
        return -EAGAIN; /* a stale dentry, which is about to be invalidated */
    atomic_store(&s->setting.until_ns, clock_now_ns() + SETTING_NS_MAX);
    atomic_store(&s->setting.slot, 0);
    atomic_store(&s->setting.ino, d->ino); /* before the read */
    int rc = read_attr(d, NULL, &attr);
    if (rc < 0)
        return rc;
    atomic_store(&s->setting.slot, attr.slot);
    /* The kernel holds the inode's lock, so this reply must not wait for a drop. */
    if (pages_are_outdated(pages, &attr) ||
        pages_on_reply(pages, &attr, PAGES_FOR_SETATTR, fuse_req_ctx(d->fuse)->pid,
                       clock_now_ns()) == PAGES_DROP_FIRST)
        return -EAGAIN;
    reply_attr(d->fuse, &attr, 0, false);
    return 0;
}

/* ---- names ---- */

/* The only false reply. If the kernel had a dentry for the inode, ENOENT would invalidate it and
 * detach the mounts below it. No dentry can appear meanwhile: the replayer has locked the
 * directory. */
static int deny_name(const struct diverted *d)
{
    struct fs_attr attr;
    int rc = read_attr(d, d->step.name, &attr);
    if (rc < 0)
        return rc;
    if (inode_refs_holds(d->f->config.inodes, attr.ino) && kernel_holds(&d->f->inodes, attr.ino))
        return -EEXIST;
    fuse_reply_err(d->fuse, ENOENT);
    return 0;
}

static int serve_lookup(const struct diverted *d)
{
    struct frontend *f = d->f;
    if (d->ino != NODE_INO(d->step.parent) || strcmp(d->body, d->step.name) != 0)
        return -ESTALE; /* "." or "..": the inode of a file handle, or its dentry, is not cached */
    if (d->step.actions & REPLAY_CREATE)
        return deny_name(d);
    if (S_ISDIR(d->step.type))
        return report(d, d->step.name);
    /* While the file counts as held, a removal after the read also invalidates the new dentry. */
    int rc = inode_refs_get(f->config.inodes, f->mount, d->step.node);
    if (rc < 0)
        return rc;
    rc = report(d, d->step.name);
    (void)inode_refs_put(f->config.inodes, f->mount, d->step.node, 1);
    return rc;
}

/* The dentry has no timeout, so the next use of the name replaces the placeholder. */
static int serve_create(const struct diverted *d, mode_t type)
{
    struct replay_state *s = &d->f->replay;
    uint64_t node = PLACEHOLDER_FIRST + (atomic_load(&s->placeholder) + 1) % PLACEHOLDER_COUNT;
    atomic_store(&s->placeholder, node);
    const struct fuse_entry_param entry = {
        .ino = node, .attr = {.st_ino = node, .st_mode = type, .st_nlink = 1}};
    fuse_reply_entry(d->fuse, &entry);
    return 0;
}

/* ---- dispatch ---- */

static int serve(const struct diverted *d, uint32_t opcode)
{
    switch (opcode) {
    case FUSE_LOOKUP:
        return serve_lookup(d);
    case FUSE_GETATTR:
        return frontend_cache_is_blocked(d->f, d->ino, 0) ? -EAGAIN : report(d, NULL);
    case FUSE_SETATTR:
        return serve_setattr(d);
    case FUSE_MKNOD:
        return serve_create(d, S_IFREG);
    case FUSE_MKDIR:
        return serve_create(d, S_IFDIR);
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
    if (is_from_replayer(d.f, (pid_t)in->pid)) {
        pthread_mutex_lock(&s->lock);
        d.step = s->step;
        pthread_mutex_unlock(&s->lock);
        rc = serve(&d, in->opcode);
    }
    if (rc == 0)
        return;
    if (d.step.node)
        atomic_store(&s->refusal, rc);
    /* After any other error of a LOOKUP, the kernel may invalidate the dentry. */
    fuse_reply_err(fuse, in->opcode == FUSE_LOOKUP ? ENOMEM : EINVAL);
}
