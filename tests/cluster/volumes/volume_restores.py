"""Restores volumes from their snapshots."""
import os

from harness import PAXFS, check, run
from random_trees import describe_exactly
from snapshots import snapshot_names
from trees import write
from volumes import equal, volume


def restore(c, *arguments):
    return PAXFS, "volume", "restore", *arguments, "--state", c.state(1)


def write_files(directory, names, size):
    for name in names:
        write(os.path.join(directory, str(name)), os.urandom(size))


def start_volume(c, name, count, size, *options):
    """Creates a volume with @count files, and its snapshot `good`. Returns its path and description."""
    top = volume(c, 1, "create", name, *options)["path"]
    write_files(top, range(count), size)
    volume(c, 1, "snapshot", name + "@good")
    return top, describe_exactly(top)


def attempt(c, top, arguments):
    """Returns None if the restore succeeds. Otherwise checks that nothing has changed, and returns the output."""
    def state():
        return (snapshot_names(c, 1), os.listdir(c.mnt(1, "volumes/.snapshots")), c.status(1).get("jobs"),
                sorted(os.listdir(os.path.dirname(top))))

    files, before = describe_exactly(top), state()
    result = run(*arguments, expect=None)
    if result.code == 0:
        return None
    check(describe_exactly(top) == files, "a failed restore has changed files: %s" % result)
    equal(state(), before)
    return result.output
