#include "state/wal/wal_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/disk.h"
#include "state/wal/wal_internal.h"

enum { INODES_MIN = 4 }; /* for a segment, its summary, a checkpoint and the list of members */

struct probe_request {
    uint32_t segment;
    bool writes;
};

struct wal_probe {
    char path[WAL_PATH_SIZE], config[WAL_PATH_SIZE];
    int directory; /* stays open, so that no other directory can get its inode number */
    _Atomic int result;

    pthread_mutex_t lock; /* guards the rest of this group */
    pthread_cond_t changed;
    struct probe_request request;
    bool has_request, is_closed;

    uint32_t segment; /* the last one that the thread has found */
    ino_t segment_inode;
};

static int check_place(struct wal_probe *p, uint32_t segment)
{
    struct stat named;
    char name[32];
    int rc = disk_check_place(p->directory, p->path);
    if (rc)
        return rc;
    if (stat(p->config, &named) < 0 || fstatat(p->directory, "format", &named, 0) < 0)
        return -errno;
    if (segment == 0)
        return 0;
    wal_segment_name(segment, name);
    if (fstatat(p->directory, name, &named, 0) < 0)
        return -errno;
    if (segment != p->segment) {
        p->segment = segment;
        p->segment_inode = named.st_ino;
    }
    return named.st_ino == p->segment_inode ? 0 : -ENOENT;
}

static int check_filesystem(const struct wal_probe *p)
{
    struct statvfs disk;
    if (statvfs(p->path, &disk) < 0)
        return -errno;
    if (disk.f_flag & ST_RDONLY)
        return -EROFS;
    /* After an error, ext4 refuses writers without setting ST_RDONLY. */
    int fd = openat(p->directory, "format", O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0)
        close(fd);
    else if (errno == EROFS || errno == EIO)
        return -errno;
    return disk.f_files > 0 && disk.f_favail < INODES_MIN ? -ENOSPC : 0;
}

/* The contents change, because some filesystems skip a write of identical data. */
static int write_block(const struct wal_probe *p)
{
    const uint64_t block[WAL_BLOCK_SIZE / sizeof(uint64_t)] = {clock_wall_ns()};
    int fd = openat(p->directory, "probe", O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0) /* a lack of descriptors is no fault of the disk, but prevents a new segment */
        return errno == EMFILE || errno == ENFILE ? -ENOSPC : -errno;
    int rc = pwrite(fd, block, sizeof block, 0) < 0 || fdatasync(fd) < 0 ? -errno : 0;
    close(fd);
    return rc;
}

static bool await_request(struct wal_probe *p, struct probe_request *request)
{
    pthread_mutex_lock(&p->lock);
    while (!p->has_request && !p->is_closed)
        pthread_cond_wait(&p->changed, &p->lock);
    *request = p->request;
    p->has_request = false;
    bool is_open = !p->is_closed;
    pthread_mutex_unlock(&p->lock);
    return is_open;
}

static void release(struct wal_probe *p)
{
    if (p->directory >= 0)
        close(p->directory);
    pthread_cond_destroy(&p->changed);
    pthread_mutex_destroy(&p->lock);
    free(p);
}

static void *run(void *probe)
{
    struct wal_probe *p = probe;
    struct probe_request request;
    while (await_request(p, &request)) {
        int rc = check_place(p, request.segment);
        if (rc == 0)
            rc = check_filesystem(p);
        if (rc == 0 && request.writes)
            rc = write_block(p);
        atomic_store(&p->result, rc == -EDQUOT ? -ENOSPC : rc);
    }
    release(p);
    return NULL;
}

int wal_probe_open(const char *state_dir, struct wal_probe **out)
{
    pthread_t thread = {0};
    struct wal_probe *p = calloc(1, sizeof *p);
    if (!p)
        return -ENOMEM;
    snprintf(p->path, sizeof p->path, "%s/wal", state_dir);
    snprintf(p->config, sizeof p->config, "%s/config", state_dir);
    pthread_mutex_init(&p->lock, NULL);
    pthread_cond_init(&p->changed, NULL);
    p->directory = open(ANCHORED(p->path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = p->directory < 0 ? errno : pthread_create(&thread, NULL, run, p);
    if (error) {
        release(p);
        return -error;
    }
    pthread_setname_np(thread, "disk-probe");
    pthread_detach(thread);
    *out = p;
    return 0;
}

void wal_probe_begin(struct wal_probe *p, uint32_t segment, bool writes)
{
    atomic_store(&p->result, -EINPROGRESS);
    pthread_mutex_lock(&p->lock);
    p->request = (struct probe_request){segment, writes};
    p->has_request = true;
    pthread_cond_signal(&p->changed);
    pthread_mutex_unlock(&p->lock);
}

int wal_probe_result(const struct wal_probe *p)
{
    return atomic_load(&p->result);
}

void wal_probe_close(struct wal_probe *p)
{
    pthread_mutex_lock(&p->lock);
    p->is_closed = true;
    pthread_cond_signal(&p->changed);
    pthread_mutex_unlock(&p->lock);
}
