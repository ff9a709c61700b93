"""PostgreSQL with the mount option `relaxed`, under random faults."""
import collections, contextlib, glob, os, random, select, signal, subprocess, time

import early_changes, harness, outages, seeds
from early_changes import await_drained, early_count, early_total, late_count
from files import MIB, read
from harness import TESTS, check, note, run, test, wait_end, wait_until
from postgresql import PARTS_OF_A_TRANSFER, Server
from quota_commands import quota


@test(up=False, limit=600)
def postgresql_loses_no_commit_in_failovers_on_relaxed_mounts(c):
    TESTS["postgresql_failover.postgresql_loses_no_commit_in_failovers_of_every_kind"](early_changes.up(c))
    check(early_total(c), "no change was early")


# ---- one host, whose writes are late

class Database(Server):
    """With small buffers, the backends write data pages all the time."""

    def __init__(self, c, k):
        super().__init__(c, k)
        self.c, self.k, self.local, self.commits = c, k, os.path.join(c.dir, "local"), 0
        os.mkdir(self.local)
        run("chown", "postgres:postgres", self.local)
        self.make("--data-checksums", "--wal-segsize=1", "--no-sync")
        quota("set", self.data, "--bytes", 1024 * MIB)
        with open(self.data + "/postgresql.conf", "a") as f:
            f.write("shared_buffers = 1MB\nmin_wal_size = 2MB\nmax_wal_size = 4MB\ndynamic_shared_memory_type = sysv\n")
        self.start()
        self.tool("pgbench", "--initialize", "--quiet", "postgres")

    def count(self):
        return int(self.ask("select count(*) from pgbench_history"))

    def await_serving(self):
        """A server that could not write its log has stopped, or is recovering."""
        def is_ready():
            time.sleep(0.1)
            if run(*self.command("pg_ctl", "status"), **self.options(), expect=None).code:
                self.start()
            return run(*self.command("pg_isready", "--quiet"), **self.options(), expect=None).code == 0
        wait_until(is_ready, 60, "PostgreSQL serves")

    @contextlib.contextmanager
    def load(self, may_fail):
        """pgbench logs each commit. It ends when its connections are terminated."""
        def await_commits():
            goal = self.count() + 30
            wait_until(lambda: check(process.poll() is None, "pgbench has ended") or self.count() >= goal, 60, "transactions commit")

        process = subprocess.Popen(
            self.command("pgbench", "--no-vacuum", "--client=2", "--time=3600", "--log", "--log-prefix=%s/commits" % self.local,
                         "postgres"), stdin=subprocess.DEVNULL, **self.options())
        try:
            await_commits()
            yield
            if not may_fail:
                await_commits()
            self.await_serving()
            self.ask("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'pgbench'")
            wait_end(process, 30)
        finally:
            process.kill()

    def crash(self):
        """The next start recovers from the files alone."""
        self.tool("pg_ctl", "stop", "--wait", "--mode=immediate")

    def verify(self):
        commits = sum(read(path).count(b"\n") for path in glob.glob(self.local + "/commits.*"))
        check(0 < commits <= self.count(), "%d of %d commits are stored" % (self.count(), commits))
        sums = {self.ask("select sum(%s) from %s" % (column, table)) for table, column in PARTS_OF_A_TRANSFER}
        check(len(sums) == 1, "a transfer is partly applied: %s" % sums)
        return commits


def crash_daemon(c, k):
    outages.crash_daemon(c, k)
    return contextlib.nullcontext()


@contextlib.contextmanager
def cut_and_crash_daemon(c, k):
    with outages.cut(c, k):
        yield
        outages.crash_daemon(c, k)


@contextlib.contextmanager
def cut_and_fill_quota(c, k):
    top = c.mnt(k % 3 + 1, "pg")
    with outages.cut(c, k):
        yield
        early_changes.fill_quota(top)
    await_drained(c, k)
    quota("set", top, "--bytes", 1024 * MIB)
    os.unlink(top + "/ballast")


@test(up=False, limit=900)
def postgresql_loses_no_commit_when_its_writes_are_late(c):
    """Its fences are in the test of failovers."""
    def is_early():
        before = early_count(c, k)
        time.sleep(0.3)
        return early_count(c, k) > before

    outages.need_takeover()
    outages.prepare(early_changes.up(c))
    k, counts = c.follower(), collections.Counter()
    faults = seeds.Deck(random, (outages.cut, outages.pause, crash_daemon, cut_and_crash_daemon, cut_and_fill_quota))
    db = Database(c, k)
    try:
        for _ in seeds.rounds(len(faults.cards) * (5 if harness.LONG else 1), counts, ["late changes"]):
            fault = faults.draw()
            print(fault.__name__, flush=True)
            with db.load(may_fail=fault is cut_and_fill_quota):
                wait_until(is_early, 30, "n%d replies early" % k)
                before = 0 if fault in (crash_daemon, cut_and_crash_daemon) else late_count(c, k)
                with fault(c, k):
                    os.listdir(c.mnt(k % 3 + 1, "pg", "pg_wal")) # ends the generation
            counts["late changes"] += late_count(c, k) - before
            check("write_refused" not in outages.reasons(c, k), "a write was refused")
            db.crash()
            db.start()
            commits = db.verify()
        db.tool("pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check", "postgres")
        db.stop()
    finally:
        c.heal()
        print(read(db.log).decode()[-3000:]) # shown only after a failure
        db.tool("pg_ctl", "stop", "--mode=immediate", expect=None)
    faults.check_drawn()
    note("%d commits, %d late changes" % (commits, counts["late changes"]))


# ---- a reboot

IMPORT = "insert into imported select generate_series(1, 100000000)"


def kill_processes(postmaster):
    """As a service manager does when the server does not stop. Without a quorum, the processes may not exit yet."""
    os.kill(postmaster, signal.SIGSTOP)
    processes = [postmaster, *map(int, read("/proc/%d/task/%d/children" % (postmaster, postmaster)).split())]
    pidfds = [os.pidfd_open(pid) for pid in processes]
    for pidfd in pidfds:
        signal.pidfd_send_signal(pidfd, signal.SIGKILL)
    return pidfds


def reboot_during_import(c, k, db):
    """Returns the files with a refused write. An import writes data pages, and waits for no sync of theirs."""
    postmaster = int(read(db.data + "/postmaster.pid").split()[0])
    before = early_count(c, k)
    importer = subprocess.Popen(db.command("psql", "--no-psqlrc", "--command", IMPORT), stdin=subprocess.DEVNULL, **db.options())
    try:
        wait_until(lambda: early_count(c, k) > before + 200, 60, "n%d replies early" % k)
        with outages.cut(c, k):
            os.listdir(c.mnt(k % 3 + 1, "pg", "base", "5")) # ends the generation
            pidfds = kill_processes(postmaster)
            outages.paxfs(c, k, "stop")
            wait_until(lambda: not c.pid(k) and len(select.select(pidfds, [], [], 0)[0]) == len(pidfds), 30, "all processes exit")
    finally:
        importer.kill()
        importer.wait()
    c.start(k)
    await_drained(c, k)
    os.unlink(db.data + "/postmaster.pid") # its process may still be a zombie
    os.unlink(db.data + "/.s.PGSQL.5432.lock")
    return early_changes.refused_paths(c, k)


@test(up=False, limit=600)
def postgresql_recovers_by_itself_after_a_clean_reboot_during_an_outage(c):
    def attempt():
        refused = reboot_during_import(c, k, db)
        db.start()
        db.ask("checkpoint")
        check(db.ask("select count(*) from orders") == "1000", "a commit is lost")
        return any("/base/" in path for path in refused)

    outages.prepare(early_changes.up(c))
    k = c.follower()
    db = Database(c, k)
    try:
        db.ask("create table orders as select generate_series(1, 1000); create table imported (n int)")
        wait_until(attempt, 120, "a write of a table is refused")
        db.stop()
    finally:
        c.heal()
        print(read(db.log).decode()[-3000:])
        db.tool("pg_ctl", "stop", "--mode=immediate", expect=None)
