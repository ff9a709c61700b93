#include "fs/fuse/frontend_translate.h"

#include <string.h>
#include <sys/param.h>

#include <linux/fuse.h>

#include "base/assert.h"

/* linux/fuse.h of Debian 12 is older than this. */
#define UNIQUE_REPEAT (UINT64_C(1) << 63) /* FUSE_UNIQUE_RESEND */

#define OLD_COPY_SIZE_MAX 0xfffff000 /* as the kernel limits FUSE_COPY_FILE_RANGE */

uint64_t *translate_other_node(struct fuse_in_header *header)
{
    uint32_t opcode = header->opcode;
    static_assert(offsetof(struct fuse_link_in, oldnodeid) == 0 &&
                      offsetof(struct fuse_rename_in, newdir) == 0 &&
                      offsetof(struct fuse_rename2_in, newdir) == 0,
                  "the inode comes first");
    if (opcode == FUSE_LINK || opcode == FUSE_RENAME || opcode == FUSE_RENAME2)
        return (uint64_t *)(header + 1);
    if (opcode == FUSE_COPY_FILE_RANGE || opcode == OPCODE_COPY_FILE_RANGE_64)
        return &((struct fuse_copy_file_range_in *)(header + 1))->nodeid_out;
    return &header->nodeid;
}

void translate_node_ids(struct fuse_in_header *header)
{
    uint64_t *other = translate_other_node(header);
    header->nodeid = NODE_INO(header->nodeid);
    *other = NODE_INO(*other);
}

/* The part that older kernels do not send is taken out. */
static bool shorten_setxattr(struct fuse_buf *buffer)
{
    struct fuse_in_header *header = buffer->mem;
    struct fuse_setxattr_in in;
    const size_t extra = sizeof(in) - FUSE_COMPAT_SETXATTR_IN_SIZE;
    if (buffer->size < sizeof(*header) + sizeof(in))
        return false; /* libfuse says what it thinks of it */
    uint8_t *arguments = (uint8_t *)(header + 1);
    memcpy(&in, arguments, sizeof(in));
    size_t behind = buffer->size - sizeof(*header) - sizeof(in);
    memmove(arguments + FUSE_COMPAT_SETXATTR_IN_SIZE, arguments + sizeof(in), behind);
    buffer->size -= extra;
    header->len -= (uint32_t)extra;
    return in.setxattr_flags & FUSE_SETXATTR_ACL_KILL_SGID;
}

/* An fsync of any inode waits for all changes of the mount. The arguments grow by 8 bytes, for
 * which the buffer has room: it can hold the largest WRITE. */
static void syncfs_to_fsyncdir(struct fuse_buf *buffer)
{
    struct fuse_in_header *header = buffer->mem;
    header->opcode = FUSE_FSYNCDIR;
    header->nodeid = FUSE_ROOT_ID;
    header->len = sizeof(*header) + sizeof(struct fuse_fsync_in);
    buffer->size = header->len;
    memset(header + 1, 0, sizeof(struct fuse_fsync_in));
}

/* ENOSYS would normally make the kernel use the old request. But if two copies get that reply at
 * the same time, Linux 6.18 sends no further copy to this mount, and writes the data instead.
 *
 * The arguments are the same. The old reply has 32 bits of size and 32 zero bits, which a
 * little-endian kernel reads as the new reply. */
static void narrow_copy(struct fuse_in_header *header)
{
    struct fuse_copy_file_range_in *in = (struct fuse_copy_file_range_in *)(header + 1);
    if (__BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__)
        return;
    header->opcode = FUSE_COPY_FILE_RANGE;
    in->len = MIN(in->len, (uint64_t)OLD_COPY_SIZE_MAX);
}

struct asked translate_request(struct fuse_buf *buffer, bool setxattr_ext)
{
    struct fuse_in_header *header = buffer->mem;
    ASSERT(buffer->size >= sizeof(*header)); /* the kernel's */
    struct asked asked = {.unique = header->unique & ~UNIQUE_REPEAT,
                          .is_repeat = header->unique & UNIQUE_REPEAT};
    switch (header->opcode) {
    case FUSE_TMPFILE: /* with the arguments and the answer of a CREATE; its name is "/" */
        header->opcode = FUSE_CREATE;
        asked.tmpfile = true;
        break;
    case OPCODE_STATX: /* its arguments begin as GETATTR's */
        header->opcode = FUSE_GETATTR;
        asked.statx = true;
        break;
    case OPCODE_COPY_FILE_RANGE_64:
        narrow_copy(header);
        break;
    case FUSE_SYNCFS:
        syncfs_to_fsyncdir(buffer);
        break;
    case FUSE_WRITE:
        asked.kill_suid =
            ((const struct fuse_write_in *)(header + 1))->write_flags & FUSE_WRITE_KILL_PRIV;
        asked.is_written_back =
            ((const struct fuse_write_in *)(header + 1))->write_flags & FUSE_WRITE_CACHE;
        break;
    case FUSE_SETXATTR:
        asked.kill_sgid = setxattr_ext && shorten_setxattr(buffer);
        break;
    default:
        break;
    }
    return asked;
}
