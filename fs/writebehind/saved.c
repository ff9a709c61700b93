#include "fs/writebehind/saved.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/anchor.h"
#include "base/disk.h"
#include "fs/store/lmdb/format.h"

#define CHECKSUM_SIZE sizeof(uint64_t)

static const char name[] = "ahead";

static void path_in(const char *state_dir, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s", state_dir, name);
}

static uint64_t checksum_of(const uint8_t *bytes, size_t size)
{
    return XXH3_64bits(bytes, size);
}

/* ---- writing ---- */

/* Appends a checksum to LMDB's copy in @copy, and stores the result. */
static int write_copy(const char *state_dir, int copy)
{
    struct stat st;
    if (fstat(copy, &st) < 0 || ftruncate(copy, st.st_size + (off_t)CHECKSUM_SIZE) < 0)
        return -errno;
    size_t size = (size_t)st.st_size;
    uint8_t *bytes = mmap(NULL, size + CHECKSUM_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, copy, 0);
    if (bytes == MAP_FAILED)
        return -errno;
    uint64_t check = checksum_of(bytes, size);
    memcpy(bytes + size, &check, sizeof check);
    int rc = disk_replace(state_dir, name, bytes, size + CHECKSUM_SIZE);
    munmap(bytes, size + CHECKSUM_SIZE);
    return rc;
}

int saved_write(const char *state_dir, MDB_env *env)
{
    int copy = memfd_create("paxfs-ahead-copy", MFD_CLOEXEC);
    if (copy < 0)
        return -errno;
    int rc = mdb_env_copyfd2(env, copy, MDB_CP_COMPACT);
    rc = rc ? -EIO : write_copy(state_dir, copy);
    close(copy);
    return rc;
}

/* ---- reading ---- */

bool saved_exists(const char *state_dir)
{
    char path[PATH_MAX];
    path_in(state_dir, path);
    return access(ANCHORED(path), F_OK) == 0;
}

static int write_range(int fd, const uint8_t *bytes, size_t from, size_t to)
{
    while (from < to) {
        ssize_t rc = pwrite(fd, bytes + from, to - from, (off_t)from);
        if (rc <= 0)
            return rc < 0 ? -errno : -EIO;
        from += (size_t)rc;
    }
    return 0;
}

/* The first page is written last, so LMDB rejects a partial copy left by a killed daemon. */
static int fill(int memory, const uint8_t *bytes, size_t size)
{
    size_t head = FORMAT_PAGE_SIZE;
    if (size < head)
        return -EBADMSG;
    int rc = ftruncate(memory, 0) < 0 ? -errno : write_range(memory, bytes, head, size);
    return rc ? rc : write_range(memory, bytes, 0, head);
}

static int read_file(int file, int memory)
{
    struct stat st;
    uint64_t check;
    if (fstat(file, &st) < 0)
        return -errno;
    if (st.st_size <= (off_t)CHECKSUM_SIZE)
        return -EBADMSG;
    size_t size = (size_t)st.st_size - CHECKSUM_SIZE;
    uint8_t *bytes = mmap(NULL, size + CHECKSUM_SIZE, PROT_READ, MAP_PRIVATE, file, 0);
    if (bytes == MAP_FAILED)
        return -errno;
    memcpy(&check, bytes + size, sizeof check);
    int rc = check == checksum_of(bytes, size) ? fill(memory, bytes, size) : -EBADMSG;
    munmap(bytes, size + CHECKSUM_SIZE);
    return rc;
}

int saved_read(const char *state_dir, int memory)
{
    char path[PATH_MAX];
    path_in(state_dir, path);
    int file = open(ANCHORED(path), O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return -errno;
    int rc = read_file(file, memory);
    close(file);
    return rc;
}

void saved_remove(const char *state_dir)
{
    char path[PATH_MAX];
    path_in(state_dir, path);
    (void)disk_remove(path);
    (void)disk_sync_dir(state_dir); /* in a later generation, its changes would count as lost */
}
