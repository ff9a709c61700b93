"""Backups and backup directories that the programs of released versions have written.

The archives in tests/compat/backups/ have only backups. From version 0.7.0 on, the archives that test_compat.py opens
include them. Those in tests/compat/single/ have a stopped cluster of one host, and three backup directories: `empty` has
no backup, `chain` has two, and `pruned` has two after the deletion of an earlier chain."""
import os, shutil, time

from archives import Archive
from backup_directories import Directory, await_report, fill_bytes, mount_disk
from backups import Restored, check_says, check_stored_backups, tree_of
from clocks import HOUR
from harness import PAXFS, check, run, test, wait_until
from releases import FIFTH, FOURTH, NINTH, PREVIOUS, RELEASED, SECOND, SIXTH, extract


def restore_backups_of(c, commit, *further):
    extract(c, os.path.join("backups", commit))
    check_stored_backups(c, "whole", *further)


@test(nodes=1, up=False)
def backups_of_version_0_1_restore(c):
    restore_backups_of(c, RELEASED)


@test(nodes=1, up=False)
def backups_of_version_0_2_restore(c):
    restore_backups_of(c, SECOND)


@test(nodes=1, up=False)
def backups_of_version_0_3_restore(c):
    restore_backups_of(c, PREVIOUS)


@test(nodes=1, up=False)
def backups_of_version_0_4_restore(c):
    restore_backups_of(c, FOURTH)


@test(nodes=1, up=False)
def backups_of_version_0_5_restore(c):
    restore_backups_of(c, FIFTH)


@test(nodes=1, up=False)
def backups_of_version_0_6_restore(c):
    restore_backups_of(c, SIXTH, "chain")


def check_restores(c, d):
    full, *incrementals = d.files()
    restored = Restored(c, full, "chain", incrementals).mount()
    try:
        check(tree_of(restored.mnt) == tree_of(c.mnt(1)), "the cluster from %s has other files" % d.path)
    finally:
        restored.stop()


@test(nodes=1, up=False)
def a_backup_directory_continues_its_chain_after_an_upgrade(c):
    """The commands of version 1.1.0 have filled the directory from a daemon of version 0.6.0."""
    Archive(c, "single", SIXTH).up()
    d = Directory(c, name="backups/chain")
    d.back_up()
    d.check_has("1.0 1.1 1.2")
    d.check_current()
    check_restores(c, d)
    check(c.status(1)["last_backup"]["slot"] > 0, "the backup was not recorded")


@test(nodes=1, up=False)
def a_directory_of_version_0_9_continues_its_chain_even_on_a_full_disk(c):
    Archive(c, "single", NINTH).up()
    disk = mount_disk(c, "tmpfs")
    shutil.move(os.path.join(c.dir, "backups/chain"), disk)
    run(PAXFS, "backup", "verify", disk + "/chain")
    fill_bytes(disk)
    d = Directory(c, "--keep", "last=2", "--overdue-after", 10000, name="tmpfs/chain")
    d.command("init", "--overdue-after", 48)
    os.unlink(disk + "/filler")
    for _ in range(2):
        check("warning" not in d.back_up().output, "the backup warns")
    d.check_has("1.0 1.1 1.2 1.3")
    check_restores(c, d)


@test(nodes=1, up=False)
def the_files_that_version_0_9_has_pruned_are_not_lost(c):
    Archive(c, "single", NINTH).up()
    d = Directory(c, name="backups/pruned")
    d.check_states("good good")
    d.back_up()
    d.check_has("2.0 2.1 2.2")
    d.check_current()
    lost = d.files()[1]
    os.unlink(lost)
    check_says(d.back_up(expect=2), lost + " is missing")


@test(nodes=1, up=False)
def a_directory_of_version_0_9_with_weekly_runs_is_overdue_only_after_a_missed_one(c):
    a = Archive(c, "single", NINTH).up()
    d = Directory(c, name="backups/empty")
    d.back_up()
    a.set_age(7 * 24)
    next_week = time.time() + a.offset_s + 167 * HOUR
    wait_until(lambda: os.utime(c.mnt(1)) or os.stat(c.mnt(1)).st_mtime > next_week, 20, "the next week")
    d.back_up()
    d.command("init", "--keep", "last=5")
    d.back_up()
    for days, is_overdue in (15, False), (18, True):
        a.set_age(days * 24)
        await_report(c, 1, d, is_overdue)
    for hours, is_overdue in (0, False), (200, True), (300, False):
        d.command("init", "--overdue-after", hours)
        await_report(c, 1, d, is_overdue)
