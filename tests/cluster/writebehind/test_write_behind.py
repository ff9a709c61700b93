"""Ordinary programs in claimed directories: one fault loses nothing, with any number of voters."""
import ctypes, errno, json, os, signal, subprocess, threading

from changes import Changes
from harness import PAXFS, check, note, run, test, wait_end, wait_until
from postgresql import Server
from unconfirmed import (LEASE_S, Call, check_no_loss, check_waiting, cut_off_during, end_generation, fsync, other_than,
                         read, start, write)

MIB = 1 << 20
IDLE_S = 5 # CLAIMER_IDLE_NS in fs/writebehind/claimer.h


def followers(c):
    leader = c.leader()
    return [k for k in c.running() if k != leader]


def visit_during_pause(c, k, directory):
    """Pause node @k until another node has listed @directory. No process may be started during the pause: it
    would close its inherited descriptors of the mount, and wait for the daemon."""
    path, pid = c.mnt(other_than(c, k), directory), c.pid(k)
    os.kill(pid, signal.SIGSTOP)
    try:
        os.listdir(path)
    finally:
        os.kill(pid, signal.SIGCONT)


# ---- a pause, a cut, a slow link, a power cut

@test()
def a_sync_after_a_pause_succeeds_and_earlier_changes_survive(c):
    """Each way replaces the contents of a file f before the pause, and returns the sync that follows it."""
    def sync_file(at):
        write(at("f"), b"new")
        return lambda: run("sync", "-d", at("f"))

    def sync_directory(at):
        os.rename(at("tmp"), at("f"))
        return lambda: fsync(at(""))

    def sync_open_target_directory(at):
        fd = os.open(at(""), os.O_RDONLY)
        os.rename(at("sub/tmp"), at("f"))
        return lambda: os.fsync(fd)

    def sync_marker(at):
        write(at("f"), b"new")
        return lambda: write(at("done"), b"done", os.O_CREAT | os.O_SYNC)

    def close(at):
        fd = os.open(at("f"), os.O_WRONLY)
        os.write(fd, b"new")
        return lambda: os.close(fd)

    ways = sync_file, sync_directory, sync_open_target_directory, sync_marker, close
    for k in followers(c):
        directory = "by-n%d" % k
        top = c.claim(k, directory)
        places = {way: lambda name, way=way: os.path.join(top, way.__name__, name) for way in ways}
        for at in places.values():
            os.makedirs(at("sub"))
            for name, data in ("f", b"old"), ("tmp", b"new"), ("sub/tmp", b"new"):
                write(at(name), data)
        fsync(top)
        syncs = [way(at) for way, at in places.items()]
        visit_during_pause(c, k, directory)
        for sync in syncs:
            sync()
        for n in (1, 2, 3):
            lost = [way.__name__ for way in ways if read(c.mnt(n, directory, way.__name__, "f")) != b"new"]
            check(not lost, "n%d reads the old contents after %s" % (n, lost))
    check_no_loss(c)


@test(limit=180)
def a_copy_that_is_paused_while_another_host_lists_its_target_is_complete(c):
    source = os.path.join(c.dir, "source")
    os.mkdir(source)
    for i in range(400):
        write(os.path.join(source, "f%d" % i), b"%d\n" % i)
    tools = {"tar": 'tar cf - -C "$0" . | tar xf - -C "$1"', "cp": 'cp -r "$0"/. "$1"', "rsync": 'rsync -r "$0"/ "$1"'}
    for k, (name, command) in zip(followers(c) + [c.leader()], tools.items()):
        target = c.claim(k, name)
        copy = subprocess.Popen(["sh", "-c", command + ' && sync -d "$1"', source, target])
        wait_until(lambda: len(os.listdir(target)) > 20, 10, "%s has begun" % name)
        visit_during_pause(c, k, name)
        check(wait_end(copy, 30) == 0, "%s failed" % name)
        run("diff", "-rq", source, c.mnt(other_than(c, k), name))
    check_no_loss(c)


class Session:
    """One connection to PostgreSQL. A new one would have to read files, which a cut-off host cannot."""

    def __init__(self, server):
        self.psql = subprocess.Popen(server.command("psql", "-XAtq", "-v", "ON_ERROR_STOP=1"), text=True, bufsize=1,
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE, **server.options())

    def ask(self, query):
        self.psql.stdin.write(query + ";\n\\echo done\n")
        lines = []
        for line in self.psql.stdout:
            if line == "done\n":
                return "".join(lines).strip()
            lines.append(line)
        check(False, "psql ended in: %s" % query)

    def close(self):
        self.psql.stdin.close()
        wait_end(self.psql, 10)


@test(limit=300)
def postgresql_keeps_the_pages_that_it_evicts_while_its_host_is_cut_off(c):
    """A backend writes dirty pages without a sync. The checkpointer later syncs the file through another
    descriptor, and the write-ahead log for these pages is then never replayed."""
    k, rows, tables = c.follower(), 4000, range(8)
    server = Server(c, k)
    server.make("--no-sync")
    write(os.path.join(server.data, "postgresql.conf"), b"shared_buffers = 2MB\nautovacuum = off\n", os.O_APPEND)
    server.start()
    try:
        session = Session(server)
        evict = "select " + " + ".join("(select count(*) from filler%d)" % i for i in tables)
        for i in tables:
            session.ask("create table filler%d as select g, repeat('x', 100) from generate_series(1, 3000) g" % i)
        session.ask("create table account as select g as id, 0 as balance, repeat('x', 20) "
                    "from generate_series(1, %d) g" % rows)

        def prepare(_):
            session.ask(evict)
            session.ask("checkpoint")
            session.ask("update account set balance = balance + 1")
            return {"query": lambda: session.ask(evict)}
        _, calls = cut_off_during(c, k, "beside", prepare)
        end_generation(c, k, lambda n: os.listdir(c.mnt(n, "pg")))
        c.heal()
        check(calls["query"].result() == "24000", "the query during the cut is wrong")
        session.ask("checkpoint")
        session.close()
    finally:
        c.heal()
        server.stop()
    server.start()
    found = server.ask("select count(*), count(distinct balance), min(balance) > 0 from account")
    server.stop()
    check(found == "%d|1|t" % rows, "rows|different balances|updated: %s" % found)
    check_no_loss(c)


@test()
def a_host_on_a_slow_link_loses_no_write_when_another_host_lists_its_directory(c):
    """The link needs more than a second for one write, so the host appears to hang."""
    k, data = c.follower(), os.urandom(2 * MIB)
    fd = os.open(os.path.join(c.claim(k, "slow"), "f"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.fsync(fd)
    before = c.changes_made(k)
    c.slow_down(k, 500)
    writer = Call("write", lambda: os.write(fd, data[:MIB]) + os.write(fd, data[MIB:]))
    wait_until(lambda: c.changes_made(k) > before or writer.has_returned(), 20, "a buffered write")
    os.listdir(c.mnt(other_than(c, k), "slow"))
    c.heal()
    check(writer.result() == len(data), "a write was short")
    os.close(fd)
    for n in (1, 2, 3):
        found = read(c.mnt(n, "slow/f"))
        check(found == data, "n%d reads other data: %d of %d bytes" % (n, len(found), len(data)))
    check_no_loss(c)


@test()
def files_survive_a_power_cut_of_their_host_with_or_without_syncfs(c):
    """The case without a sync also covers sync(2), which does not reach the daemon."""
    data, names = b"x" * 20000, ["f%d" % i for i in range(300)]
    for directory, sync in ("syncfs", ctypes.CDLL(None).syncfs), ("unsynced", lambda fd: 0):
        k = c.follower()
        n, top = other_than(c, k), c.claim(k, directory)
        fd = os.open(top, os.O_RDONLY)
        for name in names:
            write(os.path.join(top, name), data)
        check(sync(fd) == 0, "syncfs failed")
        c.signal(k, signal.SIGKILL)
        whole = [name for name in os.listdir(c.mnt(n, directory)) if read(c.mnt(n, directory, name)) == data]
        check(len(whole) == len(names), "%s: %d of %d files are whole" % (directory, len(whole), len(names)))
        wait_until(lambda: not c.pid(k), 10, "the daemon has ended")
        c.start(k)


# ---- without a fault

@test(shared=True)
def fallocate_in_a_claimed_directory_checks_for_space(c):
    space = os.statvfs(c.mnt(1))
    fd = os.open(os.path.join(c.claim(1, "allocated"), "f"), os.O_WRONLY | os.O_CREAT)
    Call("fallocate", lambda: os.posix_fallocate(fd, 0, 10 * space.f_blocks * space.f_frsize)).check_fails(errno.ENOSPC)
    check(os.fstat(fd).st_size == 0, "the failed call changed the size")
    os.posix_fallocate(fd, 0, MIB)
    check(os.stat(c.mnt(2, "allocated/f")).st_size == MIB, "a small fallocate had no effect")


@test(shared=True)
def a_reader_beside_several_writers_of_the_same_file_is_not_starved(c):
    """The file nearly always has an unconfirmed change, unless new changes wait for the reader."""
    path, stop, size = os.path.join(c.claim(2, "contended"), "f"), threading.Event(), 4096
    counts = [0] * 6
    write(path, bytes(size * len(counts)))

    def writer(i):
        fd = os.open(path, os.O_WRONLY)
        while not stop.is_set():
            os.pwrite(fd, b"%*d" % (size, counts[i] + 1), i * size)
            counts[i] += 1

    def reader():
        for _ in range(200):
            before = list(counts)
            data = read(path)
            found = [int(data[i * size:(i + 1) * size]) for i in range(len(counts))]
            check(all(f >= b for f, b in zip(found, before)), "read %s after the writes %s" % (found, before))

    before = c.changes_made(2)
    writers = start({"writer %d" % i: lambda i=i: writer(i) for i in range(len(counts))})
    try:
        wait_until(lambda: all(counts), 10, "all writers have begun")
        Call("the reader", reader).result()
        goal = [count + 10 for count in counts]
        wait_until(lambda: all(count >= g for count, g in zip(counts, goal)), 10, "the writers continue")
    finally:
        stop.set()
    for call in writers.values():
        call.result()
    check(c.changes_made(2) > before + len(counts), "the writers did not use write-behind")
    note("%d writes beside 200 reads" % sum(counts))


@test()
def an_idle_claim_is_given_up_so_that_no_host_has_to_recall_it(c):
    k = c.follower()
    n = other_than(c, k)
    write(os.path.join(c.claim(k, "idle"), "f"), b"data")
    check(c.status(n)["ahead"]["claimed_by"] == "n%d" % k, "n%d has no claim" % k)
    wait_until(lambda: not c.status(n)["ahead"]["claimed_by"], IDLE_S + 1, "the claim is given up")
    check(read(c.mnt(n, "idle/f")) == b"data", "the file differs")
    check(c.status(n)["ahead"]["recalls"] == 0, "n%d had to recall a claim" % n)
    c.claim(k, "idle")


# ---- other numbers of voters

def crash_daemon_under_load(c, k, name):
    c.claim(k, name + "-claimed")
    work, before = Changes(c, k, name), c.changes_made(k)
    wait_until(lambda: c.changes_made(k) > before + 100, 10, "n%d uses write-behind" % k)
    pid = c.pid(k)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, pid), 10, "the next daemon")
    wait_until(lambda: c.changes_made(k) > 100 or work.has_ended(), 20, "n%d uses write-behind again" % k)
    work.end()
    for n in c.running():
        work.kept(n)


def check_waits_when_cut_off(c, k):
    def prepare(directory):
        return {"mkdir": lambda: os.mkdir(c.mnt(k, directory, "new"))}
    directory, calls = cut_off_during(c, k, "cut-n%d" % k, prepare)
    check_waiting(calls, LEASE_S)
    c.heal()
    calls["mkdir"].result()
    check(os.listdir(c.mnt(other_than(c, k), directory)) == ["new"], "the directory is missing")


def cut_power_under_load(c, k):
    c.claim(k, "power")
    work, before = Changes(c, k, "power/work"), c.changes_made(k)
    wait_until(lambda: c.changes_made(k) > before + 100, 10, "n%d uses write-behind" % k)
    c.signal(k, signal.SIGKILL)
    work.wait()
    wait_until(lambda: not c.pid(k), 10, "the daemon has ended")
    return work


@test(nodes=1)
def a_single_voter_uses_write_behind_and_a_crash_of_its_daemon_loses_nothing(c):
    crash_daemon_under_load(c, 1, "work")
    check_no_loss(c)


@test(nodes=2)
def with_two_voters_a_change_needs_both_and_either_may_lose_power(c):
    for choose in c.follower, c.leader:
        k = choose()
        check_waits_when_cut_off(c, k)
        work = cut_power_under_load(c, k)
        c.start(k)
        check(work.kept(1) == work.kept(2), "the hosts differ")
        run("rm", "-r", c.mnt(k, "power"))
    check_no_loss(c)


@test(nodes=1, verify=False)
def a_learner_uses_write_behind_but_needs_the_voters_to_confirm(c):
    token = json.loads(c.member(1, "add", "n2", "--learner", "--json").output)["token"]
    os.makedirs(c.node(2))
    run(PAXFS, "join", "--state", c.state(2), "--listen", "127.0.0.2:%d" % c.port, token)
    run(PAXFS, "mount", c.state(2), c.mnt(2))
    check_waits_when_cut_off(c, 2)
    crash_daemon_under_load(c, 2, "work")
    check(c.role("n2", 1) == "learner", "n2 is a %s" % c.role("n2", 1))
    run(PAXFS, "verify", "--state", c.state(1))
    cut_power_under_load(c, 2).kept(1)
