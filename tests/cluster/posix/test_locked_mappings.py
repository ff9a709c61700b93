"""A granted lock shows the earlier writes of other hosts, in mappings and in the kernel's cached size."""
import contextlib, fcntl, mmap, os, sqlite3
from concurrent.futures import ThreadPoolExecutor

import outages
from cached_files import readable
from files import PAGE, read, write
from harness import check, test

LOCKS = fcntl.flock, fcntl.lockf


@contextlib.contextmanager
def mapped(path, mode="r+b"):
    access = mmap.ACCESS_READ if mode == "rb" else mmap.ACCESS_WRITE
    with open(path, mode, buffering=0) as file, mmap.mmap(file.fileno(), PAGE, access=access) as page:
        yield file.fileno(), page


def count_on_two_hosts(c, name, lock, meanwhile=lambda: None):
    def count(host):
        made = 0
        with mapped(c.mnt(host, name)) as (fd, page):
            while made < 300 or not other.done():
                lock(fd, fcntl.LOCK_EX)
                page[:8] = (int.from_bytes(page[:8], "little") + 1).to_bytes(8, "little")
                os.fsync(fd)  # unlike page.flush(), it lets the other thread run
                lock(fd, fcntl.LOCK_UN)
                made += 1
        return made

    write(c.mnt(1, name), bytes(PAGE))
    with ThreadPoolExecutor(3) as pool:
        other = pool.submit(meanwhile)
        made = sum(pool.map(count, (1, 2)))
    other.result()
    found = int.from_bytes(read(c.mnt(3, name))[:8], "little")
    check(found == made, "%d increments were made, and %d remain" % (made, found))


@test(shared=True)
def a_mapped_counter_loses_no_increment(c):
    for lock in LOCKS:
        count_on_two_hosts(c, "counter-" + lock.__name__, lock)


@test()
def a_mapped_counter_survives_takeovers(c):
    def restart():
        for host in 1, 2, 1:
            outages.paxfs(c, host, "restart")
        outages.crash_daemon(c, 2)
    outages.need_takeover()
    count_on_two_hosts(c, "counter", fcntl.flock, restart)


@test(shared=True)
def a_lock_shows_a_file_that_was_rewritten_shorter(c):
    for lock in LOCKS:
        name = "rewritten-" + lock.__name__
        write(c.mnt(2, name), b"old" * PAGE)
        with mapped(c.mnt(1, name), "rb") as (fd, page):
            check(page[:3] == b"old", "the mapping has wrong contents")
            write(c.mnt(2, name), b"new", os.O_TRUNC)
            lock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
            check(page[:4] == b"new\0", "the mapping has old contents")


@test()
def a_lock_raises_the_size_after_write_behind(c):
    c.claim(2, "d")
    write(c.mnt(2, "d", "file"), b"x")
    with open(c.mnt(1, "d", "file"), "r+b", buffering=0) as file:
        for size in range(2, 20):
            write(c.mnt(2, "d", "file"), b"x", os.O_APPEND)
            fcntl.flock(file, fcntl.LOCK_EX)
            check(readable(file.fileno(), None) == size, "the kernel has an old size")
            fcntl.flock(file, fcntl.LOCK_UN)


@test(shared=True)
def sqlite_maps_a_database_that_two_hosts_write(c):
    with contextlib.ExitStack() as stack:
        dbs = [stack.enter_context(contextlib.closing(sqlite3.connect(c.mnt(k, "mapped.db"), isolation_level=None)))
               for k in (1, 2)]
        for db in dbs:
            db.executescript("PRAGMA mmap_size = 1073741824; CREATE TABLE IF NOT EXISTS t(data)")
        for rows in range(60):
            db = dbs[rows % 2]
            check(db.execute("SELECT count(*) FROM t").fetchall() == [(rows,)], "a row is missing")
            db.execute("INSERT INTO t VALUES(randomblob(3000))")
            if rows % 7 == 6:
                db.executescript("UPDATE t SET data = 0; VACUUM")
        check(dbs[0].execute("PRAGMA integrity_check").fetchall() == [("ok",)], "the database is corrupt")
