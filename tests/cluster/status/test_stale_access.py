"""The setting stale-access decides who may use .paxfs/stale, the second path to every file."""
import os
from pathlib import Path

from archives import Archive
from harness import PAXFS, check, run, test, wait_until
from releases import NINTH


def as_user(directory, *command):
    return run("setpriv", "--reuid=1234", "--regid=1234", "--clear-groups", *command, cwd=directory, expect=None)


def is_open(mnt):
    """Also tries from inside the view, as through a bind mount."""
    view = os.path.join(mnt, ".paxfs", "stale")
    check(as_user(mnt, "cat", "file").output == "text", "the ordinary path does not work")
    wait_until(lambda: run("cat", view + "/file", expect=None).output == "text", 10, "root reads the view")
    results = as_user(mnt, "cat", ".paxfs/stale/file"), as_user(view, "cat", "file"), as_user(view, "ls")
    if all(result.code == 0 for result in results):
        return True
    check(all("Permission denied" in result.output for result in results), [str(result) for result in results])
    return False


def setting(c, k, verb, *value):
    return run(PAXFS, "config", verb, "stale-access", *value, "--state", c.state(k)).output.strip()


def suggestion(c):
    return [reason["what_to_do"] for reason in c.status(1)["reasons"] if reason["code"] == "stale_open"]


def is_open_after_restore(c, name, *options):
    backup, state, mnt = (os.path.join(c.dir, name + suffix) for suffix in (".pax", "-state", "-mnt"))
    run(PAXFS, "backup", backup, *options, "--state", c.state(1))
    run(PAXFS, "restore", backup, "--new-cluster", "--state", state, "--listen", "127.0.0.5:%d" % c.port)
    try:
        run(PAXFS, "mount", state, mnt)
        return is_open(mnt)
    finally:
        run(PAXFS, "stop", "--state", state, expect=None)


@test()
def in_a_new_cluster_only_root_enters_the_stale_view_until_it_is_opened(c):
    Path(c.mnt(1, "file")).write_text("text")
    check(not is_open(c.mnt(2)) and not suggestion(c), "the view is open in a new cluster")
    for value in "all", "root":
        setting(c, 1, "set", value)
        wait_until(lambda value=value: setting(c, 2, "get") == value, 10, "n2 has the setting")
        check(is_open(c.mnt(2)) == (value == "all") and not suggestion(c), value + " has no effect")
    run(PAXFS, "snapshot", "create", "s", "--state", c.state(1))
    check(not is_open_after_restore(c, "whole"), "a restore opens the view")
    check(not is_open_after_restore(c, "snapshot", "--snapshot", "s"), "the restore of a snapshot opens the view")


@test(nodes=1, up=False)
def an_upgraded_cluster_keeps_the_stale_view_open_and_status_suggests_the_setting(c):
    Archive(c, "single", NINTH).up()
    check(is_open(c.mnt(1)) and setting(c, 1, "get") == "all", "the upgrade closes the view")
    check(is_open_after_restore(c, "whole"), "a restore closes the view")
    wait_until(lambda: c.status(1)["health"] == "fine", 10, "the suggestion leaves the host fine")
    run(PAXFS, *suggestion(c)[0].split("paxfs ")[1].split(",")[0].split())
    check(not is_open(c.mnt(1)), "the suggested command leaves the view open")
    wait_until(lambda: not suggestion(c), 10, "the suggestion ends")
