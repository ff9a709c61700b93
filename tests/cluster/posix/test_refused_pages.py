"""After a refused writeback, no program continues with an older version of a page that it has modified."""
import contextlib, errno, fcntl, mmap, os, signal, sqlite3

import outages
from files import KIB, PAGE, errno_of, read, write
from full_disks import fill_completely, fill_with_reserve, small
from harness import PAXFS, Failed, check, run, test, wait_until
from io_ways import call, libc
from kernels import keep_pages_dirty, kernel, need_resend
from quota_commands import make_exclusive, quota
from services import Exited, Services

SIZE, HOLE = 256 * KIB, 128 * KIB
own = {} # of a Process


def map_file(path):
    own["fd"] = os.open(path, os.O_RDWR)
    own["pages"] = mmap.mmap(own["fd"], 0)


def store(offset, data):
    own["pages"][offset:offset + len(data)] = data


def load(offset, size):
    return own["pages"][offset:offset + size]


def pread(offset, size):
    return os.pread(own["fd"], size, offset)


def msync():
    own["pages"].flush()


def drop_pages():
    """As the kernel may do at any time, once the pages count as clean."""
    own["pages"].madvise(mmap.MADV_DONTNEED)
    os.posix_fadvise(own["fd"], 0, 0, os.POSIX_FADV_DONTNEED)


def copy(offset, path):
    with open(path, "wb") as target:
        os.copy_file_range(own["fd"], target.fileno(), PAGE, offset)


def truncate(size):
    os.ftruncate(own["fd"], size)


def mapper(services, path):
    keep_pages_dirty(path)
    process = services.new().process()
    process.call(map_file, path)
    return process


def check_fails(process, offset):
    process.call(drop_pages)
    check(process.errno(pread, offset, 3) == errno.EIO or kernel() < (6, 6), "pread returns the older bytes")
    try:
        found = process.call(load, offset, 3)
    except Exited:
        status = os.waitstatus_to_exitcode(os.waitpid(process.pid, 0)[1])
        return check(status == -signal.SIGBUS, "the process has ended with %d" % status)
    raise Failed("the mapping shows %r" % found)


@contextlib.contextmanager
def refused_by_quota(c):
    """Yields the services, a file, and a process whose store at the offset HOLE was refused."""
    path = c.mnt(1, "limited", "file")
    os.mkdir(os.path.dirname(path))
    write(path, b"x" * HOLE)
    os.truncate(path, SIZE)
    run(PAXFS, "quota", "set", os.path.dirname(path), "--bytes", HOLE)
    with Services() as services:
        process = mapper(services, path)
        process.call(store, HOLE, b"new")
        check(process.errno(msync) == errno.EDQUOT, "the quota does not refuse the writeback")
        run(PAXFS, "quota", "set", os.path.dirname(path), "--bytes", "1M")
        yield services, path, process


@test()
def a_refused_page_fails_its_program_and_only_that_page(c):
    c.mount_with(1, "cache=pages") # a new descriptor must be direct nevertheless
    with refused_by_quota(c) as (services, path, process):
        process.call(drop_pages)
        process.call(store, 0, b"kept")
        process.call(store, HOLE + PAGE, b"kept")
        process.call(msync)
        stored = b"kept".ljust(HOLE, b"x") + bytes(PAGE) + b"kept".ljust(SIZE - HOLE - PAGE, b"\0")
        check(read(c.mnt(2, "limited", "file")) == stored, "another host reads wrong data")
        check(kernel() < (6, 6) or read(path) == stored, "a new descriptor cannot read the stored data")
        check(process.errno(copy, HOLE, c.mnt(1, "copy")) == errno.EIO, "a copy gets the older bytes")
        check_fails(process, HOLE)
        check(mapper(services, path).call(load, HOLE, 3) == bytes(3), "the next program cannot use the file")
    check(c.log(1).count("event=writeback_refused") == 1, "the loss is not logged once")


@test()
def a_program_that_joins_the_refused_one_does_not_get_the_older_page(c):
    with refused_by_quota(c) as (services, path, process):
        later = mapper(services, path)
        process.end()
        later.call(drop_pages)
        with contextlib.suppress(Exited):
            raise Failed("the mapping shows %r" % later.call(load, HOLE, 3))


@test()
def a_refused_page_stays_lost_across_a_restart_and_a_crash(c):
    need_resend()
    with refused_by_quota(c) as (services, path, process):
        for number in None, signal.SIGKILL:
            outages.restart(c, 1, number)
        check_fails(process, HOLE)
        check(mapper(services, path).call(load, HOLE, 3) == bytes(3), "the next program cannot use the file")


@test()
def a_truncation_removes_a_refused_page(c):
    with refused_by_quota(c) as (_, path, process):
        process.call(truncate, HOLE)
        process.call(truncate, SIZE)
        process.call(store, HOLE, b"again")
        process.call(msync)
        check(read(path)[HOLE:HOLE + 5] == b"again", "the store is lost")


@contextlib.contextmanager
def timed_out(c, meanwhile):
    """Yields a process whose writeback has failed in an outage, during which @meanwhile was called."""
    c.mount_with(1, "timeo=1")
    outages.paxfs(c, 1, "ahead", "off")
    write(c.mnt(1, "file"), b"old".ljust(PAGE))
    with Services() as services:
        process = mapper(services, c.mnt(1, "file"))
        process.call(store, 0, b"new")
        with outages.cut(c, 1):
            check(process.errno(msync) == errno.EIO, "the writeback does not time out")
            meanwhile()
        wait_until(lambda: not errno_of(write, c.mnt(1, "later"), b"x"), 20, "the host has returned")
        yield process


@test()
def a_writeback_that_takes_effect_after_its_timeout_loses_nothing(c):
    with timed_out(c, lambda: None) as process:
        check(read(c.mnt(2, "file"))[:3] == b"new", "the writeback has not taken effect")
        process.call(drop_pages)
        check(process.call(load, 0, 3) == b"new", "the mapping has lost its store")


@test()
def a_writeback_that_has_timed_out_is_lost_if_the_daemon_crashes(c):
    need_resend()
    with timed_out(c, lambda: outages.crash_daemon(c, 1)) as process:
        check_fails(process, 0)


def lock():
    fcntl.lockf(own["fd"], fcntl.LOCK_SH)


@test()
def a_program_that_keeps_its_lock_while_its_host_loses_the_quota_gets_no_older_page(c):
    make_exclusive(c, 1, "volume")
    write(c.mnt(1, "volume", "file"), b"old".ljust(PAGE))
    with Services() as services:
        process = mapper(services, c.mnt(1, "volume", "file"))
        process.call(lock)
        latest = mapper(services, c.mnt(1, "volume", "file")) # the kernel uses this descriptor for the writeback
        latest.call(lock)
        process.call(store, 0, b"new")
        quota("take", c.mnt(2, "volume"), "--force")
        check(process.errno(msync) in (errno.EROFS, errno.EIO), "the writeback is not refused")
        quota("take", c.mnt(1, "volume"), "--force")
        check_fails(latest, 0)
        check_fails(process, 0)


# ---- SQLite's index on a full filesystem

def connect(path):
    own["db"] = sqlite3.connect(path, isolation_level=None)
    own["db"].execute("PRAGMA journal_mode = WAL")
    own["db"].execute("CREATE TABLE IF NOT EXISTS rows (id INTEGER PRIMARY KEY, filler)")


def commit(first, count):
    for number in range(first, first + count):
        own["db"].execute("INSERT INTO rows VALUES (?, randomblob(200))", (number,))


def count_rows():
    return own["db"].execute("SELECT count(*) FROM rows").fetchone()[0]


def write_back(path):
    """Does what the kernel does by itself every 30 s."""
    with contextlib.suppress(OSError), open(path, "rb") as f:
        call(libc.sync_file_range, f.fileno(), 0, 0, 7)


def reuse_wal():
    """The next 50 commits then need no new space."""
    own["db"].execute("CREATE TABLE padding AS SELECT zeroblob(200000)")
    own["db"].execute("PRAGMA wal_checkpoint(RESTART)")


def connect_and_fill(c, services, fill):
    """Returns a process that has committed 50 rows. A copy shares its index, whose writeback therefore needs space.
    The index is not modified during the fill, because a busy kernel would write it back too early."""
    path = c.mnt(1, "db")
    process = services.new().process()
    process.call(connect, path)
    process.call(commit, 0, 50)
    process.call(reuse_wal)
    write_back(path + "-shm")
    run("cp", path + "-shm", c.mnt(1, "copy"))
    fill(c.mnt(2, "filler"))
    return process


@test(up=False)
def sqlite_loses_no_commit_when_its_index_is_refused(c):
    small(c)
    with Services() as services:
        process, count = connect_and_fill(c, services, fill_with_reserve), 50
        with contextlib.suppress(Exited, sqlite3.Error):
            while count < 120:
                if count == 100:
                    write_back(c.mnt(1, "db-shm"))
                    os.unlink(c.mnt(2, "filler"))
                check(process.call(count_rows) == count, "SQLite has lost commits")
                process.call(commit, count, 1)
                count += 1
        check("event=writeback_refused" in c.log(1), "the writeback was not refused")
        process.end()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(c.mnt(2, "filler"))
        successor = services.new().process()
        successor.call(connect, c.mnt(1, "db"))
        check(successor.call(count_rows) in (count, count + 1), "the successor lacks commits")


@test(up=False)
def sqlite_continues_because_its_index_can_use_the_reserve(c):
    small(c)
    with Services() as services:
        process = connect_and_fill(c, services, fill_completely)
        process.call(commit, 50, 50)
        write_back(c.mnt(1, "db-shm"))
        os.unlink(c.mnt(2, "filler"))
        process.call(commit, 100, 1)
        check(process.call(count_rows) == 101, "SQLite has lost commits")
