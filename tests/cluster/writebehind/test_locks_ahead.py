"""Locks in claimed directories: a grant or an unlock returns only once a majority has it."""
import errno, fcntl, functools, os, random, signal, time

import harness, outages
from harness import MOUNT, PAXFSD, check, note, run, test, wait_until
from lock_users import COUNTER, locks, place, python
from unconfirmed import (LEASE_S, Call, check_no_loss, check_waiting, cut_off_during, end_generation, other_than, read,
                         start, write)

# Locks that belong to the open file and to the process. Each mount is a filesystem of its own to the kernel,
# so one process can contend with itself through two of them.
KINDS = {"flock": fcntl.flock, "fcntl": fcntl.lockf}
TRY = fcntl.LOCK_EX | fcntl.LOCK_NB


def ends_faults(function):
    """A test that fails could not exit otherwise: closing a locked file waits for a majority."""
    @functools.wraps(function)
    def wrapper(c):
        try:
            function(c)
        finally:
            for k in c.running():
                c.signal(k, signal.SIGCONT)
            c.heal()
    return wrapper


def open_lock(c, k, *path):
    return os.open(c.mnt(k, *path), os.O_RDWR | os.O_CREAT)


def check_refused(lock, fd):
    Call("a second lock", lambda: lock(fd, TRY)).check_fails(errno.EAGAIN, errno.EACCES)


def token(fd):
    return int(os.getxattr(fd, "paxfs.lock_slot"))


@test()
@ends_faults
def a_cut_off_host_grants_no_lock_and_no_fencing_token_is_issued_twice(c):
    for choose in c.follower, c.leader:
        k, mine, theirs = choose(), {}, {}

        def prepare(directory):
            mine.update((kind, open_lock(c, k, directory, kind)) for kind in KINDS)
            return {kind: lambda kind=kind: KINDS[kind](mine[kind], fcntl.LOCK_EX) for kind in KINDS}

        def take(n):
            for kind, lock in KINDS.items():
                theirs[kind] = open_lock(c, n, directory, kind)
                lock(theirs[kind], TRY)
        directory, calls = cut_off_during(c, k, choose.__name__, prepare)
        end_generation(c, k, take)
        check_waiting(calls)
        c.heal()
        wait_until(lambda: len(locks(c, k, "waiting")) == len(KINDS), 10, "both locks are queued")
        check_waiting(calls)
        for kind, lock in KINDS.items():
            first = token(theirs[kind])
            lock(theirs[kind], fcntl.LOCK_UN)
            calls[kind].result()
            check(token(mine[kind]) > first, "%s: token %d follows %d" % (kind, token(mine[kind]), first))
            os.pwrite(mine[kind], b"mine", 0)
            check_refused(lock, theirs[kind])
    check_no_loss(c)


@test()
@ends_faults
def a_lock_that_was_granted_outlasts_a_pause_of_its_host(c):
    for kind, lock in KINDS.items():
        k = c.follower()
        n, pid = other_than(c, k), c.pid(k)
        c.claim(k, kind)
        mine = open_lock(c, k, kind, "f")
        os.fsync(mine)
        lock(mine, TRY)
        os.kill(pid, signal.SIGSTOP)
        theirs = open_lock(c, n, kind, "f")
        check_refused(lock, theirs)
        os.kill(pid, signal.SIGCONT)
        os.pwrite(mine, b"mine", 0)
        lock(mine, fcntl.LOCK_UN)
        lock(theirs, TRY)
        check(read(c.mnt(n, kind, "f")) == b"mine", "the write under the lock is missing")
    check_no_loss(c)


@test()
@ends_faults
def an_unlock_returns_only_when_other_hosts_can_take_the_lock(c):
    """The locks in the claimed directory are released with write-behind. Those in the root directory are
    released synchronously, behind a change that is then discarded."""
    k, mine = c.follower(), {}
    n = other_than(c, k)

    def unlocks(is_claimed):
        return {path: lambda lock=lock, fd=fd: lock(fd, fcntl.LOCK_UN)
                for path, (lock, fd) in mine.items() if ("/" in path) == is_claimed}

    def prepare(directory):
        mine.clear()
        for kind, lock in KINDS.items():
            for path in directory + "/" + kind, directory + "." + kind:
                mine[path] = lock, open_lock(c, k, path)
                lock(mine[path][1], TRY)
        return {"create": lambda: write(c.mnt(k, directory, "new"), b"data"), **unlocks(True)}
    directory, calls = cut_off_during(c, k, "unlocked", prepare)
    calls.update(start(unlocks(False)))
    end_generation(c, k, lambda n: os.listdir(c.mnt(n, directory)))
    check_waiting(calls)
    check(len(locks(c, n, "held")) == len(mine), "held: %s" % locks(c, n, "held"))
    c.heal()
    for path, (lock, _) in mine.items(): # the descriptors stay open, as those of a server do
        calls[path].result()
        Call("the lock of %s on n%d" % (path, n), lambda: lock(open_lock(c, n, path), TRY)).result()
    calls["create"].result()
    check(read(c.mnt(n, directory, "new")) == b"data", "the file is missing")
    check_no_loss(c)


@test()
@ends_faults
def a_stopped_host_leaves_no_lock_behind_in_its_saved_queue(c):
    k = c.follower()

    def prepare(directory):
        fd = open_lock(c, k, directory, "f")
        return {"lock": lambda: fcntl.flock(fd, TRY)}
    directory, calls = cut_off_during(c, k, "stopped", prepare)
    check_waiting(calls, LEASE_S)
    c.stop(k)
    calls["lock"].check_fails(errno.EIO, errno.ENOTCONN, errno.ECONNABORTED)
    check("event=changes_saved" in c.log(k), "the queue was not saved")
    c.heal()
    c.start(k)
    fd = open_lock(c, other_than(c, k), directory, "f")
    Call("the lock on another host", lambda: fcntl.flock(fd, fcntl.LOCK_EX)).result()
    check(len(locks(c, k, "held")) == 1, "held: %s" % locks(c, k, "held"))


@test()
@ends_faults
def the_locks_in_a_saved_queue_are_freed_without_a_mount(c):
    k = c.follower()

    def prepare(directory):
        fds = {kind: open_lock(c, k, directory, kind) for kind in KINDS}
        return {kind: lambda kind=kind: KINDS[kind](fds[kind], TRY) for kind in KINDS}
    directory, calls = cut_off_during(c, k, "unmounted", prepare)
    c.stop(k)
    for call in calls.values():
        call.check_fails(errno.EIO, errno.ENOTCONN, errno.ECONNABORTED)
    check(os.path.exists(c.state(k, "ahead")), "the queue was not saved")
    c.heal()
    run(PAXFSD, "--state", c.state(k), "--pid-file", os.path.join(c.node(k), "paxfsd.pid"))
    wait_until(lambda: not os.path.exists(c.state(k, "ahead")), 20, "the saved queue is applied")
    for kind, lock in KINDS.items():
        fd = open_lock(c, other_than(c, k), directory, kind)
        Call("%s on another host" % kind, functools.partial(lock, fd, fcntl.LOCK_EX)).result()
    run(MOUNT, c.state(k), c.mnt(k))


@test(limit=180)
@ends_faults
def the_locks_in_a_saved_queue_are_freed_after_a_second_stop_or_a_takeover(c):
    def prepare(directory):
        fds = {kind: open_lock(c, k, directory, kind) for kind in KINDS}
        return {kind: lambda kind=kind: KINDS[kind](fds[kind], TRY) for kind in KINDS}

    def mount():
        run(MOUNT, c.state(k), c.mnt(k))

    def stop_again():
        outages.paxfs(c, k, "stop")
        mount()

    def crash():
        outages.crash_daemon(c, k)
    outages.need_takeover()
    outages.paxfs(c, 1, "config", "set", "lock-timeout", 600)
    k = c.follower()
    for interrupt in stop_again, crash:
        directory, _ = cut_off_during(c, k, interrupt.__name__, prepare)
        outages.paxfs(c, k, "stop")
        mount()
        interrupt()
        check(os.path.exists(c.state(k, "ahead")), "the queue is no longer saved")
        c.heal()
        wait_until(lambda: not os.path.exists(c.state(k, "ahead")), 20, "the saved queue is applied")
        for kind, lock in KINDS.items():
            fd = open_lock(c, other_than(c, k), directory, kind)
            Call("%s after %s" % (kind, interrupt.__name__), functools.partial(lock, fd, fcntl.LOCK_EX)).result()


@test(limit=120, alone=True) # other hosts wait only briefly for the next daemon
def a_counter_guarded_by_a_lock_loses_no_increment_when_daemons_are_killed(c):
    ways, times, turns = ("flock", "fcntl", "ofd"), 400 if harness.LONG else 20, 0
    paths = [place(c, way, k + 1) for k, way in enumerate(ways)]
    for path in paths:
        with open(path(1), "w") as f:
            f.write("0")
    counters = [python(COUNTER, path(k), way, times) for path, way in zip(paths, ways) for k in (1, 2, 3)]
    while any(counter.poll() is None for counter in counters):
        k, turns = turns % 3 + 1, turns + 1
        pid = c.pid(k)
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: c.pid(k) not in (None, pid), 20, "the next daemon")
        os.utime(c.mnt(k)) # a restarted voter counts as faulty until a command of its own is decided
        time.sleep(random.random())
    note("%d kills" % turns)
    check(not any(counter.returncode for counter in counters), "a process failed")
    for path, way in zip(paths, ways):
        with open(path(2)) as f:
            counted = int(f.read())
        check(counted == 3 * times, "%s: %d of %d increments" % (way, counted, 3 * times))
