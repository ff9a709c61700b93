"""Restores and backup runs that meet another restore, another host or another filesystem."""
import os, signal

from backups import tree_of
from harness import PAXFS, check, run, test
from job_reports import await_problems, fill, restore_command
from snapshots import paused, snapshot


@test()
def an_unreachable_backup_directory_is_reported_on_a_host_with_several_mounts(c):
    path = c.dir + "/backups"
    run(PAXFS, "backup", "init", path, "--state", c.state(2))
    os.rename(path, path + ".away")
    run(PAXFS, "backup", "run", path, expect=1)
    await_problems(c, "backup_failed")
    check([b["host"] for b in c.status(1)["jobs"]["backups"]] == ["n2"], "another host is blamed")
    os.rename(path + ".away", path)
    run(PAXFS, "backup", "run", path)
    await_problems(c)


@test()
def a_copy_yields_to_a_running_restore_in_place_and_completes_a_killed_one(c):
    top = c.mnt(1, "secret")
    copy = PAXFS, "snapshot", "restore", "good", top
    fill(top, 20)
    wanted, inode = tree_of(top), os.stat(top).st_ino
    snapshot(c, 1, "create", "good")
    run("find", top, "-type", "f", "-delete")
    with paused(restore_command(c, 2, "good"), "copy_file_range", 1) as process:
        refused = run(*copy, expect=1)
        check("another restore" in refused.output and os.stat(top).st_ino == inode, refused)
        os.killpg(process.pid, signal.SIGKILL)
    run(*copy, "--to", c.mnt(1, "elsewhere"))
    await_problems(c, "restore_incomplete")
    run(*copy)
    check(tree_of(top) == wanted, "the copy differs")
    await_problems(c)


@test()
def another_host_says_how_to_finish_a_killed_volume_restore(c):
    def volume(k, *arguments):
        return [PAXFS, "volume", *arguments, "--state", c.state(k)]

    data = c.mnt(1, "volumes", "db", "data")
    run(*volume(1, "create", "db"))
    fill(data, 20)
    wanted = tree_of(data)
    run(*volume(1, "snapshot", "db@good"))
    run("find", data, "-type", "f", "-delete")
    with paused(volume(1, "restore", "db@good", "--no-undo"), "copy_file_range", 1) as process:
        os.killpg(process.pid, signal.SIGKILL)
    refused = run(*volume(2, "restore", "db@good"), expect=1)
    check("repeat it there if it was interrupted" in refused.output, refused)
    run(*volume(1, "restore", "db@good"))
    check(tree_of(data) == wanted, "the repeated restore is incomplete")
