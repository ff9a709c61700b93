"""Programs with connections of SQLite, in each of its ways to lock a database."""
import contextlib, ctypes, ctypes.util, fcntl, os, sqlite3

from harness import check, wait_until
from services import Exited

# ---- in the process of a program

connections = {}
SystemCall = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_void_p, use_errno=True)
libc_fcntl = SystemCall(("fcntl", ctypes.CDLL(None)))


class Vfs(ctypes.Structure):
    _fields_ = [("numbers", ctypes.c_int * 3), ("earlier_members", ctypes.c_void_p * 16),
                ("set_system_call", ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p, ctypes.c_void_p))]


class Flock(ctypes.Structure):
    _fields_ = [("type", ctypes.c_short), ("whence", ctypes.c_short), ("start", ctypes.c_int64),
                ("size", ctypes.c_int64), ("pid", ctypes.c_int)]


@SystemCall
def fcntl_with_ofd_locks(fd, command, argument):
    if command in (fcntl.F_GETLK, fcntl.F_SETLK):
        command = fcntl.F_OFD_GETLK if command == fcntl.F_GETLK else fcntl.F_OFD_SETLK
        Flock.from_address(argument).pid = 0
    return libc_fcntl(fd, command, argument)


def replace_system_call(function, *names):
    library = ctypes.CDLL(ctypes.util.find_library("sqlite3"))
    library.sqlite3_vfs_find.restype = ctypes.POINTER(Vfs)
    vfs = library.sqlite3_vfs_find(None)
    for name in names:
        check(vfs.contents.set_system_call(vfs, name.encode(), ctypes.cast(function, ctypes.c_void_p)) == 0,
              "SQLite keeps its " + name)


def use_ofd_locks():
    """Makes SQLite lock its usual bytes as some of its ports to other languages do."""
    replace_system_call(fcntl_with_ofd_locks, "fcntl")


ORDERS = "native", "page first", "mixed"
Transfer = ctypes.CFUNCTYPE(ctypes.c_ssize_t, ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int64, use_errno=True)
libc_pread, libc_pwrite = (Transfer((name, ctypes.CDLL(None))) for name in ("pread", "pwrite"))
FRAME_HEADER = 24


class Frames:
    """The state of use_order()."""
    order, header, read_offset = "native", None, None


@Transfer
def noted_pread(fd, bytes_, size, offset):
    Frames.read_offset = offset
    return libc_pread(fd, bytes_, size, offset)


@Transfer
def reordered_pwrite(fd, bytes_, size, offset):
    """No page follows a header with a new checksum, which SQLite writes after it has read that frame."""
    header, is_new, Frames.header, Frames.read_offset = Frames.header, offset != Frames.read_offset, None, None
    swaps = Frames.order == "page first" or (Frames.order == "mixed" and offset % 7 < 3)
    if size == FRAME_HEADER and swaps and is_new and not header:
        Frames.header = fd, ctypes.string_at(bytes_, size), size, offset
        return size
    written = libc_pwrite(fd, bytes_, size, offset)
    return -1 if written >= 0 and header and libc_pwrite(*header) < 0 else written


def use_order(order):
    """Makes SQLite write the page of all frames, or of some, before their header. From 3.55 on, it does so itself."""
    Frames.order = order
    if order != "native" and sqlite3.sqlite_version_info < (3, 55):
        replace_system_call(noted_pread, "pread", "pread64")
        replace_system_call(reordered_pwrite, "pwrite", "pwrite64")


def execute(key, path, statements):
    if key not in connections:
        connections[key] = sqlite3.connect(path, isolation_level=None, timeout=0)
    return [connections[key].execute(statement).fetchall() for statement in statements][-1]


def close(key):
    connections.pop(key).close()


# ---- in the test

MODES = {"wal": ["PRAGMA journal_mode = WAL"],
         "exclusive": ["PRAGMA locking_mode = EXCLUSIVE", "PRAGMA journal_mode = WAL"],
         "delete": ["PRAGMA journal_mode = DELETE"],
         "truncate": ["PRAGMA journal_mode = TRUNCATE"]}
# This exceeds the cache, so pages are written before the commit.
IMPORT = ("PRAGMA cache_size = 10", """WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 30)
    INSERT INTO imported SELECT randomblob(3000) FROM n""")


class Program:
    """A process with one connection to the database @path."""

    def __init__(self, service, path, has_ofd_locks=False, process=None):
        self.path, self.process = path, process or service.process()
        if has_ofd_locks:
            self.process.call(use_ofd_locks)

    def begin(self, *statements):
        self.process.begin(execute, id(self), self.path, statements)

    def run(self, *statements):
        self.begin(*statements)
        return self.process.result()

    def has_succeeded(self):
        """Waits for begin(). An old instance gets an error, or SIGBUS in its mapping."""
        with contextlib.suppress(sqlite3.DatabaseError, Exited):
            self.process.result()
            return True
        return False

    def succeeds(self, *statements):
        self.begin(*statements)
        return self.has_succeeded()

    def close(self):
        with contextlib.suppress(Exited, ConnectionError):
            self.process.call(close, id(self))

    def create(self, mode):
        self.run(*MODES[mode], "CREATE TABLE orders (id INTEGER PRIMARY KEY)", "CREATE TABLE imported (line)")
        return self

    def await_database(self, mode):
        wait_until(lambda: self.succeeds(*MODES[mode], "BEGIN IMMEDIATE", "ROLLBACK"), 40, "a program gets " + self.path)
        return self

    def order(self, orders, count=3):
        """Commits rows, and adds them to the list @orders."""
        for _ in range(count):
            self.run("INSERT INTO orders VALUES (%d)" % len(orders))
            orders.append((len(orders),))

    def check_orders(self, orders):
        verdict = self.run("PRAGMA integrity_check(1)")
        check(verdict == [("ok",)], "%s is corrupt: %s" % (self.path, verdict))
        found = self.run("SELECT id FROM orders")
        check(found == orders, "%s has %d of %d committed rows" % (self.path, len(found), len(orders)))


def read_files(path):
    """The inode numbers and contents of a database's files. The kernel can write FILE-shm back at any time."""
    files = {}
    for suffix in "", "-wal", "-journal", "-shm":
        with contextlib.suppress(FileNotFoundError), open(path + suffix, "rb") as f:
            files["FILE" + suffix] = os.fstat(f.fileno()).st_ino, suffix == "-shm" or f.read()
    return files


@contextlib.contextmanager
def unchanged(path):
    before = read_files(path)
    yield
    after = read_files(path)
    changed = sorted(name for name in {*before, *after} if before.get(name) != after.get(name))
    check(not changed, "the old instance of %s has changed %s" % (path, ", ".join(changed)))
