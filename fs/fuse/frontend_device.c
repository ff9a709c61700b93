#include "fs/fuse/frontend_device.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/fuse.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/libc.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/privileges.h"
#include "base/linux/fusermount.h"

#define READAHEAD_PATH "/sys/class/bdi/0:%u/read_ahead_kb"
#define ABORT_PATH     "/sys/fs/fuse/connections/%u/abort"

#define READAHEAD_KIB 4096
#define READ_ROOM     (WRITE_SIZE_MAX + 4096) /* a read must have room for the largest request */

enum { NOTIFY_RESEND = 7 }; /* linux/fuse.h of Debian 12 is older */

/* Where a daemon is killed while the kernel copies a request into a page that is yet to be made, the
 * call fails with EIO, and is not repeated to the next daemon. So a worker's buffer has all its
 * pages from the start. */
static void *new_buffer(void)
{
    void *bytes = malloc(READ_ROOM);
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE), first = (uintptr_t)bytes / page * page;
    if (bytes)
        (void)madvise((void *)first, (uintptr_t)bytes + READ_ROOM - first, MADV_POPULATE_WRITE);
    return bytes;
}

int device_read(int fd, struct fuse_buf *buffer)
{
    if (!buffer->mem && !(buffer->mem = new_buffer()))
        return -ENOMEM;
    ssize_t size = read(fd, buffer->mem, READ_ROOM);
    if (size < 0 && errno == ENOENT) /* the request was interrupted meanwhile */
        return -EINTR;
    if (size < 0)
        return errno == ENODEV ? 0 : -errno;
    if (size < (ssize_t)sizeof(struct fuse_in_header))
        return -EIO;
    buffer->size = (size_t)size;
    return (int)size;
}

bool device_expects_reply(uint32_t opcode)
{
    return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT &&
           opcode != FUSE_NOTIFY_REPLY;
}

/* Of what @path is, or, where it is "", @dir itself. 0 or -errno. */
static int minor_of(int dir, const char *path, uint32_t *minor)
{
    struct statx st;
    if (statx(dir, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT | AT_EMPTY_PATH, 0, &st) < 0)
        return -errno;
    if (st.stx_dev_major != 0) /* a disk */
        return -ENODEV;
    *minor = st.stx_dev_minor;
    return 0;
}

int device_minor(const char *mountpoint, uint32_t *minor)
{
    uint64_t before = privileges_raise(PRIVILEGE(CAP_DAC_READ_SEARCH)); /* it may be in a home */
    int rc = minor_of(AT_FDCWD, mountpoint, minor);
    privileges_restore(before);
    return rc;
}

/* Not disk_overwrite(), which is a fault step of the state directory (base/fault.h). */
static int write_sysfs(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = write(fd, text, strlen(text)) < 0 ? -errno : 0;
    close(fd);
    return rc;
}

void device_raise_readahead(uint32_t minor)
{
    char path[64], text[16];
    snprintf(path, sizeof(path), READAHEAD_PATH, minor);
    snprintf(text, sizeof(text), "%d", READAHEAD_KIB);
    int rc = write_sysfs(path, text);
    if (rc < 0)
        log_event(LOG_INFO, "event=readahead_unchanged error=%d", rc);
}

bool device_has_small_readahead(uint32_t minor)
{
    char path[64], text[32] = "";
    size_t size;
    snprintf(path, sizeof(path), READAHEAD_PATH, minor);
    return disk_read_all(path, text, sizeof(text) - 1, &size) == 0 &&
           strtoul(text, NULL, 10) < READAHEAD_KIB;
}

bool device_can_abort(uint32_t minor)
{
    char path[64];
    snprintf(path, sizeof(path), ABORT_PATH, minor);
    return access(path, W_OK) == 0;
}

void device_abort(uint32_t minor)
{
    char path[64];
    snprintf(path, sizeof(path), ABORT_PATH, minor);
    int rc = write_sysfs(path, "1");
    if (rc < 0 && rc != -ENOENT) /* ENOENT: it is gone, or fusectl is not mounted */
        log_event(LOG_INFO, "event=abort_failed error=%d", rc);
}

bool device_is_connected(int fd)
{
    struct pollfd device = {.fd = fd};
    return poll(&device, 1, 0) == 0; /* else POLLERR, which is always asked for */
}

int device_ask_again(int fd)
{
    struct fuse_out_header notice = {.len = sizeof notice, .error = NOTIFY_RESEND};
    return write(fd, &notice, sizeof notice) < 0 ? -EOPNOTSUPP : 0;
}

bool device_has_request(int fd)
{
    struct pollfd device = {.fd = fd, .events = POLLIN};
    return poll(&device, 1, 0) == 1 && device.revents & POLLIN;
}

/* A request can disappear after poll(), for example if its caller is killed. The flag is restored
 * because the holder shares the open file description. */
static ssize_t read_nonblocking(int fd, void *bytes, size_t room)
{
    int flags = fcntl(fd, F_GETFL);
    if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) < 0)
        return -1;
    ssize_t size = read(fd, bytes, room);
    (void)fcntl(fd, F_SETFL, flags);
    return size;
}

void device_fail_requests(int fd, int duration_ms)
{
    uint64_t until_ns = clock_now_ns() + (uint64_t)duration_ms * NS_PER_MS;
    struct pollfd device = {.fd = fd, .events = POLLIN};
    struct fuse_in_header *in = malloc(READ_ROOM);
    while (in && clock_now_ns() < until_ns && poll(&device, 1, duration_ms) == 1 &&
           device.revents == POLLIN) {
        if (read_nonblocking(fd, in, READ_ROOM) < (ssize_t)sizeof *in ||
            !device_expects_reply(in->opcode))
            continue;
        struct fuse_out_header out = {.len = sizeof out, .error = -ENOTCONN, .unique = in->unique};
        if (write(fd, &out, sizeof out) < 0)
            break;
    }
    free(in);
}

/* Through one descriptor: between a look at the path and a second use of it whoever owns a
 * directory above could put another mount there. 0 or -errno; what is there may be another's by
 * now: 0. */
static int detach(const char *mountpoint, uint32_t minor)
{
    char itself[32];
    uint32_t found;
    int rc = 0, fd = open(mountpoint, O_PATH | O_CLOEXEC);
    if (fd < 0)
        return 0;
    snprintf(itself, sizeof itself, "/proc/self/fd/%d", fd);
    /* MNT_FORCE aborts the connection even without fusectl. A user namespace may forbid it. */
    if (minor_of(fd, "", &found) == 0 && found == minor &&
        umount2(itself, MNT_DETACH | MNT_FORCE) < 0 && umount2(itself, MNT_DETACH) < 0)
        rc = -errno;
    close(fd);
    return rc;
}

void device_detach(const char *mountpoint, uint32_t minor)
{
    uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_ADMIN) | PRIVILEGE(CAP_DAC_READ_SEARCH));
    int rc = detach(mountpoint, minor);
    privileges_restore(before);
    if (rc == -EPERM && geteuid() != 0)
        rc = fusermount_unmount(mountpoint, true);
    if (rc < 0)
        log_event(LOG_WARN, "event=detach_failed error=%d", rc);
}

int device_blind(int fd)
{
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null < 0)
        return -errno;
    int rc = dup3(null, fd, O_CLOEXEC) < 0 ? -errno : 0;
    close(null);
    return rc;
}
