"""A snapshot survives repair, compaction, a state transfer, a full backup and recovery."""
import os, shutil

from backups import Restored, backup, fill_tree, tree_of
from corruption import LINES, await_rebuilt, await_repaired, environment, flip_all, read_or_error
from harness import PAXFS, check, run, test, wait_until
from snapshots import snapshot

OLD = os.path.join(".paxfs", "snapshots", "old")


def prepare(c):
    """Returns the contents of the snapshot "old", whose files are then deleted or overwritten."""
    fill_tree(c.mnt(1))
    with open(c.mnt(1, "file"), "wb") as f:
        f.write(LINES)
    wanted = tree_of(c.mnt(1), but=(".paxfs",))
    snapshot(c, 1, "create", "old")
    shutil.rmtree(c.mnt(1, "a"))
    with open(c.mnt(1, "file"), "r+b") as f:
        f.write(b"x" * len(LINES))
        os.fsync(f.fileno())
    c.check_equal()
    return wanted


def check_snapshot(wanted, mount):
    check(tree_of(os.path.join(mount, OLD)) == wanted, "the snapshot differs in %s" % mount)


@test(limit=180)
def a_snapshot_survives_repair_compaction_and_a_state_transfer(c):
    wanted = prepare(c)
    victim = c.follower()
    c.stop(victim)
    flip_all(environment(c, victim), b"line %09d of" % 12345, 7)
    result = run(PAXFS, "fsck", c.state(victim), expect=1)
    check("file data that a snapshot keeps" in result.output, str(result))
    c.start(victim)
    wait_until(lambda: read_or_error(c.mnt(victim, OLD, "file")) == LINES, 30, "the file can be read")
    await_repaired(c, victim)
    run(PAXFS, "compact", "--state", c.state(victim), timeout=120)
    check_snapshot(wanted, c.mnt(victim))

    c.stop(victim)
    result = run(PAXFS, "fsck", "--snapshots", c.state(victim))
    check("the directory tree of 1 snapshot" in result.output, str(result))
    with open(c.state(victim, "checkpoint"), "r+b") as f:
        f.seek(100)
        f.write(b"\xff" * 16)
    c.start(victim)
    await_rebuilt(c, victim)
    check_snapshot(wanted, c.mnt(victim))


@test(nodes=1, limit=180)
def a_snapshot_survives_a_full_backup_and_recovery(c):
    wanted = prepare(c)
    path = os.path.join(c.dir, "backup")
    backup(c, 1, path)
    restored = Restored(c, path)
    try:
        check_snapshot(wanted, restored.mount().mnt)
    finally:
        restored.stop()

    c.stop(1)
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(1))
    c.start(1)
    check_snapshot(wanted, c.mnt(1))
