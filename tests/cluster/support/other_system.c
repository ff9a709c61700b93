/* An LD_PRELOAD library that imitates other systems, selected by environment variables:
 *
 *   PAXFS_TEST_PAGE_SIZE   The size of a memory page. It applies to sysconf(), to the length of a
 *                          fixed mapping, and, as on OpenZFS, to the alignment of direct I/O. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier,cert-dcl51-cpp)
#endif
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define REAL(function) ((__typeof__(function) *)dlsym(RTLD_NEXT, #function))

static size_t number_in(const char *variable)
{
    const char *text = getenv(variable);
    return text ? strtoul(text, NULL, 10) : 0;
}

static size_t page_size(void)
{
    return number_in("PAXFS_TEST_PAGE_SIZE");
}

long sysconf(int name)
{
    return name == _SC_PAGESIZE && page_size() ? (long)page_size() : REAL(sysconf)(name);
}

void *mmap(void *addr, size_t len, int prot, int flags, int fd, off_t offset)
{
    if (flags & MAP_FIXED && page_size())
        len = (len + page_size() - 1) / page_size() * page_size();
    return REAL(mmap)(addr, len, prot, flags, fd, offset);
}

static bool is_misaligned(int fd, size_t size, off_t offset)
{
    if (!page_size() || (size | (size_t)offset) % page_size() == 0 ||
        !(fcntl(fd, F_GETFL) & O_DIRECT))
        return false;
    errno = EINVAL;
    return true;
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    return is_misaligned(fd, nbytes, offset) ? -1 : REAL(pread)(fd, buf, nbytes, offset);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    return is_misaligned(fd, n, offset) ? -1 : REAL(pwrite)(fd, buf, n, offset);
}
