"""Data that copies and snapshots share is charged and stored once."""
import contextlib, os, shutil, signal, time

import light_member
from files import KIB, MIB, read, write
from full_disks import check_all_take_part, small
from harness import PAXFS, check, free_port, run, test, wait_until
from snapshots import snapshot, snapshot_json


def room_below(c, percent):
    df = os.statvfs(c.mnt(1))
    return (df.f_bavail - df.f_blocks * (100 - percent) // 100) * df.f_frsize


def fill_to(c, path, percent):
    with open(path, "wb", buffering=0) as f:
        while (room := room_below(c, percent)) > 0:
            f.write(os.urandom(min(MIB, room // 2)))


@test(up=False, limit=240)
def a_deleted_tree_is_restored_on_a_nearly_full_cluster(c):
    small(c)
    os.mkdir(c.mnt(1, "tree"))
    for i in range(300):
        with open(c.mnt(1, "tree", str(i)), "wb") as f:
            f.write(os.urandom([0, 100, 1500, 3000, 4200, 33000][i % 6]))
    with open(c.mnt(1, "tree", "sparse"), "wb", buffering=0) as f:
        for i in range(32):
            os.pwrite(f.fileno(), os.urandom(300 * KIB), i * (MIB + 4 * KIB))
    fill_to(c, c.mnt(1, "tree", "large"), 55)
    expected = os.path.join(c.dir, "expected")
    run("cp", "-a", c.mnt(1, "tree"), expected)
    snapshot(c, 1, "create", "good")
    shutil.rmtree(c.mnt(1, "tree"))
    fill_to(c, c.mnt(1, "filler"), 95)

    run(PAXFS, "snapshot", "restore", "good", c.mnt(2, "tree"), timeout=180)
    run("diff", "-r", expected, c.mnt(3, "tree"))
    for i in range(0, 300, 5):
        os.unlink(c.mnt(1, "tree", str(i)))
    os.truncate(c.mnt(1, "tree", "large"), 1000)
    os.truncate(c.mnt(1, "tree", "sparse"), 0)
    run(PAXFS, "snapshot", "restore", "good", c.mnt(2, "tree"), "--in-place", timeout=180)
    freed = snapshot_json(c, 3, "delete", "--dry-run", "good")["freed_bytes"]
    check(freed < 5 * MIB, "deleting the snapshot would free %d bytes of restored files" % freed)
    snapshot(c, 1, "delete", "good")
    wait_until(lambda: not c.status(1)["snapshots"]["deleting"], 60, "the snapshot is swept")
    run("diff", "-r", expected, c.mnt(1, "tree"))
    check_all_take_part(c)
    c.stop(3)
    run(PAXFS, "fsck", c.state(3))
    c.start(3)


@test(nodes=1, limit=240)
def copies_stay_shared_after_a_compaction_and_a_restore_from_a_backup(c):
    with open(c.mnt(1, "original"), "wb") as f:
        f.write(os.urandom(4 * MIB))
    for i in range(20):
        run("cp", c.mnt(1, "original"), c.mnt(1, str(i)))
    run(PAXFS, "compact", "--state", c.state(1), timeout=120)
    snapshot(c, 1, "create", "s")
    for name, options in ("full", []), ("tree", ["--snapshot", "s"]):
        backup, state = os.path.join(c.dir, name + ".backup"), os.path.join(c.dir, name)
        run(PAXFS, "backup", backup, *options, "--state", c.state(1), timeout=120)
        run(PAXFS, "restore", backup, "--new-cluster", "--state", state, "--listen", "127.0.0.1:%d" % free_port(1),
            timeout=120)
        stored = int(run("du", "-sB1", "--exclude=wal", state).output.split()[0])
        check(stored < 16 * MIB, "the store from the %s backup takes %d bytes" % (name, stored))
        run(PAXFS, "fsck", state)


@test(nodes=1)
def copies_share_their_data_if_the_first_ones_of_a_mount_are_concurrent(c):
    """Linux 6.18 stops sending copies to a mount that has refused two of them in the new format."""
    data = os.urandom(4 * MIB)
    write(c.mnt(1, "source"), data)
    before = c.status(1)["space"]["used"]
    with contextlib.ExitStack() as files:
        source, *targets = (files.enter_context(open(c.mnt(1, name), mode)).fileno()
                            for name, mode in [("source", "rb")] + [("copy%d" % i, "wb") for i in range(4)])
        os.fstat(source)
        c.signal(1, signal.SIGSTOP)
        copies = [light_member.start(os.copy_file_range, source, target, len(data), 0, 0) for target in targets]
        time.sleep(0.2) # the requests queue in the kernel
        c.signal(1, signal.SIGCONT)
        check([copy.result() for copy in copies] == [len(data)] * 4, "a copy is short")
    check(read(c.mnt(1, "copy3")) == data, "a copy has wrong data")
    growth = c.status(1)["space"]["used"] - before
    check(growth < MIB, "the copies use %d bytes" % growth)
