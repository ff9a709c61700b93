/* GETXATTR and LISTXATTR, for stored attributes and the virtual paxfs.* attributes. */
#include "fs/fuse/ops/frontend_ops.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "fs/fuse/read_op.h"
#include "fs/fuse/ops/rights.h"
#include "fs/store/acl.h"
#include "fs/store/read/lock_query.h"
#include "fs/store/read/quota_query.h"

#define NUMBER_SIZE 21 /* of a 64-bit number as text */

/* With size 0 the caller asks how much room it needs. */
static void reply_xattr(const struct read_op *op, const struct found *found)
{
    size_t size = found->u.view.size;
    if (op->size == 0)
        fuse_reply_xattr(op->fuse, size);
    else if (size > op->size)
        fuse_reply_err(op->fuse, ERANGE);
    else
        fuse_reply_buf(op->fuse, found->u.view.bytes, size);
}

static void read_xattr(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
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

/* @rc is the result of reading @slot. */
static void found_slot(struct found *found, int rc, uint64_t slot)
{
    char text[NUMBER_SIZE];
    snprintf(text, sizeof text, "%lu", slot);
    found->error = rc;
    found->has_no_slot = rc == 0 && write_buffer_is_slot(slot);
    if (rc == 0 && !found->has_no_slot)
        found_text(found, text);
}

/* The slot of the latest grant is a fencing token: a program that guards another resource with the
 * lock can use it to reject previous lock owners. */
static void read_lock_slot(const struct read_op *op, struct store_reader *reader,
                           struct found *found)
{
    uint64_t slot = 0;
    int rc = store_lock_slot(reader, op->ino, &slot);
    found_slot(found, rc, slot);
}

static void read_slot(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    uint64_t slot = 0, author;
    int rc = store_last_change(reader, op->ino, &slot, &author);
    found_slot(found, rc, slot);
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
    snprintf(text, sizeof text, "bytes=%lu inodes=%lu", q.used[QUOTA_BYTES], q.used[QUOTA_INODES]);
    found_text(found, text);
}

static void on_getxattr(fuse_req_t fuse, fuse_ino_t ino, const char *name, size_t size)
{
    struct read_op op = {read_xattr, reply_xattr,  fuse,         .what = "getxattr",
                         .ino = ino, .size = size, .name = name, .name_size = strlen(name)};
    if (strcmp(name, "paxfs.slot") == 0)
        op.look = read_slot;
    else if (strcmp(name, "paxfs.author") == 0)
        op.look = read_author;
    else if (strcmp(name, "paxfs.lock_slot") == 0)
        op.look = read_lock_slot;
    else if (strcmp(name, "paxfs.usage") == 0)
        op.look = read_usage;
    if (strncmp(name, "system.", 7) == 0 && !acl_is_name(name))
        fuse_reply_err(fuse, EOPNOTSUPP);
    else if (op.name_size > XATTR_NAME_SIZE_MAX)
        fuse_reply_err(fuse, ERANGE);
    else if (op.look == read_lock_slot || op.look == read_usage)
        read_op_serve_later(&op); /* the pending commands that change these are not tracked */
    else
        read_op_serve(&op);
}

/* Removes trusted.* names, as local filesystems do for unprivileged users. Returns the new size. */
static size_t hide_trusted(fuse_req_t fuse, char *list, size_t size)
{
    size_t to = 0;
    for (size_t from = 0, length; from < size; from += length) {
        length = strlen(list + from) + 1;
        if (strncmp(list + from, "trusted.", 8) != 0) {
            memmove(list + to, list + from, length);
            to += length;
        } else if (to == from && (rights_are_unknown(fuse) || rights_are_roots(fuse))) {
            return size; /* /proc is read only at the first such name */
        }
    }
    return to;
}

static void read_xattrs(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    int64_t room = store_listxattr(reader, op->ino, NULL, 0);
    found->memory = room > 0 ? malloc((size_t)room) : NULL;
    if (room > 0 && !found->memory) {
        found->error = -ENOMEM;
        return;
    }
    int64_t size = room > 0 ? store_listxattr(reader, op->ino, found->memory, (size_t)room) : room;
    if (size < 0)
        found->error = (int)size;
    else
        found->u.view.size = hide_trusted(op->fuse, found->memory, (size_t)size);
    found->u.view.bytes = found->memory;
}

static void on_listxattr(fuse_req_t fuse, fuse_ino_t ino, size_t size)
{
    read_op_serve(&(struct read_op){read_xattrs, reply_xattr, fuse, .what = "listxattr", .ino = ino,
                                    .size = size});
}

void xattr_read_stored(const struct read_op *op, bool is_list, struct store_reader *reader,
                       struct found *found)
{
    (is_list ? read_xattrs : read_xattr)(op, reader, found);
}

void xattr_reply(const struct read_op *op, const struct found *found)
{
    reply_xattr(op, found);
}

void frontend_xattr_ops(struct fuse_lowlevel_ops *ops)
{
    ops->getxattr = on_getxattr;
    ops->listxattr = on_listxattr;
}
