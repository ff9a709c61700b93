"""Corrupts stores, and waits for their repair."""
import glob, os

import trees
import light_member as light
from harness import TOOLS, check, wait_until
from light_member import MIB, await_verdict, create

# One of the tests' own programs, made by: cmake --build --preset release --target store_edit
STORE_EDIT = os.path.join(TOOLS, "store_edit")
LINES = b"".join(b"line %09d of the file that is damaged\n" % i for i in range(20000))
SMALL = b"the only line of a small file\n"
DECISION_S = 3 # a host that sees another copy sets its corrupt store aside within this time


def write_file(c, content):
    with open(c.mnt(1, "file"), "wb") as f:
        f.write(content)
    c.check_equal()


def environment(c, k):
    """The data file of node @k's store."""
    files = [f for f in glob.glob(c.state(k, "store.*", "data.mdb")) if ".bad/" not in f]
    check(len(files) == 1, "not one store: %s" % files)
    return files[0]


def flip_all(path, pattern, at):
    """Corrupts every occurrence of @pattern."""
    with open(path, "r+b") as f:
        content = f.read()
        count, found = 0, content.find(pattern)
        while found >= 0:
            f.seek(found + at)
            f.write(bytes([content[found + at] ^ 0x04]))
            count, found = count + 1, content.find(pattern, found + 1)
    check(count > 0, "the pattern is nowhere in %s" % path)


def flip_record_of_small(c, k):
    """Corrupts the record with the file data SMALL in front of that data, so that no change of it can be applied."""
    flip_all(environment(c, k), SMALL, -1)


def without_stubs(c):
    """Call before the cluster starts. At its feature level, a change that needs corrupt file data will then fail."""
    os.environ.pop("PAXFS_UNFINISHED", None)
    return c


def read_or_error(path):
    try:
        with open(path, "rb") as f:
            return f.read()
    except OSError as e:
        return e


def await_rebuilt(c, k):
    wait_until(lambda: "event=quarantine_ended" in c.log(k), 40, "n%d has its state anew" % k)
    check("event=quarantined" in c.log(k), "no word of the quarantine in the log")
    check(not os.path.exists(c.state(k, "quarantine")), "the quarantine's file is still there")
    check(glob.glob(c.state(k, "store.*.bad")), "what was damaged is not set aside")
    c.check_equal()


def codes(c, k):
    status = c.status(k)
    return [reason["code"] for reason in status["reasons"]] if status else []


def await_repaired(c, k):
    wait_until(lambda: "event=repaired" in c.log(k), 40, "n%d has the damaged record anew" % k)
    check("event=quarantine" not in c.log(k), "it fetched everything for one record")
    c.check_equal()


def up_with_file(c):
    """Returns the contents of `file`."""
    light.up(c)
    data = create(c, "file", MIB)
    await_verdict(c, 1, "equal", 0)
    return data


def corrupt_checkpoint(c, k):
    """Returns the intact contents."""
    intact = trees.read(c.state(k, "checkpoint"))
    trees.write(c.state(k, "checkpoint"), bytes(len(intact)))
    return intact


def check_not_set_aside(c, k=1):
    check(not os.path.exists(c.state(k, "quarantine")) and not glob.glob(c.state(k, "store.*.bad")),
          "the last full copy was set aside")
