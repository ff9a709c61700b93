"""The calls by which a program can get a file's data, size or permissions from the kernel's caches."""
import contextlib, ctypes, errno, mmap, os

from files import PAGE
from io_ways import Buffer, call, libc

USER = 4321
SIZE_MAX = 4 * PAGE # of the files that these functions read
MS_SYNC = 4

libc.mmap.restype = ctypes.c_long


class Mapping:
    """Unlike the module mmap, it may be longer than its file, keeps no descriptor, and lets other threads run."""

    def __init__(self, fd, protection=mmap.PROT_READ):
        self.address = call(libc.mmap, 0, SIZE_MAX, protection, mmap.MAP_SHARED, fd, 0)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        call(libc.munmap, self.address, SIZE_MAX)

    def read(self):
        """The pages that can be accessed. A system call copies them, because a load would raise SIGBUS after the last."""
        with pipe() as (out, into):
            for offset in range(0, SIZE_MAX, PAGE):
                try:
                    call(libc.write, into, self.address + offset, PAGE)
                except OSError as error:
                    if error.errno != errno.EFAULT:
                        raise
                    return drain(out, offset)
            return drain(out, SIZE_MAX)

    def store(self, offset, data):
        ctypes.memmove(self.address + offset, data, len(data))

    def sync(self):
        call(libc.msync, self.address, SIZE_MAX, MS_SYNC)

    def has_first_page(self):
        """This causes no page fault."""
        states = ctypes.create_string_buffer(1)
        call(libc.mincore, self.address, PAGE, ctypes.addressof(states))
        return bool(states.raw[0] & 1)


def mapping_of(path, flags=os.O_RDONLY):
    with descriptor(path, flags) as fd:
        return Mapping(fd, mmap.PROT_READ | (mmap.PROT_WRITE if flags == os.O_RDWR else 0))


def padded(data):
    """What a mapping shows of a file with @data."""
    return data + bytes(-len(data) % PAGE)


@contextlib.contextmanager
def descriptor(path, flags=os.O_RDONLY):
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        os.close(fd)


@contextlib.contextmanager
def pipe():
    ends = os.pipe()
    try:
        yield ends
    finally:
        for fd in ends:
            os.close(fd)


def drain(fd, size):
    return os.read(fd, size) if size else b""


def by_read(fd):
    return os.pread(fd, SIZE_MAX, 0)


def by_sendfile(fd):
    with pipe() as (out, into):
        return drain(out, os.sendfile(into, fd, 0, SIZE_MAX))


def by_splice(fd):
    with pipe() as (out, into):
        return drain(out, os.splice(fd, into, SIZE_MAX, 0))


def by_copy(fd, copy):
    """@copy is a descriptor of another file on the same mount."""
    return os.pread(copy, os.copy_file_range(fd, copy, SIZE_MAX, 0, 0), 0)


def by_interface(read, fd):
    """@read is one of Interfaces.reads."""
    buffer = Buffer(bytes(SIZE_MAX))
    return buffer.bytes[:read(fd, buffer.address, SIZE_MAX, 0)]


def size_by_seek(fd):
    return os.lseek(fd, 0, os.SEEK_END)


def is_permitted(function, *arguments, **options):
    """Whether USER may make the call. Unlike a new process, setfsuid() leaves the daemon no time to catch up."""
    libc.setfsuid(USER)
    libc.setfsgid(USER)
    try:
        function(*arguments, **options)
        return True
    except PermissionError:
        return False
    finally:
        libc.setfsuid(0)
        libc.setfsgid(0)
