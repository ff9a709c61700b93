#include "base/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk_space.h"
#include "base/fault.h"
#include "base/in_place.h"
#include "base/libc.h"

int (*disk_hook)(const char *step, const char *path);

static int before(const char *step, const char *path)
{
    int rc = FAULT_STEP(step, path);
    return rc == 0 && disk_hook ? disk_hook(step, path) : rc;
}

static int join(char path[PATH_MAX], const char *dir, const char *name, const char *suffix)
{
    int size = snprintf(path, PATH_MAX, "%s/%s%s", dir, name, suffix);
    return size > 0 && size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* The descriptor is closed whatever happened; the first error counts. */
static int close_after(int fd, int rc)
{
    if (close(fd) && rc == 0)
        rc = -errno;
    return rc;
}

static int write_all(int fd, const void *bytes, size_t size)
{
    const char *from = bytes;
    while (size > 0) {
        ssize_t written = write(fd, from, size);
        if (written < 0 && errno == EINTR)
            continue;
        if (written < 0)
            return -errno;
        from += written;
        size -= (size_t)written;
    }
    return 0;
}

static int read_all(int fd, void *bytes, size_t room, size_t *size)
{
    *size = 0;
    while (*size < room) {
        ssize_t got = read(fd, (char *)bytes + *size, room - *size);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return -errno;
        if (got == 0)
            return 0;
        *size += (size_t)got;
    }
    return 0;
}

int disk_overwrite(const char *path, const void *bytes, size_t size)
{
    int rc = before("overwrite", path);
    if (rc)
        return rc;
    int fd = open(ANCHORED(path), O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    return close_after(fd, write_all(fd, bytes, size));
}

int disk_read_start(int fd, void *bytes, size_t size)
{
    size_t got = 0;
    while (got < size) {
        ssize_t n = pread(fd, (char *)bytes + got, size - got, (off_t)got);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? -errno : -EBADMSG;
        got += (size_t)n;
    }
    return 0;
}

int disk_read_all(const char *path, void *bytes, size_t room, size_t *size)
{
    int fd = open(ANCHORED(path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = read_all(fd, bytes, room, size);
    char more;
    size_t left = 0;
    if (rc == 0 && *size == room)
        rc = read_all(fd, &more, 1, &left);
    if (rc == 0 && left > 0)
        rc = -EFBIG;
    return close_after(fd, rc);
}

int disk_sync_dir(const char *dir)
{
    int rc = before("sync-dir", dir);
    if (rc)
        return rc;
    int fd = open(ANCHORED(dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    return close_after(fd, fsync(fd) ? -errno : 0);
}

/* @is_reused: overwrites the blocks that the file has, instead of freeing them first. If its size
 * stays the same, the sync does not commit the filesystem's journal. */
static int write_synced(const char *path, const void *bytes, size_t size, bool is_reused)
{
    int rc = before("write", path);
    if (rc)
        return rc;
    int fd = open(ANCHORED(path), O_WRONLY | O_CREAT | (is_reused ? 0 : O_TRUNC) | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    off_t old_size = lseek(fd, 0, SEEK_END);
    if (is_reused && old_size == 0)
        in_place_keep(fd);
    rc = lseek(fd, 0, SEEK_SET) < 0 ? -errno : write_all(fd, bytes, size);
    if (rc == 0 && old_size > (off_t)size && ftruncate(fd, (off_t)size) < 0)
        rc = -errno;
    if (rc == 0)
        rc = before("sync", path);
    if (rc == 0 && (is_reused ? fdatasync(fd) : fsync(fd)))
        rc = -errno;
    return close_after(fd, rc);
}

/* @flags: RENAME_NOREPLACE, RENAME_EXCHANGE or 0. */
static int rename_as(const char *from, const char *to, unsigned flags)
{
    int rc = before("rename", to);
    if (rc)
        return rc;
    if (renameat2(AT_FDCWD, ANCHORED(from), AT_FDCWD, ANCHORED(to), flags) == 0)
        return 0;
    if (errno != EINVAL) /* else a filesystem that knows no flags */
        return -errno;
    return rename(ANCHORED(from), ANCHORED(to)) ? -errno : 0;
}

static int put(const char *dir, const char *name, const void *bytes, size_t size, unsigned flags)
{
    char temporary[PATH_MAX], path[PATH_MAX];
    int rc = join(temporary, dir, name, ".new");
    if (rc == 0)
        rc = join(path, dir, name, "");
    if (rc == 0)
        rc = write_synced(temporary, bytes, size, false);
    if (rc == 0)
        rc = rename_as(temporary, path, flags);
    if (rc)
        return rc;
    rc = disk_sync_dir(dir);
    return disk_space_ran_out(rc) ? -EIO : rc;
}

int disk_replace(const char *dir, const char *name, const void *bytes, size_t size)
{
    return put(dir, name, bytes, size, 0);
}

int disk_make(const char *dir, const char *name, const void *bytes, size_t size)
{
    return put(dir, name, bytes, size, RENAME_NOREPLACE);
}

int disk_exchange_unsynced(const char *dir, const char *name, const void *bytes, size_t size)
{
    char spare[PATH_MAX], path[PATH_MAX];
    int rc = join(spare, dir, name, ".spare");
    if (rc == 0)
        rc = join(path, dir, name, "");
    if (rc == 0)
        rc = write_synced(spare, bytes, size, true);
    if (rc == 0)
        rc = rename_as(spare, path, access(ANCHORED(path), F_OK) == 0 ? RENAME_EXCHANGE : 0);
    if (rc == 0 && access(ANCHORED(spare), F_OK) < 0)
        (void)write_synced(spare, bytes, size, true); /* it only reserves the space */
    return rc;
}

int disk_exchange(const char *dir, const char *name, const void *bytes, size_t size)
{
    int rc = disk_exchange_unsynced(dir, name, bytes, size);
    if (rc)
        return rc;
    rc = disk_sync_dir(dir);
    return disk_space_ran_out(rc) ? -EIO : rc;
}

int disk_rename(const char *from, const char *to)
{
    return rename_as(from, to, 0);
}

int disk_check_place(int fd, const char *path)
{
    struct stat opened, named;
    if (fstat(fd, &opened) < 0 || stat(path, &named) < 0)
        return errno == ENOTDIR ? -ENOENT : -errno;
    return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino ? 0 : -ENOENT;
}

bool disk_is_locked(const char *path)
{
    int fd = open(ANCHORED(path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_taken = flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
    close(fd);
    return is_taken;
}

int disk_make_dir(const char *path)
{
    int rc = before("mkdir", path);
    if (rc)
        return rc;
    if (mkdir(ANCHORED(path), 0700))
        return -errno;
    int fd = open(ANCHORED(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    in_place_keep(fd);
    close(fd);
    return 0;
}

int disk_remove(const char *path)
{
    int rc = before("remove", path);
    if (rc)
        return rc;
    return remove(ANCHORED(path)) && errno != ENOENT ? -errno : 0;
}

/* FTW_MOUNT skips the files of an overlayfs over several filesystems, whose device differs from
 * that of their directory. unlink refuses a real mount point. */
static void remove_skipped_files(const char *path)
{
    int fd = open(ANCHORED(path), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return;
    DIR *dir = fdopendir(fd);
    if (!dir) {
        close(fd);
        return;
    }
    for (const struct dirent *entry; (entry = readdir(dir));)
        (void)unlinkat(fd, entry->d_name, 0);
    closedir(dir);
}

static int remove_one(const char *path, const struct stat *s, int kind, struct FTW *where)
{
    (void)s, (void)kind, (void)where;
    int rc = disk_remove(path);
    if (rc != -ENOTEMPTY)
        return rc;
    remove_skipped_files(path);
    return disk_remove(path);
}

int disk_remove_tree(const char *path)
{
    int rc = nftw(ANCHORED(path), remove_one, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
    return rc == -1 ? (errno == ENOENT ? 0 : -errno) : rc;
}

int disk_remove_env(const char *path)
{
    char lock[PATH_MAX], data[PATH_MAX];
    int rc = join(lock, path, "lock.mdb", "");
    if (rc == 0)
        rc = join(data, path, "data.mdb", "");
    if (rc == 0)
        rc = disk_remove(lock);
    if (rc == 0)
        rc = disk_remove(data);
    return rc ? rc : disk_remove(path);
}

int disk_create(const char *path, int *fd)
{
    int rc = before("create", path);
    if (rc)
        return rc;
    *fd = open(ANCHORED(path), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return *fd < 0 ? -errno : 0;
}

int disk_append(int fd, const char *path, const void *bytes, size_t size)
{
    int rc = before("append", path);
    return rc ? rc : write_all(fd, bytes, size);
}

int disk_sync(int fd, const char *path)
{
    int rc = before("sync", path);
    if (rc)
        return rc;
    return fsync(fd) ? -errno : 0;
}

int disk_write_back(int fd, const char *path)
{
    int rc = before("write-back", path);
    if (rc || sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0)
        return rc;
    return errno == ESPIPE || errno == ENOSYS ? 0 : -errno;
}

static int check_free(const char *path, uint64_t size)
{
    struct disk_space space;
    int rc = disk_space_at(path, &space);
    return rc == 0 && space.available < size ? -ENOSPC : rc;
}

int disk_has_room(const char *path, uint64_t size)
{
    int rc = before("room", path);
    if (rc == 0)
        rc = check_free(path, size);
    int fd = rc ? -1 : open(ANCHORED(path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return rc;
    uint64_t uncounted = disk_space_uncounted(fd);
    rc = check_free(path, size + uncounted);
    if (rc == -ENOSPC && uncounted > 0) { /* it may be overwrites, which take no space */
        (void)syncfs(fd);
        rc = check_free(path, size);
    }
    close(fd);
    return rc;
}

uint64_t disk_size(const char *path)
{
    struct disk_space space;
    return disk_space_at(path, &space) ? UINT64_MAX : space.total;
}
