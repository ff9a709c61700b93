"""Connections of SQLite, imitations of its locks, and the counters that show which path they take."""
import contextlib, fcntl, os, re, sqlite3, time

import outages, trees
from file_changes import range_command
from harness import wait_until

WRITE_BYTE, OPEN_BYTE = 120, 128


def connect(path):
    return contextlib.closing(sqlite3.connect(path, isolation_level=None, check_same_thread=False))


def requests(c, k, *operations):
    text = trees.read(c.mnt(k, ".paxfs", "metrics")).decode()
    return sum(map(int, re.findall(r'duration_seconds_count\{operation="(?:%s)"\} (\d+)' % "|".join(operations), text)))


def slots(c, k, function, *arguments):
    """The slots that node @k applies during the call. Only exact where it does not use write-behind."""
    before = int(trees.read(c.mnt(k, ".paxfs", "slot")))
    function(*arguments)
    return int(trees.read(c.mnt(k, ".paxfs", "slot"))) - before


def is_waiting(c, k, pid):
    """Whether the mount delays a request of the process @pid until another host closes a database."""
    return any(str(pid) in line.split() and "to close this SQLite database" in line
               for line in outages.paxfs(c, k, "ps").output.splitlines())


def await_wait(c, k, pid):
    wait_until(lambda: is_waiting(c, k, pid), 20, "n%d waits for the database" % k)


def await_retries(c, *hosts):
    """Returns when busy handlers run on all @hosts, after the 10 s for which SQLite itself would retry."""
    time.sleep(11)
    goals = {k: requests(c, k, "setlk") + 10 for k in hosts}
    wait_until(lambda: all(requests(c, k, "setlk") >= goal for k, goal in goals.items()), 20, "busy handlers run")


class User:
    """A process with a descriptor of db-shm. If @is_open, it holds the lock of an open database."""

    def __init__(self, c, k, services, is_open=True, directory=""):
        self.c, self.k, self.process = c, k, services.new().process()
        self.wal, self.fd = (self.process.call(os.open, c.mnt(k, directory, name), os.O_RDWR | os.O_CREAT)
                             for name in ("db-wal", "db-shm"))
        if is_open:
            self.lock(fcntl.F_RDLCK, OPEN_BYTE)

    def lock(self, kind, start, size=1):
        self.process.call(range_command, self.fd, fcntl.F_SETLK, kind, start, size)

    def errno(self, kind, start, size=1, command=fcntl.F_SETLK):
        return self.process.errno(range_command, self.fd, command, kind, start, size)

    def lock_locally(self, kind, start, size=1):
        """A request is replicated while its host has no lease."""
        def is_local():
            self.lock(fcntl.F_UNLCK, start, size)
            return slots(self.c, self.k, self.lock, kind, start, size) == 0
        wait_until(is_local, 20, "a lock takes no slot")
