"""The main file of an SQLite database uses the page cache."""
import errno, fcntl, itertools, mmap, os, shutil, signal

import light_member, outages
from harness import PAXFS, check, run, skip, test, wait_until
from kernels import kernel, system
from services import Services
from sqlite_users import connect, requests

ROWS = 40000 # about 3,000 pages


def create(c, pragma):
    with connect(os.path.join(c.dir, "db")) as db:
        db.executescript("""PRAGMA %s; CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n
            LIMIT %d) SELECT 1 AS number, randomblob(300) FROM n""" % (pragma, ROWS))
    os.mkdir(c.mnt(2, "d"))
    return shutil.copy(os.path.join(c.dir, "db"), c.mnt(2, "d"))


def check_scans(c, db, total):
    def is_cached():
        os.stat(c.mnt(2, "d/db"))
        before = requests(c, 2, "read", "getattr")
        check(db.execute("SELECT sum(number) FROM t").fetchall() == [(total,)], "a scan has a wrong result")
        return requests(c, 2, "read", "getattr") - before <= 100
    wait_until(is_cached, 20, "a scan takes at most 100 requests")


@test()
def cached_scans_see_the_commits_of_other_hosts(c):
    with connect(create(c, "auto_vacuum = FULL")) as here, connect(c.mnt(3, "d/db")) as there:
        check_scans(c, here, ROWS)
        for number, writer in enumerate((there, here, there), 1):
            writer.execute("UPDATE t SET number = 2 WHERE rowid = ?", (number * 100,))
            check_scans(c, here, ROWS + number)
        there.execute("DELETE FROM t WHERE rowid > ?", (ROWS - 100,)) # shrinks the file
        check_scans(c, here, ROWS + 3 - 100)


@test()
def scans_are_cached_again_after_a_checkpoint(c):
    with connect(create(c, "journal_mode = WAL")) as db:
        check_scans(c, db, ROWS)
        db.executescript("UPDATE t SET number = 2 WHERE rowid = 100; PRAGMA wal_checkpoint")
        check(db.execute("SELECT count(*) FROM t").fetchall() == [(ROWS,)], "a scan has a wrong result")
        check_scans(c, db, ROWS + 1)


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
    check_written_pages(create(c, "page_size = %d" % mmap.PAGESIZE), mmap.PAGESIZE)


@test()
def written_pages_survive_restarts(c):
    outages.need_takeover()
    path = create(c, "page_size = %d" % mmap.PAGESIZE)

    def during_restarts():
        restarts = light_member.start(lambda: [outages.restart(c, 2, number) for number in (None, signal.SIGKILL) * 2])
        yield from itertools.takewhile(lambda _: not restarts.done(), itertools.count())
        light_member.result(restarts)
    check_written_pages(path, mmap.PAGESIZE, during_restarts())


@test()
def before_linux_6_6_read_ahead_undoes_no_whole_page_of_any_file(c):
    c.stop(2)
    c.start(2, env=system(c, no_mmap=1, no_resend=1))
    with open(c.mnt(2, "file"), "w+b", 0) as f:
        f.truncate(1 << 20)
        f.write(b"a part of a page, which stays locked")
    check_written_pages(c.mnt(2, "file"), mmap.PAGESIZE)


@test()
def read_ahead_does_not_undo_a_small_written_page(c):
    if kernel() < (6, 6):
        skip("needs direct O_RDWR descriptors (Linux 6.6)")
    check_written_pages(create(c, "page_size = 2048"), 2048)


@test()
def cached_reads_fail_after_the_lock_is_lost(c):
    path = create(c, "journal_mode = WAL")
    with Services() as services:
        process = services.new().process()
        fd = process.call(os.open, path, os.O_RDWR)
        process.call(fcntl.lockf, fd, fcntl.LOCK_SH)
        process.call(os.pread, fd, 1, 0)
        run(PAXFS, "locks", "--break", path)
        wait_until(lambda: process.errno(os.pread, fd, 1, 0) == errno.EIO, 10, "a cached read fails")
        with open(path, "rb", 0) as other: # its reads would keep the attributes cached
            for _ in range(200):
                check(os.pread(other.fileno(), 6, 0) == b"SQLite", "another descriptor cannot read")
                check(process.errno(os.pread, fd, 1, 0) == errno.EIO, "a cached read succeeds again")


@test()
def a_possible_successor_on_the_same_host_does_not_read_the_cache(c):
    if kernel() < (6, 6):
        skip("needs direct O_RDWR descriptors (Linux 6.6)")
    path = create(c, "journal_mode = WAL")

    def is_direct(process):
        fd, before = process.call(os.open, path, os.O_RDWR), requests(c, 2, "read")
        for _ in range(50):
            process.call(os.pread, fd, 1, 0)
        return requests(c, 2, "read") - before >= 50
    with Services() as services:
        service = services.new()
        first = service.process()
        check(not is_direct(first) and not is_direct(service.process()), "the first service is not cached")
        check(is_direct(services.new().process()), "a second service is cached")
        fd = first.call(os.open, path, os.O_RDWR)
        first.call(fcntl.lockf, fd, fcntl.LOCK_SH)
        run(PAXFS, "locks", "--break", path)
        wait_until(lambda: first.errno(os.pread, fd, 1, 0) == errno.EIO, 10, "the lock is lost")
        check(is_direct(service.process()), "a successor is cached")
