"""The frames of an SQLite transaction are sent together."""
import contextlib, errno, json, mmap, os, signal, sqlite3, struct
from fcntl import F_RDLCK, F_SETLK, F_UNLCK, F_WRLCK

import outages, trees
from file_changes import range_command
from harness import PAXFS, check, run, skip, test, wait_until
from kernels import kernel
from services import Services
from sqlite_programs import FRAME_HEADER, IMPORT, ORDERS, Program, use_order
from sqlite_users import WRITE_BYTE, User, connect, slots

PAGE, HEADER = 4096, 32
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
        for order in ORDERS:
            use_order(order)
            for pages, limit in (600, 3), (1, 1):
                wait_until(lambda: slots(c, 2, db.execute, "UPDATE t SET body = randomblob(3000) WHERE rowid <= ?",
                                         (pages,)) <= limit, 20, "%d pages take at most %d slots, %s" % (pages, limit, order))
        use_order("native")
        db.executescript("DROP TABLE t; VACUUM") # shortens the last checkpoint


@test()
def commits_survive_a_kill_in_every_order_of_writes(c):
    with Services() as services:
        for order in ORDERS:
            service, orders = services.new(), []
            writer = Program(service, c.mnt(2, order)).create("wal")
            writer.process.call(use_order, order)
            writer.run("PRAGMA synchronous = NORMAL")
            writer.order(orders, 20)
            service.end()
            Program(services.new(), c.mnt(3, order)).await_database("wal").check_orders(orders)


BETTER_SQLITE3 = """const db = new (require("better-sqlite3"))(process.argv[1]);
db.pragma("journal_mode = WAL");
db.exec("CREATE TABLE orders (id INTEGER PRIMARY KEY)");
for (let id = 0; id < 200; id++) db.prepare("INSERT INTO orders VALUES (?)").run(id);
console.log(JSON.stringify(db.pragma("synchronous")));
process.kill(process.pid, "SIGKILL");"""


@test()
def better_sqlite3_keeps_its_commits_when_it_is_killed(c):
    if "PAXFS_NEWEST_SQLITE" not in os.environ:
        skip("runs in the suite newest-sqlite")
    result = run("node", "-e", BETTER_SQLITE3, c.mnt(2, "db"), cwd=os.environ["PAXFS_NEWEST_SQLITE"], expect=-signal.SIGKILL)
    check(json.loads(result.output) == [{"synchronous": 1}], "its commits are synced, so they prove nothing: " + result.output)
    with Services() as services:
        Program(services.new(), c.mnt(3, "db")).await_database("wal").check_orders([(n,) for n in range(200)])


mappings = []


def store_index(fd, frames):
    """Stores both copies of the index's header. Closing the mapping would close a duplicate of @fd, and free the locks."""
    os.ftruncate(fd, PAGE)
    mappings.append(mmap.mmap(fd, PAGE))
    mappings[-1][:96] = 2 * struct.pack("=14xHI28x", PAGE, frames)


class Writer(User):
    """Holds the write lock, and knows the contents that db-wal should have."""

    def __init__(self, c, services, directory="", is_page_first=False):
        super().__init__(c, 2, services, directory=directory)
        self.name, self.written, self.is_page_first = os.path.join(directory, "db-wal"), bytearray(), is_page_first
        self.lock(F_WRLCK, WRITE_BYTE)
        self.write(bytes(HEADER), 0)

    def write(self, data, offset):
        self.process.call(os.pwrite, self.wal, data, offset)
        self.written += bytes(max(0, offset - len(self.written)))
        self.written[offset:offset + len(data)] = data

    def write_header(self, offset, is_commit=False):
        self.write(struct.pack(">II", 1, is_commit) + os.urandom(16), offset)

    def append(self, is_commit=False):
        offset = len(self.written)
        writes = [lambda: self.write_header(offset, is_commit), lambda: self.write(os.urandom(PAGE), offset + FRAME_HEADER)]
        for write in reversed(writes) if self.is_page_first else writes:
            write()

    def commit_in_index(self):
        """Like SQLite after frames whose commit the mount has not recognized."""
        self.process.call(store_index, self.fd, (len(self.written) - HEADER) // FRAME)

    def is_sent(self):
        return trees.read(self.c.mnt(3, self.name)) == self.written

    def lock_main_file(self, name):
        fd = self.process.call(os.open, self.c.mnt(2, name), os.O_RDWR | os.O_CREAT)
        self.process.call(range_command, fd, F_SETLK, F_RDLCK, 0x40000002, 510)
        return fd

    def collect(self):
        self.append()
        check(not self.is_sent(), "an uncommitted frame was not collected")

    def begin_again(self):
        self.lock(F_UNLCK, WRITE_BYTE)
        self.lock(F_WRLCK, WRITE_BYTE)


def check_other_calls(c, w):
    calls = {"read": lambda: w.process.call(os.pread, w.wal, 1, len(w.written) - 1),
             "a read of another process": lambda: check(trees.read(c.mnt(2, w.name)) == w.written, "it lacks frames"),
             "lseek": lambda: check(w.process.call(os.lseek, w.wal, 0, os.SEEK_END) == len(w.written), "a wrong size"),
             "fsync": lambda: w.process.call(os.fsync, w.wal),
             "ftruncate": lambda: w.process.call(os.ftruncate, w.wal, len(w.written)),
             "an overwrite of a sent page": lambda: w.write(os.urandom(PAGE), HEADER + FRAME_HEADER),
             "a rollback to a savepoint": lambda: w.write_header(len(w.written) - 2 * FRAME),
             "a commit": lambda: w.append(True),
             "a commit that overwrites a collected frame": lambda: (w.write(os.urandom(PAGE), len(w.written) - PAGE),
                                                                    w.write_header(len(w.written) - FRAME, True)),
             "a new checksum": lambda: (w.append(True), w.write_header(HEADER)),
             "a frame after the commit": lambda: (w.append(True), w.append()),
             "an unknown write": lambda: (w.write(bytes(FRAME), len(w.written)), w.append()),
             "an unlock": lambda: w.lock(F_UNLCK, WRITE_BYTE)}
    for name, call in calls.items():
        w.collect()
        call()
        check(w.is_sent(), "data is missing after " + name)
        check(trees.read(c.mnt(2, w.name)) == w.written, "the page cache has old data after " + name)
        w.begin_again()
    w.collect()
    w.process.call(os.close, w.process.call(os.dup, w.fd)) # frees the locks without SQLite's knowledge
    check(w.is_sent(), "data is missing after a close")
    w.append(True)
    check(w.is_sent(), "a commit frame follows a hole")


@test()
def other_calls_send_the_collected_frames_first(c):
    prepare(c)
    c.mount_with(2, "cache=pages")
    with Services() as services:
        for directory, is_page_first in ("old", False), ("new", True):
            os.mkdir(c.mnt(2, directory))
            check_other_calls(c, Writer(c, services, directory, is_page_first))


@test()
def a_page_without_its_header_changes_no_other_byte(c):
    outages.need_takeover()
    prepare(c)
    with Services() as services:
        w = Writer(c, services, is_page_first=True)
        for is_commit in False, False, True:
            w.append(is_commit)
        for between in lambda: None, lambda: outages.restart(c, 2, signal.SIGKILL):
            w.begin_again()
            for frame in 1, 2:
                w.write(os.urandom(PAGE), HEADER + frame * FRAME + FRAME_HEADER)
            check(not w.is_sent(), "the pages were not collected")
            between()
            w.lock(F_UNLCK, WRITE_BYTE)
            check(w.is_sent(), "a page is missing, or a header has changed")


@test()
def the_frames_of_a_killed_writer_precede_the_end_of_each_of_its_locks(c):
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        main = w.lock_main_file("db")
        w.collect()
        w.process.call(os.close, main)
        check(w.is_sent(), "a successor that locks only the main file would miss frames")
        w.collect()
        w.process.end()
        check(w.is_sent() and trees.read(c.mnt(2, w.name)) == w.written, "the frames of a killed writer are lost")
        Writer(c, services).collect()


@test()
def an_unlock_waits_for_a_majority_to_have_the_frames_also_across_a_crash(c):
    outages.need_takeover()
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        w.collect()
        with outages.cut(c, 2):
            w.process.begin(range_command, w.fd, F_SETLK, F_UNLCK, WRITE_BYTE, 1)
            await_call(c, w.process)
            outages.signal_and_await(c, 2, signal.SIGKILL, "resumed")
            await_call(c, w.process)
            check(not w.process.has_returned(), "the unlock has returned without a majority")
        w.process.result()
        c.kill(2)
        check(w.is_sent(), "the frames are lost with their host")
        w.process.end()
        c.start(2)


@test()
def a_close_that_a_crash_interrupts_still_sends_the_frames(c):
    outages.need_takeover()
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        w.collect()
        with outages.cut(c, 2):
            w.process.begin(os.close, w.fd)
            await_call(c, w.process)
            outages.signal_and_await(c, 2, signal.SIGKILL, "resumed")
        w.process.result()
        check(w.is_sent(), "the locks have ended before the frames were sent")


def check_successor(c, event, broken="db-shm"):
    """The idle writer's host does not know of the broken lock at the time of @event."""
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        other = w.process.fork()
        w.lock_main_file("db")
        w.collect()
        commits = os.urandom(len(w.written))
        with outages.cut(c, 2):
            run(PAXFS, "locks", "--break", c.mnt(3, broken))
            with open(c.mnt(3, w.name), "r+b") as f:
                f.write(commits)
            event(w, other)
        w.process.end()
        os.mkdir(c.mnt(2, "later"))
        check(trees.read(c.mnt(3, w.name)) == commits, "old frames have overwritten the commits of the successor")


def await_call(c, process):
    """The close of a killed process may wait only until the daemon's next tick."""
    wait_until(lambda: process.has_exited() or process.has_returned() or str(process.pid) in outages.paxfs(c, 2, "ps").output, 20,
               "the call has reached the daemon")


@test()
def a_kill_sends_no_frames_after_a_broken_lock(c):
    check_successor(c, lambda w, _: (w.process.kill(), await_call(c, w.process)))


@test()
def an_unlock_sends_no_frames_after_a_broken_lock(c):
    check_successor(c, lambda w, _: (w.process.begin(range_command, w.fd, F_SETLK, F_UNLCK, WRITE_BYTE, 1),
                                     await_call(c, w.process)))


@test()
def a_kill_sends_no_frames_after_a_broken_lock_of_the_main_file(c):
    check_successor(c, lambda w, _: (w.process.kill(), await_call(c, w.process)), "db")


@test()
def a_read_sends_no_frames_after_a_broken_lock(c):
    check_successor(c, lambda w, other: (other.begin(trees.read, c.mnt(2, w.name)), await_call(c, other)))


@test()
def stat_sends_no_frames_after_a_broken_lock(c):
    check_successor(c, lambda w, other: (other.begin(os.fstat, w.wal), await_call(c, other)))


@test()
def a_restart_sends_no_frames_after_a_broken_lock(c):
    outages.need_takeover()
    check_successor(c, lambda *_: outages.signal_and_await(c, 2, signal.SIGKILL, "resumed"))


@test()
def a_broken_lock_of_another_database_discards_no_frames(c):
    prepare(c)
    with Services() as services:
        w = Writer(c, services)
        w.lock_main_file("db")
        other = w.lock_main_file("other")
        run(PAXFS, "locks", "--break", c.mnt(2, "other"))
        w.collect()
        w.process.call(os.close, other)
        w.append(True)
        check(w.is_sent(), "frames are lost")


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


def check_refused_rest(c):
    os.mkdir(c.mnt(2, "d"))
    run(PAXFS, "quota", "set", c.mnt(2, "d"), "--bytes", "100K")
    with Services() as services:
        w = Writer(c, services, "d")
        w.append(True)
        w.commit_in_index()
        for is_committed in False, True:
            w.begin_again()
            del w.written[HEADER + FRAME:]
            for _ in range(50):
                w.append()
            if is_committed:
                w.commit_in_index()
            w.lock(F_UNLCK, WRITE_BYTE)
            check(len(trees.read(c.mnt(3, w.name))) == HEADER + FRAME, "the quota has not refused the frames")
            check(bool(w.errno(F_WRLCK, WRITE_BYTE)) == is_committed,
                  "the index has frames that are not in the file" if is_committed else "a rollback has lost the database")
        Writer(c, services, "d").append(True)


@test()
def refused_frames_cost_the_database_only_if_the_index_has_their_commit(c):
    prepare(c)
    check_refused_rest(c)


@test()
def refused_frames_cost_the_database_likewise_with_write_behind(c):
    prepare(c)
    outages.paxfs(c, 1, "ahead", "on")
    check_refused_rest(c)


@test()
def a_rollback_succeeds_in_a_full_quota(c):
    os.mkdir(c.mnt(2, "d"))
    with Services() as services:
        program, orders = Program(services.new(), c.mnt(2, "d/db")).create("wal"), []
        run(PAXFS, "quota", "set", c.mnt(2, "d"), "--bytes", "120K")
        for order in ORDERS:
            program.process.call(use_order, order)
            with contextlib.suppress(sqlite3.OperationalError): # without the collection, the import fails
                program.run("BEGIN", *IMPORT, "ROLLBACK")
            program.order(orders, 1)
        program.check_orders(orders)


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
