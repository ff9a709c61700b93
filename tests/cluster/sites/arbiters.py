"""Clusters of two data hosts and an arbiter."""
import os, shutil

from corruption import LINES, STORE_EDIT, codes, read_or_error, write_file
from files import MIB
from harness import PAXFS, check, run, wait_until

W = 3                  # the arbiter
SMALL_DISK = 256 * MIB # its log is then limited to 16 MiB
BLOCK = os.urandom(MIB)


def begin(c, small_disk=False):
    """Returns the data hosts A, which leads, and B."""
    if small_disk:
        c.give_disk(W, SMALL_DISK)
    a = c.with_arbiter().up().leader()
    await_standby(c, a)
    wait_until(lambda: c.status(W)["arbiter"], 10, "the arbiter knows of its promotion")
    return a, 3 - a


def await_standby(c, k):
    def is_ready():
        status = c.status(k)
        return status and status["health"] == "fine" and not status["arbiter"]["voting"]
    wait_until(is_ready, 30, "n%d is fine, and the arbiter is on standby" % k)


def destroy(c, k):
    c.kill(k)
    shutil.rmtree(c.state(k))


def write_blocks(c, k, name, count):
    with open(c.mnt(k, name), "wb", buffering=0) as f:
        for _ in range(count):
            f.write(BLOCK)
        os.fsync(f.fileno())


def check_blocks(c, k, name, count):
    check(read_or_error(c.mnt(k, name)) == BLOCK * count, "%s has other data on n%d" % (name, k))


def make_outdated(c, a, b):
    write_blocks(c, a, "old", 1)
    c.stop(a)
    write_blocks(c, b, "new", 80)
    wait_until(lambda: "one_copy" in codes(c, b), 10, "the status reports one copy")


def recover(c, k):
    run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(k))
    c.start(k)


def begin_with_different_stores(c):
    a, b = begin(c)
    write_file(c, LINES)
    c.stop(b)
    run(STORE_EDIT, c.state(b))
    c.start(b)
    wait_until(lambda: c.dev("verify", expect=None) and all("digest_differs" in codes(c, k) for k in (a, b)), 20,
               "both hosts report the difference")
    return a, b
