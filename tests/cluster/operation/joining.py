"""Fills a cluster with files, and joins further members to it."""
import os

from files import MIB
from harness import PAXFS, check, run


def fill(path, size):
    """A file of @size bytes that do not repeat within a MiB. Returns its first MiB."""
    block = os.urandom(MIB)
    with open(path, "wb") as f:
        for _ in range(size // MIB):
            f.write(block)
    return block


def check_filled(path, size, block):
    with open(path, "rb") as f:
        for i in range(size // MIB):
            check(f.read(MIB) == block, "%s differs in MiB %d" % (path, i))
        check(f.read(1) == b"", "%s is longer than %d" % (path, size))


def join(c, state, k, token, **options):
    return run(PAXFS, "join", "--state", state, "--listen", "127.0.0.%d:%d" % (k, c.port), token,
               timeout=60, **options)
