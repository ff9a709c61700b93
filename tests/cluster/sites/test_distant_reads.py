"""A distant host gets a read lease on demand. bench/distant-reads measures the times."""
import os

import memory
from distance import Distance
from harness import PAXFS, check, run, test, wait_until


def own_row(c):
    return next(m for m in c.status(3)["members"] if m["name"] == "n3")


def has_lease(c):
    return own_row(c)["lease_ms"]


def is_refused(c):
    row = own_row(c)
    return row["no_lease"] == "distant" and not row["lease_ms"]


def begin(c):
    c.up()
    os.mkdir(c.mnt(1, "docs"))
    for name in "abc":
        os.mknod(c.mnt(1, "docs", name))
    wait_until(lambda: is_refused(c), 30, "the idle host has no lease")


def list_files(c):
    return run("ls", "-l", c.mnt(3, "docs")).output


@test(up=False)
def a_distant_host_has_a_lease_while_it_reads(c):
    with Distance(c, 3):
        begin(c)
        c.mount_with(3, "fallback=60") # its probes are not reads of a program
        for size in range(1, 6):
            wait_until(lambda: list_files(c) and has_lease(c), 20, "the reading host has a lease")
            os.truncate(c.mnt(1, "docs/a"), size)
            check(os.stat(c.mnt(3, "docs/a")).st_size == size, "the distant host has an outdated size")
        wait_until(lambda: run("cat", c.mnt(3, ".paxfs/status")) and is_refused(c), 20,
                   "the lease ends when only the status is read")


@test(up=False, limit=200)
def the_setting_selects_local_or_remote_reads(c):
    with Distance(c, 3):
        begin(c)
        run(PAXFS, "config", "set", "distant-reads", "local", "--state", c.state(3))
        wait_until(lambda: has_lease(c), 20, "the idle host has a lease")
        c.stop(3)
        c.start(3)
        run(memory.LOOKS, "--no-truncate", "--seconds", 4, *(c.mnt(k) for k in (1, 2, 3)), timeout=60)
        check(own_row(c)["no_lease"] != "distant", "the setting is ignored after a restart, or beside writers")
        run(PAXFS, "config", "set", "distant-reads", "remote", "--state", c.state(3))
        wait_until(lambda: all(list_files(c) and is_refused(c) for _ in range(8)), 40, "the reading host has no lease")
