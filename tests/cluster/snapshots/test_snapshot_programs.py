"""PostgreSQL and git recover from snapshots that were taken while they worked and leaders crashed."""
import concurrent.futures, glob, os, signal, subprocess, threading

import harness
from harness import check, note, run, test, wait_until
from postgresql import PARTS_OF_A_TRANSFER, Server
from snapshots import snapshot

SNAPSHOTS_PER_KILL = 10
FILES = 10


def git(directory, *arguments):
    return run("git", "-C", directory, "-c", "user.name=test", "-c", "user.email=test@example.org",
               "-c", "gc.auto=0", "-c", "maintenance.auto=false", *arguments).output


class Repository:
    """Commits to two branches in turn, so that each checkout rewrites all files."""

    def __init__(self, path):
        self.path, self.commits = path, 0
        os.mkdir(path)
        git(path, "init", "--quiet", "--initial-branch=b0")
        self.commit()
        git(path, "branch", "b1")

    def commit(self):
        for i in range(FILES):
            with open(os.path.join(self.path, "f%d" % i), "w") as f:
                f.write("%d %d\n" % (self.commits, i) * 100)
        git(self.path, "add", ".")
        git(self.path, "commit", "--quiet", "--message", "commit %d" % self.commits)
        self.commits += 1

    def work(self, done):
        while not done.is_set():
            git(self.path, "checkout", "--quiet", "b%d" % (self.commits % 2))
            self.commit()


def check_repository(copy, commits):
    git(copy, "fsck", "--full", "--strict")
    found = int(git(copy, "rev-list", "--all", "--count"))
    check(found >= commits, "%s has %d of %d commits" % (copy, found, commits))


def check_database(c, copy, transfers):
    for lock in glob.glob(copy + "/.s.PGSQL.*") + [copy + "/postmaster.pid"]: # their server is still running
        os.unlink(lock)
    server = Server(c, 3)
    server.data = copy
    server.start()
    try:
        server.tool("pg_amcheck", "--install-missing", "--heapallindexed", "--schema=public", "postgres")
        sums = {server.ask("select sum(%s) from %s" % (column, table)) for table, column in PARTS_OF_A_TRANSFER}
        found = count_transfers(server)
    finally:
        server.stop()
    check(len(sums) == 1, "%s has a partly applied transfer: %s" % (copy, sums))
    check(found >= transfers, "%s has %d of %d committed transfers" % (copy, found, transfers))


def count_transfers(server):
    return int(server.ask("select count(*) from pgbench_history"))


def kill_leader(c, k):
    """On the hosts of the programs, only the daemon dies, so that their mounts survive."""
    daemon = c.pid(k)
    if k == 3:
        c.kill(k)
        c.start(k)
    else:
        os.kill(daemon, signal.SIGKILL)

    def has_recovered():
        return c.pid(k) not in (None, daemon) and all((c.status(n) or {}).get("health") == "fine" for n in c.members())
    wait_until(has_recovered, 30, "a new leader, and n%d is back" % k)


@test(limit=600)
def postgresql_and_git_recover_from_snapshots_taken_while_leaders_are_killed(c):
    count, sampled_every = (100, 5) if harness.LONG else (20, 7)
    server, done = Server(c, 1), threading.Event()
    server.make("--no-sync")
    server.start()
    samples, pgbench = [], None

    def progress():
        """The numbers of transfers and commits, if both have grown since the last sample."""
        if worker.done():
            worker.result()
        _, transfers, commits = samples[-1] if samples else (None, 0, 1)
        counts = count_transfers(server), repository.commits
        return counts[0] > transfers and counts[1] > commits and counts

    try:
        server.tool("pgbench", "--initialize", "--quiet", "postgres")
        repository = Repository(c.mnt(2, "git"))
        pgbench = subprocess.Popen(server.command("pgbench", "--client=2", "--no-vacuum", "--time=3600", "postgres"),
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **server.options())
        with concurrent.futures.ThreadPoolExecutor() as pool:
            worker, killer = pool.submit(repository.work, done), None
            try:
                for i in range(count):
                    if i % SNAPSHOTS_PER_KILL == 0:
                        if killer:
                            killer.result()
                        leader = c.leader()
                        survivors = [k for k in c.members() if k != leader]
                    if i % SNAPSHOTS_PER_KILL == 2:
                        killer = pool.submit(kill_leader, c, leader)
                    if i % sampled_every == 3:
                        samples.append(("s%d" % i, *wait_until(progress, 60, "both programs make progress")))
                    snapshot(c, survivors[i % 2], "create", "s%d" % i)
                killer.result()
            finally:
                done.set()
            worker.result()
        check(pgbench.poll() is None, "pgbench has failed")
    finally:
        if pgbench:
            pgbench.kill()
            pgbench.wait()
        server.stop()

    for name, transfers, commits in samples:
        copy = os.path.join(c.dir, name)
        run("cp", "-a", c.mnt(3, ".paxfs", "snapshots", name), copy)
        check_repository(os.path.join(copy, "git"), commits)
        check_database(c, os.path.join(copy, "pg"), transfers)
        run("rm", "-rf", copy)
    note("%d of %d snapshots checked; %d transfers, %d commits" % (len(samples), count, *samples[-1][1:]))
