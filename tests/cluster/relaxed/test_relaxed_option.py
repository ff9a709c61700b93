"""How the mount option `relaxed` reaches the daemon, and how the commands report it."""
import os

import outages
from harness import MOUNT, PAXFS, check, run, test, wait_until
from outages import paxfs, reasons
from releases import LAST, await_level_begun, finish, level, released_programs

INACTIVE = "has no effect"


def up(c):
    os.environ["PAXFS_UNFINISHED"] = "1"
    c.up()
    await_level_begun(c)


def status_text(c, k):
    return " ".join(paxfs(c, k, "status", expect=None).output.split())


def unmount(c, k):
    run(PAXFS, "umount", c.mnt(k))
    wait_until(lambda: c.status(k)["mount"] is None, 20, "n%d has no mount" % k)


def mount(c, k, *arguments, **options):
    return run(PAXFS, "mount", c.state(k), c.mnt(k), *arguments, **options).output


def await_users(c, *names):
    """Every running host lists exactly @names as the users of the option."""
    def users(k):
        return tuple(member["name"] for member in c.status(k)["members"] if member["relaxed"])
    wait_until(lambda: all(users(k) == names for k in c.running()), 20, "all hosts list %s" % (names,))


@test(up=False)
def every_status_names_the_hosts_that_use_the_option(c):
    up(c)
    await_users(c)
    check("used by" not in status_text(c, 1), status_text(c, 1))
    for k in 1, 3:
        unmount(c, k)
        output = mount(c, k, "-o", "relaxed")
        check(INACTIVE not in output, output)
    await_users(c, "n1", "n3")
    for k in c.running():
        own, text = c.status(k)["mount"], status_text(c, k)
        check((own["relaxed"], own["buffered"]) == (k != 2, False), own)
        check("relaxed used by n1, n3" in text and (c.mnt(k) + ", relaxed" in text) == (k != 2), text)
        check("relaxed_inactive" not in reasons(c, k), text)
    unmount(c, 1)
    await_users(c, "n3")
    c.kill(3)
    await_users(c)


@test(up=False, nodes=1)
def the_option_lasts_until_a_mount_omits_it(c):
    up(c)
    output = run(MOUNT, c.state(1), c.mnt(1), "-o", "remount,relaxed", expect=32).output
    check("relaxed cannot be changed by a remount" in output, output)
    c.mount_with(1, "relaxed")
    for options in "remount,ro,relaxed", "remount,rw,relaxed":
        run(MOUNT, c.state(1), c.mnt(1), "-o", options)
        await_users(c, "n1")
    paxfs(c, 1, "stop")
    mount(c, 1, "--keep-options")
    await_users(c, "n1")
    unmount(c, 1)
    mount(c, 1)
    check(not c.status(1)["mount"]["relaxed"], "the option has outlasted its mount")


@test(up=False, nodes=1)
def the_next_daemon_takes_the_option_over(c):
    outages.need_takeover()
    up(c)
    for options in "relaxed", "rw":
        c.mount_with(1, options)
        for interrupt in outages.crash_daemon, lambda c, k: paxfs(c, k, "restart"):
            interrupt(c, 1)
            wait_until(lambda: c.status(1)["mount"], 20, "the new daemon serves the mount")
            own = c.status(1)["mount"]
            check(own["taken_over"] and own["relaxed"] == (options == "relaxed"), own)


@test(up=False)
def beside_the_last_release_the_option_waits_for_its_feature_level(c):
    os.environ.pop("PAXFS_UNFINISHED", None) # the release would use its own unfinished feature level
    released_programs(c, LAST).up()
    wait_until(lambda: all(level(c, k) == 15 for k in c.numbers()), 20, "feature level 15")
    os.environ["PAXFS_UNFINISHED"] = "1"
    for k in 1, 2:
        c.stop(k)
        c.start(k)
    unmount(c, 3)
    output = mount(c, 3, "-o", "relaxed", expect=32)
    check("too old for the option relaxed" in output, output)

    unmount(c, 1)
    output = mount(c, 1, "-o", "relaxed")
    check(INACTIVE in output and "feature level 16" in output, output)
    wait_until(lambda: list(reasons(c, 1)) == ["relaxed_inactive"], 20, "n1 reports only relaxed_inactive")
    check(INACTIVE in paxfs(c, 1, "status").output, status_text(c, 1))
    check(not any(member["relaxed"] for member in c.status(1)["members"]), "a member uses the option")

    c.stop(3)
    c.start(3)
    wait_until(lambda: "is finished" in finish(c, 1, expect=None), 30, "the rise")
    await_users(c, "n1")
    check("relaxed_inactive" not in reasons(c, 1), status_text(c, 1))
