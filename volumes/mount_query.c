#include "volumes/mount_query.h"

#include <errno.h>
#include <linux/fcntl.h>
#include <linux/magic.h>
#include <linux/stat.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/linux/mountinfo.h"

/* The parts of statx(2) and statmount(2) that the headers of Linux 6.1 lack. New system calls have
 * the same order on all architectures. */
enum { CALL_STATMOUNT = SYS_open_tree + 29 };
enum { WANT_UNIQUE_ID = 0x4000, WANT_SUPERBLOCK = 0x1, WANT_ROOT = 0x8 };

struct statmount_request {
    uint32_t size, unused;
    uint64_t id, wanted;
};

struct statmount_reply {
    uint64_t unused_head, provided;
    uint32_t major, minor;
    uint64_t magic, unused_middle[9];
    uint32_t root_offset, unused_tail[101];
    char strings[PATH_MAX];
};

int mount_query_identity(const char *dir, struct mount_identity *identity)
{
    struct statx st = {0};
    int flags = AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT;
    *identity = (struct mount_identity){0};
    if (syscall(SYS_statx, AT_FDCWD, dir, flags, WANT_UNIQUE_ID, &st) < 0)
        return -errno;
    if (!(st.stx_attributes & STATX_ATTR_MOUNT_ROOT))
        return st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT ? -ENOENT : -EOPNOTSUPP;
    identity->device = makedev(st.stx_dev_major, st.stx_dev_minor);
    identity->id = st.stx_mask & WANT_UNIQUE_ID ? st.stx_mnt_id : 0;
    return 0;
}

static int read_table(const char *dir, struct mount_content *content)
{
    struct mountinfo m;
    int rc = mountinfo_at(dir, &m);
    if (rc < 0)
        return rc;
    content->device = makedev(m.major, m.minor);
    content->is_fuse = strncmp(m.type, "fuse", strlen("fuse")) == 0;
    memcpy(content->root, m.root, sizeof m.root);
    return 0;
}

int mount_query_content(const char *dir, struct mount_content *content)
{
    struct mount_identity identity;
    if (mount_query_identity(dir, &identity) == -ENOENT)
        return -ENOENT;
    struct statmount_request request = {
        .size = sizeof request, .id = identity.id, .wanted = WANT_SUPERBLOCK | WANT_ROOT};
    struct statmount_reply reply = {0};
    if (!identity.id || syscall(CALL_STATMOUNT, &request, &reply, sizeof reply, 0) < 0 ||
        (reply.provided & request.wanted) != request.wanted)
        return read_table(dir, content);
    content->device = makedev(reply.major, reply.minor);
    content->is_fuse = reply.magic == FUSE_SUPER_MAGIC;
    snprintf(content->root, sizeof content->root, "%s", reply.strings + reply.root_offset);
    return 0;
}
