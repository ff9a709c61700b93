"""One host at a time has a database, and an instance that has lost it changes nothing that its successor uses."""
import contextlib, ctypes, errno, fcntl, mmap, os, random, shutil, signal, subprocess

import outages, releases, seeds, trees
from failovers import LOST_LOCKS_LEVEL
from file_changes import range_command
from harness import PAXFS, check, run, test, wait_until
from kernels import system
from services import Exited, Services
from sqlite_programs import IMPORT, MODES, Program, unchanged
from sqlite_users import OPEN_BYTE

HOME, OTHER, WITNESS = 2, 3, 1
PENDING_BYTE = 1 << 30 # the first byte that SQLite locks in the main file

# What the old instance has done when it loses the database, and what it does after its successor has committed.
STORIES = {"import": (["BEGIN", *IMPORT], [*IMPORT, "COMMIT"]),
           "begun": (["BEGIN IMMEDIATE"], [*IMPORT, "COMMIT"]),
           "cached": (["BEGIN", "INSERT INTO imported VALUES (1)"], [*IMPORT, "COMMIT"]),
           "undo": (["BEGIN", "INSERT INTO imported VALUES (1)"], None),
           "idle": (["SELECT * FROM orders"], None),
           "checkpointed": (["PRAGMA wal_checkpoint(TRUNCATE)"], None)}
# An idle connection with a rollback journal holds no lock.
CASES = [("wal", "cached"), ("wal", "idle"), ("exclusive", "import"), ("exclusive", "checkpointed"),
         ("delete", "begun"), ("delete", "undo"), ("truncate", "import"), ("truncate", "begun"), ("truncate", "undo")]


class Succession:
    """A database in a directory of its own, with an old instance on the node HOME."""

    def __init__(self, c, services, mode, story, has_ofd_locks=False, label=""):
        self.c, self.services, self.mode, self.story, self.has_ofd_locks = c, services, mode, story, has_ofd_locks
        self.name, self.orders = "%s-%s-%s%s/db" % (mode, story, "ofd" if has_ofd_locks else "posix", label), []
        os.mkdir(os.path.dirname(self.path(HOME)))
        self.old = self.program(HOME).create(mode)
        self.old.order(self.orders)
        self.old.run(*STORIES[story][0])

    def path(self, k):
        return self.c.mnt(k, self.name)

    def program(self, k):
        return Program(self.services.new(), self.path(k), self.has_ofd_locks)

    def break_locks(self, suffixes=("", "-shm")):
        for suffix in suffixes:
            if os.path.exists(self.path(WITNESS) + suffix):
                run(PAXFS, "locks", "--break", self.path(WITNESS) + suffix, expect=None) # it may have no lock any more

    def start_successor(self, k):
        self.new = self.program(k).await_database(self.mode)
        self.new.order(self.orders)

    def resume_old(self):
        if statements := STORIES[self.story][1]:
            check(not self.old.succeeds(*statements), "the old instance of %s has committed" % self.name)
        self.old.close()

    def check(self, is_killed=False):
        """The successor is in a transaction when the old instance continues, so it has all its files."""
        self.new.run("BEGIN", *IMPORT)
        if is_killed:
            self.new.process.end()
        with unchanged(self.path(WITNESS)):
            self.resume_old()
        if not is_killed:
            self.new.run("COMMIT")
            self.new.order(self.orders)
            self.new.check_orders(self.orders)
            self.new.process.end()
        last = self.program(WITNESS).await_database(self.mode)
        last.check_orders(self.orders)
        for program in last, self.old:
            program.process.end()


# ---- one host at a time

@test()
def ofd_locks_admit_one_host(c):
    orders = []
    with Services() as services:
        first, second, foreign = (Program(services.new(), c.mnt(k, "db"), True) for k in (HOME, HOME, OTHER))
        first.create("wal")
        for program in first, second, first:
            program.order(orders)
        check(not foreign.succeeds("INSERT INTO orders VALUES (100)"), "a second host is admitted")
        for program in first, second:
            program.process.end()
        foreign.await_database("wal").check_orders(orders)


def share(path, byte, command):
    range_command(os.open(path, os.O_RDWR | os.O_CREAT), command, fcntl.F_RDLCK, byte, 1)


@test()
def only_the_ofd_locks_of_databases_exclude_other_hosts(c):
    with Services() as services:
        first, second = services.new().process(), services.new().process()
        for name, byte, expected in (("db-shm", OPEN_BYTE, errno.EAGAIN), ("lock.mdb", 0, errno.EAGAIN),
                                     ("db-lock", 0, errno.EAGAIN), ("db-shm", 0, 0), ("image", OPEN_BYTE, 0),
                                     ("image", 0, 0)):
            first.call(share, c.mnt(HOME, name), byte, fcntl.F_OFD_SETLK)
            check(second.errno(share, c.mnt(HOME, name), byte, fcntl.F_OFD_SETLK) == 0, "its own host is refused " + name)
            for command in fcntl.F_OFD_SETLK, fcntl.F_SETLK:
                error = second.errno(share, c.mnt(OTHER, name), byte, command)
                check(error == expected, "another host gets errno %d for byte %d of %s" % (error, byte, name))


@test()
def an_opener_whose_name_the_kernel_has_dropped_is_refused(c):
    with Services() as services:
        first, second = services.new().process(), services.new().process()
        first.call(share, c.mnt(OTHER, "db-shm"), OPEN_BYTE, fcntl.F_SETLK)
        fd = second.call(os.open, c.mnt(HOME, "db-shm"), os.O_RDWR)
        for names in ("db-shm", "other"), ("other", "db-shm"):
            os.rename(*(c.mnt(OTHER, name) for name in names))
        wait_until(lambda: os.readlink("/proc/%d/fd/%d" % (second.pid, fd)).endswith("(deleted)"), 20, "the name is dropped")
        check(second.errno(range_command, fd, fcntl.F_SETLK, fcntl.F_RDLCK, OPEN_BYTE, 1) == errno.EAGAIN,
              "a second host is admitted")


@test()
def an_opener_with_ofd_locks_that_has_seen_another_host_starts_again(c):
    with Services() as services:
        first, late = services.new().process(), services.new().process()
        first.call(share, c.mnt(OTHER, "db-shm"), OPEN_BYTE, fcntl.F_OFD_SETLK)
        fd = late.call(os.open, c.mnt(HOME, "db-shm"), os.O_RDWR)
        test_lock = lambda: late.call(range_command, fd, fcntl.F_OFD_GETLK, fcntl.F_WRLCK, OPEN_BYTE, 1)
        request = range_command, fd, fcntl.F_OFD_SETLK, fcntl.F_RDLCK, OPEN_BYTE, 1
        check(test_lock() == fcntl.F_RDLCK, "F_OFD_GETLK misses the open lock")
        first.end()
        wait_until(lambda: not outages.locks(c, HOME), 20, "the first host has closed the database")
        check(late.errno(*request) == errno.EAGAIN, "the opener has joined a host that is gone")
        check(test_lock() == fcntl.F_UNLCK and late.errno(*request) == 0, "the opener is refused again")


# ---- broken locks

def check_breaks(c, k, has_ofd_locks):
    with Services() as services:
        for mode, story in CASES:
            s = Succession(c, services, mode, story, has_ofd_locks)
            s.break_locks()
            s.start_successor(k)
            s.check(is_killed=story in ("idle", "checkpointed"))


@test()
def a_broken_lock_protects_a_successor_on_the_same_host(c):
    check_breaks(c, HOME, False)


@test()
def a_broken_lock_protects_a_successor_on_another_host(c):
    check_breaks(c, OTHER, False)


@test()
def a_broken_ofd_lock_protects_a_successor(c):
    check_breaks(c, HOME, True)


@test()
def a_broken_lock_protects_a_successor_before_linux_6_6(c):
    """There, O_RDWR descriptors use the page cache."""
    c.stop(HOME)
    c.start(HOME, env=system(c, no_mmap=1, no_resend=1))
    check_breaks(c, HOME, False)


@test()
def breaking_the_locks_of_one_file_ends_the_whole_instance(c):
    with Services() as services:
        for suffix in "", "-shm":
            for k, story, has_ofd_locks in (HOME, "import", False), (HOME, "idle", True), (OTHER, "idle", False):
                s = Succession(c, services, "wal", story, has_ofd_locks, suffix)
                s.break_locks([suffix])
                s.start_successor(k)
                s.check(is_killed=story == "idle")


@test()
def each_further_successor_gets_its_own_index(c):
    with Services() as services:
        s = Succession(c, services, "wal", "import")
        earlier = []
        for _ in range(3):
            s.break_locks()
            s.start_successor(HOME)
            s.new.run("BEGIN", *IMPORT)
            earlier.append(s.new)
        s.break_locks()
        s.start_successor(HOME)
        with unchanged(s.path(WITNESS)):
            check(not any(program.succeeds(*IMPORT, "COMMIT") for program in earlier), "an old instance has committed")
        s.check()


@test()
def a_second_connection_does_not_write_under_a_broken_lock_of_its_process(c):
    """SQLite takes the shared lock once for all connections of a process, and then trusts their caches."""
    with Services() as services:
        s = Succession(c, services, "delete", "idle")
        second = Program(None, s.path(HOME), process=s.old.process)
        s.old.run("BEGIN", "SELECT * FROM orders")
        second.run("PRAGMA journal_mode = MEMORY", "BEGIN", "SELECT * FROM orders")
        s.old.run("COMMIT")
        s.break_locks()
        s.start_successor(OTHER)
        with unchanged(s.path(WITNESS)):
            check(not second.succeeds("INSERT INTO orders VALUES (100)", "COMMIT"), "it has committed")
        second.succeeds("ROLLBACK")
        second.order(s.orders)
        s.new.check_orders(s.orders)


@test()
def a_broken_lock_stays_in_effect_across_restarts(c):
    outages.need_takeover()
    with Services() as services:
        before, during = ([Succession(c, services, mode, story, label=label) for mode, story in
                           (("wal", "import"), ("exclusive", "checkpointed"), ("truncate", "begun"))] for label in "ab")
        for s in before:
            s.break_locks()
            s.start_successor(HOME)
        with outages.holder_stopped(c, HOME):
            size = len(c.log(HOME))
            os.kill(c.pid(HOME), signal.SIGKILL)
            for s in during:
                s.break_locks()
        wait_until(lambda: "event=swept" in c.log(HOME)[size:], 30, "the next daemon has taken over")
        for s in during:
            s.start_successor(HOME)
        for number in signal.SIGKILL, None:
            outages.restart(c, HOME, number)
        for s in before + during:
            s.check()


@test()
def an_old_instance_cannot_open_the_journal_by_a_lookup_from_before_a_restart(c):
    outages.need_takeover()
    with Services() as services:
        s = Succession(c, services, "truncate", "begun")
        s.break_locks()
        s.start_successor(OTHER)
        c.check_equal()
        path = "/proc/self/fd/%d" % s.old.process.call(os.open, s.path(HOME) + "-journal", os.O_PATH)
        outages.restart(c, HOME)
        check(s.old.process.errno(os.open, path, os.O_RDWR) == errno.EIO, "the old instance has opened the journal")
        check(s.old.process.errno(os.open, s.path(HOME), os.O_RDWR) == 0, "it cannot open the main file")
        s.check()


@test()
def a_series_of_broken_locks_and_restarts_stops_each_old_instance(c):
    """After a restart, the daemon does not know how often the kernel has looked up each node ID of a file."""
    outages.need_takeover()
    k, restarts = HOME, (True, True, True, False, False)
    steps = seeds.Deck(random.Random(seeds.current()), [(r, host) for r in restarts for host in (HOME, OTHER)])
    with Services() as services:
        s = Succession(c, services, "exclusive", "idle")
        for _ in range(15):
            s.break_locks()
            is_restarted, successor = steps.draw()
            if is_restarted:
                outages.restart(c, k, signal.SIGKILL)
            k = successor
            s.start_successor(k)
            c.check_equal()
            with unchanged(s.path(WITNESS)):
                check(not s.old.succeeds("INSERT INTO orders VALUES (1000)"), "an old instance has committed")
            s.old.process.end()
            s.old = s.new
        s.new.check_orders(s.orders)
    steps.check_drawn()


@test(up=False)
def an_upgrade_keeps_a_successor_and_protects_the_next_one(c):
    outages.need_takeover()
    previous = releases.released_programs(c)
    previous.up()
    host = releases.Installation(c, HOME, os.path.dirname(previous.paxfs))
    with Services() as services:
        before, after = (Succession(c, services, "wal", "idle", label=label) for label in "ab")
        before.break_locks()
        before.start_successor(HOME)
        host.restart(os.path.dirname(PAXFS))
        before.new.order(before.orders)
        before.new.check_orders(before.orders)
        check(not before.old.succeeds("INSERT INTO orders VALUES (100)"), "the old instance has committed")
        after.break_locks(["-shm"])
        after.start_successor(HOME)
        after.check()


def open_lmdb(path):
    global environment
    environment = ctypes.c_void_p()
    lmdb = ctypes.CDLL("liblmdb.so.0")
    check(not lmdb.mdb_env_create(ctypes.byref(environment)) and
          not lmdb.mdb_env_open(environment, os.fsencode(path), 0, 0o600), "LMDB cannot open " + path)


def begin_lmdb(key):
    """Begins a transaction that adds @key. Returns the number of earlier keys."""
    global transaction
    lmdb, table, transaction = ctypes.CDLL("liblmdb.so.0"), ctypes.c_uint(), ctypes.c_void_p()
    value, statistics = (ctypes.c_size_t * 2)(len(key), ctypes.cast(key, ctypes.c_void_p).value), (ctypes.c_size_t * 5)()
    check(not (lmdb.mdb_txn_begin(environment, None, 0, ctypes.byref(transaction)) or
               lmdb.mdb_dbi_open(transaction, None, 0, ctypes.byref(table)) or
               lmdb.mdb_stat(transaction, table, statistics) or
               lmdb.mdb_put(transaction, table, value, value, 0)), "LMDB cannot add a key")
    return statistics[4]


def commit_lmdb():
    return ctypes.CDLL("liblmdb.so.0").mdb_txn_commit(transaction) == 0


@test()
def a_broken_lock_protects_a_successor_of_lmdb(c):
    with Services() as services:
        old, new = services.new().process(), services.new().process()
        old.call(open_lmdb, c.mnt(HOME))
        old.call(begin_lmdb, b"old")
        run(PAXFS, "locks", "--break", c.mnt(HOME, "lock.mdb"))
        new.call(open_lmdb, c.mnt(HOME))
        for key in b"first", b"second", b"third":
            new.call(begin_lmdb, key)
            check(new.call(commit_lmdb), "the successor cannot commit")
        with unchanged(c.mnt(WITNESS, "data.mdb")):
            with contextlib.suppress(Exited): # SIGBUS
                check(not old.call(commit_lmdb), "the old instance has committed")
        check(new.call(begin_lmdb, b"fourth") == 3, "the successor has lost keys")


@test()
def other_locks_on_the_bytes_of_shared_memory_are_no_database(c):
    outages.paxfs(c, WITNESS, "config", "set", "lock-timeout", 60)
    with Services() as services:
        program = services.new().process()
        data, lock = (program.call(os.open, c.mnt(HOME, name), os.O_RDWR | os.O_CREAT) for name in ("jobs", "jobs-lock"))
        program.call(range_command, lock, fcntl.F_SETLK, fcntl.F_WRLCK, 0, 1)
        run(PAXFS, "locks", "--break", c.mnt(HOME, "jobs-lock"))
        check(program.errno(os.write, data, b"job") == 0, "a file without a lock fails")
        for byte in 0, OPEN_BYTE:
            program.call(share, c.mnt(HOME, "image"), byte, fcntl.F_SETLK)
        inode = os.stat(c.mnt(WITNESS, "image")).st_ino
        with outages.cut(c, HOME):
            outages.paxfs(c, WITNESS, "locks", "--break", inode)
            check(not outages.expiries(c, HOME), "the command has waited for the owner's host")


def map_index(path):
    global index
    fd = os.open(path, os.O_RDWR | os.O_CREAT)
    range_command(fd, fcntl.F_SETLK, fcntl.F_RDLCK, OPEN_BYTE, 1)
    os.ftruncate(fd, mmap.PAGESIZE)
    index = mmap.mmap(fd, mmap.PAGESIZE)


def exchange_index(byte):
    before, index[0] = index[0], byte
    return before


@test()
def a_store_of_the_old_instance_does_not_reach_the_index_of_its_successor(c):
    """No call precedes the store, as when a writer has paused between its frames and their entries."""
    with Services() as services:
        old, new = services.new().process(), services.new().process()
        old.call(map_index, c.mnt(HOME, "db-shm"))
        old.call(exchange_index, 1)
        run(PAXFS, "locks", "--break", c.mnt(HOME, "db-shm"))
        new.call(map_index, c.mnt(HOME, "db-shm"))
        new.call(exchange_index, 2)
        with contextlib.suppress(Exited): # SIGBUS
            old.call(exchange_index, 3)
        old.end()
        check(new.call(exchange_index, 4) == 2, "the successor has the store of the old instance")


@contextlib.contextmanager
def killed_in(c, k, function):
    """The body must make the daemon of node @k call @function. Ends when the next daemon has taken over."""
    size = len(c.log(k))
    commands = "handle all nostop noprint", "break " + function, "shell echo attached", "continue", "kill"
    with subprocess.Popen(["gdb", "-nx", "-batch", "--readnever", "-iex", "set debuginfod enabled off", "-p", str(c.pid(k)),
                           *("-ex=" + command for command in commands)],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as debugger:
        try:
            check(b"attached\n" in debugger.stdout, "gdb has not attached")
            yield
            check(function.encode() in debugger.communicate(timeout=60)[0], "the daemon has not called " + function)
        finally:
            debugger.kill()
    wait_until(lambda: "event=swept" in c.log(k)[size:], 30, "the next daemon has taken over")


@test()
def the_next_daemon_completes_an_interrupted_retirement(c):
    outages.need_takeover()
    with Services() as services:
        for name, suffix in ("first", "-shm"), ("second", ""):
            old, new, path = services.new().process(), services.new().process(), c.mnt(HOME, name)
            old.call(share, path, PENDING_BYTE + 2, fcntl.F_SETLK)
            old.call(map_index, path + "-shm")
            old.call(exchange_index, 1)
            with killed_in(c, HOME, "inode_refs_renumber"):
                run(PAXFS, "locks", "--break", c.mnt(WITNESS, name + suffix))
            request = range_command, new.call(os.open, path, os.O_RDWR), fcntl.F_SETLK, fcntl.F_WRLCK, PENDING_BYTE, 512
            wait_until(lambda: new.errno(*request) == 0, 20, "the old instance has lost the main file")
            new.call(map_index, path + "-shm")
            new.call(exchange_index, 2)
            with contextlib.suppress(Exited): # SIGBUS
                old.call(exchange_index, 3)
            old.end()
            check(new.call(exchange_index, 4) == 2, "the successor has the store of the old instance")


# ---- fences

def check_fences(c, scope, cases, transfers=False):
    """Another host commits during the outage. The next successor runs beside the old instance."""
    outages.prepare(c, transfers=transfers)
    outages.paxfs(c, HOME, "config", "set", "lock-fence", scope)
    with Services() as services:
        successions = [Succession(c, services, *case) for case in cases]
        with outages.cut(c, HOME):
            for s in successions:
                s.start_successor(OTHER)
                s.new.process.end()
            if transfers:
                outages.outrun_logs(c, HOME, services.new().process())
        c.check_equal()
        check(not transfers or outages.transfers(c, HOME), "the host has returned without a state transfer")
        for s in successions:
            s.start_successor(OTHER if scope == "host" else HOME)
            s.check()


@test()
def a_fence_protects_a_successor_on_the_same_host(c):
    check_fences(c, "service", [("wal", "cached"), ("wal", "import", True), ("exclusive", "checkpointed"),
                                ("delete", "undo")])


@test()
def a_fenced_writer_adds_no_frames_to_the_index_of_a_reader(c):
    outages.prepare(c)
    with Services() as services:
        s = Succession(c, services, "wal", "cached")
        with outages.cut(c, HOME):
            s.start_successor(OTHER)
            s.new.order(s.orders, 50)
            s.new.process.end()
        c.check_equal()
        reader = s.program(HOME)
        wait_until(lambda: reader.succeeds("SELECT * FROM imported"), 40, "the reader gets the database")
        s.resume_old()
        s.program(HOME).check_orders(s.orders)


@test()
def a_fence_of_one_file_covers_the_whole_database(c):
    check_fences(c, "file", CASES)


@test()
def a_fence_of_the_host_protects_a_successor(c):
    check_fences(c, "host", CASES)


@test(up=False, limit=240)
def a_fence_that_arrives_by_state_transfer_protects_a_successor(c):
    check_fences(c, "file", [("wal", "import"), ("exclusive", "import"), ("truncate", "undo")], transfers=True)


def check_waiting_calls(c, take_database):
    """The old instance continues while its host is cut off, so its calls wait there. The outage is no longer than the
    successor needs."""
    outages.prepare(c, write_behind=False)
    outages.paxfs(c, WITNESS, "config", "set", "lock-timeout", 8)
    outages.paxfs(c, HOME, "config", "set", "lock-fence", "file")
    with Services() as services:
        successions = [Succession(c, services, mode, "import") for mode in ("wal", "exclusive", "truncate")]
        with outages.cut(c, HOME):
            for s in successions:
                s.old.begin(*STORIES["import"][1])
            for s in successions:
                take_database(s)
                s.start_successor(OTHER)
                s.new.run("BEGIN", *IMPORT)
            with contextlib.ExitStack() as stack:
                for s in successions:
                    stack.enter_context(unchanged(s.path(WITNESS)))
                c.heal()
                for s in successions:
                    check(not s.old.has_succeeded(), "the old instance of %s has committed" % s.name)
                    s.old.close()
                os.mkdir(c.mnt(HOME, "later"))
        for s in successions:
            s.new.run("COMMIT")
            s.new.check_orders(s.orders)


@test()
def calls_that_wait_during_an_outage_do_not_follow_a_fence_of_one_file(c):
    check_waiting_calls(c, lambda s: None)


@test()
def calls_that_wait_during_an_outage_do_not_follow_a_broken_lock(c):
    check_waiting_calls(c, Succession.break_locks)


@test()
def a_reader_whose_unlock_waits_during_an_outage_can_read_again(c):
    outages.prepare(c)
    with Services() as services:
        s = Succession(c, services, "delete", "idle")
        s.old.run("BEGIN", "SELECT * FROM orders")
        with outages.cut(c, HOME):
            s.old.begin("COMMIT")
            wait_until(lambda: outages.expiries(c, HOME), outages.EXPIRY_S, "the session expires")
            s.start_successor(OTHER)
            s.new.process.end()
        check(s.old.has_succeeded(), "the unlock has failed")
        wait_until(lambda: s.old.succeeds("SELECT * FROM orders"), 20, "the reader gets a lock again")
        s.old.check_orders(s.orders)


@test()
def a_fenced_program_that_locks_some_bytes_of_sqlite_need_only_unlock_those(c):
    outages.prepare(c)
    with Services() as services:
        old, new = services.new().process(), services.new().process()
        fd = old.call(os.open, c.mnt(HOME, "records"), os.O_RDWR | os.O_CREAT)
        request = range_command, fd, fcntl.F_SETLK, fcntl.F_WRLCK, PENDING_BYTE, 100
        old.call(*request)
        with outages.cut(c, HOME):
            new.call(range_command, new.call(os.open, c.mnt(OTHER, "records"), os.O_RDWR), fcntl.F_SETLKW,
                     fcntl.F_WRLCK, PENDING_BYTE, 100)
            new.end()
        c.check_equal()
        check(old.errno(*request) == errno.EIO, "the fenced program gets a lock before it has unlocked")
        old.call(range_command, fd, fcntl.F_SETLK, fcntl.F_UNLCK, PENDING_BYTE, 100)
        wait_until(lambda: old.errno(*request) == 0, 20, "the program gets its lock again")


# ---- ended mounts


def end_mount(c):
    c.kill(HOME)
    c.start(HOME)


@test()
def an_instance_of_an_ended_mount_changes_nothing_through_the_next_one(c):
    outages.prepare(c)
    with Services() as services:
        cases = [(Succession(c, services, mode, story, label=label), k, is_killed)
                 for mode, story in (("exclusive", "checkpointed"), ("delete", "begun"), ("delete", "undo"),
                                     ("truncate", "begun"))
                 for label, k, is_killed in (("a", OTHER, False), ("b", HOME, True))]
        end_mount(c)
        for s, k, is_killed in cases:
            s.start_successor(k)
            s.check(is_killed)


@test(up=False)
def an_instance_whose_mount_ended_before_the_rise_changes_nothing_after_it(c):
    """Its locks have left no record, so it has no fence."""
    releases.stay_at_finished_level()
    outages.prepare(c)
    with Services() as services:
        successions = [Succession(c, services, mode, story)
                       for mode, story in (("exclusive", "checkpointed"), ("delete", "begun"), ("truncate", "begun"))]
        end_mount(c)
        trees.write(c.mnt(HOME, "opens-a-session"), b"")
        os.environ["PAXFS_UNFINISHED"] = "1"
        for k in c.running():
            c.stop(k)
            c.start(k)
        wait_until(lambda: outages.paxfs(c, HOME, "upgrade", "finish", expect=None).code == 0, 60, "the level rises")
        releases.await_level(c, LOST_LOCKS_LEVEL)
        for s in successions:
            s.start_successor(OTHER)
            s.check(False)


@test()
def a_process_can_connect_again_after_its_mount_has_ended(c):
    outages.prepare(c)
    with Services() as services:
        successions = [Succession(c, services, mode, "checkpointed") for mode in MODES]
        end_mount(c)
        is_fenced = c.status(HOME)["membership"]["level"] >= LOST_LOCKS_LEVEL # until it closes the old connection
        for s in successions:
            if is_fenced:
                with unchanged(s.path(WITNESS)):
                    s.old.close()
            s.new = Program(None, s.path(HOME), process=s.old.process).await_database(s.mode)
            s.new.order(s.orders)
            if not is_fenced:
                with unchanged(s.path(WITNESS)):
                    s.old.close()
            s.new.order(s.orders)
            s.new.process.end()
            s.program(WITNESS).await_database(s.mode).check_orders(s.orders)


@test()
def transactions_and_repeated_closes_do_not_search_the_descriptors(c):
    trace = os.path.join(c.node(HOME), "trace")
    with Services() as services:
        wal, journal = (Succession(c, services, mode, "idle") for mode in ("wal", "delete"))
        wal.old.close()
        wal.old.order(wal.orders)
        for s in wal, journal:
            for fd in range(500, 778): # the search for io_uring, which recurs each second, reads the first 256
                s.old.process.call(os.dup2, 1, fd)
        with subprocess.Popen(["strace", "-f", "-o", trace, "-e", "trace=readlinkat", "-p", str(c.pid(HOME))],
                              stderr=subprocess.PIPE) as tracer:
            try:
                check(b"attached" in tracer.stderr.readline(), "strace has not attached")
                journal.old.order(journal.orders)
                wal.old.close()
            finally:
                tracer.terminate()
        check(not os.path.exists(wal.path(HOME) + "-wal"), "the close has left FILE-wal")
        with open(trace) as f:
            check('"777"' not in f.read(), "the daemon has searched the descriptors")


@test()
def other_programs_can_remove_and_rename_the_files_of_a_database(c):
    with Services() as services:
        for mode in MODES:
            used, lost = (Succession(c, services, mode, "import", label=label) for label in "ab")
            lost.break_locks()
            for s, k in (used, OTHER), (lost, HOME):
                directory = os.path.dirname(s.path(k))
                for name in os.listdir(directory):
                    trees.write(c.mnt(k, "copy"), b"restored")
                    os.rename(c.mnt(k, "copy"), os.path.join(directory, name))
                run("rm", "-r", directory)
            own = Succession(c, services, mode, "import", label="c")
            own.old.process.call(shutil.rmtree, os.path.dirname(own.path(HOME)))
