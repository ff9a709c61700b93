"""Every kind of change and lock, as functions for a Process of services.py."""
import contextlib, ctypes, fcntl, mmap, os, struct, threading

PAGE = mmap.PAGESIZE
ORIGINAL, CHANGED = b"original", b"changed!"
RENAME_EXCHANGE, PUNCH_HOLE_KEEP_SIZE, MS_SYNC, AT_FDCWD = 2, 3, 4, -100
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in (
    (0x01, 6, -1), (0x02, 4, 77), (0x04, 4, -1), (0x10, 4, -1), (0x20, 4, -1)))

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p
libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long]
libc.msync.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
libc.munmap.argtypes = libc.mlock.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_long, ctypes.c_long]


def checked(result):
    if result in (-1, ctypes.c_void_p(-1).value):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def read(path):
    """After a refused writeback, the kernel fails the next close of the file, whichever process calls it."""
    fd = os.open(path, os.O_RDONLY)
    try:
        return b"".join(iter(lambda: os.read(fd, 1 << 16), b""))
    finally:
        with contextlib.suppress(OSError):
            os.close(fd)


def write(path, data):
    """Overwrite the start of a file, or create it."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    try:
        os.write(fd, data)
    finally:
        os.close(fd)


# ---- mappings. The module mmap would duplicate the descriptor, and block all threads during a page fault.

def map_page(fd):
    """Returns the address of the file's first page. It is locked in memory, so only paxfs can drop it."""
    address = checked(libc.mmap(None, PAGE, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd, 0))
    checked(libc.mlock(address, PAGE))
    return address


def load(address):
    data = ctypes.create_string_buffer(len(ORIGINAL))
    ctypes.memmove(data, address, len(data))
    return data.raw


def store(address, data=CHANGED):
    ctypes.memmove(address, data, len(data))


def msync(address):
    checked(libc.msync(address, PAGE, MS_SYNC))


def munmap(address):
    checked(libc.munmap(address, PAGE))


def store_and_sync(address, data=CHANGED):
    store(address, data)
    msync(address)


# ---- locks

def range_command(fd, command, kind, start=0, size=0):
    """Returns the type in the resulting struct flock."""
    return struct.unpack_from("h", fcntl.fcntl(fd, command, struct.pack("hhqqi4x", kind, 0, start, size, 0)))[0]


LOCK_KINDS = "flock", "fcntl", "ofd"


def lock(fd, kind, waits=True, is_shared=False):
    if kind == "flock":
        fcntl.flock(fd, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | (0 if waits else fcntl.LOCK_NB))
    else:
        commands = (fcntl.F_SETLK, fcntl.F_SETLKW) if kind == "fcntl" else (fcntl.F_OFD_SETLK, fcntl.F_OFD_SETLKW)
        range_command(fd, commands[waits], fcntl.F_RDLCK if is_shared else fcntl.F_WRLCK)


def unlock(fd, kind):
    if kind == "flock":
        fcntl.flock(fd, fcntl.LOCK_UN)
    else:
        range_command(fd, fcntl.F_SETLK if kind == "fcntl" else fcntl.F_OFD_SETLK, fcntl.F_UNLCK)


def open_locked(path, kind="flock", waits=True, is_shared=False):
    """Returns the descriptor."""
    fd = os.open(path, os.O_RDWR)
    try:
        lock(fd, kind, waits, is_shared)
    except OSError:
        os.close(fd)
        raise
    return fd


# ---- changes

class Target:
    """A directory for one change, with open descriptors. The change needs no other call that modifies anything."""

    def __init__(self, directory, kind):
        self.directory, self.kind = directory, kind
        self.file, self.source, self.new, self.empty = (os.path.join(directory, name)
                                                        for name in ("file", "source", "new", "empty"))
        os.makedirs(self.empty if kind == "rmdir" else directory)
        self.fd = os.open(self.file, os.O_CREAT | OPEN_FLAGS.get(kind, os.O_RDWR), 0o644)
        os.write(self.fd, ORIGINAL)
        if kind == "removexattr":
            os.setxattr(self.fd, "user.old", ORIGINAL)
        if kind in ("copy_file_range", "sendfile", "exchange"):
            write(self.source, CHANGED)
            self.source_fd = os.open(self.source, os.O_RDONLY)
        if kind == "msync":
            self.address = map_page(self.fd)


OPEN_FLAGS = {"cached-write": os.O_WRONLY, "append": os.O_WRONLY | os.O_APPEND, "sync-write": os.O_RDWR | os.O_SYNC}
CHANGES = {
    "write": lambda t: os.pwrite(t.fd, CHANGED, 0),
    "cached-write": lambda t: os.pwrite(t.fd, CHANGED, 0),
    "sync-write": lambda t: os.pwrite(t.fd, CHANGED, 0),
    "append": lambda t: os.write(t.fd, CHANGED),
    "open-and-write": lambda t: write(t.file, CHANGED),
    "msync": lambda t: store_and_sync(t.address),
    "copy_file_range": lambda t: os.copy_file_range(t.source_fd, t.fd, len(CHANGED), 0, 0),
    "sendfile": lambda t: os.sendfile(t.fd, t.source_fd, 0, len(CHANGED)),
    "fallocate": lambda t: checked(libc.fallocate(t.fd, 0, 0, PAGE)),
    "punch-hole": lambda t: checked(libc.fallocate(t.fd, PUNCH_HOLE_KEEP_SIZE, 0, 4)),
    "ftruncate": lambda t: os.ftruncate(t.fd, 1),
    "truncate": lambda t: os.truncate(t.file, 1),
    "open-truncate": lambda t: os.open(t.file, os.O_WRONLY | os.O_TRUNC),
    "create": lambda t: os.open(t.new, os.O_WRONLY | os.O_CREAT),
    "mkdir": lambda t: os.mkdir(t.new),
    "mkfifo": lambda t: os.mkfifo(t.new),
    "symlink": lambda t: os.symlink("file", t.new),
    "link": lambda t: os.link(t.file, t.new),
    "unlink": lambda t: os.unlink(t.file),
    "rmdir": lambda t: os.rmdir(t.empty),
    "rename": lambda t: os.rename(t.file, t.new),
    "exchange": lambda t: checked(libc.renameat2(AT_FDCWD, t.file.encode(), AT_FDCWD, t.source.encode(),
                                                 RENAME_EXCHANGE)),
    "chmod": lambda t: os.fchmod(t.fd, 0o600),
    "chown": lambda t: os.chown(t.file, 77, 77),
    "utimes": lambda t: os.utime(t.fd, (5, 5)),
    "setxattr": lambda t: os.setxattr(t.fd, "user.new", CHANGED),
    "removexattr": lambda t: os.removexattr(t.file, "user.old"),
    "acl": lambda t: os.setxattr(t.fd, "system.posix_acl_access", ACL),
}

targets, threads, outcomes = {}, {}, {} # of the calling process, by the directory given to prepare_changes()


def prepare_changes(top, kinds=tuple(CHANGES)):
    """Create a directory below @top for each kind of change."""
    targets[top] = [Target(os.path.join(top, kind), kind) for kind in kinds]


def attempt(top, target):
    try:
        CHANGES[target.kind](target)
        outcomes[top][target.kind] = 0
    except OSError as e:
        outcomes[top][target.kind] = e.errno


def begin_changes(top):
    """Start each change in a thread of its own."""
    outcomes[top] = {}
    threads[top] = [threading.Thread(target=attempt, args=(top, target)) for target in targets[top]]
    for thread in threads[top]:
        thread.start()


def finish_changes(top):
    """Wait for begin_changes(). Returns {kind: errno}."""
    for thread in threads[top]:
        thread.join()
    return outcomes[top]


def make_changes(top):
    """Make the changes in the calling thread. Returns {kind: errno}."""
    outcomes[top] = {}
    for target in targets[top]:
        attempt(top, target)
    return outcomes[top]


def describe(top):
    """The state of each directory of prepare_changes(), as {kind: state}."""
    def entry(path):
        s = os.lstat(path)
        if os.path.basename(path) not in ("file", "source"):
            return s.st_mode
        return s.st_mode, s.st_uid, s.st_mtime_ns, sorted(os.listxattr(path)), read(path)
    return {kind: {name: entry(os.path.join(top, kind, name)) for name in os.listdir(os.path.join(top, kind))}
            for kind in os.listdir(top)}
