"""Files in the kernel's page cache."""
import ctypes

from harness import skip


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)


def cached_pages(fd, size=0):
    """By cachestat(2), because mapping a direct descriptor for mincore(2) would drop them. @size 0: the whole file."""
    span, counts = (ctypes.c_uint64 * 2)(0, size), (ctypes.c_uint64 * 5)()
    if ctypes.CDLL(None).syscall(451, fd, span, counts, 0) < 0:
        skip("cachestat needs Linux 6.5")
    return counts[0]
