"""Unmounting, stopping, removing a member, a backup and a full disk: none of them loses a returned change."""
import concurrent.futures, ctypes, itertools, os, signal, subprocess, sys, time

import harness
from backups import Restored, backup
from buffer_checks import check_files, check_no_loss_is_reported, others, start_in_order, write_files
from harness import PAXFS, check, note, run, test, wait_until

GIB = 1 << 30

WRITER = """import itertools, sys
with open(sys.argv[2], "wb", buffering=0) as returned:
    for i in itertools.count():
        with open("%s/f%d" % (sys.argv[1], i), "w") as f:
            f.write("data %d" % i)
        returned.write(b".")
"""


class Writer:
    """A process that creates files in a claimed directory of node @k until it fails or is killed."""

    def __init__(self, c, k, name):
        self.counter = os.path.join(os.path.dirname(c.dir), name + ".returned")
        open(self.counter, "w").close()
        path = c.claim(k, name)
        self.process = subprocess.Popen([sys.executable, "-c", WRITER, path, self.counter],
                                        stderr=subprocess.DEVNULL)
        wait_until(lambda: self.returned() >= 50, 10, "the first files")

    def returned(self):
        return os.path.getsize(self.counter)

    def end(self):
        """Returns the number of files whose calls have all returned."""
        self.process.kill()
        harness.wait_end(self.process, 10)
        return self.returned()


def is_mounted(c, k):
    return c.mnt(k) in harness.mounts_below(c.dir)


def buffer_files(c, k, name):
    """Stall all logs, and create files that return but cannot be committed. Returns their number."""
    path = c.claim(k, name)
    run("sync", "-d", path)
    for n in c.members():
        c.stall_disk(n)
    count = write_files(path, 3)
    check(c.status(k)["ahead"]["changes"] > 0, "the write-behind buffer is empty")
    return count


def release_disks(c):
    for k in c.members():
        c.release_disk(k)


# ---- unmounting

@test(up=False)
def after_paxfs_umount_the_changes_survive_a_power_cut_of_all_hosts(c):
    c.allow_disk_stalls().up()
    k = c.follower()
    count = buffer_files(c, k, "d")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        umount = pool.submit(run, PAXFS, "umount", c.mnt(k))
        time.sleep(0.5)
        check(not umount.done(), "umount did not wait for the disks")
        wait_until(lambda: "earlier write-behind changes" in run(PAXFS, "ps", "--state", c.state(k)).output, 1,
                   "paxfs ps shows the fsync")
        release_disks(c)
        check(umount.result().output == "", umount.result())
    check(not is_mounted(c, k), "the filesystem is still mounted")
    for n in c.members():
        c.stall_disk(n)
    for n in c.members():
        c.kill(n)
    release_disks(c)
    start_in_order(c, others(c, k))
    check_files(c.mnt(others(c, k)[0], "d"), count)
    c.start(k)


@test(up=False)
def paxfs_umount_warns_and_unmounts_if_no_majority_can_sync(c):
    c.allow_disk_stalls().up()
    k = c.follower()
    count = buffer_files(c, k, "d")
    printed = run(PAXFS, "umount", c.mnt(k)).output
    check("warning: cannot sync" in printed and "no majority" in printed, printed)
    check(not is_mounted(c, k), "the filesystem is still mounted")
    release_disks(c)
    check_files(c.mnt(others(c, k)[0], "d"), count)


@test()
def a_power_cut_directly_after_the_umount_system_call_loses_nothing(c):
    for turn, k in enumerate((c.follower(), c.leader())):
        name = "d%d" % turn
        count = write_files(c.claim(k, name), 20)
        check(ctypes.CDLL(None).umount(os.fsencode(c.mnt(k))) == 0, "umount failed")
        c.signal(k, signal.SIGKILL)
        check_files(c.mnt(others(c, k)[0], name), count)
        c.start(k)


# ---- stopping

@test(limit=300)
def stopping_and_starting_the_hosts_in_any_order_loses_nothing(c):
    """n1 writes throughout. The first two hosts to start read its directory before the third is back."""
    orders = list(itertools.permutations((1, 2, 3)))
    pairs = [((3, 2, 1), (2, 3, 1)), ((1, 2, 3), (3, 2, 1)), ((2, 1, 3), (1, 2, 3)), ((2, 3, 1), (3, 1, 2))]
    total = 0
    for turn, (stops, starts) in enumerate(itertools.product(orders, orders) if harness.LONG else pairs):
        name = "d%d" % turn
        writer = Writer(c, 1, name)
        for k in stops:
            c.stop(k)
        count = writer.end()
        start_in_order(c, starts[:2])
        check_files(c.mnt(starts[0], name), count)
        c.start(starts[2])
        check_files(c.mnt(starts[2], name), count)
        check_no_loss_is_reported(c)
        total += count
    note("%d files" % total)


# ---- removing a member

def check_no_claim_of_a_removed_member(c, by):
    """Nothing has read the claimed directory so far, so a read would have to recall an open generation."""
    before = c.status(by)["ahead"]["recalls"]
    os.listdir(c.mnt(by, "d"))
    check(c.status(by)["ahead"]["recalls"] == before, "the claims outlived the member")


@test(verify=False)
def member_remove_loses_nothing_of_a_host_that_is_writing(c):
    k = c.follower()
    by = others(c, k)[0]
    writer = Writer(c, k, "d")
    c.member(by, "remove", "n%d" % k)
    wait_until(lambda: not c.pid(k), 20, "the removed host stops")
    check_files(c.mnt(by, "d"), writer.end())
    check("event=changes_lost" not in c.log(k), "the removed host reports a loss")


@test(verify=False)
def member_remove_first_ends_the_claims_of_a_host_that_is_down(c):
    leader = c.leader()
    k, by = others(c, leader)
    count = write_files(c.claim(k, "d"), 20)
    c.kill(k)
    c.member(by, "remove", "n%d" % k)
    check("event=term_ended host=n%d" % k in c.log(by), "the claims were not ended before the removal")
    check_no_claim_of_a_removed_member(c, by)
    check_files(c.mnt(by, "d"), count)


@test()
def a_replacement_first_ends_the_claims_of_the_replaced_host(c):
    leader, k = c.leader(), c.follower()
    count = write_files(c.claim(k, "d"), 20)
    c.kill(k)
    c.replace(k)
    check(any("event=term_ended host=n%d" % k in c.log(n) for n in c.members()),
          "the claims were not ended before the replacement")
    check_no_claim_of_a_removed_member(c, leader)
    check_files(c.mnt(leader, "d"), count)


# ---- backups

def check_backup(c, path, count):
    restored = Restored(c, path)
    try:
        check_files(os.path.join(restored.mount().mnt, "d"), count)
    finally:
        restored.stop()


@test(up=False)
def a_backup_waits_for_the_write_behind_buffer_of_its_own_host(c):
    c.allow_disk_stalls().up()
    k, path = c.follower(), os.path.join(c.dir, "backup")
    count = buffer_files(c, k, "d")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        made = pool.submit(backup, c, k, path)
        time.sleep(0.5)
        release_disks(c)
        check("warning" not in made.result().output, made.result())
    check_backup(c, path, count)


@test(up=False)
def a_backup_without_a_majority_warns_that_changes_of_its_own_host_may_be_missing(c):
    c.allow_disk_stalls().up()
    k, path = c.follower(), os.path.join(c.dir, "backup")
    count = buffer_files(c, k, "d")
    printed = backup(c, k, path, expect=2).output
    check("may be missing, including changes made on this host" in printed, printed)
    release_disks(c)
    check("warning" not in backup(c, k, path).output, "the warning stays with a majority")
    check_backup(c, path, count)


# ---- a disk that runs short, a holder that is killed

@test(up=False)
def a_host_whose_disk_runs_short_yields_its_claims_before_it_pauses(c):
    c.give_disk(3, 8 * GIB)
    c.up()
    writer = Writer(c, 3, "d")
    disk = os.statvfs(c.state(3))
    with open(c.state(3, "filler"), "wb") as f:
        os.posix_fallocate(f.fileno(), 0, disk.f_bavail * disk.f_frsize - (48 << 20))
    wait_until(lambda: any(r["code"] == "disk_short" for r in c.status(1)["reasons"]), 10, "n3 pauses")
    check(c.status(3)["ahead"]["why_not"] == "space", c.status(3)["ahead"])
    wait_until(lambda: c.status(1)["ahead"]["claimed_by"] == "", 2, "n3 has yielded")
    check_files(c.mnt(1, "d"), writer.returned())
    check("event=term_ended" not in c.log(1), "n1 had to end the claims")
    os.unlink(c.state(3, "filler"))
    before = writer.returned()
    wait_until(lambda: writer.returned() > before + 10, 20, "the writer continues")
    check_files(c.mnt(1, "d"), writer.end())
    check_no_loss_is_reported(c)


@test()
def a_host_whose_holder_is_killed_stops_using_write_behind(c):
    k = c.follower()
    writer = Writer(c, k, "d")
    os.kill(harness.holder_of(c.pid(k)), signal.SIGKILL)
    wait_until(lambda: c.status(k)["ahead"]["why_not"] == "holder", 2, "the daemon detects the exit of the holder")
    wait_until(lambda: c.status(k)["ahead"]["claimed_by"] == "", 5, "the host yields its claims")
    made, before = c.changes_made(k), writer.returned()
    wait_until(lambda: writer.returned() > before + 20, 10, "the writer continues")
    check(c.changes_made(k) == made, "the host still uses write-behind")
    check("paxfs-holder" in run(PAXFS, "ahead", "--state", c.state(k)).output, "the reason is not given")
    c.signal(k, signal.SIGKILL)
    check_files(c.mnt(others(c, k)[0], "d"), writer.end())
    c.start(k)
    c.await_ahead(k)
    check_no_loss_is_reported(c)
