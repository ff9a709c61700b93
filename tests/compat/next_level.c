/* A simulated next version, for tests of rolling upgrades. It is paxfsd with two more features at
 * LEVEL_BEGUN: mkdir has a new operation code, and the membership record has a new format.
 *
 * The program is linked with --wrap, so __real_f() is the original f(). A real feature level would
 * change the functions themselves. Run it with PAXFS_UNFINISHED. */
#include <errno.h>
#include <stdatomic.h>
#include <string.h>

#include "base/assert.h"
#include "base/level.h"
#include "consensus/state/membership.h"
#include "fs/command.h"

enum { MKDIR_NEXT = 100, OP_AT = 1, OP_BITS = 0x7f, FORMAT_NEXT = 8 };

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
size_t __real_fs_command_encode(const struct fs_command *c, void *bytes, size_t room);
int __real_fs_command_decode(const void *bytes, size_t size, struct fs_command *c);
size_t __real_membership_encode(const struct membership *m, void *bytes);
int __real_membership_decode(const void *bytes, size_t size, struct membership *m);
size_t __wrap_fs_command_encode(const struct fs_command *c, void *bytes, size_t room);
int __wrap_fs_command_decode(const void *bytes, size_t size, struct fs_command *c);
size_t __wrap_membership_encode(const struct membership *m, void *bytes);
int __wrap_membership_decode(const void *bytes, size_t size, struct membership *m);

static _Atomic uint32_t level; /* the feature level of the replicated state */

size_t __wrap_fs_command_encode(const struct fs_command *c, void *bytes, size_t room)
{
    size_t size = __real_fs_command_encode(c, bytes, room);
    if (size > 0 && c->op == FS_MKDIR && atomic_load(&level) >= LEVEL_BEGUN)
        ((uint8_t *)bytes)[OP_AT] = (uint8_t)(MKDIR_NEXT | (((uint8_t *)bytes)[OP_AT] & ~OP_BITS));
    return size;
}

int __wrap_fs_command_decode(const void *bytes, size_t size, struct fs_command *c)
{
    static thread_local uint8_t
        copy[COMMAND_SIZE_MAX]; /* the names in @c point into this buffer */
    if (size > sizeof copy || size <= OP_AT ||
        (((const uint8_t *)bytes)[OP_AT] & OP_BITS) != MKDIR_NEXT)
        return __real_fs_command_decode(bytes, size, c);
    memcpy(copy, bytes, size);
    copy[OP_AT] = (uint8_t)(FS_MKDIR | (copy[OP_AT] & ~OP_BITS));
    return __real_fs_command_decode(copy, size, c);
}

size_t __wrap_membership_encode(const struct membership *m, void *bytes)
{
    size_t size = __real_membership_encode(m, bytes);
    atomic_store(&level, m->level);
    if (m->level >= LEVEL_BEGUN)
        *(uint8_t *)bytes = FORMAT_NEXT;
    return size;
}

int __wrap_membership_decode(const void *bytes, size_t size, struct membership *m)
{
    uint8_t copy[MEMBERSHIP_ENCODED_MAX];
    if (size == 0 || size > sizeof copy)
        return -EBADMSG;
    memcpy(copy, bytes, size);
    if (copy[0] == FORMAT_NEXT)
        copy[0]--;
    int rc = __real_membership_decode(copy, size, m);
    if (rc == 0)
        atomic_store(&level, m->level);
    return rc;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
