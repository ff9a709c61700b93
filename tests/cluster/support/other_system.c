/* An LD_PRELOAD library that imitates other systems, selected by environment variables:
 *
 *   PAXFS_TEST_PAGE_SIZE   The size of a memory page. It applies to sysconf(), to the length of a
 *                          fixed mapping, and, as on OpenZFS, to the alignment of direct I/O.
 *   PAXFS_TEST_NO_RESEND   FUSE_INIT does not offer FUSE_HAS_RESEND, as before Linux 6.9.
 *   PAXFS_TEST_NO_MMAP     It does not offer FUSE_DIRECT_IO_ALLOW_MMAP, as before Linux 6.6.
 *   PAXFS_TEST_AS_6_12     uname() and FUSE_INIT report the versions of Linux 6.12.
 *   PAXFS_TEST_URING_WORKS The probe of io_uring gets a cached descriptor, and so finds no fault.
 *   PAXFS_TEST_URING_FAILS That probe cannot query its file position, and so reports the fault.
 *   PAXFS_TEST_NO_ATTACH   /proc/PID/syscall and stack cannot be read, as with Yama at 3.
 *   PAXFS_TEST_NO_STACK    Only the stack cannot be read, as without CAP_SYS_ADMIN.
 *   PAXFS_TEST_QUERIES     An existing file, which grows by a byte at each read of those two.
 *   PAXFS_TEST_NO_MINCORE  mincore() fails, as under a system call filter.
 *   PAXFS_TEST_NAMES       1: FUSE_NOTIFY_INVAL_ENTRY has no effect. 2: it has none while a request
 *                          is unread, so it does not wait for that lookup.
 *   PAXFS_TEST_NO_CUSTOM_IO  fuse_session_custom_io() fails, as since libfuse 3.18.3.
 *   PAXFS_TEST_NO_X25519   If 1, OpenSSL finds no provider of X25519, as in FIPS mode.
 *   PAXFS_TEST_NO_P256     If 1, it finds none of P-256 and the other NIST curves. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier,cert-dcl51-cpp)
#endif
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <openssl/evp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <linux/fuse.h>

#define REAL(function) ((typeof(function) *)dlsym(RTLD_NEXT, #function))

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

static bool is_fuse_device(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 && S_ISCHR(st.st_mode) && st.st_rdev == makedev(10, 229);
}

static bool has_path(int fd, const char *pattern)
{
    char link[32], path[64] = "";
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && fnmatch(pattern, path, 0) == 0;
}

static bool needs_attach(int fd)
{
    return has_path(fd, "/proc/*/syscall") || has_path(fd, "/proc/*/stack");
}

static void count_query(int fd)
{
    const char *path = getenv("PAXFS_TEST_QUERIES");
    int record = path && needs_attach(fd) ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (record >= 0 && (write(record, "q", 1) != 1 || close(record) < 0))
        abort();
}

static bool is_denied(int fd)
{
    if (!(number_in("PAXFS_TEST_NO_ATTACH") && needs_attach(fd)) &&
        !(number_in("PAXFS_TEST_NO_STACK") && has_path(fd, "/proc/*/stack")))
        return false;
    errno = EPERM;
    return true;
}

ssize_t getdelim(char **lineptr, size_t *n, int delimiter, FILE *stream)
{
    return is_denied(fileno(stream)) ? -1 : REAL(getdelim)(lineptr, n, delimiter, stream);
}

int mincore(void *start, size_t len, unsigned char *vec)
{
    if (!number_in("PAXFS_TEST_NO_MINCORE"))
        return REAL(mincore)(start, len, vec);
    errno = EPERM;
    return -1;
}

ssize_t read(int fd, void *buf, size_t nbytes)
{
    uint32_t hidden = (number_in("PAXFS_TEST_NO_RESEND") ? 1U << (39 - 32) : 0) |
                      (number_in("PAXFS_TEST_NO_MMAP") ? 1U << (36 - 32) : 0);
    struct {
        struct fuse_in_header header;
        struct fuse_init_in init;
    } *request = buf;
    count_query(fd);
    ssize_t size = is_denied(fd) ? -1 : REAL(read)(fd, buf, nbytes);
    bool is_older = number_in("PAXFS_TEST_AS_6_12");
    if (size < (ssize_t)sizeof *request || !(hidden || is_older) || !is_fuse_device(fd) ||
        request->header.opcode != FUSE_INIT)
        return size;
    request->init.flags2 &= ~hidden;
    if (is_older && request->init.minor > 41)
        request->init.minor = 41;
    return size;
}

int uname(struct utsname *name)
{
    int rc = REAL(uname)(name);
    if (number_in("PAXFS_TEST_AS_6_12"))
        (void)snprintf(name->release, sizeof name->release, "6.12.0");
    return rc;
}

static bool ignores_invalidation(int fd)
{
    size_t fault = number_in("PAXFS_TEST_NAMES");
    return fault == 1 || (fault == 2 && poll(&(struct pollfd){fd, POLLIN, 0}, 1, 0) == 1);
}

ssize_t writev(int fd, const struct iovec *iovec, int count)
{
    const struct fuse_out_header *header = count > 1 && is_fuse_device(fd) ? iovec->iov_base : NULL;
    if (header && header->unique == 0 && header->error == FUSE_NOTIFY_INVAL_ENTRY &&
        ignores_invalidation(fd)) {
        errno = ENOENT;
        return -1;
    }
    if (header && iovec[1].iov_len == sizeof(struct fuse_open_out)) {
        struct fuse_open_out *opened = iovec[1].iov_base;
        bool is_probe = opened->fh == 0 && opened->open_flags == FOPEN_DIRECT_IO &&
                        strcmp(program_invocation_short_name, "paxfsd") != 0;
        if (is_probe && number_in("PAXFS_TEST_URING_WORKS"))
            opened->open_flags = 0;
        if (is_probe && number_in("PAXFS_TEST_URING_FAILS"))
            opened->open_flags |= FOPEN_NONSEEKABLE;
    }
    return REAL(writev)(fd, iovec, count);
}

int fuse_session_custom_io(void *session, const void *io, int fd);
int fuse_session_custom_io(void *session, const void *io, int fd)
{
    return number_in("PAXFS_TEST_NO_CUSTOM_IO") ? -ENOTSUP
                                                : REAL(fuse_session_custom_io)(session, io, fd);
}

EVP_KEYMGMT *EVP_KEYMGMT_fetch(OSSL_LIB_CTX *ctx, const char *algorithm, const char *properties)
{
    if (number_in("PAXFS_TEST_NO_P256") && strcasecmp(algorithm, "EC") == 0)
        return NULL;
    if (number_in("PAXFS_TEST_NO_X25519") && strcasecmp(algorithm, "X25519") == 0)
        return NULL;
    return REAL(EVP_KEYMGMT_fetch)(ctx, algorithm, properties);
}
