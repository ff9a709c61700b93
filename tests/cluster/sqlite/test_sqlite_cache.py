"""The page cache shows SQLite neither a refused write nor an overwritten page."""
import contextlib, fcntl, itertools, mmap, os, shutil, signal, sqlite3

import light_member, outages, trees
from cached_files import Stalls, allow_stalls
from harness import PAXFS, check, run, skip, test
from kernels import kernel, system
from services import Services
from sqlite_users import connect

ROWS = 4000 # about 300 pages
MAPPED = 1 << 30


def create(c, pragma):
    with connect(os.path.join(c.dir, "db")) as db:
        db.executescript("""PRAGMA %s; CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n
            LIMIT %d) SELECT 1 AS number, randomblob(300) FROM n""" % (pragma, ROWS))
    os.mkdir(c.mnt(2, "d"))
    return shutil.copy(os.path.join(c.dir, "db"), c.mnt(2, "d"))


def need_direct_descriptors():
    if kernel() < (6, 6):
        skip("needs direct O_RDWR descriptors (Linux 6.6)")


def cache_writes(c, **settings):
    """Restarts n2 so that O_RDWR uses the page cache, as before Linux 6.6. Its notifications can be stalled."""
    stalling, old = allow_stalls(c).environment(), system(c, no_mmap=1, **settings)
    c.stop(2)
    c.start(2, env={**stalling, **old, "LD_PRELOAD": old["LD_PRELOAD"] + " " + stalling["LD_PRELOAD"]})


def refill(path, offset):
    """Does the same to a page as another connection's GETATTR and read-ahead."""
    fd = os.open(path, os.O_RDONLY)
    other = os.open(path, os.O_RDWR)
    while True:
        os.fstat(other)
        os.posix_fadvise(fd, offset, mmap.PAGESIZE, os.POSIX_FADV_WILLNEED)
        os.pread(fd, 1, offset)


def check_written_pages(path, page_size, numbers=range(500)):
    offset = 65536
    with Services() as services:
        for _ in range(2):
            services.new().process().begin(refill, path, offset)
        with open(path, "r+b", 0) as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as mapping:
            fcntl.lockf(f, fcntl.LOCK_SH)
            for number in numbers:
                page = os.urandom(page_size)
                os.pwrite(f.fileno(), page, offset)
                check(mapping[offset:offset + page_size] == page, "the mapping lacks write %d" % number)


@test()
def read_ahead_does_not_undo_a_written_page(c):
    c.mount_with(2, "cache=pages")
    check_written_pages(create(c, "page_size = %d" % mmap.PAGESIZE), mmap.PAGESIZE)


@test()
def written_pages_survive_restarts(c):
    outages.need_takeover()
    cache_writes(c)
    path = create(c, "page_size = %d" % mmap.PAGESIZE)

    def during_restarts():
        restarts = light_member.start(lambda: [outages.restart(c, 2, number) for number in (None, signal.SIGKILL) * 2])
        yield from itertools.takewhile(lambda _: not restarts.done(), itertools.count())
        light_member.result(restarts)
    check_written_pages(path, mmap.PAGESIZE, during_restarts())


@test()
def before_linux_6_6_read_ahead_undoes_no_whole_page_of_any_file(c):
    cache_writes(c, no_resend=1)
    with open(c.mnt(2, "file"), "w+b", 0) as f:
        f.truncate(1 << 20)
        f.write(b"a part of a page, which stays locked")
    check_written_pages(c.mnt(2, "file"), mmap.PAGESIZE)


@test()
def read_ahead_does_not_undo_a_small_written_page(c):
    need_direct_descriptors()
    c.mount_with(2, "cache=pages")
    check_written_pages(create(c, "page_size = 2048"), 2048)


@test()
def a_cached_write_that_waits_for_a_drop_is_not_repeated_after_a_crash(c):
    outages.need_takeover()
    cache_writes(c)
    path, later = c.mnt(2, "file"), b"L" * mmap.PAGESIZE
    with open(path, "w+b", 0) as here, open(c.mnt(3, "file"), "r+b", 0) as there:
        here.truncate(mmap.PAGESIZE)
        here.read(1)
        with Stalls(c, [path]) as stalls:
            write = stalls.start(os.pwrite, here.fileno(), b"E" * mmap.PAGESIZE, 0)
            stalls.await_all()
            check(there.read(1) == b"E", "the write is not applied")
            os.pwrite(there.fileno(), later, 0)
            os.mkdir(c.mnt(2, "d")) # lets the session forget the outcome of the write
            check(not write.done(), "the write does not wait for the drop")
            os.kill(c.pid(2), signal.SIGKILL)
        check(write.result() == mmap.PAGESIZE, "the write is short")
    for k in 2, 3:
        check(trees.read(c.mnt(k, "file")) == later, "the write has replaced a later one")


@test(up=False)
def a_read_does_not_undo_a_checkpoint_after_vacuum_has_lowered_the_page_size(c):
    c.with_options("cache=pages")
    need_direct_descriptors()
    allow_stalls(c, "writes").up()
    path = create(c, "page_size = %d" % mmap.PAGESIZE)
    with open(path, "rb", 0) as reader, connect(path) as db, connect(path) as other:
        db.executescript("""DELETE FROM t WHERE rowid > 1; PRAGMA page_size = 2048; VACUUM;
            CREATE TABLE u AS SELECT zeroblob(65536); PRAGMA journal_mode = WAL; PRAGMA mmap_size = %d;
            SELECT * FROM t; PRAGMA user_version = 1; UPDATE t SET number = 2""" % MAPPED)
        # This query keeps the checkpoint from truncating the file, which would drop its pages.
        other.executescript("BEGIN; SELECT * FROM t")
        db.execute("INSERT INTO u VALUES (1)")
        reader.read(1)
        with Stalls(c, [path]) as stalls:
            checkpoint = stalls.start(db.executescript, "PRAGMA wal_checkpoint")
            stalls.await_all()
            stalls.complete(reader.read, 1) # the header's write has changed the mtime, so this refills the page
        checkpoint.result()
        check(db.execute("SELECT number FROM t").fetchall() == [(2,)], "the commit is missing")


connections = {}


def execute(path, *statements):
    """Uses one connection in each process. Returns the rows of the last statement."""
    if path not in connections:
        connections[path] = sqlite3.connect(path, isolation_level=None)
    return [connections[path].execute(statement).fetchall() for statement in statements][-1]


@test()
def a_successor_on_the_same_host_does_not_read_a_refused_write(c):
    need_direct_descriptors()
    path = create(c, "page_size = %d" % mmap.PAGESIZE)
    update, query = "UPDATE t SET number = %d WHERE rowid = 1", "SELECT number FROM t WHERE rowid = 1"
    with Services() as services:
        old, successor = services.new().process(), services.new().process()
        # With these settings, the next update writes only the page of its row.
        old.call(execute, path, "PRAGMA locking_mode = EXCLUSIVE", "PRAGMA journal_mode = OFF", update % 2)
        run(PAXFS, "locks", "--break", path)
        successor.call(execute, path, "PRAGMA mmap_size = %d" % MAPPED, "BEGIN")
        check(successor.call(execute, path, query) == [(2,)], "the successor lacks a commit")
        with contextlib.suppress(sqlite3.OperationalError):
            old.call(execute, path, update % 3)
            check(False, "the old instance has committed")
        check(successor.call(execute, path, query) == [(2,)], "the successor reads the refused write")
