"""A host that is cut off replies to no write-behind change, nor to a read that depends on one. The calls
wait, and each takes effect exactly once, whether or not another host ends the claim generation."""
import errno, fcntl, os, signal, struct, subprocess, sys, time

from harness import PAXFS, check, run, skip, test, wait_until
from kernels import kernel
from unconfirmed import (LEASE_S, Call, check_no_loss, check_waiting, cut_off_during, end_generation, is_soon,
                         other_than, read, start, write)

FLOCK = "hhqqi4x" # struct flock


def mixed_changes(c, k):
    """For cut_off_during(): changes that would fail or show if they ran twice. The kernel locks a directory
    while it is changed, so each has its own."""
    def prepare(directory):
        def at(name):
            return c.mnt(k, directory, name)
        for name in "append", "create", "mkdir", "rename", "unlink":
            os.mkdir(at(name))
            write(at(name + "/old"), b"old\n")
        log = os.open(at("append/old"), os.O_WRONLY | os.O_APPEND)
        return {"append": lambda: os.write(log, b"waited\n"),
                "create": lambda: os.close(os.open(at("create/new"), os.O_CREAT | os.O_EXCL)),
                "mkdir": lambda: os.mkdir(at("mkdir/new")),
                "rename": lambda: os.rename(at("rename/old"), at("rename/new")),
                "unlink": lambda: os.unlink(at("unlink/old"))}
    return prepare


def check_applied_once(c, directory, calls, log=b"old\nwaited\n"):
    for call in calls.values():
        call.result()
    wanted = {"create": ["new", "old"], "mkdir": ["new", "old"], "rename": ["new"], "unlink": []}
    for n in c.running():
        found = {name: sorted(os.listdir(c.mnt(n, directory, name))) for name in wanted}
        check(found == wanted, "n%d has %s" % (n, found))
        found = read(c.mnt(n, directory, "append/old"))
        check(found == log, "n%d reads %r instead of %r" % (n, found, log))
    check_no_loss(c)


def append_elsewhere(c, k, directory):
    """Another host ends the generation of node @k and appends a line. Returns the expected file."""
    end_generation(c, k, lambda n: write(c.mnt(n, directory, "append/old"), b"other\n", os.O_APPEND))
    return b"old\nother\nwaited\n"


@test()
def calls_on_a_cut_off_host_wait_and_complete_when_it_is_reconnected(c):
    for choose in c.follower, c.leader:
        k = choose()
        directory, calls = cut_off_during(c, k, choose.__name__, mixed_changes(c, k))
        check_waiting(calls, 2 * LEASE_S)
        c.heal()
        check_applied_once(c, directory, calls)


@test()
def waiting_calls_run_again_after_the_changes_of_the_host_that_ended_the_generation(c):
    for choose in c.follower, c.leader:
        k = choose()
        directory, calls = cut_off_during(c, k, choose.__name__, mixed_changes(c, k))
        log = append_elsewhere(c, k, directory)
        os.mkdir(c.mnt(other_than(c, k), directory, "mkdir/new"))
        check_waiting(calls)
        c.heal()
        calls.pop("mkdir").check_fails(errno.EEXIST) # it had succeeded in the buffer
        check_applied_once(c, directory, calls, log)


@test()
def an_fsync_continues_when_the_change_before_it_is_discarded(c):
    k = c.follower()
    fd = os.open(c.mnt(k, "synced"), os.O_CREAT | os.O_WRONLY)
    directory, calls = cut_off_during(c, k, "discarded", mixed_changes(c, k))
    calls["fsync"] = Call("fsync", lambda: os.fsync(fd))
    log = append_elsewhere(c, k, directory)
    check_waiting(calls)
    c.heal()
    check_applied_once(c, directory, calls, log)


@test()
def a_stat_of_another_directory_or_a_backup_costs_a_cut_off_host_no_change(c):
    """All claims of a host form one generation, so the stat ends the claim on the directory that is in use.
    A backup ends no claim, and must not wait for the host that is cut off."""
    def back_up(k):
        printed = run(PAXFS, "backup", os.path.join(c.dir, "backup"), "--state", c.state(other_than(c, k))).output
        check("warning" not in printed, printed)

    visits = {"stat": lambda k: end_generation(c, k, lambda n: os.stat(c.mnt(n, "stat"))), "backup": back_up}
    leader = c.leader()
    for k, (name, visit) in zip((n for n in (1, 2, 3) if n != leader), visits.items()):
        def prepare(directory):
            c.claim(k, name)
            return mixed_changes(c, k)(directory)
        directory, calls = cut_off_during(c, k, name, prepare)
        visit(k)
        check_waiting(calls)
        c.heal()
        check_applied_once(c, directory, calls)


@test()
def a_call_that_is_resent_to_the_next_daemon_waits_and_is_applied_once(c):
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    for is_ended in False, True:
        k = c.follower()
        directory, calls = cut_off_during(c, k, "ended" if is_ended else "kept", mixed_changes(c, k))
        pid = c.pid(k)
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: c.pid(k) not in (None, pid) and (c.status(k) or {}).get("mount"), 10,
                   "the next daemon has taken over the mount")
        check_waiting(calls, LEASE_S)
        log = append_elsewhere(c, k, directory) if is_ended else b"old\nwaited\n"
        check_waiting(calls)
        c.heal()
        check_applied_once(c, directory, calls, log)


@test()
def a_host_whose_session_expires_loses_its_claims_but_no_call(c):
    k = c.follower()
    n = other_than(c, k)
    directory, calls = cut_off_during(c, k, "expired", mixed_changes(c, k))
    check(c.status(n)["ahead"]["claimed_by"] == "n%d" % k, "n%d has no claim" % k)
    wait_until(lambda: any("event=session_expired" in c.log(i) for i in (1, 2, 3)), 15, "the session expires")
    wait_until(lambda: not c.status(n)["ahead"]["claimed_by"], 1, "the claims end with the session")
    write(c.mnt(n, directory, "append/old"), b"other\n", os.O_APPEND)
    check(c.status(n)["ahead"]["recalls"] == 0, "n%d had to recall a claim" % n)
    check_waiting(calls)
    c.heal()
    check_applied_once(c, directory, calls, b"old\nother\nwaited\n")
    c.claim(k, directory)


# ---- callers that are killed, and reads

class KillableCaller:
    """A process that makes one call on request. When it is killed in that call, the kernel releases the
    locks of the inodes, but the change stays in the write buffer."""

    def __init__(self, statement, path):
        program = "import os, sys\npath = sys.argv[1]\nprint(flush=True)\ninput()\n" + statement
        self.process = subprocess.Popen([sys.executable, "-S", "-c", program, path], bufsize=0,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.process.stdout.readline()

    def call(self):
        self.process.stdin.write(b"\n")
        return self.process.wait()


@test()
def an_unconfirmed_call_can_be_interrupted_and_is_applied_at_most_once(c):
    for is_ended in False, True:
        k, callers = c.follower(), []

        def prepare(directory):
            write(c.mnt(k, directory, "log"), b"old\n")
            callers.append(KillableCaller("os.write(os.open(path, os.O_WRONLY | os.O_APPEND), b'killed\\n')",
                                          c.mnt(k, directory, "log")))
            return {"append": callers[-1].call}
        directory, calls = cut_off_during(c, k, "ended" if is_ended else "kept", prepare)
        check_waiting(calls, LEASE_S)
        callers[-1].process.terminate()
        check(calls["append"].result() == -signal.SIGTERM, "the signal did not end the process")
        if is_ended:
            end_generation(c, k, lambda n: os.listdir(c.mnt(n, directory)))
        c.heal()
        write(c.mnt(k, directory, "log"), b"later\n", os.O_APPEND)
        allowed = [b"old\nlater\n"] + [b"old\nkilled\nlater\n"] * (not is_ended)
        found = {read(c.mnt(n, directory, "log")) for n in (1, 2, 3)}
        check(len(found) == 1 and found <= set(allowed), "the hosts read %s" % found)
        check_no_loss(c)


def lock_range(fd, command, start, size):
    """(type, start, size) after an fcntl call for an exclusive lock of the open file."""
    result_bytes = fcntl.fcntl(fd, command, struct.pack(FLOCK, fcntl.F_WRLCK, os.SEEK_SET, start, size, 0))
    kind, _, start, size, _ = struct.unpack(FLOCK, result_bytes)
    return kind, start, size


class Observers:
    """Calls on node @k whose results depend on unconfirmed changes. The callers of the changes are killed
    first, except that of the lock: otherwise the kernel would make the observers wait."""

    def __init__(self, c, k):
        self.c, self.k, self.calls = c, k, {}

    def prepare(self, directory):
        for call in self.calls.values(): # of the previous attempt
            call.wait()

        def at(name):
            return self.c.mnt(self.k, directory, name)
        for name in "listed", "made", "files":
            os.mkdir(at(name))
        for name in "data", "lock", "unchanged":
            write(at("files/" + name), b"old")
        locker, asker, self.unchanged = (os.open(at("files/" + name), os.O_RDWR)
                                         for name in ("lock", "lock", "unchanged"))
        self.killable = {"pwrite": KillableCaller("os.pwrite(os.open(path, os.O_WRONLY), b'newer', 0)",
                                                  at("files/data")),
                         "mkdir listed": KillableCaller("os.mkdir(path)", at("listed/new")),
                         "mkdir made": KillableCaller("os.mkdir(path)", at("made/new"))}
        self.functions = {"read": lambda: read(at("files/data")),
                          "stat": lambda: os.stat(at("files/data")).st_size,
                          "listing": lambda: os.listdir(at("listed")),
                          "second mkdir": lambda: os.mkdir(at("made/new")),
                          "F_GETLK": lambda: lock_range(asker, fcntl.F_OFD_GETLK, 0, 0)}
        return {"lock": lambda: lock_range(locker, fcntl.F_OFD_SETLK, 0, 5),
                **{name: killable.call for name, killable in self.killable.items()}}

    def observe(self, changes):
        """True if a read of an unchanged file still returns afterwards: the host has its lease, so the
        observers do not merely wait for a new one."""
        check_waiting(changes)
        for killable in self.killable.values():
            killable.process.kill()
        for name in self.killable:
            changes[name].wait()
        self.calls = start(self.functions)
        time.sleep(0.05)
        return is_soon(Call("listxattr", lambda: os.listxattr(self.unchanged)).has_returned)

    def results(self):
        return {name: call.result() for name, call in self.calls.items()}


@test(alone=True) # all changes and observers must start within one lease
def reads_and_errors_never_show_an_unconfirmed_change_that_is_discarded(c):
    k = c.follower()
    observers = Observers(c, k)
    directory, changes = cut_off_during(c, k, "discarded", observers.prepare, observers.observe)
    end_generation(c, k, lambda n: lock_range(os.open(c.mnt(n, directory, "files/lock"), os.O_RDWR),
                                              fcntl.F_OFD_SETLK, 2, 7))
    check_waiting(observers.calls)
    c.heal()
    changes["lock"].check_fails(errno.EAGAIN, errno.EACCES)
    found = observers.results()
    check(found == {"read": b"old", "stat": 3, "listing": [], "second mkdir": None,
                    "F_GETLK": (fcntl.F_WRLCK, 2, 7)}, "the observers got %s" % found)
    check_no_loss(c)


@test(alone=True) # all changes and observers must start within one lease
def reads_and_errors_show_an_unconfirmed_change_once_it_is_confirmed(c):
    k = c.follower()
    observers = Observers(c, k)
    _, changes = cut_off_during(c, k, "confirmed", observers.prepare, observers.observe)
    check_waiting(observers.calls, LEASE_S)
    c.heal()
    changes["lock"].result()
    observers.calls.pop("second mkdir").check_fails(errno.EEXIST)
    found = observers.results()
    check(found == {"read": b"newer", "stat": 5, "listing": ["new"], "F_GETLK": (fcntl.F_WRLCK, 0, 5)},
          "the observers got %s" % found)
    check_no_loss(c)
