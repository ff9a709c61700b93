"""Backups and backup directories that the programs of released versions have written."""
import os, time

from backup_directories import Directory, await_report, fill_bytes, mount_disk
from backups import Restored, check_says, fill_tree, tree_of
from clocks import HOUR, set_clock, start_with_clock
from harness import PAXFS, check, run, test, wait_until
from releases import FIFTH, FOURTH, NINTH, PREVIOUS, RELEASED, SECOND, SEVENTH, SIXTH, level, released_programs


def check_restores(c, wanted, name, *files):
    restored = Restored(c, files[0], name, files[1:]).mount()
    try:
        check(tree_of(restored.mnt) == wanted, "the cluster from %s has other files" % (files,))
    finally:
        restored.stop()


def restore_backups_of(c, commit, feature_level):
    old = released_programs(c, commit)
    old.up()
    whole, full, incremental = (os.path.join(c.dir, name + ".pax") for name in ("whole", "full", "incremental"))

    def command(*arguments):
        run(old.paxfs, *arguments, "--state", c.state(1))

    if feature_level > 1:
        wait_until(lambda: level(c, 1) >= feature_level, 20, "feature level %d" % feature_level)
    fill_tree(c.mnt(1))
    if feature_level >= 6:
        command("snapshot", "create", "first")
        os.rename(c.mnt(1, "a/b/f7"), c.mnt(1, "a/b/f8"))
        command("snapshot", "create", "second")
        command("backup", full, "--snapshot", "first")
        command("backup", incremental, "--snapshot", "second", "--since", "first")
        check_restores(c, tree_of(c.mnt(1)), "chain", full, incremental)
    run("sync", "-d", c.mnt(1, "a/sparse"))
    command("backup", whole)
    check_restores(c, tree_of(c.mnt(1)), "whole", whole)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_1_restore(c):
    restore_backups_of(c, RELEASED, 1)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_2_restore(c):
    restore_backups_of(c, SECOND, 2)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_3_restore(c):
    restore_backups_of(c, PREVIOUS, 3)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_4_restore(c):
    restore_backups_of(c, FOURTH, 4)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_5_restore(c):
    restore_backups_of(c, FIFTH, 5)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_6_restore(c):
    restore_backups_of(c, SIXTH, 6)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_7_restore(c):
    restore_backups_of(c, SEVENTH, 7)


@test(nodes=1, up=False, verify=False)
def backups_of_version_0_9_restore(c):
    restore_backups_of(c, NINTH, 9)


@test(nodes=1, up=False)
def a_directory_of_version_0_9_continues_its_chain_and_stays_usable_by_it(c):
    old = released_programs(c, NINTH)
    old.up()
    wait_until(lambda: level(c, 1) >= 9, 20, "feature level 9")
    fill_tree(c.mnt(1))
    disk = mount_disk(c, "tmpfs")
    d = Directory(c, "--keep", "last=20", name="tmpfs/backups", program=old.paxfs)
    d.back_up()
    d.back_up()
    d.program = PAXFS
    fill_bytes(disk)
    for hours in 10000, 48:
        d.command("init", "--keep", "last=2", "--overdue-after", hours)
    os.unlink(disk + "/filler")
    for d.program in PAXFS, old.paxfs, PAXFS, PAXFS:
        check("warning" not in d.back_up().output, "%s warns" % d.program)
    d.check_has("1.0 1.1 1.2 1.3 1.4 1.5")
    check_restores(c, tree_of(c.mnt(1)), "chain", *d.files())

    d.program = old.paxfs # the files that it prunes are not lost
    d.back_up("--full")
    d.back_up()
    d.program = PAXFS
    d.check_states("good good")
    c.stop(1)
    c.start(1)
    wait_until(lambda: run(PAXFS, "upgrade", "finish", "--state", c.state(1), expect=None).code == 0, 20, "the upgrade")
    d.back_up()
    d.check_has("2.0 2.1 2.2")
    d.check_current()
    lost = d.files()[1]
    os.unlink(lost)
    check_says(d.back_up(expect=2), lost + " is missing")


@test(nodes=1)
def a_directory_of_version_0_9_with_weekly_runs_is_overdue_only_after_a_missed_one(c):
    c.stop(1)
    start_with_clock(c, 1)
    d = Directory(c, program=released_programs(c, NINTH).paxfs)
    d.program = PAXFS
    d.back_up()
    set_clock(c, 1, 7 * 24 * HOUR)
    wait_until(lambda: os.utime(c.mnt(1)) or os.stat(c.mnt(1)).st_mtime > time.time() + 167 * HOUR, 20, "the next week")
    d.back_up()
    d.command("init", "--keep", "last=5")
    d.back_up()
    for days, is_overdue in (15, False), (18, True):
        set_clock(c, 1, days * 24 * HOUR)
        await_report(c, 1, d, is_overdue)
    for hours, is_overdue in (0, False), (200, True), (300, False):
        d.command("init", "--overdue-after", hours)
        await_report(c, 1, d, is_overdue)
