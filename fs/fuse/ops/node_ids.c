#include "fs/fuse/ops/node_ids.h"

#include <string.h>
#include <sys/stat.h>

#include <linux/fuse.h>

#include "base/clock.h"
#include "fs/fuse/frontend_cache.h"
#include "fs/fuse/frontend_ops.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/system/caller.h"

/* After this time, a system call that looks the same is taken to be another one. */
#define SYSCALL_NS_MAX (5 * NS_PER_S)

enum { DEPTH_MAX = PATH_MAX / 2 }; /* outdated parents can form a cycle */

static pid_t thread_of(const struct read_op *op)
{
    return fuse_req_ctx(op->fuse)->pid;
}

/* The kernel may still resolve a name of @ino that has been removed: a cached name, or the name of
 * this thread's previous lookup. */
static bool has_stale_name(const struct read_op *op, struct store_reader *reader, uint64_t ino)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct touched_name name = {op->ino, op->name, (uint32_t)op->name_size, false};
    struct lookup last;
    struct fs_attr attr;
    if (kcache_is_losing_name(f->caches.names, ino, &name))
        return true;
    if (!lookups_get(f->caches.lookups, thread_of(op), &last) || last.ino != ino)
        return false;
    bool is_same_name = last.parent == op->ino && last.name_size == op->name_size &&
                        memcmp(last.name, op->name, op->name_size) == 0;
    return !is_same_name &&
           (store_lookup(reader, last.parent, last.name, last.name_size, &attr) < 0 ||
            attr.ino != ino);
}

/* @ino is @dir or one of its ancestors in the kernel's dentry tree. */
static bool is_cached_ancestor(struct inode_refs *refs, struct store_reader *reader, uint64_t ino,
                               uint64_t dir)
{
    struct fs_attr parent;
    for (int depth = 0; depth < DEPTH_MAX && dir != FS_ROOT_INO && dir != ino; depth++) {
        parent.ino = inode_refs_moves(refs, dir).first_parent;
        if (parent.ino == 0 && store_lookup(reader, dir, "..", 2, &parent) < 0)
            return false;
        dir = parent.ino;
    }
    return dir == ino;
}

/* The kernel may have the dentry of @attr under a different parent than that of @op. */
static bool is_displaced(const struct read_op *op, const struct fs_attr *attr)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    if (!S_ISDIR(attr->mode) || is_dots(op->name))
        return false;
    return inode_refs_moves(f->config.inodes, attr->ino).first_parent != 0 ||
           inode_refs_moves(f->config.inodes, op->ino).has_alias;
}

/* The listener of a socket and the buffer of a FIFO belong to the kernel's inode, so any call other
 * than a rename would fail with an alias. */
static bool may_be_rename(const struct read_op *op, const struct fs_attr *attr)
{
    bool needs_real_id = S_ISSOCK(attr->mode) || S_ISFIFO(attr->mode);
    return needs_real_id ? caller_renames(thread_of(op)) : caller_may_rename(thread_of(op));
}

bool node_ids_needs_alias(const struct read_op *op, struct store_reader *reader,
                          const struct fs_attr *attr)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    if (has_stale_name(op, reader, attr->ino) && may_be_rename(op, attr))
        return true;
    return is_displaced(op, attr) &&
           is_cached_ancestor(f->config.inodes, reader, attr->ino, op->ino);
}

/* Records an offer of the real ID of @ino. Returns false if the system call has no attempt to
 * spare, or if the kernel has refused an earlier offer in it. */
static bool try_offer(const struct read_op *op, uint64_t ino)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    pid_t thread = thread_of(op);
    struct inode_moves moves = inode_refs_moves(f->config.inodes, ino);
    if (moves.first_parent != 0 && caller_creates(thread, op->name))
        return false;
    struct lookup_offer last = {0};
    struct lookup_offer next = {.ino = ino,
                                .syscall = caller_syscall_id(thread),
                                .time_ns = clock_now_ns(),
                                .moves = moves.count,
                                .forgets = moves.forgets};
    bool is_same_syscall = lookups_get_offer(f->caches.lookups, thread, &last) &&
                           next.time_ns - last.time_ns < SYSCALL_NS_MAX &&
                           (last.syscall == next.syscall || !last.syscall || !next.syscall);
    bool was_revalidation = last.requests == 1 && last.forgets != next.forgets;
    if (is_same_syscall && (last.ino != ino || !(last.is_replaced || was_revalidation)))
        return false;
    lookups_put_offer(f->caches.lookups, thread, &next);
    return true;
}

void node_ids_reply(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct fs_attr *attr = &found->u.attr;
    struct lookup last = {thread_of(op), op->ino, attr->ino, op->name_size, ""};
    database_guard_on_entry(f, op->ino, op->name, attr->ino);
    bool is_moved = !found->needs_alias && is_displaced(op, attr);
    if (is_moved && !op->has_index && !op->is_stale) {
        /* The reply of a reader thread has no timeouts, that thread may wait for the caller's
         * memory, and a FORGET that this request has overtaken is served in the meantime. */
        read_op_serve_later(op);
        return;
    }
    if (found->needs_alias || (is_moved && !try_offer(op, attr->ino))) {
        /* Keep the previous lookup: this one may be sent twice. */
        reply_entry(f, op->fuse, attr, true, (struct lifetime){0});
        return;
    }
    memcpy(last.name, op->name, op->name_size);
    lookups_put(f->caches.lookups, &last); /* before the reply lets the thread continue */
    frontend_cache_on_reply(f, last.thread, attr);
    reply_entry(f, op->fuse, attr, false, found->life);
}

static bool is_path_walk(uint32_t opcode)
{
    return opcode == FUSE_LOOKUP || opcode == FUSE_GETATTR || opcode == FUSE_GETXATTR ||
           opcode == FUSE_READLINK;
}

void node_ids_on_request(struct frontend *f, pid_t thread, uint32_t opcode, uint64_t node)
{
    struct lookup_offer offer;
    bool is_alias = node & NODE_TWIN;
    if (is_alias)
        inode_refs_saw_alias(f->config.inodes, node);
    if (opcode != FUSE_LOOKUP)
        lookups_clear(f->caches.lookups, thread);
    if (!lookups_get_offer(f->caches.lookups, thread, &offer))
        return;
    bool is_accepted = offer.requests == 0 && NODE_INO(node) == offer.ino && !is_alias;
    if (is_accepted)
        inode_refs_placed(f->config.inodes, offer.ino, offer.moves);
    offer.requests++;
    offer.is_replaced |= NODE_INO(node) == offer.ino && is_alias;
    lookups_put_offer(f->caches.lookups, thread,
                      is_path_walk(opcode) && !is_accepted ? &offer : NULL);
}
