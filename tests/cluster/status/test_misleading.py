"""States in which the usual verdict, value or remedy would be wrong."""
import os, shutil

from arbiters import begin_with_different_stores
from files import MIB
from harness import PAXFS, check, run, test, wait_until
from lone_daemons import start_daemon, stop_daemon
from redundancy import await_reason, await_spare, begin_with_idle_arbiter, write


def paxfs(c, k, *words, expect=0):
    return run(PAXFS, *words, "--state", c.state(k), expect=expect).output


def remedies(c, k, code):
    return " ".join(r["what_to_do"] for r in c.status(k)["reasons"] if r["code"] == code)


@test(up=False)
def a_fenced_arbiter_still_works(c):
    c.with_arbiter().up()
    await_spare(c)
    paxfs(c, 1, "fence", "n3")
    await_reason(c, (1, 3), "host_fenced", "still votes", can_lose=1)
    paxfs(c, 3, "status", expect=1)
    c.stop(2)
    write(c, 1)
    paxfs(c, 1, "unfence", "n3")
    c.start(2)


@test(up=False)
def an_arbiter_does_not_invent_the_settings_of_snapshots(c):
    c.with_arbiter().up()
    for name, value in ("snapshot-access", "all"), ("snapshot-schedule", "daily=2"):
        paxfs(c, 1, "config", "set", name, value)
        check("is an arbiter" in paxfs(c, 3, "config", "get", name, expect=1), "the cause is not named")
        check(name + " unknown" in paxfs(c, 3, "config", "get"), "the list has a value for " + name)


@test(up=False, verify=False)
def an_aborted_ext4_is_found_without_a_write(c):
    begin_with_idle_arbiter(c)
    run("mount", "-o", "remount,abort", c.state(3))
    await_reason(c, (1, 2), "disk_failing", "read-only", 3)


@test(verify=False)
def a_host_that_returns_after_a_recovery_warns_of_two_clusters(c):
    for k in 1, 2, 3:
        c.stop(k)
    paxfs(c, 2, "recover", "--force-new-cluster")
    os.unlink(c.state(2, "predecessor")) # as after a restore, n2 can only reject the key
    try:
        paxfs(c, 2, "start")
        paxfs(c, 3, "start")
        wait_until(lambda: "will diverge" in remedies(c, 3, "member_unreachable"), 10, "n3 warns")
        wait_until(lambda: "start no other host" in remedies(c, 3, "newest_data"), 10, "n3 does not call for n1")
    finally:
        for k in 2, 3:
            paxfs(c, k, "stop", expect=None)


@test(up=False, verify=False)
def the_former_state_is_moved_back_inside_a_linked_mount_point(c):
    c.give_disk(1, 1024 * MIB)
    c.up()
    os.mkdir(c.mnt(1, "kept"))
    for k in 1, 2, 3:
        c.stop(k)
    os.mkdir(c.state(1, "lost+found"))
    shutil.rmtree(c.state(1, "wal"))
    mount_point, link = os.path.join(c.dir, "it's a disk"), os.path.join(c.dir, "link")
    os.mkdir(mount_point)
    os.symlink(mount_point, link)
    for _ in range(2): # a start before the recovery sets the state aside again
        start_daemon(c, 1)
        stop_daemon(c, 1)
        run("mount", "--bind", c.state(1), mount_point)
        try:
            command = run(PAXFS, "recover", "--state", link, expect=1).output.split("then try again: ")[1]
            run("sh", "-ec", command)
            entries = sorted(os.listdir(link))
            run("sh", "-ec", command, expect=None)
            check(sorted(os.listdir(link)) == entries, "repeating the command has moved the state")
        finally:
            run("umount", mount_point)
    paxfs(c, 1, "recover", "--force-new-cluster")
    c.start(1)
    check(os.path.isdir(c.mnt(1, "kept")) and os.path.isdir(c.state(1, "lost+found")), "a directory is missing")


@test(nodes=1)
def majority_reads_are_named_as_the_reason_for_synchronous_changes(c):
    paxfs(c, 1, "ahead", "on")
    paxfs(c, 1, "config", "set", "reads", "majority")
    c.stop(1)
    c.start(1)
    wait_until(lambda: "reads majority" in paxfs(c, 1, "ahead"), 10, "the setting is named")
    for i in range(100):
        os.mkdir(c.mnt(1, str(i)))
    ahead = c.status(1)["ahead"]
    check((ahead["allowed_here"], ahead["why_not"], ahead["changes_made"]) == (False, "reads", 0), str(ahead))


@test(up=False)
def the_help_excludes_the_arbiter_from_commands_that_it_refuses(c):
    c.with_arbiter().up()
    for words in ["snapshot", "list"], ["locks"], ["trace", "--last"], ["ahead", "acknowledge"]:
        check("is an arbiter" in paxfs(c, 3, *words, expect=None), "%s is not refused" % words)
        check("except an arbiter" in " ".join(run(PAXFS, "help", words[0]).output.split()), "help " + words[0])


@test(up=False, verify=False)
def verify_and_status_give_the_same_advice_for_differing_stores(c):
    k, _ = begin_with_different_stores(c)
    advice = remedies(c, k, "digest_differs")
    check(advice in paxfs(c, k, "verify", expect=2) and "replace" in advice, advice)
