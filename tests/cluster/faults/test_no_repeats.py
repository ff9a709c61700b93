"""The effect of a daemon crash before Linux 6.9, where the kernel cannot resend requests.

test_holder.py covers later kernels. scripts/kernels runs this test on an older kernel."""
import errno, os, signal

from files import errno_of, read, write
from harness import PAXFS, check, note, now, run, skip, test, wait_until
from kernels import kernel

LOST = errno.ENOTCONN, errno.ECONNABORTED


@test()
def before_linux_6_9_a_crash_breaks_open_files_and_the_mount_returns_promptly(c):
    if kernel() >= (6, 9):
        skip("needs a kernel before Linux 6.9; see scripts/kernels")
    path, pid = c.mnt(1, "file"), c.pid(1)
    write(path, b"kept")
    fd = os.open(path, os.O_RDONLY)

    # A planned restart first replies to all calls.
    run(PAXFS, "restart", "--state", c.state(1))
    check(c.pid(1) != pid and os.read(fd, 9) == b"kept", "an open file did not survive the restart")

    os.kill(c.pid(1), signal.SIGKILL)
    began = now()
    wait_until(lambda: errno_of(read, path) == 0, 10, "the mount")
    note("%.1f s" % (now() - began))
    check(now() - began < 2, "it took %.1f s" % (now() - began))
    check(read(path) == b"kept", "the contents of the file have changed")
    check(errno_of(os.fstat, fd) in LOST, "fstat of the open file: errno %s" % errno_of(os.fstat, fd))
    write(path, b"newer")
    check(read(c.mnt(2, "file")) == b"newer", "n2 does not see a new write")
