"""A daemon takes over no mount of the last release below the floor, but it takes over its own."""
import os, signal
from pathlib import Path

import harness
from harness import check, skip, test, wait_until
from kernels import kernel
from releases import LAST_OF_15, LEVEL, Installation, extract, level, released_programs
from unconfirmed import check_no_loss


def is_kept_after_crash(c: harness.Cluster, k: int) -> bool:
    def mount() -> dict:
        return (c.status(k) or {}).get("mount") or {}

    pid = c.pid(k)
    os.kill(pid, signal.SIGKILL)
    wait_until(lambda: c.pid(k) not in (None, pid) and "taken_over" in mount(), 60, "the next daemon has a mount")
    return mount()["taken_over"]


@test(up=False, alone=False)
def a_mount_below_the_floor_ends_and_loses_no_write(c: harness.Cluster) -> None:
    if kernel() < (6, 9):
        skip("needs FUSE_NOTIFY_RESEND (Linux 6.9)")
    last = released_programs(c)
    extract(c, LAST_OF_15)
    for k in c.numbers():
        os.makedirs(c.mnt(k), exist_ok=True)
    for k in 1, 2: # without n3, the last release cannot raise the feature level
        last.start(k)
    host = Installation(c, 1, os.path.dirname(last.paxfs))
    os.mkdir(c.mnt(1, "new"))
    written = b""
    with open(c.mnt(1, "new/log"), "wb", 0) as log:
        before = c.changes_made(1)
        while c.changes_made(1) < before + 20:
            lines = [b"%d %d\n" % (len(written), i) for i in range(10)]
            for line in lines:
                log.write(line)
            written += b"".join(lines)
    check(level(c, 1) < LEVEL, "the feature level has risen")
    host.install(harness.BIN)
    c.kill(2)
    check(not is_kept_after_crash(c, 1), "the mount of the last release was taken over")
    check(is_kept_after_crash(c, 1), "the new mount was not taken over")
    c.start(2)
    for k in 1, 2:
        check(Path(c.mnt(k, "new/log")).read_bytes() == written, "n%d lacks writes" % k)
    c.start(3)
    check_no_loss(c)
