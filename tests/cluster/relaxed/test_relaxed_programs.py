"""Real programs, and the workloads of other tests, with the mount option `relaxed`.

The tests of speed count the slots that were not early. Each of them costs its program at most one round trip."""
import collections, contextlib, glob, io, os, random, sqlite3, subprocess, tarfile, time

import early_changes, harness, light_member, memory, outages, seeds
from early_changes import Job, await_drained, early_count, late_count, scene
from files import MIB, mode_of, read, write
from harness import TESTS, check, note, run, test, wait_end, wait_until
from postgresql import PARTS_OF_A_TRANSFER, Server
from quota_commands import quota
from releases import await_level_begun
from unconfirmed import fsync


def count_waits(c, k, action):
    def slot():
        os.utime(c.mnt(k)) # a synchronous change, which returns when all earlier ones are applied
        return int(read(c.mnt(k, ".paxfs", "slot")))
    before = slot() - early_count(c, k)
    action()
    return slot() - early_count(c, k) - before


def check_waits(c, k, limit, prepare):
    """prepare(directory) returns the action. On a busy machine, a host can lose its lease, so the best attempt counts.
    Returns the directory of that attempt, relative to the mount."""
    counts = []
    for attempt in range(10):
        name = "attempt%d" % attempt
        action = prepare(c.claim(k, name))
        counts.append(count_waits(c, k, action))
        if counts[-1] <= limit:
            note("%d slots were not early" % counts[-1])
            return name
    raise harness.Failed("more than %d slots were not early: %s" % (limit, counts))


@test(up=False)
def a_checkpoint_does_not_wait_for_each_page(c):
    def prepare(directory):
        db = stack.enter_context(contextlib.closing(sqlite3.connect(directory + "/db", isolation_level=None)))
        db.executescript("""CREATE TABLE pages AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 600)
            SELECT 2 AS version, randomblob(3000) AS body FROM n;
            PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0; UPDATE pages SET version = 3 WHERE rowid % 2""")
        return lambda: check(db.execute("PRAGMA wal_checkpoint").fetchone()[2] >= 300, "the checkpoint is too small")

    k = early_changes.up(c).follower()
    with contextlib.ExitStack() as stack:
        name = check_waits(c, k, 75, prepare)
    with contextlib.closing(sqlite3.connect(c.mnt(k % 3 + 1, name, "db"))) as db:
        check(db.execute("SELECT sum(version) FROM pages").fetchone() == (1500,), "another host reads old rows")


@test(up=False)
def sed_does_not_wait_for_each_write(c):
    def prepare(directory):
        write(directory + "/dump.sql", dump)
        return lambda: run("sed", "-i", "s/old/new/", directory + "/dump.sql")

    dump = b"".join(b"insert into links values ('http://old.example/page/%d');\n" % n for n in range(50000))
    k = early_changes.up(c).follower()
    name = check_waits(c, k, 50, prepare)
    check(read(c.mnt(k % 3 + 1, name, "dump.sql")) == dump.replace(b"old", b"new"), "another host reads wrong data")


@test(up=False)
def tar_waits_about_once_per_file(c):
    files, archive = {"src/f%d" % i: random.randbytes(4096) for i in range(60)}, os.path.join(early_changes.up(c).dir, "files.tar")
    with tarfile.open(archive, "w") as tar:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(data), 0o664, 1700000000
            tar.addfile(entry, io.BytesIO(data))
    k = c.follower()
    top = check_waits(c, k, 1.5 * len(files), lambda directory: lambda: (run("tar", "-C", directory, "-xf", archive), fsync(directory)))
    with outages.cut(c, k):
        for name, data in files.items():
            path = c.mnt(k % 3 + 1, top, name)
            check((read(path), mode_of(path), os.stat(path).st_mtime) == (data, 0o664, 1700000000), name + " is wrong")


# ---- the workloads of other tests

def count_early(c):
    return sum(early_count(c, k) for k in c.running())


def run_workload(c, name):
    """The hosts of the workloads share their directories, so other files must provide early changes."""
    def fill():
        for k in c.members():
            path = c.mnt(k, "own-%d" % k, "file")
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb", 0) as f:
                for line in early_changes.lines(50):
                    f.write(line)
            check(read(path) == b"".join(early_changes.lines(50)), "n%d reads wrong data" % k)

    memory.up(early_changes.configure(c))
    await_level_begun(c)
    with light_member.repeating(fill):
        TESTS[name](c)
    check(count_early(c), "no change was early")


@test(up=False, limit=900)
def fsx_passes_on_relaxed_mounts(c):
    run_workload(c, "differential.files_changed_in_every_way_from_all_hosts_in_turn_have_the_bytes_of_a_model")


@test(up=False, limit=900)
def fsx_passes_on_one_relaxed_mount(c):
    k, seconds = early_changes.up(c).follower(), 300 if harness.LONG else 5
    for options in (), ("--aio",):
        before = early_count(c, k)
        run(memory.FSX, *options, c.claim(k, "fsx" + "".join(options)), "--seconds", seconds, timeout=seconds + 60)
        check(early_count(c, k) > before, "no change was early")
    note("%d early changes" % early_count(c, k))


@test(up=False, limit=900)
def calls_on_relaxed_mounts_are_linearizable(c):
    run_workload(c, "differential.what_any_process_sees_is_never_behind_what_has_returned_on_any_host")


@test(up=False, limit=400)
def relaxed_mounts_behave_like_a_local_disk(c):
    TESTS["differential.random_operations_on_random_hosts_do_what_a_local_disk_does"](early_changes.configure(c))
    check(count_early(c), "no change was early")


@test(up=False, limit=600)
def sqlite_loses_no_commit_on_relaxed_mounts(c):
    mount_with = c.mount_with
    c.mount_with = lambda k, _: mount_with(k, "relaxed") # after a fence
    TESTS["sqlite_random.commits_survive_faults_with_write_behind"](early_changes.up(c))
    check(count_early(c), "no change was early")


@test(up=False, limit=600)
def postgresql_loses_no_commit_in_failovers_on_relaxed_mounts(c):
    TESTS["postgresql_failover.postgresql_loses_no_commit_in_failovers_of_every_kind"](early_changes.up(c))
    check(count_early(c), "no change was early")


# ---- PostgreSQL on one host, whose writes are late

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


def kill_daemon(c, k):
    outages.crash_daemon(c, k)
    return contextlib.nullcontext()


@contextlib.contextmanager
def cut_and_kill_daemon(c, k):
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
    faults = seeds.Deck(random, (outages.cut, outages.pause, kill_daemon, cut_and_kill_daemon, cut_and_fill_quota))
    db = Database(c, k)
    try:
        for _ in seeds.rounds(len(faults.cards) * (5 if harness.LONG else 1), counts, ["late changes"]):
            fault = faults.draw()
            print(fault.__name__, flush=True)
            with db.load(may_fail=fault is cut_and_fill_quota):
                wait_until(is_early, 30, "n%d replies early" % k)
                before = 0 if fault in (kill_daemon, cut_and_kill_daemon) else late_count(c, k)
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
