"""Restores snapshots in place, and checks the results."""
import contextlib, errno, fcntl, json, os, random, struct

from harness import PAXFS, check, run
from random_trees import check_tree, describe_exactly
from snapshots import snapshot, snapshot_names
from trees import MIB, write

TAKE = {
    "flock": lambda f: fcntl.flock(f, fcntl.LOCK_SH),
    "fcntl": lambda f: fcntl.lockf(f, fcntl.LOCK_EX),
    "ofd": lambda f: fcntl.fcntl(f, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)),
}


def command(name, path, *options):
    return PAXFS, "snapshot", "restore", name, path, "--in-place", *options


def restore(name, path, *options):
    return json.loads(run(*command(name, path, "--json", *options)).output.splitlines()[-1])


def check_says(text, *messages):
    check(all(message in text for message in messages), "not all of %s in: %s" % (messages, text))


def start(c, name, files):
    """Creates the directory @name with @files, and the snapshot @name. Returns its path and description."""
    top = c.mnt(1, name)
    for path, size in files.items():
        os.makedirs(os.path.dirname(os.path.join(top, path)), exist_ok=True)
        write(os.path.join(top, path), os.urandom(size))
    snapshot(c, 1, "create", name)
    return top, describe_exactly(top)


def check_restored(expected, name, top):
    check_tree(expected, top)
    left = restore(name, top, "--dry-run")["changes"]
    check(not left, "a second run would change %s" % left)


@contextlib.contextmanager
def locked(path, kind="fcntl"):
    with open(path, "r+") as f:
        TAKE[kind](f)
        yield f


def set_quota(path, *options):
    run(PAXFS, "quota", "set", path, *options)


def check_refused(c, top, arguments, *messages):
    before, names = describe_exactly(top), snapshot_names(c, 1)
    for options in ["--dry-run"], []:
        check_says(run(*arguments, *options, expect=1).output, *messages)
    check_tree(before, top)
    check(snapshot_names(c, 1) == names, "a refusal has left a snapshot")


def fill(directory, sizes=(4 * MIB, 100000, 4000, 0)):
    """Empty files also spend the restore reserve."""
    os.makedirs(directory, exist_ok=True)
    for size in sizes:
        try:
            while True:
                with open(os.path.join(directory, random.randbytes(100).hex()), "wb", 0) as f:
                    f.write(b"x" * size)
        except OSError as error:
            check(error.errno == errno.ENOSPC, str(error))
