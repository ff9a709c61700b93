"""The work of a restart does not depend on the size of the store. The tests count work, not time."""
import os, re, signal

from harness import PAXFS, check, run, skip, test, wait_until
from test_posix import kernel

FILES = 300


def need_resend():
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")


def restart(c, k, number=None):
    """Ends the daemon with signal @number, or with `paxfs restart`. Returns a function that reads its successor's log."""
    size = len(c.log(k))
    if number:
        os.kill(c.pid(k), number)
    else:
        run(PAXFS, "restart", "--state", c.state(k))
    wait_until(lambda: "event=swept" in c.log(k)[size:], 30, "the next daemon has taken over")
    return lambda: c.log(k)[size:]


def probed(log, event):
    return int(re.search(r"event=%s .*probed=(\d+)" % event, log()).group(1))


@test(alone=False)
def a_restart_probes_only_the_inodes_that_the_kernel_holds(c):
    need_resend()
    k, other = c.follower(), c.leader()
    for i in range(FILES):
        with open(c.mnt(other, "f%d" % i), "w") as f:
            f.write("old")
    with open(c.mnt(k, "f0"), "rb", 0) as changed, open(c.mnt(k, "f1"), "rb", 0) as unlinked:
        check(changed.read() == b"old", "the file has the wrong contents")
        for number in signal.SIGKILL, None, signal.SIGKILL:
            log = restart(c, k, number)
            check(probed(log, "caching_resumed") == 0, "caching waited for the sweep")
            check(2 <= probed(log, "swept") < 10, "%d inodes were probed" % probed(log, "swept"))
        os.unlink(c.mnt(other, "f1"))
        with open(c.mnt(other, "f0"), "r+") as f:
            f.write("new")
        check(os.pread(changed.fileno(), 9, 0) == b"new", "a page from before the restarts is stale")
        os.unlink(c.mnt(other, "f2")) # once this orphan is freed, f1 would have been freed too
        wait_until(lambda: c.status(k)["space"]["orphans"] <= 1, 10, "the closed file is freed")
        check(unlinked.read() == b"old", "an open unlinked file has lost its data")
    wait_until(lambda: c.status(k)["space"]["orphans"] == 0, 10, "the unlinked file is freed")
