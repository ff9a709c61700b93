"""Snapshots and backups contain every returned change, and leave write-behind in effect."""
import os, signal, subprocess, threading

from backups import backup
from buffer_checks import others, start_in_order
from harness import PAXFS, check, run, test, wait_end, wait_until
from outages import holder_stopped
from snapshots import snapshot

ROUNDS = 12


class Writer:
    """Appends to a file in a directory that node @k has claimed. `count` appends have returned."""

    def __init__(self, c, k):
        self.name, self.count, self.error = "w%d" % k, 0, None
        self.path = os.path.join(c.claim(k, self.name), "log")
        self.stops = threading.Event()
        self.thread = threading.Thread(target=self._write, daemon=True)
        self.thread.start()

    def _write(self):
        try:
            with open(self.path, "ab", buffering=0) as f:
                while not self.stops.wait(0.0005):
                    f.write(b"%07d\n" % self.count)
                    self.count += 1
        except OSError as e:
            self.error = e

    def stop(self):
        self.stops.set()
        self.thread.join()
        check(self.error is None, "%s: %r" % (self.name, self.error))

    def check_copy(self, root, count):
        with open(os.path.join(root, self.name, "log")) as f:
            numbers = [int(line) for line in f]
        check(numbers == list(range(len(numbers))), "%s/%s is not a prefix of the writes" % (root, self.name))
        check(len(numbers) >= count, "%s/%s has %d of %d returned writes" % (root, self.name, len(numbers), count))


def await_write_behind(c):
    """After a recall, a host pauses for seconds before it claims again."""
    made = {k: c.changes_made(k) for k in c.members()}
    wait_until(lambda: all(c.changes_made(k) > made[k] for k in made), 20, "all hosts use write-behind")


def check_copies_under_load(c, make):
    """make(c, k, name) makes a copy of all files on node k, and returns a function that gives its root."""
    writers = [Writer(c, k) for k in c.members()]
    copies, undisturbed = [], 0
    try:
        wait_until(lambda: all(w.count for w in writers), 10, "all writers have begun")
        # An election on a busy machine ends the claims, so count only rounds without one.
        while undisturbed < ROUNDS:
            check(len(copies) < 5 * ROUNDS, "only %d of %d copies left the claims alone" % (undisturbed, len(copies)))
            await_write_behind(c)
            before = [c.status(k)["ahead"] for k in c.members()]
            counts = [w.count for w in writers]
            copies.append((make(c, len(copies) % 3 + 1, "copy%d" % len(copies)), counts))
            counts = [w.count for w in writers]
            wait_until(lambda: all(w.count > n + 1 for w, n in zip(writers, counts)), 10, "the writers continue")
            after = [c.status(k)["ahead"] for k in c.members()]
            undisturbed += all(a["yields"] == b["yields"] and a["changes_made"] > b["changes_made"]
                               for a, b in zip(after, before))
    finally:
        for w in writers:
            w.stop()
    for root_of, counts in copies:
        root = root_of()
        for w, count in zip(writers, counts):
            w.check_copy(root, count)


def make_backup(c, k, name):
    path = os.path.join(c.dir, name)
    check("warning" not in backup(c, k, path).output, "the backup is behind")

    def extract():
        run(PAXFS, "backup", "extract", path, "/", "--to", path + ".files")
        return path + ".files"
    return extract


@test()
def frequent_backups_contain_every_returned_write_and_leave_write_behind_on(c):
    check_copies_under_load(c, make_backup)


def make_snapshot(c, k, name):
    snapshot(c, k, "create", name)
    return lambda: c.mnt(k, ".paxfs", "snapshots", name)


@test()
def frequent_snapshots_contain_every_returned_write_and_leave_write_behind_on(c):
    check_copies_under_load(c, make_snapshot)


def mkdir_on_stalled_disks(c, k, leader):
    """Returns True, with both disks stalled, if node @k has created d/returned with write-behind. That is
    impossible during an election, which needs the disks; then nothing is changed."""
    path = os.path.join(c.claim(k, "d"), "returned")
    run("sync", "-d", os.path.dirname(path))
    c.stall_disk(k)
    c.stall_disk(leader)
    mkdir = subprocess.Popen(["mkdir", path])
    try:
        check(mkdir.wait(5) == 0, "mkdir has failed")
        return True
    except subprocess.TimeoutExpired:
        c.release_disk(k)
        c.release_disk(leader)
        wait_end(mkdir, 20)
        os.rmdir(path)
        return False


@test(up=False)
def a_snapshot_does_not_overtake_changes_that_a_crashed_majority_forgot(c):
    """A follower and the leader accept changes in memory only, and crash while the third voter is down.
    The snapshot is requested before the follower can send them again. It must have them, or they must be
    reported as lost; it must not silently lack changes that appear later."""
    c.allow_disk_stalls().up()
    leader = c.leader()
    k, third = others(c, leader)
    c.kill(third)
    daemon = c.pid(k)
    wait_until(lambda: mkdir_on_stalled_disks(c, k, leader), 20, "a change returns before it is synced")
    with holder_stopped(c, k):
        os.kill(daemon, signal.SIGKILL)
        c.kill(leader)
        c.release_disk(k)
        c.release_disk(leader)
        start_in_order(c, (leader, third))
        c.leader()
        root_of = make_snapshot(c, third, "copy")
    wait_until(lambda: c.pid(k) not in (None, daemon) and c.status(k), 20, "the next daemon of n%d" % k)
    wait_until(lambda: c.status(k)["ahead"]["changes"] == 0, 20, "n%d has emptied its buffer" % k)
    live, copied = os.listdir(c.mnt(third, "d")), os.listdir(os.path.join(root_of(), "d"))
    check(live == copied, "the snapshot has %s, but the filesystem has %s" % (copied, live))
    if not live:
        wait_until(lambda: c.status(third)["ahead"]["losses"], 20, "the loss is reported")
