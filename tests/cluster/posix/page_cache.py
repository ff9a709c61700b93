"""Files in the kernel's page cache."""
import ctypes, os

from harness import check, skip


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)


def cached_pages(fd, size=0):
    """By cachestat(2), because mapping a direct descriptor for mincore(2) would drop them. @size 0: the whole file."""
    span, counts = (ctypes.c_uint64 * 2)(0, size), (ctypes.c_uint64 * 5)()
    if ctypes.CDLL(None).syscall(451, fd, span, counts, 0) < 0:
        skip("cachestat needs Linux 6.5")
    return counts[0]


def is_cached(path):
    """Whether a read through a new descriptor fills the page cache."""
    with open(path, "rb", 0) as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        check(f.read(), "%s is empty" % path)
        return cached_pages(f.fileno()) > 0


def read_through_cache(c, *hosts):
    """Mounts @hosts with cache=pages, unless an earlier test of a shared cluster has."""
    for k in hosts:
        mark = os.path.join(c.dir, "cached-%d" % k)
        if not os.path.exists(mark):
            c.mount_with(k, "cache=pages")
            open(mark, "w").close()
