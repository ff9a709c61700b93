"""Files that the kernel has cached, and ways to block their invalidation."""
import contextlib, ctypes, fcntl, mmap, os, select, struct, tempfile, termios
from concurrent.futures import ThreadPoolExecutor

from files import PAGE, fresh, libc, write
from harness import compile_preload, skip, wait_until
from io_ways import open_as

OLD, MORE, NEW = b"o" * 2 * PAGE, b"m" * PAGE, b"n" * PAGE
USERFAULTFD_IOC_NEW, UFFDIO_API, UFFDIO_REGISTER, UFFD_API, MODE_MISSING = 0xaa00, 0xc018aa3f, 0xc020aa00, 0xaa, 1


def grow(path):
    write(path, MORE, os.O_APPEND)
    return OLD + MORE


class Files:
    def __init__(self, c, name):
        (self.here, self.there), self.count = fresh(c, name), 0

    def open(self, kind):
        """A descriptor on one host, and the file's path on another."""
        self.count += 1
        path = "%s/%d" % (self.there, self.count)
        write(path, OLD)
        return open_as(kind, "%s/%d" % (self.here, self.count)), path


def readable(fd, _):
    return struct.unpack("i", fcntl.ioctl(fd, termios.FIONREAD, bytes(4)))[0]


def allow_stalls(c, of="notifications"):
    os.makedirs(c.dir, exist_ok=True)
    library = os.path.join(c.dir, "stalled_%s.so" % of)
    compile_preload(library)
    c.environment = lambda: dict(os.environ, LD_PRELOAD=library, STALLS=os.path.join(c.dir, "stalls"))
    return c


class Stalls:
    """Blocks the notifications for @paths. The calls of start() may wait for the end of the block.
    @suffix selects other messages; see stalled_notifications.c."""

    def __init__(self, c, paths, suffix=""):
        self.dir = os.path.join(c.dir, "stalls")
        self.flags = [os.path.join(self.dir, str(os.stat(path).st_ino) + suffix) for path in paths]
        self.threads = ThreadPoolExecutor(len(paths) + 1)
        self.start = self.threads.submit

    def __enter__(self):
        for flag in self.flags:
            os.makedirs(flag)
        return self

    def __exit__(self, *_):
        os.rename(self.dir, tempfile.mkdtemp(dir=os.path.dirname(self.dir)))
        self.threads.shutdown()

    def await_all(self):
        wait_until(lambda: all(os.listdir(flag) for flag in self.flags), 10, "each inode's notification has begun")

    def complete(self, function, *arguments):
        call = self.start(function, *arguments)
        wait_until(call.done, 10, "%s of another file returns" % function.__name__)
        return call.result()


def is_unlinked(fd):
    """Whether the kernel has dropped the dentry. This sends no request."""
    return os.readlink("/proc/self/fd/%d" % fd).endswith(" (deleted)")


@contextlib.contextmanager
def opened(path):
    fd = os.open(path, os.O_RDONLY)
    try:
        yield fd
    finally:
        os.close(fd)


@contextlib.contextmanager
def inode_locked(pool, fd, call=libc.getdents64):
    """Holds the kernel's lock of @fd, with a listing or another @call that waits for a page of its buffer."""
    if not os.path.exists("/dev/userfaultfd"):
        skip("needs /dev/userfaultfd (Linux 6.1)")
    page = mmap.mmap(-1, mmap.PAGESIZE, mmap.MAP_PRIVATE)
    address = ctypes.addressof(ctypes.c_char.from_buffer(page))
    with opened("/dev/userfaultfd") as device:
        faults = fcntl.ioctl(device, USERFAULTFD_IOC_NEW, os.O_CLOEXEC | os.O_NONBLOCK)
    try:
        fcntl.ioctl(faults, UFFDIO_API, struct.pack("3Q", UFFD_API, 0, 0))
        fcntl.ioctl(faults, UFFDIO_REGISTER, struct.pack("4Q", address, len(page), MODE_MISSING, 0))
        listing = pool.submit(call, fd, ctypes.c_void_p(address), ctypes.c_size_t(len(page)))
        wait_until(lambda: select.select([faults], [], [], 0)[0], 10, "the listing waits for its buffer")
        yield
    finally:
        os.close(faults)
    listing.result()
