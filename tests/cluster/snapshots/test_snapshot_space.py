"""Snapshots on a full cluster, and the reports of their space."""
import errno, os, shutil

from files import KIB, MIB
from full_disks import check_df, expect_full, small, write_until_full
from harness import PAXFS, Failed, check, run, test, wait_until
from snapshots import snapshot, snapshot_json, snapshot_names


def reasons(c, k):
    return {reason["code"]: reason for reason in c.status(k)["reasons"]}


def write(path, size):
    with open(path, "wb") as f:
        f.write(os.urandom(size))


def check_reports(c):
    def settled():
        status, df = c.status(2), check_df(c)
        space = status["space"]
        return df.f_bavail == max(0, space["capacity"] - space["used"]) // df.f_frsize and status

    table = snapshot_json(c, 2, "list")
    status = wait_until(settled, 10, "df agrees with the status")
    kept = status["snapshots"]
    check(kept["held_bytes"] >= 8 * MIB and kept["reserved_bytes"] > 0, str(kept))
    check(status["space"]["used"] >= status["space"]["bytes"] + kept["held_bytes"] + kept["reserved_bytes"],
          "the used space lacks the snapshots: %s, %s" % (status["space"], kept))
    check((kept["count"], kept["newest"], kept["newest_time_s"]) == (1, "before", table["snapshots"][0]["time_s"]),
          str(kept))
    check("snapshots: 1, the newest from" in run(PAXFS, "status", "--state", c.state(2), expect=None).output,
          "the text lacks the snapshots")
    with open(c.mnt(2, ".paxfs", "metrics")) as f:
        metrics = dict(line.split() for line in f if line.startswith("paxfs_tree_snapshot"))
    check({name: float(value) for name, value in metrics.items()} == {
        "paxfs_tree_snapshots": 1, "paxfs_tree_snapshot_newest_timestamp_seconds": kept["newest_time_s"],
        "paxfs_tree_snapshot_schedule_failing": 0, "paxfs_tree_snapshot_held_bytes": kept["held_bytes"],
        "paxfs_tree_snapshot_reserved_bytes": kept["reserved_bytes"]}, str(metrics))


def check_overwrite_fails(c, path):
    """A small write needs room for the whole old chunk. It must fail without being retried in a loop."""
    before = c.status(1)["slot_applied"]
    try:
        with open(path, "r+b", buffering=0) as f:
            for offset in range(0, 8 * MIB, 32 * KIB):
                os.pwrite(f.fileno(), b"x", offset)
    except OSError as e:
        check(e.errno == errno.ENOSPC, str(e))
        slots = c.status(1)["slot_applied"] - before
        check(slots < 100, "the write was retried in %d slots" % slots)
        return
    raise Failed("a full filesystem kept 8 MiB of old data")


@test(up=False)
def files_and_snapshots_can_be_deleted_on_a_full_cluster(c):
    small(c)
    os.mkdir(c.mnt(1, "old"))
    for i in range(200):
        write(c.mnt(1, "old", "f%d" % i), 100)
    write(c.mnt(1, "old", "big"), 8 * MIB)
    write(c.mnt(1, "unchanged"), MIB)
    snapshot(c, 1, "create", "before")
    failures = []
    os.mkdir(c.mnt(1, "medium")) # the large files may leave no room for it
    for name, size in ("large", MIB), ("medium", 16 * KIB):
        write_until_full(c.mnt(1, name), [size], failures)
    check(not failures, str(failures))
    check_overwrite_fails(c, c.mnt(1, "old", "big"))

    printed = snapshot(c, 2, "create", "more", expect=1).output
    check("no room for the snapshot reserve" in printed, printed)
    snapshot(c, 2, "schedule", "monthly=1")
    for k in c.members():
        wait_until(lambda: "schedule_failing" in reasons(c, k), 20, "n%d reports the schedule" % k)
        check(c.status(k)["snapshots"]["schedule_failing"], "the status of n%d has no failing schedule" % k)
        check("paxfs snapshot list" in reasons(c, k)["space_low"]["what_to_do"], str(reasons(c, k)))

    shutil.rmtree(c.mnt(3, "old"))
    wait_until(lambda: c.status(2)["snapshots"]["held_bytes"] >= 8 * MIB and not c.status(2)["space"]["orphans"],
               10, "the deleted files are held")
    snapshot(c, 2, "schedule", "monthly=0")
    expect_full(c.mnt(2, "large", "f0.more"))
    wait_until(lambda: "schedule_failing" not in reasons(c, 2), 10, "a rule that is off is not reported")
    check_reports(c)

    snapshot(c, 3, "delete", "before")
    write(c.mnt(2, "new"), 4 * MIB) # waits for the sweep
    snapshot(c, 2, "schedule", "monthly=1")
    wait_until(lambda: snapshot_names(c, 1), 70, "the schedule continues")


@test(nodes=1, up=False)
def write_behind_is_suspended_while_the_reserve_of_a_snapshot_leaves_it_no_room(c):
    def spare():
        space = c.status(1)["space"]
        return space["capacity"] - space["used"] - 320 * MIB # shares_least_for_ahead()

    small(c, 800 * MIB).await_ahead(1)
    for i in range(2000): # their reserve is more than 1 MiB
        os.mkfifo(c.mnt(1, str(i)))
    with open(c.mnt(1, "filler"), "wb", buffering=0) as f:
        os.fsync(f.fileno())
        while (excess := spare()) > MIB:
            f.write(os.urandom(max(excess // 2, 64 * KIB)))
            os.fsync(f.fileno())
    c.claim(1, "dir")
    snapshot(c, 1, "create", "large")
    wait_until(lambda: c.status(1)["ahead"]["why_not"] == "space", 30, "write-behind is suspended")
    snapshot(c, 1, "delete", "large")
    c.claim(1, "dir")
