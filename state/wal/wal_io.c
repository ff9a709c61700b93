#include "state/wal/wal_io.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk_space.h"
#include "base/fault.h"
#include "base/in_place.h"
#include "base/libc.h"
#include "base/limits.h"

#define ROOM_LEFT      (2 * MIB)
#define HUGE_PAGE_SIZE (2 * MIB)

static int sync_path(const char *path, int flags)
{
    int fd = open(ANCHORED(path), flags | O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = fsync(fd) < 0 ? -errno : 0;
    close(fd);
    return rc;
}

static int disk_sync_directory(void *context, const char *path)
{
    (void)context;
    int rc = FAULT_STEP("sync-dir", path);
    return rc ? rc : sync_path(path, O_DIRECTORY);
}

static int disk_make_directory(void *context, const char *path)
{
    if (mkdir(ANCHORED(path), 0700) < 0 && errno != EEXIST)
        return -errno;
    char parent[4096];
    int size = snprintf(parent, sizeof parent, "%s/..", path);
    if (size < 0 || (size_t)size >= sizeof parent)
        return -ENAMETOOLONG;
    return disk_sync_directory(context, parent);
}

static int disk_list(void *context, const char *path,
                     void (*each)(void *argument, const char *name), void *argument)
{
    (void)context;
    DIR *directory = opendir(ANCHORED(path));
    if (!directory)
        return -errno;
    errno = 0;
    for (struct dirent *entry = readdir(directory); entry; entry = readdir(directory)) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            each(argument, entry->d_name);
        errno = 0;
    }
    int rc = -errno;
    closedir(directory);
    return rc;
}

static int64_t disk_read_file(void *context, const char *path, char *bytes, size_t room)
{
    (void)context;
    int fd = open(ANCHORED(path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    ssize_t got = read(fd, bytes, room);
    int64_t rc = got < 0 ? -errno : got;
    close(fd);
    return rc;
}

static int disk_write_file(void *context, const char *path, const char *bytes, size_t size)
{
    (void)context;
    int fd = open(ANCHORED(path), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    ssize_t put = write(fd, bytes, size);
    int rc = put < 0 ? -errno : (size_t)put != size ? -ENOSPC : 0;
    if (rc == 0 && fsync(fd) < 0)
        rc = -errno;
    close(fd);
    return rc;
}

static int disk_rename(void *context, const char *from, const char *to)
{
    (void)context;
    int rc = FAULT_STEP("rename", to);
    if (rc == 0 && rename(ANCHORED(from), ANCHORED(to)) < 0)
        rc = -errno;
    return rc;
}

static int disk_remove(void *context, const char *path)
{
    (void)context;
    int rc = FAULT_STEP("remove", path);
    if (rc == 0 && unlink(ANCHORED(path)) < 0)
        rc = -errno;
    return rc;
}

/* tmpfs, among others, refuses O_DIRECT. */
static int open_direct(const char *path, int flags)
{
    int fd = open(ANCHORED(path), flags | O_DIRECT | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0 && errno == EINVAL)
        fd = open(ANCHORED(path), flags | O_RDWR | O_CLOEXEC, 0600);
    return fd < 0 ? -errno : fd;
}

static int disk_open(void *context, const char *path)
{
    (void)context;
    int fd = open_direct(path, 0);
    if (fd < 0)
        return fd;
    /* A killed daemon may have left pages that no sync has seen; and after a failed sync the page
     * cache shows what the disk never got. */
    if (fdatasync(fd) < 0) {
        int rc = -errno;
        close(fd);
        return rc;
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return fd;
}

/* A fallocate() that finds too little takes all there is before it says so, and for a moment nobody
 * else on that disk has any: not the own checkpoint, for which some stays besides. */
static bool has_room(int fd, uint64_t size)
{
    struct disk_space space;
    return disk_space_of(fd, &space) < 0 || space.available >= size + ROOM_LEFT;
}

/* ext3, NFS and ecryptfs cannot set space aside. The log writes all of the file before it relies on
 * it (wal_prepare()), and then hears of too little. */
static int set_aside(int fd, uint64_t size)
{
    if (fallocate(fd, 0, 0, (off_t)size) == 0)
        return 0;
    return errno == EOPNOTSUPP && ftruncate(fd, (off_t)size) == 0 ? 0 : -errno;
}

static int disk_create(void *context, const char *path, uint64_t size)
{
    (void)context;
    int rc = FAULT_STEP("create", path);
    if (rc < 0)
        return rc;
    int fd = open_direct(path, O_CREAT | O_TRUNC);
    if (fd < 0)
        return fd;
    in_place_keep(fd);
    /* The size is final from here on: a later fdatasync has no metadata of the file to write. */
    if (!has_room(fd, size))
        rc = -ENOSPC;
    else if ((rc = set_aside(fd, size)) == 0 && fsync(fd) < 0)
        rc = -errno;
    if (rc < 0) {
        close(fd);
        unlink(ANCHORED(path));
        return rc;
    }
    return fd;
}

static bool disk_is_allocated(void *context, int file)
{
    (void)context;
    struct stat status;
    return fstat(file, &status) == 0 && status.st_blocks * S_BLKSIZE >= status.st_size;
}

static int64_t disk_size(void *context, int file)
{
    (void)context;
    struct stat status;
    return fstat(file, &status) < 0 ? -errno : status.st_size;
}

/* Some filesystems accept O_DIRECT, but need a larger alignment than WAL_BLOCK_SIZE: OpenZFS needs
 * that of a memory page. After the first EINVAL of a call, the file goes through the page cache. */
static bool should_retry(int file, bool *is_buffered)
{
    if (errno != EINVAL || *is_buffered)
        return errno == EINTR;
    *is_buffered = true;
    int flags = fcntl(file, F_GETFL);
    return flags >= 0 && fcntl(file, F_SETFL, flags & ~O_DIRECT) == 0;
}

static int disk_read(void *context, int file, void *bytes, size_t size, uint64_t offset)
{
    (void)context;
    bool is_buffered = false;
    for (size_t done = 0; done < size;) {
        ssize_t got = pread(file, (char *)bytes + done, size - done, (off_t)(offset + done));
        if (got < 0 && should_retry(file, &is_buffered))
            continue;
        if (got <= 0)
            return got < 0 ? -errno : -EIO;
        done += (size_t)got;
    }
    return 0;
}

static int disk_write(void *context, int file, const void *bytes, size_t size, uint64_t offset)
{
    (void)context;
    int rc = FAULT_STEP("write", "segment");
    if (rc < 0)
        return rc;
    bool is_buffered = false;
    for (size_t done = 0; done < size;) {
        ssize_t put = pwrite(file, (const char *)bytes + done, size - done, (off_t)(offset + done));
        if (put < 0 && should_retry(file, &is_buffered))
            continue;
        if (put <= 0)
            return put < 0 ? -errno : -EIO;
        done += (size_t)put;
    }
    return 0;
}

static int disk_sync(void *context, int file)
{
    (void)context;
    int rc = FAULT_STEP("sync", "segment");
    if (rc == 0 && fdatasync(file) < 0)
        rc = -errno;
    return rc;
}

static void disk_close(void *context, int file)
{
    (void)context;
    close(file);
}

struct wal_io wal_io_disk(void)
{
    return (struct wal_io){
        .make_directory = disk_make_directory,
        .list = disk_list,
        .read_file = disk_read_file,
        .write_file = disk_write_file,
        .rename = disk_rename,
        .remove = disk_remove,
        .sync_directory = disk_sync_directory,
        .open = disk_open,
        .create = disk_create,
        .is_allocated = disk_is_allocated,
        .size = disk_size,
        .read = disk_read,
        .write = disk_write,
        .sync = disk_sync,
        .close = disk_close,
    };
}

/* With O_DIRECT, the kernel pins each page of the buffer and passes it to the disk as a separate
 * segment. From a huge page, a batch of 1 MiB is one segment instead of up to 257. */
void *wal_io_new_buffer(size_t size)
{
    bool is_large = size >= HUGE_PAGE_SIZE;
    void *bytes;
    if (posix_memalign(&bytes, is_large ? HUGE_PAGE_SIZE : WAL_BLOCK_SIZE, size))
        return NULL;
    if (is_large)
        (void)madvise(bytes, size, MADV_HUGEPAGE);
    return bytes;
}
