"""A new or long-absent host catches up while the other hosts write more than their logs retain.

On a 2 GiB disk, a log retains 128 MiB for lagging hosts, plus 64 MiB until its next checkpoint. The tests pause
the receiver of a snapshot until the other hosts have written more than that amount."""
import os, signal, threading, time

from harness import check, note, now, test, wait_until

KIB, MIB = 1 << 10, 1 << 20
DISK = 2048 * MIB
LOG = DISK // 16      # bytes that a log retains for lagging hosts
PAUSE_S = 2           # the longest pause for which the other hosts keep the connection open
SNAPSHOTS_MAX = 2
NEAR_SLOTS = 64       # the normal lag of an active member


class Writers:
    """One writer per node that continuously overwrites one region, which fills the log but not the disk."""
    SIZE, PLACES = 64 * KIB, 64

    def __init__(self, c, nodes):
        self.ends, self.errors, self.written = threading.Event(), [], [0] * len(nodes)
        self.threads = [threading.Thread(target=self.write, args=(i, c.mnt(k, "writer%d" % k)))
                        for i, k in enumerate(nodes)]
        for thread in self.threads:
            thread.start()

    def write(self, i, path):
        block = bytearray(os.urandom(self.SIZE))
        try:
            with open(path, "wb", buffering=0) as f:
                while not self.ends.is_set():
                    block[:8] = self.written[i].to_bytes(8, "little")
                    f.seek(self.written[i] // self.SIZE % self.PLACES * self.SIZE)
                    self.written[i] += f.write(block)
        except OSError as e:
            self.errors.append("%s: %s" % (path, e))

    def total(self):
        return sum(self.written)

    def end(self):
        self.ends.set()
        for thread in self.threads:
            thread.join()
        check(not self.errors, "; ".join(self.errors))


def count(c, k, event):
    return c.log(k).count("event=%s " % event)


def pause_receiver(c, k, writers, size=2 * LOG):
    """Pause node @k until the other hosts have written @size bytes. That is more than their logs retain, but
    leaves room on their disks for the rest of the transfer."""
    until = writers.total() + size
    while writers.total() < until and not writers.errors:
        c.signal(k, signal.SIGSTOP)
        try:
            began = now()
            while now() < began + PAUSE_S and writers.total() < until:
                time.sleep(0.01)
        finally:
            c.signal(k, signal.SIGCONT)
        # Unless its event loop sends something between two pauses, the other hosts close the connections, which
        # ends the transfer. On a busy machine, only a reply shows that the loop has run.
        c.status(k)
        time.sleep(0.2)


def lag(c, k):
    """The lag of node @k in slots, or None while it has no store."""
    status = c.status(k)
    if not status or status["needs_snapshot"] or status["leader"] is None:
        return None
    return max(m["applied"] for m in status["members"]) - status["slot_applied"]


def times_caught_up(c, k):
    """How often node @k has caught up, according to the hosts that retain their logs for it."""
    return sum(c.log(n).count(" why=caught_up") for n in c.running() if n != k)


def check_catches_up(c, k, writers, begun, seconds):
    """Pause node @k during each snapshot. @begun is the number of earlier snapshots."""
    began, paused_at, before = now(), begun, times_caught_up(c, k)
    while True:
        snapshots = count(c, k, "snapshot_receive")
        if snapshots > paused_at:
            paused_at = snapshots
            # If the node caught up before the pause began, the pause is a new absence and allows one more
            # snapshot.
            most = SNAPSHOTS_MAX + times_caught_up(c, k) - before
            check(snapshots - begun <= most, "n%d fetches too many snapshots" % k)
            pause_receiver(c, k, writers)
        behind = lag(c, k) if snapshots > begun else None
        if behind is not None and behind <= NEAR_SLOTS:
            break
        check(now() - began < seconds, "n%d lags by %s slots after %d s and %d snapshots" %
              (k, behind, now() - began, snapshots - begun))
        time.sleep(0.01)
    note("%.1f s, %d snapshots, %d MiB written during the catch-up" %
         (now() - began, snapshots - begun, writers.total() // MIB))


def fill(c, size):
    with open(c.mnt(1, "big"), "wb") as f:
        for _ in range(size // MIB):
            f.write(os.urandom(MIB))


@test(up=False, limit=150)
def a_new_host_catches_up_under_continuous_writes(c):
    c.give_disks(DISK).up()
    fill(c, 200 * MIB)
    writers = Writers(c, (1, 2))
    result = []
    adding = threading.Thread(target=lambda: result.append(c.add()))
    try:
        adding.start()
        wait_until(lambda: 4 in c.running() and count(c, 4, "snapshot_receive"), 30, "n4 runs")
        check_catches_up(c, 4, writers, 0, 300)
    finally:
        writers.end()
        adding.join()
    check(result == [4], "n4 was not added")


def check_long_absence(c, environment):
    c.give_disks(DISK).up()
    fill(c, 200 * MIB)
    c.check_equal()
    victim = c.follower()
    rest = [k for k in c.running() if k != victim]
    c.kill(victim)
    writers = Writers(c, rest)
    # An incremental transfer is complete before c.start() returns, and a later pause would be a new absence.
    starting = threading.Thread(target=lambda: c.start(victim, env=dict(os.environ, **environment), expect=None))
    try:
        wait_until(lambda: writers.total() > 4 * LOG or writers.errors, 60, "more writes than a log retains")
        begun = count(c, victim, "snapshot_receive")
        starting.start()
        check_catches_up(c, victim, writers, begun, 300)
    finally:
        writers.end()
        if starting.ident:
            starting.join()
    return c.log(victim)


@test(up=False, limit=150)
def a_long_absent_host_catches_up_under_continuous_writes(c):
    log = check_long_absence(c, {"PAXFS_FULL_SNAPSHOTS": "1"})
    check("incremental=1" not in log, "a transfer was incremental")


@test(up=False, limit=150)
def a_long_absent_host_catches_up_incrementally_under_continuous_writes(c):
    log = check_long_absence(c, {})
    check("incremental=0" not in log, "a transfer was a full one")


@test(up=False, limit=120)
def a_joining_host_that_hangs_does_not_fill_the_disks_of_other_hosts(c):
    """Without limits, the pages pinned by its snapshot would fill them, and then the log retained for it."""
    disk = 256 * MIB
    c.give_disks(disk).up()
    fill(c, 32 * MIB)
    writers = Writers(c, (1, 2))
    adding = threading.Thread(target=lambda: c.add(expect=None))
    try:
        adding.start()
        wait_until(lambda: 4 in c.running() and count(c, 4, "snapshot_receive"), 30, "n4 runs")
        pause_receiver(c, 4, writers, disk)
        wait_until(lambda: count(c, 4, "snapshot_installed"), 60, "n4 installs the snapshot")
        c.signal(4, signal.SIGSTOP)
        until = writers.total() + 2 * disk
        wait_until(lambda: writers.total() > until or writers.errors, 60, "writes of twice the disk size")
        os.unlink(c.mnt(3, "big"))
        c.signal(4, signal.SIGCONT)
    finally:
        writers.end()
        adding.join()
    logs = "".join(c.log(k) for k in (1, 2, 3))
    note("out of space %d times for the log, %d times for the snapshot" %
         (logs.count("event=log_dropped "), logs.count("why=no_room")))
    check("disk_short" not in logs and "_waits why" not in logs, "a disk was full")
