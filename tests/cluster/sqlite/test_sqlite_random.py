"""SQLite in WAL mode under random faults: no confirmed commit is lost, no query is stale, and the database stays intact.

One host at a time runs a service, or all hosts take turns. They use fcntl locks, OFD locks or locking_mode=EXCLUSIVE.
Each transaction draws the order in which it writes frames. Each commit takes the next number and stores a random
token, which the process records outside the mount once the commit has returned.
PAXFS_SEED repeats the random choices, but not the scheduling. PAXFS_FAULTS sets the number of faults; by default, each
kind occurs once."""
import collections, contextlib, ctypes, fcntl, mmap, os, random, re, signal, sqlite3, time

import light_member, outages, seeds
from full_disks import fill_with_reserve
from harness import PAXFS, check, note, run, test, wait_until
from services import Exited, Services
from sqlite_programs import ORDERS, use_ofd_locks, use_order

ROWS, PROCESSES, COMMITS_MAX = 300, 3, 1 << 18
LOCKINGS = "fcntl", "ofd", "exclusive"
BUSY = "database is locked", "locking protocol"
# integrity_check reports a failed read in its text, and then the unread pages as faults. Only the first line counts.
# EIO has the code 8458. ESTALE, which the retired FILE-wal of an old instance returns, has the code 266.
READ_FAILED = re.compile(r".*\n.*(failed to get page|unable to get the page. error code=(8458|266)\b)")
LIMIT_S = 60 + 20 * int(os.environ.get("PAXFS_FAULTS", 15))
# Older versions lose commits on any filesystem: if a checkpoint runs beside another process's commit (the "WAL-reset
# bug"), and in a recovery after ROLLBACK TO has undone overwritten frames.
HAS_OWN_FAULTS = sqlite3.sqlite_version_info < (3, 51, 3)


class Ledger:
    """Memory that the test shares with its processes."""

    def __init__(self):
        self.tokens, self.latest, self.refusals, self.stops = (
            memoryview(mmap.mmap(-1, 8 * count)).cast("q") for count in (COMMITS_MAX, PROCESSES, 1, 1))

    def confirm(self, process, number, token):
        check(not self.tokens[number], "commit %d was confirmed twice, so one of them is lost" % number)
        self.tokens[number], self.latest[process] = token, max(number, self.latest[process])

    def last(self):
        return max(self.latest)


ledger = client = None


class Client:
    """One process, with two connections unless it locks the database exclusively."""

    def __init__(self, path, guard, index, seed, locking):
        if locking == "ofd":
            use_ofd_locks()
        self.guard = open(guard, "w") # outside the mount
        self.index, self.random, self.pending = index, random.Random(seed), None
        uri = "file:%s?psow=%d" % (path, index != 1) # without psow, a synced commit frame is repeated as padding
        self.db = self.other = sqlite3.connect(uri, uri=True, isolation_level=None, timeout=0.2)
        self.is_exclusive = locking == "exclusive"
        if self.is_exclusive:
            self.one("PRAGMA locking_mode = EXCLUSIVE")
        else:
            self.other = sqlite3.connect(uri, uri=True, isolation_level=None, timeout=0.2)

    def one(self, sql):
        return self.db.execute(sql).fetchall()[0][0]

    def update(self, count):
        first = self.random.randrange(ROWS - count + 1)
        self.db.execute("UPDATE t SET version = version + 1, body = randomblob(?) WHERE id >= ? AND id < ?",
                        (self.random.randrange(500, 5000), first, first + count))
        self.db.execute("UPDATE total SET versions = versions + ?", (count,))

    def begin(self, synchronous, cache_pages, counts):
        """With a small cache, frames are written early, read again and overwritten."""
        use_order(self.random.choice(ORDERS))
        self.db.executescript("PRAGMA synchronous = %s; PRAGMA cache_size = %d; PRAGMA wal_autocheckpoint = 0;"
                              "BEGIN IMMEDIATE" % (synchronous, cache_pages))
        for count in counts:
            self.db.execute("SAVEPOINT s")
            self.update(count)
            if self.random.random() < 0.2 and not (HAS_OWN_FAULTS and cache_pages < ROWS):
                self.db.execute("ROLLBACK TO s")
        self.pending = self.one("SELECT count(*) + 1 FROM commits"), self.random.getrandbits(62) + 1
        self.db.execute("INSERT INTO commits VALUES (?, ?)", self.pending)

    def commit(self):
        self.db.execute("COMMIT")
        ledger.confirm(self.index, *self.pending)

    def transaction(self):
        choose = self.random.choice
        self.begin(choose(("OFF", "NORMAL", "FULL")), choose((10, 2000)),
                   [choose((1, 1, 1, 1, 1, 5, 5, 5, 20, 20, 40, ROWS)) for _ in range(choose((1, 1, 3)))])
        if self.random.random() < 0.3 and not self.is_exclusive:
            self.query()
        if self.random.random() < 0.8:
            self.commit()

    def query(self):
        self.other.execute("PRAGMA mmap_size = %d" % (self.index and 1 << 30)).fetchall()
        floor = 0 if self.is_exclusive else ledger.last() # without a lock request, it cannot learn of a successor
        (count, excess), = self.other.execute("SELECT (SELECT count(*) FROM commits), (SELECT sum(version) FROM t) - "
                                              "versions FROM total").fetchall()
        check(count >= floor, "a stale query found %d commits after %d were confirmed" % (count, floor))
        check(excess == 0, "a query found a part of a transaction")

    def checkpoint(self):
        self.one("PRAGMA wal_checkpoint(%s)" % self.random.choice(("PASSIVE", "FULL", "RESTART", "TRUNCATE")))

    def partial_checkpoint(self):
        """A reader holds back the last frames, so the checkpoint ends without a sync or truncation of the main file."""
        if self.is_exclusive:
            return
        self.other.execute("BEGIN")
        try:
            self.other.execute("SELECT * FROM total").fetchall()
            self.begin("OFF", 2000, [1])
            self.commit()
            self.one("PRAGMA wal_checkpoint(PASSIVE)")
        finally:
            self.other.rollback()
        self.query()

    def vacuum(self):
        self.db.executescript("PRAGMA wal_autocheckpoint = 0; VACUUM")

    def verify(self):
        confirmed = ledger.tokens[:ledger.last() + 1].tolist()
        stored = dict(self.db.execute("SELECT * FROM commits"))
        lost = [number for number, token in enumerate(confirmed) if token and stored.get(number) != token]
        check(not lost, "confirmed commits are lost: %s" % lost)
        verdict = self.one("PRAGMA integrity_check")
        if READ_FAILED.match(verdict):
            raise sqlite3.DatabaseError(verdict)
        check(verdict == "ok", "the database is corrupt: " + verdict)
        self.query()

    def attempt(self, step, may_be_full=False):
        """Returns whether the step has succeeded."""
        if HAS_OWN_FAULTS and step in ("transaction", "vacuum", "checkpoint", "partial_checkpoint"):
            fcntl.flock(self.guard, fcntl.LOCK_EX if step.endswith("checkpoint") else fcntl.LOCK_SH)
        try:
            getattr(self, step)()
            return True
        except sqlite3.OperationalError as e:
            if str(e) not in BUSY:
                if not may_be_full:
                    raise
                ledger.refusals[0] += 1
            return False
        finally:
            self.db.rollback()
            fcntl.flock(self.guard, fcntl.LOCK_UN)

    def work(self, stops, may_be_full):
        while ledger.stops[0] == stops:
            step, = self.random.choices(("transaction", "query", "checkpoint", "partial_checkpoint", "vacuum", "verify"),
                                        (50, 40, 5, 8, 1, 2))
            self.attempt(step, may_be_full)

    def close(self):
        """The last connection makes a checkpoint, and removes FILE-wal and FILE-shm."""
        self.other.close()
        self.db.close()


def connect(*arguments):
    global client
    client = Client(*arguments)


def do(method, *arguments):
    return getattr(client, method)(*arguments)


def take_turns(stops, path, guard, index, seed, locking, timeouts_ms):
    """Opens and closes the database again and again, while other hosts do the same."""
    chance = random.Random(seed)
    while ledger.stops[0] == stops:
        connect(path, guard, index, chance.random(), locking)
        client.db.execute("PRAGMA busy_timeout = %d" % chance.choice(timeouts_ms))
        for step in chance.choices(("transaction", "query", "checkpoint", "verify"), (10, 5, 1, 1), k=chance.randint(1, 4)):
            client.attempt(step)
        client.close()
        time.sleep(chance.uniform(0, 0.4))


def create(path, page_size):
    with contextlib.closing(sqlite3.connect(path)) as db, db:
        db.executescript("""PRAGMA page_size = %d; PRAGMA journal_mode = WAL;
            CREATE TABLE commits (number INTEGER PRIMARY KEY, token); CREATE TABLE total AS SELECT 0 AS versions;
            CREATE TABLE t (id INTEGER PRIMARY KEY, version, body); CREATE INDEX versions ON t (version)""" % page_size)
        db.executemany("INSERT INTO t VALUES (?, 0, '')", [(i,) for i in range(ROWS)])


class Run:
    def __init__(self, c, services, home):
        self.c, self.services, self.random, self.home = c, services, random.Random(seeds.current()), home
        self.k, self.lockings, self.reached = None, [], collections.Counter()
        os.mkdir(c.mnt(home, "d"))
        create(c.mnt(home, "d/db"), self.random.choice((2048, 4096, 65536)))
        self.start(home)

    def start(self, k, locking=None):
        """A new instance recovers the database from the files alone."""
        self.lockings = self.lockings or self.random.sample(LOCKINGS, len(LOCKINGS))
        self.k, self.service, self.locking = k, self.services.new(), locking or self.lockings.pop()
        self.guard = "%s/guard%d" % (self.c.node(k), len(self.services.services))
        self.processes = [self.service.process() for _ in range(1 if self.locking == "exclusive" else PROCESSES)]
        for index in range(len(self.processes)):
            self.connect(index)

    def need_locking(self, *lockings):
        if self.locking not in lockings:
            self.service.end()
            self.start(self.k, self.random.choice(lockings))

    def connect(self, index):
        process = self.processes[index]
        process.call(connect, self.c.mnt(self.k, "d/db"), self.guard, index, self.random.random(), self.locking)
        wait_until(lambda: process.call(do, "attempt", "verify"), 60, "n%d opens the database" % self.k)

    def begin_load(self, may_be_full=False):
        for process in self.processes:
            process.begin(do, "work", ledger.stops[0], may_be_full)

    def wait(self, condition, what):
        def is_done():
            for process in self.processes:
                if process.has_returned():
                    process.result() # raises its error
            return condition()
        wait_until(is_done, 60, what)

    def await_commits(self):
        goal = ledger.last() + self.random.randint(2, 8)
        self.wait(lambda: ledger.last() >= goal, "n%d commits" % self.k)

    @contextlib.contextmanager
    def load(self, may_be_full=False):
        self.begin_load(may_be_full)
        self.await_commits()
        yield
        self.await_commits()
        ledger.stops[0] += 1
        for process in self.processes:
            process.result()

    def commit_once(self):
        self.processes[0].call(do, "begin", "OFF", 2000, [1])
        self.processes[0].call(do, "commit")

    def start_beside(self, k):
        """Starts an instance on the node @k, on which an old one still has its files open."""
        self.start(k)
        self.reached["successors on the same host"] += 1

    def successor(self):
        return self.home if self.k != self.home else self.random.choice([k for k in self.c.numbers() if k != self.k])


def end_instance(service, processes):
    """The calls of an instance that has lost the database may fail, but must not break a check."""
    for process in processes:
        with contextlib.suppress(sqlite3.DatabaseError, Exited): # SIGBUS in the mapping of FILE-shm
            process.result()
    for process in processes:
        with contextlib.suppress(sqlite3.DatabaseError, Exited, ConnectionError):
            process.call(do, "close")
    service.end()


@contextlib.contextmanager
def hanging(r):
    """The instance stops at a random point of its work. It continues when the `with` statement has replaced it."""
    service, processes = r.service, r.processes
    r.begin_load()
    r.await_commits()
    time.sleep(r.random.uniform(0, 0.1))
    for process in processes:
        os.kill(process.pid, signal.SIGSTOP)
    wait_until(lambda: all(outages.is_stopped(process.pid) for process in processes), 60, "the processes stop")
    ledger.stops[0] += 1
    yield
    r.c.check_equal()
    r.commit_once()
    for process in processes:
        os.kill(process.pid, signal.SIGCONT)
    end_instance(service, processes)
    r.commit_once()


# ---- faults

def fail_over_under_load(r, outage):
    old = r.service, r.processes
    r.begin_load()
    r.await_commits()
    with outage(r.c, r.k):
        r.start(r.successor())
        r.commit_once()
    r.c.check_equal()
    ledger.stops[0] += 1 # SQLite takes the error of a lock on FILE-shm for a conflict, so the old instance would retry
    end_instance(*old)


def cut(r):
    fail_over_under_load(r, outages.cut)


def pause(r):
    fail_over_under_load(r, outages.pause)


def fence(r):
    @contextlib.contextmanager
    def fenced(c, k):
        outages.paxfs(c, k % 3 + 1, "fence", "n%d" % k)
        yield
        outages.paxfs(c, k % 3 + 1, "unfence", "n%d" % k)
    k = r.k
    fail_over_under_load(r, fenced)
    wait_until(lambda: "host_fenced" in outages.reasons(r.c, k), 20, "the old mount stops")
    r.c.mount_with(k, r.c.mount_options or "rw")


def cut_before_commit(r):
    """Without a sync, the write of the commit frame is the only call that can fail the commit."""
    service, writer = r.service, r.processes[0]
    writer.call(do, "one", "PRAGMA wal_checkpoint(TRUNCATE)")
    r.commit_once()
    writer.call(do, "begin", r.random.choice(("OFF", "NORMAL")), 2000, [5])
    with outages.cut(r.c, r.k):
        writer.begin(do, "commit")
        r.start(r.successor())
        r.commit_once()
    end_instance(service, [writer])


def cut_before_query(r):
    """SQLite has all pages in its own cache, so only the lock or the mapped index can stop the query."""
    r.need_locking("fcntl", "ofd")
    service, reader = r.service, r.processes[1]
    r.commit_once()
    reader.call(do, "query")
    r.c.check_equal()
    os.listdir(r.c.mnt(r.successor(), "d")) # recalls the claim, which would also stop the query
    reader.call(do, "query")
    with outages.cut(r.c, r.k):
        k = r.k
        r.start(r.successor())
        r.commit_once()
        reader.begin(do, "query")
        wait_until(lambda: reader.has_returned() or outages.waits_for_page(reader.pid) or
                   str(reader.pid) in outages.paxfs(r.c, k, "ps").output, 20, "the query waits or ends")
    end_instance(service, [reader])


def crashes(r):
    with r.load():
        for number in signal.SIGKILL, None, signal.SIGKILL:
            outages.restart(r.c, r.k, number)
            r.await_commits()


def short_outage(r):
    with r.load(), r.random.choice((outages.cut, outages.pause))(r.c, r.k):
        time.sleep(r.random.uniform(0.2, 1.5))


def killed_processes(r):
    with r.load():
        for index in range(len(r.processes)):
            r.processes[index].end()
            r.processes[index] = r.service.process()
            r.connect(index)
            r.processes[index].begin(do, "work", ledger.stops[0], False)
            r.await_commits()


def turns(r):
    """The other hosts already wait when the instance ends. Daemons fail while the hosts take turns."""
    service, hosts = r.service, r.random.sample(r.c.numbers(), PROCESSES)
    r.service = r.services.new()
    r.processes = [r.service.process() for _ in hosts]
    has_exclusive = False
    for index, (k, process) in enumerate(zip(hosts, r.processes)):
        seed, locking = r.random.random(), r.random.choice(LOCKINGS)
        # An exclusive connection keeps its shared lock while it waits, so two patient ones block each other, also on ext4.
        timeouts_ms = (0, 200) if locking == "exclusive" and has_exclusive else (0, 200, 60000)
        has_exclusive |= locking == "exclusive"
        print("n%d takes turns with %s" % (k, locking), flush=True)
        process.begin(take_turns, ledger.stops[0], r.c.mnt(k, "d/db"), "%s.%d" % (r.guard, index), index, seed, locking,
                      timeouts_ms)
    service.end()

    def await_turns():
        before = ledger.last()
        r.wait(lambda: min(ledger.latest) > before, "each host has a turn")
        r.reached["rounds of turns"] += 1
    await_turns()
    outages.restart(r.c, r.random.choice(hosts), r.random.choice((signal.SIGKILL, None)))
    await_turns()
    with r.random.choice((outages.cut, outages.pause))(r.c, r.random.choice(hosts)):
        time.sleep(r.random.uniform(0.2, 1.5))
    await_turns()
    ledger.stops[0] += 1
    for process in r.processes:
        process.result()
    r.service.end()
    r.start(r.k)


def full_quota(r):
    top = r.c.mnt(r.k, "d")
    with r.load(may_be_full=True):
        goal = ledger.refusals[0] + 10
        run(PAXFS, "quota", "set", top, "--bytes", os.path.getsize(top + "/db") + r.random.randrange(300000))
        r.wait(lambda: ledger.refusals[0] >= goal, "the quota refuses writes")
        run(PAXFS, "quota", "set", top, "--bytes", "1G")


def break_locks(r):
    names = ["db"] if r.locking == "exclusive" else r.random.choice((["db"], ["db-shm"], ["db", "db-shm"]))
    for name in names:
        run(PAXFS, "locks", "--break", r.c.mnt(r.k, "d", name), expect=0 if name == names[0] else None)
    r.reached["broken locks"] += 1


def break_for_another_host(r):
    with hanging(r):
        break_locks(r)
        r.start(r.successor())


def break_for_the_same_host(r):
    with hanging(r):
        break_locks(r)
        if r.random.random() < 0.5:
            outages.restart(r.c, r.k, signal.SIGKILL)
        r.start_beside(r.k)


def cut_and_return(r):
    k = r.k
    with hanging(r):
        with outages.cut(r.c, k):
            r.start(r.successor())
            r.commit_once()
            r.service.end()
        r.c.check_equal()
        r.start_beside(k)


def write_back(path):
    """As the kernel does from time to time. Unlike fsync, this sends no other request."""
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as f:
        ctypes.CDLL(None).sync_file_range(f.fileno(), ctypes.c_long(0), ctypes.c_long(0), 7)


def full_filesystem(r):
    """A snapshot shares FILE-shm, so its writeback needs space. The processes may fail, but must lose no commit."""
    r.need_locking("fcntl", "ofd")
    index, filler = r.c.mnt(r.k, "d/db-shm"), r.c.mnt(r.successor(), "filler")
    write_back(index)
    outages.paxfs(r.c, r.k, "snapshot", "create", "before")
    with r.load():
        pass
    r.commit_once()
    fill_with_reserve(filler)
    r.reached["full filesystems"] += 1
    write_back(index)
    for step in "query", "transaction":
        for process in r.processes:
            with contextlib.suppress(sqlite3.DatabaseError, Exited, ConnectionError):
                process.call(do, "attempt", step, True)
    os.unlink(filler)
    outages.paxfs(r.c, r.k, "snapshot", "delete", "before")
    wait_until(lambda: os.statvfs(r.c.mnt(r.k)).f_bavail > os.statvfs(r.c.mnt(r.k)).f_blocks // 2, 60, "space is freed")
    for process in r.processes:
        with contextlib.suppress(sqlite3.DatabaseError, Exited, ConnectionError):
            process.call(do, "attempt", "verify")
    r.service.end()
    r.start(r.k)


TAKING_FAULTS = cut, pause, break_for_another_host, break_for_the_same_host, cut_and_return
FAULTS = (*TAKING_FAULTS, fence, cut_before_commit, cut_before_query, crashes, short_outage, killed_processes, full_quota,
          turns)


def check_faults(c, home, faults=FAULTS):
    """Every second instance runs on the node @home."""
    global ledger
    outages.need_takeover()
    ledger, count = Ledger(), int(os.environ.get("PAXFS_FAULTS", len(faults)))
    with Services() as services:
        r = Run(c, services, home)
        for fault in [fault for _ in range(count) for fault in r.random.sample(faults, len(faults))][:count]:
            if fault in TAKING_FAULTS: # each way of locking loses the database in turn
                r.need_locking(min(r.random.sample(LOCKINGS, len(LOCKINGS)), key=lambda l: r.reached["losses with " + l]))
                r.reached["losses with " + r.locking] += 1
            print("%s on n%d with %s" % (fault.__name__, r.k, r.locking), flush=True)
            fault(r)
            r.processes[0].call(do, "verify")
        r.service.end()
        r.start(r.successor())
    note(", ".join("%d %s" % (n, what) for what, n in [("commits", ledger.last()), *sorted(r.reached.items())]))
    goals = ["losses with " + locking for locking in LOCKINGS] + ["broken locks", "successors on the same host"]
    missed = [goal for goal in goals + ["full filesystems"] * (full_filesystem in faults) if not r.reached[goal]]
    check(count < len(faults) or not missed, "the run had no " + ", ".join(missed))


@test(limit=LIMIT_S)
def commits_survive_faults_with_write_behind(c):
    outages.prepare(c)
    check_faults(c, 2)


@test(limit=LIMIT_S)
def commits_survive_faults_without_write_behind(c):
    outages.prepare(c, write_behind=False)
    check_faults(c, 2)


@test(limit=LIMIT_S)
def commits_survive_hosts_that_take_turns(c):
    outages.prepare(c)
    check_faults(c, 2, (*TAKING_FAULTS, turns, turns, turns))


@test(up=False, limit=LIMIT_S)
def commits_survive_faults_on_a_light_member(c):
    light_member.up(c)
    outages.prepare(c)
    check_faults(c, light_member.LIGHT)


@test(up=False, limit=LIMIT_S)
def commits_survive_faults_and_a_full_filesystem(c):
    c.give_disks(outages.SMALL_DISK)
    outages.prepare(c, write_behind=False)
    check_faults(c, 2, (*TAKING_FAULTS, full_filesystem, full_filesystem))
