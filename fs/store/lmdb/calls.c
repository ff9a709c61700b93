#include "fs/store/lmdb/calls.h"

#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>
#include <utlist.h>

#include "base/lock_order.h"

static thread_local void *last_map;

void *calls_last_map(void)
{
    return last_map;
}

#ifdef __SANITIZE_THREAD__
void AnnotateBenignRaceSized(const char *file, int line, const void *address, size_t size,
                             const char *description);

/* The write buffer's pages are written in place. LMDB publishes a page through its meta page, and
 * reuses it according to its reader table, but is not instrumented. The sanitizer therefore sees the
 * calls of memcpy() without the order between them. An annotation of each transaction would instead
 * order all other accesses of these threads too, and hide their races. */
static void exempt_from_race_check(const void *map, size_t size)
{
    AnnotateBenignRaceSized(__FILE__, __LINE__, map, size, "ordered by LMDB's transactions");
}
#else
#define exempt_from_race_check(map, size) ((void)0)
#endif

void *lmdb_mmap(void *address, size_t size, int protection, int flags, int fd, off_t offset)
{
    void *map = mmap(address, size, protection, flags, fd, offset);
    if (map != MAP_FAILED && protection == PROT_READ) /* the reader table is writable */
        last_map = map;
    else if (map != MAP_FAILED)
        exempt_from_race_check(map, size);
    return map;
}

void *lmdb_mmap64(void *address, size_t size, int protection, int flags, int fd, off_t offset)
{
    return lmdb_mmap(address, size, protection, flags, fd, offset);
}

int lmdb_pthread_mutex_lock(pthread_mutex_t *mutex)
{
    int rc = pthread_mutex_lock(mutex);
    lock_order_on_unlock(mutex);
    return rc;
}

/* ---- writes ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* a leaf; guards the list */
static struct watched_file *watched;

void calls_watch(struct watched_file *file)
{
    pthread_mutex_lock(&lock);
    LL_PREPEND(watched, file);
    pthread_mutex_unlock(&lock);
}

void calls_unwatch(struct watched_file *file)
{
    pthread_mutex_lock(&lock);
    LL_DELETE(watched, file);
    pthread_mutex_unlock(&lock);
}

static struct checksums *checksums_of(int fd)
{
    struct watched_file *file;
    pthread_mutex_lock(&lock);
    LL_SEARCH_SCALAR(watched, file, fd, fd);
    pthread_mutex_unlock(&lock);
    return file ? file->checksums : NULL;
}

ssize_t lmdb_pwrite(int fd, const void *bytes, size_t size, off_t offset)
{
    struct checksums *c = checksums_of(fd);
    if (c && size == CHECKSUMS_META_SIZE)
        checksums_remember_meta(c, (uint64_t)offset / checksums_page_size(c), bytes);
    else if (c)
        checksums_remember(c, bytes, size / checksums_page_size(c));
    return pwrite(fd, bytes, size, offset);
}

ssize_t lmdb_pwrite64(int fd, const void *bytes, size_t size, off_t offset)
{
    return lmdb_pwrite(fd, bytes, size, offset);
}

/* Each part is one tree page, or all pages of one value. */
static void remember_parts(int fd, const struct iovec *parts, int count)
{
    struct checksums *c = checksums_of(fd);
    for (int i = 0; c && i < count; i++)
        checksums_remember(c, parts[i].iov_base, parts[i].iov_len / checksums_page_size(c));
}

ssize_t lmdb_writev(int fd, const struct iovec *parts, int count)
{
    remember_parts(fd, parts, count);
    return writev(fd, parts, count);
}

ssize_t lmdb_pwritev(int fd, const struct iovec *parts, int count, off_t offset)
{
    remember_parts(fd, parts, count);
    return pwritev(fd, parts, count, offset);
}

ssize_t lmdb_pwritev64(int fd, const struct iovec *parts, int count, off_t offset)
{
    return lmdb_pwritev(fd, parts, count, offset);
}
