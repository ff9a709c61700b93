"""The frames of an SQLite transaction are sent together."""
import errno, os, signal, struct
from fcntl import F_UNLCK, F_WRLCK

import outages, trees
from harness import PAXFS, check, run, skip, test, wait_until
from kernels import kernel
from services import Services
from sqlite_users import WRITE_BYTE, User, connect, slots

PAGE, HEADER, FRAME_HEADER = 4096, 32, 24
FRAME = FRAME_HEADER + PAGE


def prepare(c):
    if kernel() < (6, 6):
        skip("needs direct O_RDWR descriptors (Linux 6.6)")
    outages.paxfs(c, 1, "ahead", "off")


@test()
def a_commit_takes_one_slot_for_each_mib(c):
    prepare(c)
    with connect(c.mnt(2, "db")) as db:
        db.executescript("""PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = 0;
            PRAGMA cache_size = 1000; -- reads would add slots for the atime
            CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600)
            SELECT randomblob(3000) AS body FROM n""")
        for pages, limit in (600, 3), (1, 1):
            wait_until(lambda: slots(c, 2, db.execute, "UPDATE t SET body = randomblob(3000) WHERE rowid <= ?",
                                     (pages,)) <= limit, 20, "%d pages take at most %d slots" % (pages, limit))
        db.executescript("DROP TABLE t; VACUUM") # shortens the last checkpoint


class Writer(User):
    """Holds the write lock, and knows the contents that db-wal should have."""

    def __init__(self, c, services, directory=""):
        super().__init__(c, 2, services, directory=directory)
        self.name, self.written = os.path.join(directory, "db-wal"), bytearray()
        self.lock(F_WRLCK, WRITE_BYTE)
        self.write(bytes(HEADER), 0)

    def write(self, data, offset):
        self.process.call(os.pwrite, self.wal, data, offset)
        self.written[offset:offset + len(data)] = data

    def write_header(self, offset, is_commit=False):
        self.write(struct.pack(">II", 1, is_commit) + os.urandom(16), offset)

    def append(self, is_commit=False):
        self.write_header(len(self.written), is_commit)
        self.write(os.urandom(PAGE), len(self.written))

    def is_sent(self):
        return trees.read(self.c.mnt(3, self.name)) == self.written

    def collect(self):
        self.append()
        check(not self.is_sent(), "an uncommitted frame was not collected")

    def begin_again(self):
        self.lock(F_UNLCK, WRITE_BYTE)
        self.lock(F_WRLCK, WRITE_BYTE)


@test()
def other_calls_send_the_collected_frames_first(c):
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        calls = {"read": lambda: w.process.call(os.pread, w.wal, 1, len(w.written) - 1),
                 "lseek": lambda: check(w.process.call(os.lseek, w.wal, 0, os.SEEK_END) == len(w.written), "a wrong size"),
                 "fsync": lambda: w.process.call(os.fsync, w.wal),
                 "ftruncate": lambda: w.process.call(os.ftruncate, w.wal, len(w.written)),
                 "an overwrite": lambda: w.write(os.urandom(PAGE), len(w.written) - PAGE),
                 "a rollback to a savepoint": lambda: w.write_header(len(w.written) - FRAME),
                 "a commit": lambda: w.append(True),
                 "a new checksum": lambda: (w.append(True), w.write_header(HEADER)),
                 "a frame after the commit": lambda: (w.append(True), w.append()),
                 "an unknown write": lambda: (w.write(bytes(FRAME), len(w.written)), w.append())}
        for name, call in calls.items():
            w.collect()
            call()
            check(w.is_sent(), "data is missing after " + name)
            check(trees.read(c.mnt(2, w.name)) == w.written, "the page cache has old data after " + name)
            w.begin_again()
        w.collect()
        w.process.call(os.close, w.process.call(os.dup, w.fd)) # frees the locks without SQLite's knowledge
        w.append(True)
        check(w.is_sent(), "a commit frame follows a hole")


@test()
def the_frames_of_a_rollback_or_a_killed_writer_are_discarded(c):
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        for end in w.begin_again, w.process.end:
            w.collect()
            end()
            del w.written[HEADER:]
            check(w.is_sent() and trees.read(c.mnt(2, w.name)) == w.written, "the frames are in the file")
        Writer(c, services).collect()


def check_successor(c, event):
    """The idle writer's host does not know of the broken lock at the time of @event."""
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        other = w.process.fork()
        w.collect()
        commits = os.urandom(len(w.written))
        with outages.cut(c, 2):
            run(PAXFS, "locks", "--break", c.mnt(3, "db-shm"))
            with open(c.mnt(3, w.name), "r+b") as f:
                f.write(commits)
            event(w, other)
        w.process.end()
        os.mkdir(c.mnt(2, "later"))
        check(trees.read(c.mnt(3, w.name)) == commits, "old frames have overwritten the commits of the successor")


def await_call(c, process):
    """The close of a killed process may wait only until the daemon's next tick."""
    wait_until(lambda: process.has_exited() or str(process.pid) in outages.paxfs(c, 2, "ps").output, 20,
               "the call has reached the daemon")


@test()
def a_kill_sends_no_frames_after_a_broken_lock(c):
    check_successor(c, lambda w, _: (w.process.kill(), await_call(c, w.process)))


@test()
def stat_sends_no_frames_after_a_broken_lock(c):
    check_successor(c, lambda w, other: (other.begin(os.fstat, w.wal), await_call(c, other)))


@test()
def a_restart_sends_no_frames_after_a_broken_lock(c):
    outages.need_takeover()
    check_successor(c, lambda *_: outages.signal_and_await(c, 2, signal.SIGKILL, "resumed"))


@test()
def refused_frames_fail_their_transaction_and_no_other(c):
    prepare(c)
    os.mkdir(c.mnt(2, "d"))
    with Services() as services:
        w = Writer(c, services, "d")
        run(PAXFS, "quota", "set", c.mnt(2, "d"), "--bytes", "100K")
        for _ in range(50):
            w.append()
        check(w.process.errno(os.fsync, w.wal) == errno.EDQUOT, "fsync does not report the refusal")
        check(len(trees.read(c.mnt(2, w.name))) == HEADER, "the quota has not refused the frames")
        run(PAXFS, "quota", "set", c.mnt(2, "d"), "--bytes", "1G")
        check(w.process.errno(os.pread, w.wal, PAGE, HEADER) == errno.EDQUOT, "the read does not report the refusal")
        check(w.process.errno(os.pwrite, w.wal, b"\1" * FRAME_HEADER, len(w.written)) == errno.EDQUOT,
              "a commit frame follows a hole")
        w.begin_again()
        del w.written[HEADER:]
        w.append(True)
        check(w.is_sent(), "the next commit is missing")


@test()
def collected_frames_survive_a_crash_but_not_a_broken_lock(c):
    outages.need_takeover()
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        for number in signal.SIGKILL, None:
            w.collect()
            outages.restart(c, 2, number)
            w.append(True)
            check(w.is_sent(), "frames are lost")
            w.begin_again()
        w.collect()
        run(PAXFS, "locks", "--break", c.mnt(2, "db-shm"))
        w.process.end()
        check(trees.read(c.mnt(3, w.name)) == w.written[:-FRAME], "frames were written without their lock")
