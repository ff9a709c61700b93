"""How the mount option `relaxed` reaches the daemon, and how the commands report it."""
import contextlib, os, signal

import outages
from harness import MOUNT, PAXFS, Failed, check, run, test, wait_until
from outages import paxfs, reasons
from unconfirmed import ATTEMPTS, LEASE_S, Call, other_than, read, write

INACTIVE = "has no effect"
OLD, EARLY, NEWER = b"old data", b"returned", b"new data"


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
    c.up()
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
    c.up()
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
    c.up()
    for options in "relaxed", "rw":
        c.mount_with(1, options)
        for interrupt in outages.crash_daemon, lambda c, k: paxfs(c, k, "restart"):
            interrupt(c, 1)
            wait_until(lambda: c.status(1)["mount"], 20, "the new daemon serves the mount")
            own = c.status(1)["mount"]
            check(own["taken_over"] and own["relaxed"] == (options == "relaxed"), own)


def ahead(c, k, key):
    return c.status(k)["ahead"][key]


@contextlib.contextmanager
def stranded(c, k):
    """Yields the name of a closed file while node @k is cut off, and has an early write to it that the others lack.
    A write is early only until the read lease ends, so an attempt can fail on a busy machine."""
    def is_early():
        before = ahead(c, k, "early_changes")
        write(c.mnt(k, name), OLD, 0)
        return ahead(c, k, "early_changes") > before
    for attempt in range(ATTEMPTS):
        name = "n%d-%d/file" % (k, attempt)
        c.claim(k, os.path.dirname(name))
        write(c.mnt(k, name), OLD)
        wait_until(is_early, 20, "n%d replies early" % k)
        wait_until(lambda: ahead(c, k, "early_unconfirmed") == 0, 20, "the write is confirmed")
        with outages.cut(c, k):
            call = Call("the write", lambda: write(c.mnt(k, name), EARLY, 0))
            call.thread.join(2 * LEASE_S)
            if call.has_returned():
                call.result()
                yield name
                return
        call.result()
    raise Failed("in %d attempts, no write returned while n%d was cut off" % (ATTEMPTS, k))


def await_refusal(c, k, name, cause):
    """Returns the text of the reason."""
    text = wait_until(lambda: reasons(c, k).get("write_refused"), 30, "n%d reports write_refused" % k)
    inode = os.stat(c.mnt(other_than(c, k), name)).st_ino
    check("inode %d " % inode in text and cause in text and "buffered" not in text, text)
    output = status_text(c, k)
    check("%s (inode %d): %s" % (name, inode, cause) in output and "ahead acknowledge" in output, output)
    return text


def await_late_write(c, name):
    wait_until(lambda: c.status(1) and ahead(c, 1, "late_changes") == 1, 30, "the write is late")
    check(read(c.mnt(2, name)) == EARLY, "the write is lost")


@test(up=False)
def a_stop_with_a_quorum_keeps_every_write_that_has_returned(c):
    def write_until_error():
        returned = 0
        with contextlib.suppress(OSError), open(path, "wb", 0) as f:
            while True:
                returned += f.write(EARLY)
        return returned
    c.with_options("relaxed").up()
    path = c.claim(1, "log") + "/file"
    writer = Call("the writer", write_until_error)
    wait_until(lambda: ahead(c, 1, "early_changes") > 200, 20, "n1 replies early")
    paxfs(c, 1, "stop")
    returned, size = writer.result(), len(read(c.mnt(2, "log/file")))
    check(size >= returned, "the file has %d bytes, but %d have returned" % (size, returned))


@test(up=False)
def an_unmount_without_a_quorum_warns_and_the_daemon_writes_late(c):
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        check("returned changes that no majority has confirmed: 1" in status_text(c, 1), status_text(c, 1))
        check(read(c.mnt(2, name)) == OLD, "the write was not stranded")
        output = run(PAXFS, "umount", c.mnt(1)).output
        check("cannot sync" in output and "keep this host running" in output, output)
        check("do not stop or restart the daemon" in output, output)
    await_late_write(c, name)


@test(up=False)
def a_stop_without_a_quorum_warns_and_the_next_daemon_writes_late(c):
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        check(read(c.mnt(2, name)) == OLD, "the write was not stranded")
        output = paxfs(c, 1, "stop").output
        check("writes have returned" in output and "write_refused in the daemon's log" in output, output)
    c.start(1)
    await_late_write(c, name)


@test(up=False)
def a_stop_directly_after_a_stranded_write_warns(c):
    """The write is so recent that the status does not yet show an outage."""
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        output = paxfs(c, 1, "stop").output
        check(read(c.mnt(2, name)) == OLD, "the write was not stranded")
    check("writes have returned" in output, output)
    c.start(1)
    await_late_write(c, name)


@test(up=False)
def a_stop_after_a_sync_prints_no_warning(c):
    def is_early():
        write(path, EARLY, 0)
        return ahead(c, 1, "early_changes") > 0
    c.with_options("relaxed").up()
    path = c.claim(1, "log") + "/file"
    write(path, OLD)
    wait_until(is_early, 20, "n1 replies early")
    run("sync", "-d", path)
    output = paxfs(c, 1, "stop").output
    check("writes have returned" not in output, output)


@test(up=False)
def ahead_names_the_risk_only_if_the_option_has_an_effect(c):
    c.with_options("relaxed").up()
    wait_until(lambda: "with the option relaxed" in paxfs(c, 1, "ahead").output, 20, "paxfs ahead names the risk")
    c.mount_with(1, "relaxed,sync")
    output = paxfs(c, 1, "ahead").output
    check("the mount has the option sync" in output and "option relaxed" not in output, output)


@test(up=False)
def a_restart_after_an_unmount_warns_and_the_next_daemon_writes_late(c):
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        check("with the option relaxed" in paxfs(c, 1, "ahead").output, "paxfs ahead promises too much")
        check(read(c.mnt(2, name)) == OLD, "the write was not stranded")
        run(PAXFS, "umount", c.mnt(1))
        wait_until(lambda: c.status(1)["mount"] is None, 20, "n1 has no mount")
        output = paxfs(c, 1, "restart", expect=None).output
        check("writes have returned" in output, output)
    await_late_write(c, name)


@test(up=False, unfinished=True)
def a_crash_of_the_daemon_after_an_unmount_loses_no_early_change(c):
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        check(read(c.mnt(2, name)) == OLD, "the write was not stranded")
        unmount(c, 1)
        os.kill(c.pid(1), signal.SIGKILL)
    await_late_write(c, name)


@test(up=False)
def a_daemon_that_is_killed_during_a_stop_is_not_restarted(c):
    """Without a quorum, the stop waits for the early change."""
    c.with_options("relaxed").up()
    with stranded(c, 1):
        daemon = c.pid(1)
        holder = run("ps", "-o", "ppid=", daemon).output.strip()
        os.kill(daemon, signal.SIGTERM)
        wait_until(lambda: "event=stopping" in c.log(1), 20, "n1 begins to stop")
        with contextlib.suppress(ProcessLookupError):
            os.kill(daemon, signal.SIGKILL)
        wait_until(lambda: run("ps", "-o", "stat=", holder, expect=None).output[:1] in ("", "Z"), 20, "the holder exits")
    c.start(1)


@test(up=False)
def an_unmount_and_a_stop_repeat_the_report_of_a_refusal(c):
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        write(c.mnt(2, name), NEWER, 0)
    text = await_refusal(c, 1, name, "another host has changed or deleted the file meanwhile")
    output = run(PAXFS, "umount", c.mnt(1)).output
    check(text in " ".join(output.split()), output)
    wait_until(lambda: c.status(1)["mount"] is None, 20, "n1 has no mount")
    output = paxfs(c, 1, "stop").output
    check(text in " ".join(output.split()), output)


@test(up=False)
def the_status_names_a_fence_as_the_cause_of_a_refusal(c):
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        paxfs(c, 2, "fence", "n1")
    await_refusal(c, 1, name, "Input/output error, as after a fence or a broken lock")


@test(up=False)
def the_status_names_the_end_of_the_mount_as_the_cause_of_a_refusal(c):
    c.with_options("relaxed").up()
    with stranded(c, 1) as name:
        paxfs(c, 2, "fence", "n1")
        paxfs(c, 1, "stop")
        paxfs(c, 2, "unfence", "n1")
    c.start(1)
    await_refusal(c, 1, name, "the mount ended before the changes could be sent")
    check("event=write_refused" in c.log(1), "the log lacks the event")
