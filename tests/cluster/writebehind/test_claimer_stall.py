"""The other hosts wait at most 2 s for a directory whose claimer has failed."""
import fcntl, functools, json, os, signal, threading, time

from call_ledger import read_file
from harness import PAXFS, STALL_MAX_S, check, note, now, run, test, wait_until
from unconfirmed import Call, check_no_loss, write

TIMED = True
SILENCE_S = 10 # after which a silent host loses its locks

FAULTS = {"paused": lambda c, k: c.signal(k, signal.SIGSTOP),
          "cut off": lambda c, k: c.isolate(k),
          "powered off": lambda c, k: c.signal(k, signal.SIGKILL)}


def measure(c, choose_claimer):
    for name, fault in FAULTS.items():
        c.up() # a new cluster: a host that has failed gets no write-behind for some time
        k = choose_claimer()
        other = next(n for n in c.members() if n != k)
        with open(os.path.join(c.claim(k, "claimed"), "file"), "wb") as f:
            f.write(b"returned")
        check("n%d" % k in c.status(k)["ahead"]["claimed_by"], "n%d has no claim" % k)
        fault(c, k)
        began = now()
        found = read_file(None, c.mnt(other, "claimed", "file"))
        os.mkdir(c.mnt(other, "claimed", "new"))
        took = now() - began
        note("%s: %.2f s" % (name, took))
        check(found == b"returned", "claimer %s: n%d reads %r" % (name, other, found))
        check(took <= STALL_MAX_S, "claimer %s: n%d waited %.2f s" % (name, other, took))
        c.check_no_assertion()
        c.down()


@test(up=False)
def other_hosts_stall_at_most_2_s_when_a_claimer_fails(c):
    measure(c, c.follower)


@test(up=False)
def other_hosts_stall_at_most_2_s_when_a_claimer_that_is_the_leader_fails(c):
    measure(c, c.leader)


@test(nodes=5)
def a_snapshot_gives_up_on_claimers_whose_reports_are_always_lost(c):
    """Each report silences its connection, which is then replaced. The other hosts keep hearing the claimers."""
    observer, *claimers, _ = [k for k in c.members() if k != c.leader()]
    stop = threading.Event()

    def append(directory):
        with open(os.path.join(directory, "log"), "ab", 0) as log:
            while not stop.wait(0.2):
                log.write(b"x")

    def take_snapshot(name):
        began = now()
        run(PAXFS, "snapshot", "create", name, "--state", c.state(observer), timeout=60)
        return now() - began
    write(c.mnt(c.leader(), "large"), bytes(64 << 20)) # the observer then presumes that relayed links are busy
    writers = [Call("a writer", functools.partial(append, c.claim(k, "of-%d" % k))) for k in claimers]
    try:
        snapshots = []
        for k in claimers:
            c.drop_large_packets(observer, 2500, peer=k)
            snapshots.append(Call("a snapshot", functools.partial(take_snapshot, "after-%d" % k)))
            time.sleep(1) # so that the two connections never end together
        took = max(snapshot.result() for snapshot in snapshots)
        note("%.1f s" % took)
        check(took < 15, "a snapshot took %.1f s" % took)
    finally:
        stop.set()
        c.heal()
    for writer in writers:
        writer.result()


def is_locked(path):
    with open(path) as f:
        try:
            fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def freeze_claimer(c, is_leader, seconds):
    """The claimer appends twice a second, which it can still do on a frozen disk."""
    k, other = 1, 2
    c.give_disk(k, 4 << 30) # a smaller disk has no room for write-behind
    c.up()

    def has_role():
        leader = c.leader()
        if (leader == k) != is_leader:
            run(PAXFS, "leader", "transfer", "--state", c.state(leader), expect=None)
        return (leader == k) == is_leader
    wait_until(has_role, 20, "n%d has its role" % k)
    stop, returned = threading.Event(), []

    def append(fd):
        while not stop.wait(0.5):
            returned.append(os.write(fd, b"x"))

    def visit():
        began, count = now(), len(returned)
        found = read_file(None, c.mnt(other, "claimed", "log"))
        write(c.mnt(other, "claimed", "new"), b"new")
        check(len(found) > count, "n%d reads %d of %d appends" % (other, len(found), count + 1))
        return now() - began

    with open(c.mnt(k, "lock"), "wb", 0) as lock, open(os.path.join(c.claim(k, "claimed"), "log"), "ab", 0) as log:
        fcntl.flock(lock, fcntl.LOCK_EX)
        log.write(b"x")
        os.fsync(log.fileno())
        check("n%d" % k in c.status(k)["ahead"]["claimed_by"], "n%d has no claim" % k)
        c.freeze_disk(k)
        try:
            writer = Call("the writer", lambda: append(log.fileno()))
            visitor = Call("the visitor", visit)
            time.sleep(seconds)
            kept_lock = is_locked(c.mnt(other, "lock"))
        finally:
            stop.set()
            c.thaw_disk(k)
        writer.result()
        took = visitor.result()
        note("%.2f s" % took)
        check(took <= STALL_MAX_S, "n%d waited %.2f s" % (other, took))
        check(kept_lock, "n%d has lost its lock" % k)
        lock.write(b"still the owner")
    check(read_file(None, c.mnt(other, "claimed", "log")) == b"x" * (len(returned) + 1), "an append was lost or repeated")
    check_no_loss(c)


@test(up=False)
def a_claimer_that_writes_to_a_frozen_disk_yields_within_2_s_and_keeps_its_lock(c):
    freeze_claimer(c, False, SILENCE_S + 2)


@test(up=False)
def a_leader_that_writes_to_a_frozen_disk_yields_within_2_s(c):
    freeze_claimer(c, True, 2 * STALL_MAX_S)


@test(up=False)
def a_host_lists_a_lock_that_is_only_in_its_write_buffer(c):
    c.give_disk(1, 4 << 30)
    c.up()
    with open(os.path.join(c.claim(1, "claimed"), "file"), "wb", 0) as f:
        inode = os.fstat(f.fileno()).st_ino
        c.freeze_disk(1)
        try:
            fcntl.flock(f, fcntl.LOCK_EX)
            listed = json.loads(run(PAXFS, "locks", "--json", "--state", c.state(1)).output)
        finally:
            c.thaw_disk(1)
    check([lock["inode"] for lock in listed["locks"]] == [inode], "listed: %s" % listed)
