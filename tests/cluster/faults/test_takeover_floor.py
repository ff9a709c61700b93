"""A daemon takes over no mount of the last release below the floor, but it takes over its own."""
import contextlib, errno, os, signal
from pathlib import Path

import harness
from harness import check, skip, test, wait_until
from kernels import kernel
from releases import LAST, LAST_OF_15, LEVEL, Installation, extract, level, released_programs
from unconfirmed import check_no_loss


def is_taken_over(c: harness.Cluster, k: int) -> bool | None:
    """None: the daemon serves no mount yet."""
    return ((c.status(k) or {}).get("mount") or {}).get("taken_over")


@test(up=False, alone=False)
def a_mount_below_the_floor_ends_and_loses_no_write(c: harness.Cluster) -> None:
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    last = released_programs(c, LAST)
    extract(c, LAST_OF_15)
    for k in c.numbers():
        os.makedirs(c.mnt(k), exist_ok=True)
    for k in 1, 2: # without n3, the last release cannot raise the feature level
        last.start(k)
    host = Installation(c, 1, os.path.dirname(last.paxfs))
    os.mkdir(c.mnt(1, "new"))
    written = b""
    fd = os.open(c.mnt(1, "new/log"), os.O_WRONLY | os.O_CREAT)
    try:
        before = c.changes_made(1)
        while c.changes_made(1) < before + 20:
            line = b"%d\n" % len(written)
            os.write(fd, line)
            written += line
        check(level(c, 1) < LEVEL, "the feature level has risen")
        host.install(harness.BIN)
        c.kill(2)
        os.kill(c.pid(1), signal.SIGKILL)
        wait_until(lambda: is_taken_over(c, 1) is False, 30, "n1 is mounted again")
        try:
            os.write(fd, b"late")
            check(False, "the old mount was kept")
        except OSError as error:
            check(error.errno == errno.ENOTCONN, str(error))
    finally:
        with contextlib.suppress(OSError):
            os.close(fd)
    os.kill(c.pid(1), signal.SIGKILL)
    wait_until(lambda: is_taken_over(c, 1), 30, "the new mount is taken over below the floor")
    c.start(2)
    for k in 1, 2:
        check(Path(c.mnt(k, "new/log")).read_bytes() == written, "n%d lacks writes" % k)
    c.start(3)
    check_no_loss(c)
