"""A daemon is killed while one of its notifications waits in the kernel for the lock of a directory.

That thread cannot exit, and keeps the FUSE connection open, until the call that holds the lock has ended."""
import contextlib, os, random, signal, subprocess, sys, time
from pathlib import Path

from harness import PAXFS, holder_of, run, skip, test, wait_until

CONTEND = """
import contextlib, os, random, sys
random.seed(sys.argv[1])
while True:
    name = str(random.randrange(10))
    with contextlib.suppress(FileExistsError, FileNotFoundError):
        random.choice([os.mknod, os.unlink, os.stat])(name)
"""


def has_blocked_notification(pid):
    def is_blocked(thread):
        with contextlib.suppress(OSError): # it has exited
            return "fuse_reverse_inval_entry" in (thread / "stack").read_text()
    with contextlib.suppress(OSError):
        return any(map(is_blocked, Path("/proc/%d/task" % pid).iterdir()))


def stop_if_blocked(pid):
    os.kill(pid, signal.SIGSTOP)
    time.sleep(0.1)
    return has_blocked_notification(pid) or os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def blocked_daemon(c):
    """Yields the pid of the daemon of n3, which is stopped with a blocked notification."""
    try:
        Path("/proc/self/stack").read_text()
    except OSError:
        skip("this kernel does not show the stacks of threads")
    os.mkdir(c.mnt(1, "dir"))
    programs = [subprocess.Popen([sys.executable, "-c", CONTEND, str(random.random())], cwd=c.mnt(k, "dir"),
                                 stderr=subprocess.DEVNULL)
                for k in (1, 1, 3, 3, 3, 3)]
    pid = c.pid(3)
    abort = "mount -t fusectl none /mnt; echo 1 >/mnt/%d/abort" % os.minor(os.stat(c.mnt(3)).st_dev)
    try:
        wait_until(lambda: stop_if_blocked(pid), 20, "a notification is blocked")
        yield pid
    finally:
        if has_blocked_notification(pid): # the test has failed, and the thread keeps the connection's number in use
            run("unshare", "--mount", "sh", "-ec", abort, expect=None)
        for program in programs:
            program.kill()
        for program in programs:
            program.wait()


@test()
def a_simulated_crash_ends_a_blocked_daemon(c):
    with blocked_daemon(c):
        c.kill(3)
    c.start(3)


@test()
def an_unmount_releases_a_blocked_daemon_whose_holder_was_killed(c):
    with blocked_daemon(c) as pid:
        for victim in holder_of(pid), pid:
            os.kill(victim, signal.SIGKILL)
        wait_until(lambda: run(PAXFS, "umount", c.mnt(3), expect=None).code == 0, 10, "n3 is unmounted")
        wait_until(lambda: not has_blocked_notification(pid), 5, "the previous daemon exits")
    c.start(3)


@test()
def the_holder_reaps_a_daemon_that_exits_after_the_takeover(c):
    with blocked_daemon(c) as pid:
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not os.path.exists("/proc/%d" % pid), 5, "the previous daemon is reaped")
