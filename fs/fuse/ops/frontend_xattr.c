/* GETXATTR and LISTXATTR, for stored attributes and the virtual paxfs.* attributes. */
#include "fs/fuse/frontend_ops.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "fs/fuse/locks/pid_files.h"
#include "fs/fuse/ops/rights.h"
#include "fs/fuse/ops/rollback.h"
#include "fs/store/acl.h"
#include "fs/store/read/lock_query.h"
#include "fs/store/read/quota_query.h"

#define NUMBER_SIZE 21 /* of a 64-bit number as text */

/* With size 0 the caller asks how much room it needs. */
void xattr_reply(const struct read_op *op, const struct found *found)
{
    size_t size = found->u.view.size;
    if (op->size == 0)
        fuse_reply_xattr(op->fuse, size);
    else if (size > op->size)
        fuse_reply_err(op->fuse, ERANGE);
    else
        fuse_reply_buf(op->fuse, found->u.view.bytes, size);
}

/* See mirror_list_xattrs(). */
static bool asks_for_all_names(const struct read_op *op)
{
    return op->name && strcmp(op->name, "paxfs.xattr_names") == 0;
}

void xattr_read_value(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    if (asks_for_all_names(op)) {
        xattr_read_names(op, reader, found);
        return;
    }
    found->error =
        store_getxattr(reader, op->ino, op->name, &found->u.view.bytes, &found->u.view.size);
    if (found->error == 0 && acl_is_name(op->name))
        kcache_on_acl(f->caches.names, clock_now_ns());
    /* `ls -l` requests the label of every file until it gets EOPNOTSUPP. */
    if (found->error == -ENODATA && strcmp(op->name, "security.selinux") == 0)
        found->error = -EOPNOTSUPP;
}

/* ---- paxfs.* attributes: read-only, and not listed, so that copies omit them ---- */

static void found_text(struct found *found, const char *text)
{
    found->u.view.bytes = found->memory = strdup(text);
    found->u.view.size = strlen(text);
    found->error = found->memory ? 0 : -ENOMEM;
}

/* The slot of the last change, or of the latest grant of a lock. The latter is a fencing token: a
 * program that guards another resource with the lock can use it to reject previous lock owners. */
static void read_slot(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    uint64_t slot = 0, author;
    char text[NUMBER_SIZE];
    found->error = strcmp(op->name, "paxfs.slot") == 0
                       ? store_last_change(reader, op->ino, &slot, &author)
                       : store_lock_slot(reader, op->ino, &slot);
    found->has_no_slot = found->error == 0 && write_buffer_is_slot(slot);
    if (found->error || found->has_no_slot)
        return;
    snprintf(text, sizeof text, "%lu", slot);
    found_text(found, text);
}

/* The host's name while it is a member, otherwise its node ID. */
static void read_author(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    uint64_t slot, author = 0;
    struct membership members;
    found->error = store_last_change(reader, op->ino, &slot, &author);
    if (found->error == 0 && author == 0)
        found->error = -ENODATA; /* the root, before its first change */
    if (found->error)
        return;
    store_membership(f->config.store, &members);
    uint32_t index = membership_seat(&members, author);
    char id[NUMBER_SIZE];
    snprintf(id, sizeof id, "%016lx", author);
    found_text(found, index < MEMBERS_MAX ? members.members[index].name : id);
}

/* The counters of a quota exclude buffered changes, so the call waits until they are applied. */
static void read_usage(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    struct quota q;
    char text[2 * NUMBER_SIZE + 16];
    found->has_no_slot = reader->s->over != NULL;
    found->error = store_quota(reader, op->ino, &q);
    if (found->error == -EAGAIN)
        found->error = -ENODATA;
    if (found->error || found->has_no_slot)
        return;
    snprintf(text, sizeof text, "bytes=%lu inodes=%lu", quota_usage(&q, QUOTA_BYTES),
             quota_usage(&q, QUOTA_INODES));
    found_text(found, text);
}

static void on_getxattr(fuse_req_t fuse, fuse_ino_t ino, const char *name, size_t size)
{
    struct read_op op = {xattr_read_value, xattr_reply,  fuse,         .what = "getxattr",
                         .ino = ino,       .size = size, .name = name, .name_size = strlen(name)};
    if (size == 0 && strcmp(name, "security.capability") == 0)
        rollback_on_probe(ino, fuse_req_ctx(fuse)->pid);
    bool is_lock_slot = strcmp(name, "paxfs.lock_slot") == 0;
    op.needs_quorum = is_lock_slot;
    if (is_lock_slot || strcmp(name, "paxfs.slot") == 0)
        op.look = read_slot;
    else if (strcmp(name, "paxfs.author") == 0)
        op.look = read_author;
    else if (strcmp(name, "paxfs.usage") == 0)
        op.look = read_usage;
    else
        op.overdue = OVERDUE_STALE_FOR_MOUNT_POINT;
    if (strncmp(name, "system.", 7) == 0 && !acl_is_name(name))
        fuse_reply_err(fuse, EOPNOTSUPP);
    else if (strcmp(name, "paxfs.pid_lock") == 0)
        pid_files_probe(fuse, ino);
    else if (is_lock_slot || op.look == read_usage)
        read_op_serve_later(&op); /* the pending commands that change these are not tracked */
    else
        read_op_serve(&op);
}

static bool shows_trusted(const struct read_op *op)
{
    return rights_may_read_trusted(op->fuse) ||
           (asks_for_all_names(op) && rights_are_roots(op->fuse));
}

/* Removes trusted.* names, as local filesystems do for unprivileged users. Returns the new size. */
static size_t hide_trusted(const struct read_op *op, char *list, size_t size)
{
    size_t to = 0;
    for (size_t from = 0, length; from < size; from += length) {
        length = strlen(list + from) + 1;
        if (strncmp(list + from, "trusted.", 8) != 0) {
            memmove(list + to, list + from, length);
            to += length;
        } else if (to == from && shows_trusted(op)) {
            return size; /* /proc is read only at the first such name */
        }
    }
    return to;
}

void xattr_read_names(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    int64_t size = store_listxattr(reader, op->ino, NULL, 0);
    found->u.view.bytes = found->memory = size > 0 ? malloc((size_t)size) : NULL;
    if (size > 0)
        size =
            found->memory ? store_listxattr(reader, op->ino, found->memory, (size_t)size) : -ENOMEM;
    if (size < 0)
        found->error = (int)size;
    else
        found->u.view.size = hide_trusted(op, found->memory, (size_t)size);
}

static void on_listxattr(fuse_req_t fuse, fuse_ino_t ino, size_t size)
{
    read_op_serve(&(struct read_op){xattr_read_names, xattr_reply, fuse, .what = "listxattr",
                                    .ino = ino, .size = size,
                                    .overdue = OVERDUE_STALE_FOR_MOUNT_POINT});
}

void frontend_xattr_ops(struct fuse_lowlevel_ops *ops)
{
    ops->getxattr = on_getxattr;
    ops->listxattr = on_listxattr;
}
