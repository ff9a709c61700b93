/* volatile_disk IMAGE FILE: a disk with a volatile write cache, for a loop device.
 *
 * The program mounts itself on the regular file FILE, which then has the content of IMAGE. A write
 * stays in the program's memory, even with O_DIRECT, and reaches IMAGE only at the next flush.
 * Killing the program is therefore a power cut. */
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { BLOCK_BYTES = 4096 };

static int image;
static size_t image_size;
static char *cache; /* a private mapping of the image */
static bool *is_dirty;

static int on_getattr(const char *path, struct stat *st, struct fuse_file_info *file)
{
    (void)path, (void)file;
    *st = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = (off_t)image_size};
    return 0;
}

static int on_open(const char *path, struct fuse_file_info *file)
{
    (void)path;
    file->direct_io = 1;
    return 0;
}

static size_t clamp(size_t size, off_t offset)
{
    size_t left = (size_t)offset < image_size ? image_size - (size_t)offset : 0;
    return size < left ? size : left;
}

static int on_read(const char *path, char *bytes, size_t size, off_t offset,
                   struct fuse_file_info *file)
{
    (void)path, (void)file;
    size = clamp(size, offset);
    memcpy(bytes, cache + offset, size);
    return (int)size;
}

static int on_write(const char *path, const char *bytes, size_t size, off_t offset,
                    struct fuse_file_info *file)
{
    (void)path, (void)file;
    if (clamp(size, offset) != size)
        return -ENOSPC;
    memcpy(cache + offset, bytes, size);
    for (size_t i = (size_t)offset / BLOCK_BYTES; i * BLOCK_BYTES < (size_t)offset + size; i++)
        is_dirty[i] = true;
    return (int)size;
}

static int on_fsync(const char *path, int datasync, struct fuse_file_info *file)
{
    (void)path, (void)datasync, (void)file;
    for (size_t i = 0; i < image_size / BLOCK_BYTES; i++) {
        size_t offset = i * BLOCK_BYTES;
        if (is_dirty[i] && pwrite(image, cache + offset, BLOCK_BYTES, (off_t)offset) != BLOCK_BYTES)
            return -EIO;
        is_dirty[i] = false;
    }
    return 0;
}

int main(int argc, char **argv)
{
    static const struct fuse_operations operations = {.getattr = on_getattr,
                                                      .open = on_open,
                                                      .read = on_read,
                                                      .write = on_write,
                                                      .fsync = on_fsync};
    if (argc != 3) {
        (void)fputs("usage: volatile_disk IMAGE FILE\n", stderr);
        return 2;
    }
    image = open(argv[1], O_RDWR | O_CLOEXEC);
    off_t end = image < 0 ? 0 : lseek(image, 0, SEEK_END);
    if (end < BLOCK_BYTES) {
        (void)fprintf(stderr, "volatile_disk: %s is missing or empty\n", argv[1]);
        return 1;
    }
    image_size = (size_t)end / BLOCK_BYTES * BLOCK_BYTES;
    cache = mmap(NULL, image_size, PROT_READ | PROT_WRITE, MAP_PRIVATE, image, 0);
    is_dirty = calloc(image_size / BLOCK_BYTES, sizeof *is_dirty);
    if (cache == MAP_FAILED || !is_dirty) {
        perror("volatile_disk");
        return 1;
    }
    char *arguments[] = {argv[0], "-f", "-s", argv[2], NULL};
    return fuse_main(4, arguments, &operations, NULL);
}
