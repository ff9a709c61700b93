"""A daemon is killed, or its disk fails, at one named step of what changes its state directory
(base/fault.h), and comes back with everything.

Needs a debug build of the daemon for the one host: cmake --build --preset debug --target paxfs paxfsd"""
import collections, os, random

import harness, seeds
from harness import REPOSITORY, check, note, run, test, wait_until

MIB = 1 << 20
DISK = 400 * MIB # of so small a one the log's files are small too: a new one is soon needed
DEBUG = os.path.join(REPOSITORY, "build", "debug", "bin")
FAULTS = 4        # of all there are, in a run that is not long


def steps_of(c, k):
    """(name, whether something happened there) in the order they came."""
    try:
        with open(os.path.join(c.dir, "steps")) as f:
            return [(line.split()[0], line.endswith(" !\n")) for line in f]
    except FileNotFoundError:
        return []


def applied(c, k):
    """The last slot that host @k has applied, by its own word; -1: it does not run."""
    status = c.status(k)
    return next(m["applied"] for m in status["members"] if m["name"] == "n%d" % k) if status else -1


def damage_checkpoint(c, k):
    with open(c.state(k, "checkpoint"), "r+b") as f:
        f.seek(100)
        f.write(b"\xff" * 16)


def leave_new_segment(c, k):
    """As a daemon leaves it that was killed while it made the next file of its log."""
    with open(c.state(k, "wal", "segment.new"), "wb") as f:
        f.write(b"\0" * MIB)


def write(c, k, count):
    """So much that the log needs its next file."""
    with open(c.mnt(k, "data"), "wb", buffering=0) as f:
        for _ in range(count):
            f.write(os.urandom(MIB))


def live(c, k, other, fault):
    """Host @k finds its state damaged, sets it aside, gets another's, writes a new file of its log, and
    a checkpoint as it stops. Returns the steps it came through."""
    if os.path.exists(os.path.join(c.dir, "steps")):
        os.unlink(os.path.join(c.dir, "steps"))
    c.stop(k)
    damage_checkpoint(c, k)
    leave_new_segment(c, k)
    before = len(c.log(k))
    environment = dict(os.environ, PAXFS_FAULT_LOG=os.path.join(c.dir, "steps"), PAXFS_FAULT=fault,
                       PAXFS_HOLDER="off") # nobody starts the next one
    run(os.path.join(DEBUG, "paxfs"), "dev", "start", "n%d" % k, "--dir", c.dir, timeout=40,
        env=environment, expect=None)
    write(c, other, 20)
    wait_until(lambda: not c.pid(k) or "event=quarantine_ended" in c.log(k)[before:], 60,
               "n%d has a state, or has ended" % k)
    if c.pid(k):
        target = applied(c, other)
        wait_until(lambda: not c.pid(k) or applied(c, k) >= target, 40,
                   "n%d has caught up, or has ended" % k)
    if c.pid(k):
        c.stop(k, expect=None)
    wait_until(lambda: not c.pid(k), 20, "n%d has ended" % k)
    return steps_of(c, k)


def come_back(c, k, fault):
    """Without the fault it starts, as often as one likes, and is as all others."""
    c.start(k)
    try:
        c.check_equal(60)
    except harness.Failed as e:
        raise harness.Failed("after %s: %s" % (fault, e))


@test(up=False, limit=3600 if harness.LONG else 240)
def a_host_killed_at_any_step_of_what_it_writes_comes_back_equal(c):
    c.give_disks(DISK).up()
    victim = c.follower()
    other = next(k for k in (1, 2, 3) if k != victim)
    names = [name for name, _ in live(c, victim, other, "")]
    come_back(c, victim, "nothing")
    for part in ("rename:checkpoint", "rename:snapshot-installed", "rename:quarantine",
                 "create:segment.new", "rename:segment."):
        check(any(name.startswith(part) for name in names), "no step %s in %s" % (part, names))

    # What was chosen for a new cluster is removed once, and never again.
    places = sorted(set(name for name in names if not name.startswith("room:") and name != "remove:durable"))
    seed = seeds.current()
    chance = random.Random(seed)
    faults = [(name, chance.randint(1, max(1, names.count(name) // 2)) if chance.random() < 0.5 else 1)
              for name in places]
    deck, reached = seeds.Deck(chance, faults), collections.Counter()
    for _ in seeds.rounds(len(faults) if harness.LONG else FAULTS, reached, ["faults"]):
        name, count = deck.draw()
        for error in ([0, 5] if harness.LONG else [0]): # killed; EIO
            fault = "%s,%d%s" % (name, count, ",%d" % error if error else "")
            print(fault, flush=True)
            steps = live(c, victim, other, fault)
            came = any(happens for _, happens in steps)
            check(came or count > 1, "it never came to the step %s" % fault)
            reached["faults"] += came
            come_back(c, victim, fault)
    note("%d of %d steps, %d faults" % (len(deck.counts), len(places), reached["faults"]))
