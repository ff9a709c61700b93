"""Locks between hosts: processes on different mounts, and daemons that hang."""
import errno, fcntl, os, signal, sqlite3, struct, subprocess

from harness import PAXFS, check, note, now, run, test, wait_end, wait_until
from lock_users import COUNTER, locks, place, python
from services import Services

# Takes a flock, says so, and does what it is told by lines: write (says what became of it) or end.
HOLDER = """
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
fcntl.flock(fd, fcntl.LOCK_EX)
print("locked", flush=True)
for line in sys.stdin:
    try:
        os.pwrite(fd, sys.argv[2].encode(), 0)
        print("written", flush=True)
    except OSError as e:
        print(e.errno, flush=True)
"""


def holder(path, text):
    return python(HOLDER, path, text, stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def tell(process, line):
    process.stdin.write(line + "\n")
    process.stdin.flush()
    return process.stdout.readline().strip()


@test(shared=True)
def a_number_that_is_guarded_by_a_lock_loses_no_addition(c):
    times = 10
    for way in ("flock", "fcntl", "ofd"):
        path = place(c, way)
        with open(path(1), "w") as f:
            f.write("0")
        counters = [python(COUNTER, path(k), way, times) for k in (1, 2, 3)]
        for counter in counters:
            check(wait_end(counter, 60) == 0, "a process that counts under %s failed" % way)
        with open(path(2)) as f:
            counted = int(f.read())
        check(counted == 3 * times, "%s: %d of %d additions" % (way, counted, 3 * times))


@test(shared=True)
def the_kill_of_who_holds_a_lock_gives_it_to_who_waits_on_another_host(c):
    path = place(c, "held")
    first = holder(path(1), "a")
    check(first.stdout.readline() == "locked\n", "not locked")
    second = holder(path(2), "b")
    first.kill()
    check(second.stdout.readline() == "locked\n", "who waits did not get it")
    second.kill()
    first.wait(), second.wait()


@test(shared=True)
def what_the_last_close_frees_is_free_for_other_hosts_when_it_returns(c):
    def flock(fd):
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def ofd(fd): # F_OFD_SETLK
        fcntl.fcntl(fd, 37, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
    path = place(c, "closed")
    for i in range(60):
        here, there = i % 3 + 1, (i + 1 + i // 3 % 2) % 3 + 1
        lock = (flock, ofd)[i // 6 % 2]
        fds = [os.open(path(k), os.O_RDWR) for k in (here, there)]
        lock(fds[0])
        try:
            lock(fds[1])
            check(False, "two have it")
        except BlockingIOError:
            pass
        os.close(fds[0])
        try:
            lock(fds[1])
        except BlockingIOError:
            check(False, "n%d is refused what n%d has closed, by %s" % (there, here, lock.__name__))
        os.close(fds[1])


@test(shared=True)
def getlk_reports_an_ofd_lock_exactly_until_its_last_close(c):
    def command(fd, number):
        reply = fcntl.fcntl(fd, number, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
        return struct.unpack_from("h", reply)[0]
    path = place(c, "reported")
    for i in range(90):
        owner, observer = os.open(path(1), os.O_RDWR), os.open(path(1 + i % 3 // 2), os.O_RDWR)
        getlk = (fcntl.F_OFD_GETLK, fcntl.F_GETLK)[i % 2]
        command(owner, fcntl.F_OFD_SETLK)
        check(i >= 6 or command(observer, getlk) == fcntl.F_WRLCK, "a held lock is not reported")
        os.close(owner)
        check(command(observer, getlk) == fcntl.F_UNLCK, "a closed lock is reported in round %d" % i)
        os.close(observer)


@test(shared=True)
def a_file_can_have_more_than_1024_shared_locks(c):
    path = place(c, "crowded")
    with open(path(1)) as f:
        for i in range(1100):
            fcntl.lockf(f, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 2 * i + 1)
        with open(path(2)) as other:
            fcntl.lockf(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
        wait_until(lambda: len(locks(c, 3, "held")) == 1100, 10, "1100 locks in the list")


@test(shared=True)
def the_fencing_token_of_a_lock_grows_with_each_grant(c):
    path, last = place(c, "token"), 0
    for i in range(24):
        with open(path(1 if i % 4 else i // 4 % 3 + 1)) as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            token = int(os.getxattr(f.fileno(), "paxfs.lock_slot"))
            check(last < token < 1 << 62, "%d after %d" % (token, last))
            last = token


@test(shared=True)
def whoever_waits_gets_its_turn_in_the_order_of_coming(c):
    path = place(c, "queue")
    processes = []
    for i, k in enumerate((1, 3, 2, 1, 3)):
        processes.append(holder(path(k), str(i)))
        wait_until(lambda: len(locks(c, 2, "held")) == 1 and len(locks(c, 2, "waiting")) == i, 20,
                   "%d wait" % i)
    for process in processes:
        check(process.stdout.readline() == "locked\n", "not locked")
        process.kill()
        process.wait()


@test(shared=True)
def a_shell_that_shares_a_lock_runs_programs_that_share_it_though_a_writer_waits(c):
    path = place(c, "nested")
    script = """exec 9<nested; flock -s 9; echo locked; read go
                for i in $(seq 40); do flock -s nested true; done; echo done"""
    shell = subprocess.Popen(["bash", "-c", script], cwd=os.path.dirname(path(1)), text=True,
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    check(shell.stdout.readline() == "locked\n", "not locked")
    writer = holder(path(2), "w")
    wait_until(lambda: len(locks(c, 2, "waiting")) == 1, 20, "the writer waits")
    check(tell(shell, "go") == "done", "the shell failed")
    shell.wait()
    check(writer.stdout.readline() == "locked\n", "the writer did not get it")
    writer.kill()
    writer.wait()


@test(shared=True)
def a_lock_that_is_broken_is_anothers_at_once(c):
    path = place(c, "broken")
    first = holder(path(1), "a")
    check(first.stdout.readline() == "locked\n", "not locked")
    second = holder(path(2), "b")
    run(PAXFS, "locks", "--break", path(3))
    check(second.stdout.readline() == "locked\n", "who waits did not get it")
    check(tell(first, "write") == "5", "it still writes")
    check(tell(second, "write") == "written", "the new holder cannot write")
    for process in (first, second):
        process.kill()
        process.wait()


@test(shared=True)
def only_a_file_on_a_mount_has_locks_to_be_broken(c):
    said = run(PAXFS, "locks", "--state", c.state(3), "--break", c.log_path(3), expect=1).output
    check("is not on a paxfs mount" in said, said)


# sqlite3 asks without waiting, again and again, and so may starve for long on a busy machine.
INSERTS = """
import sqlite3, sys
path, host, rows = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
db = sqlite3.connect(path, timeout=500, isolation_level=None)
for i in range(rows):
    db.execute("insert into t values (?, ?)", (host, i))
"""


@test(shared=True)
def a_database_that_two_hosts_write_to_stays_whole(c):
    rows = 15
    path = place(c, "db")
    db = sqlite3.connect(path(1))
    db.execute("create table t (host integer, i integer)")
    db.commit()
    db.close()
    writers = [python(INSERTS, path(k), k, rows) for k in (1, 2)]
    for writer in writers:
        check(wait_end(writer, 100) == 0, "a writer failed")
    db = sqlite3.connect(path(3))
    found = db.execute("select count(*), count(distinct host * 1000 + i) from t").fetchone()
    whole = db.execute("pragma integrity_check").fetchone()[0]
    db.close()
    check(found == (2 * rows, 2 * rows), "%s rows of %d" % (found, 2 * rows))
    check(whole == "ok", whole)


@test(limit=90)
def a_host_that_hangs_loses_its_locks_and_writes_nothing_under_them(c):
    with Services() as services:
        lose_lock(c, services.new().process(), services.new().process())


def lock_file(path):
    fd = os.open(path, os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    return fd


def lose_lock(c, loser, bystander):
    victim = c.follower()
    by = next(k for k in c.running() if k != victim)
    path = place(c, "guarded", victim)
    with open(path(victim), "w") as f:
        f.write("-")
    open(c.mnt(by, "free"), "w").close()
    write = os.pwrite, loser.call(lock_file, path(victim)), b"loser", 0
    check(loser.errno(*write) == 0, "a holder cannot write")
    winner = holder(path(by), "winner")
    quiet = bystander.call(os.open, c.mnt(victim, "free"), os.O_WRONLY)
    c.signal(victim, signal.SIGSTOP)
    began = now()
    try:
        check(winner.stdout.readline() == "locked\n", "not locked")
        took = now() - began
        check(tell(winner, "write") == "written", "the new holder cannot write")
        loser.begin(*write) # waits in the daemon that hangs
    finally:
        c.signal(victim, signal.SIGCONT)
    note("given after %.1f s" % took)
    check(took > 8, "given after %.1f s: the session cannot have expired" % took)
    check(loser.errno() == errno.EIO, "the write under a lost lock did not fail with EIO")
    check(loser.errno(*write) == errno.EIO, "the next one did not fail either")
    check(bystander.call(os.write, quiet, b"x") == 1, "another service cannot write")
    with open(path(victim)) as f:
        text = f.read()
    check(text == "winner", "the file says %r" % text)
    loser.end()
    winner.stdin.close()
    wait_end(winner, 10)
    again = holder(path(victim), "again!")
    check(again.stdout.readline() == "locked\n", "not locked anew")
    check(tell(again, "write") == "written", "a new descriptor cannot write")
    again.kill()
    again.wait()
