"""Backup directories with a full cluster, a full backup disk, and backups that get lost."""
import itertools, os, shutil

from backup_directories import (NO_TMPDIR, Directory, await_report, fill, fill_bytes, fill_inodes, flip, follow_advice,
                                mount_disk)
from backups import check_says, tree_of
from files import MIB
from harness import PAXFS, check, run, test, wait_until
from snapshots import snapshot_json, snapshot_names


@test(nodes=1, up=False)
def a_run_frees_the_cluster_that_its_last_snapshot_keeps_full(c):
    c.give_disks(200 * MIB).up()
    with open(c.mnt(1, "export"), "wb") as f:
        f.write(os.urandom(20 * MIB))
    d = Directory(c)
    d.back_up()
    os.unlink(c.mnt(1, "export"))
    for size in MIB, 16384:
        fill(c.mnt(1, "logs"), size)
    check_says(d.command("run"), "to make room")
    d.check_has("1.0 2.0")
    d.check_current()
    d.check_clean()
    wait_until(lambda: shutil.disk_usage(c.mnt(1)).free > 10 * MIB, 10, "the deleted file's space is free")


@test(nodes=1)
def a_run_leaves_a_snapshot_in_use_to_the_next_run(c):
    def is_in_use():
        return snapshot_json(c, 1, "list")["snapshots"][0]["in_use"]

    d = Directory(c)
    d.back_up()
    wait_until(lambda: not is_in_use(), 20, "the backup has released its snapshot")
    base, = snapshot_names(c, 1)
    with open(c.mnt(1, ".paxfs/snapshots", base, "changing"), "rb") as f:
        wait_until(is_in_use, 20, "the snapshot is in use")
        d.back_up()
        check(base in snapshot_names(c, 1) and len(f.read()) == 5000, "the snapshot was deleted")
    wait_until(lambda: not is_in_use(), 20, "the snapshot is no longer in use")
    d.back_up()
    d.check_clean()


def leave_full_disk(c, kind):
    disk = mount_disk(c, kind)
    for exhaust in fill_bytes, fill_inodes:
        d = Directory(c, "--keep", "last=100", "--full-every", 1, name="%s/my %s" % (kind, exhaust.__name__))
        for _ in range(20):
            d.back_up(size=MIB // 4)
        os.truncate(d.files()[-1], 9000)
        before = d.files()
        os.mkdir("%s/unfinished-%s" % (d.path, snapshot_names(c, 1)[-1].split("-")[1])) # as after a killed run
        exhaust(disk)
        for keep in "last=100,yearly=100", "last=18": # the settings grow and shrink
            d.command("init", "--keep", keep)
        d.command("prune", expect=2)
        check(d.files() == before[1:] and "unfinished" not in str(os.listdir(d.path)), os.listdir(d.path))

        exhaust(disk)
        failed = d.back_up(env=NO_TMPDIR, expect=1)
        check(d.files() == before[1:], "a failed run deleted a kept backup")
        follow_advice(failed, "snapshot delete")
        check_says(follow_advice(failed, "--keep", expect=2), "keeps last=9")
        d.check_states("good " * 9 + "damaged")
        d.back_up(env=NO_TMPDIR, expect=2)

        exhaust(disk)
        d.command("init", "--keep", "last=1")
        d.back_up(env=NO_TMPDIR) # prunes before it writes
        d.check_states("good")
        d.check_current()
        os.truncate(disk + "/filler", 0)


@test(nodes=1)
def a_backup_disk_with_ext4_and_no_free_byte_or_inode_has_a_way_out(c):
    leave_full_disk(c, "ext4")


@test(nodes=1)
def a_backup_disk_with_tmpfs_and_no_free_byte_or_inode_has_a_way_out(c):
    leave_full_disk(c, "tmpfs")


@test(nodes=1)
def a_run_reports_a_full_disk_at_whichever_step_it_fills(c):
    for kind in "tmpfs", "ext4":
        disk = mount_disk(c, kind)
        d = Directory(c, name=kind + "/backups")
        d.back_up()
        before = tree_of(d.path)
        for free in range(0, MIB, 4096):
            fill_bytes(disk, free)
            result = d.back_up(env=NO_TMPDIR, expect=None)
            if result.code == 0:
                break
            check(result.code == 1 and tree_of(d.path) == before, result)
            check_says(result, "a lower --keep would free nothing")
        d.check_states("good good")
        d.check_has("1.0 1.1")


@test(nodes=1)
def only_the_run_that_finds_damage_fails_but_every_run_that_misses_a_file(c):
    d = Directory(c, "--keep", "last=99")
    for arguments in (), (), ("--full",), ("--full",):
        d.back_up(*arguments)
    saved = os.path.join(c.dir, "saved")
    faults = ("missing", os.unlink), ("damaged", lambda f: flip(f, 30)), ("damaged", lambda f: flip(f, 3000))
    for (state, spoil), index in itertools.product(faults, (0, 1, 2, -1)):
        file = d.files()[index]
        shutil.copy(file, saved)
        spoil(file)
        before = tree_of(d.path)
        check(d.listed()[index]["state"] == state and tree_of(d.path) == before, d.listed())
        for code in (2, 2, 2) if state == "missing" else (2, 0, 0):
            check_says(d.back_up(expect=code), "%s is %s" % (file, state))
            await_report(c, 1, d, True)
        shutil.copy(saved, file)
        run("rm", "-f", file + ".damaged")
        d.back_up()
        await_report(c, 1, d, False)
        d.check_clean()

    before = d.files()
    flip(before[0], 30)
    d.back_up(expect=2)
    before = d.files()
    os.unlink(before[-1])
    d.command("prune", expect=2)
    listing = d.command("list", expect=2)
    check_says(listing, "\ndamaged ", "\nno-base ", "\nmissing ", "\ngood ", "3 of the kept backups")
    follow_advice(listing, "--lost")
    check(d.files() == before[2:-1], d.files())
    d.back_up()
    d.check_clean()

    for file in d.files()[0], d.files()[-1]: # a second loss is new too
        flip(file, 3000)
        d.back_up(expect=2)
        d.back_up()


@test(nodes=1)
def a_loss_is_reported_without_an_intact_inventory(c):
    d = Directory(c, "--keep", "last=9", "--full-every", 1)
    inventory = d.path + "/paxfs-backups.list"
    d.back_up()
    flip(inventory, 30)
    check_says(d.back_up(expect=2), inventory, "corrupt")
    d.back_up()
    run("rm", inventory, d.files()[-1])
    check_says(d.back_up(expect=2), "the last good backup", "is missing")
    os.unlink(inventory)
    flip(d.files()[0], 30)
    for code in 2, 0:
        check_says(d.back_up(expect=code), "ignoring " + d.files()[0])
        await_report(c, 1, d, True)


@test()
def another_host_reports_an_unmounted_disk_until_the_directory_is_forgotten(c):
    disk = mount_disk(c, "tmpfs")
    d = Directory(c, name="tmpfs/backups")
    d.back_up()
    await_report(c, 2, d, False)
    os.symlink("n1/../tmpfs/backups/", c.dir + "/link")
    run("umount", disk)
    run(PAXFS, "backup", "run", "./link", "--state", c.state(1), cwd=c.dir, expect=1)
    await_report(c, 2, d, True)
    check_says(d.command("forget", "--state", c.state(2), expect=1), "no record", "--host")
    check_says(d.command("forget", "--host", "n1", "--state", c.state(2)), "on n1; disable", "keep its snapshot")
    await_report(c, 3, d, False)


@test()
def the_remedy_for_the_directory_of_a_removed_host_is_to_forget_it(c):
    def remedy():
        return next(r["what_to_do"] for r in c.status(2)["reasons"] if r["code"] == "backup_failed")

    d = Directory(c)
    d.back_up()
    shutil.rmtree(d.path)
    d.command("run", "--state", c.state(1), expect=1)
    await_report(c, 2, d, True)
    check(remedy().startswith("on n1"), remedy())
    c.dev("remove", "n1", timeout=150)
    wait_until(lambda: "schedule backups on another host" in remedy(), 20, "the remedy needs no n1")
    run(PAXFS, "backup", "forget", *remedy().partition("backup forget")[2].split())
    await_report(c, 3, d, False)


@test()
def the_backups_of_a_replaced_host_are_overdue_immediately(c):
    d = Directory(c)
    d.back_up()
    Directory(c, "--overdue-after", 0, name="unmonitored").back_up()
    c.kill(1)
    c.replace(1)
    await_report(c, 2, d, True)
    status = c.status(2)
    reason, = [r for r in status["reasons"] if r["code"] == "backup_overdue"]
    check(status["jobs"]["backup_overdue"] == sum(b["overdue"] for b in status["jobs"]["backups"]) == 1, status["jobs"])
    d.command("init", "--state", c.state(2))
    d.command("run")
    run(PAXFS, "backup", "forget", *reason["what_to_do"].partition("backup forget")[2].split())
    await_report(c, 3, d, False)


@test(nodes=1, verify=False)
def init_does_not_silently_change_the_directory_of_another_cluster(c):
    d = Directory(c)
    d.back_up()
    c.stop(1)
    check_says(d.command("init", "--keep", "last=5"), "warning", "has the backups of cluster", "keeps last=5")
    check_says(d.command("init", "--overdue-after", 99, expect=1), "the settings are stored")
    before = tree_of(d.path)
    os.rename(c.state(1), c.state(1) + ".old")
    run(PAXFS, "init", "--state", c.state(1), "--listen", "127.0.0.1:%d" % c.port)
    c.start(1)
    check_says(d.command("init", "--keep", "last=1", expect=1), "has the backups of cluster")
    check(tree_of(d.path) == before, "the settings have changed")


@test(nodes=1)
def giving_up_lost_backups_spares_those_that_are_readable_again(c):
    d = Directory(c, "--keep", "last=5")
    d.back_up()
    d.back_up()
    full = d.files()[0]
    flip(full, 3000)
    result = d.back_up(expect=2)
    flip(full, 3000)
    refusal = follow_advice(result, "--lost", expect=None)
    d.check_has("1.0 1.1 2.0")
    check(refusal.code == 1 and "checksums are correct" in refusal.output, refusal)
    os.unlink(full + ".damaged")
    d.check_states("good good good")
