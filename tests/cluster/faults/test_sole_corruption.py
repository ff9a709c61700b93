"""A sole host cannot apply a change that needs a corrupt record. The advice must lead back to its other files."""
import os, re

import trees
from corruption import environment, flip_all, without_stubs
from harness import PAXFS, check, run, test, wait_until


def check_recovery(c, offset, change):
    """Corrupts the byte at @offset from the data of the file `bad`, and runs the shell command @change."""
    mark = os.urandom(32)
    trees.write(c.mnt(1, "good"), b"kept")
    trees.write(c.mnt(1, "bad"), mark)
    c.stop(1)
    flip_all(environment(c, 1), mark, offset)
    c.start(1)
    run("sh", "-c", change, cwd=c.mnt(1), expect=None)
    wait_until(lambda: "event=disk_failed" in c.log(1) and not c.running(), 30, "the daemon stops")
    output = run(PAXFS, "recover", "--force-new-cluster", "--state", c.state(1), expect=1).output
    advice = re.search(r"chunk 0 of data.* run: (.*)", output)
    check(advice, "the error names no record or no remedy: %s" % output)
    check(not os.path.exists(c.state(1, "recovering")), "the failed recovery blocks the directory")
    run("sh", "-c", advice[1], env=dict(os.environ, PATH=os.path.dirname(PAXFS) + ":" + os.environ["PATH"]))
    c.start(1)
    check(trees.read(c.mnt(1, "good")) == b"kept", "the intact file is lost")
    run("cat", c.mnt(1, "bad"), expect=1)


@test(nodes=1)
def a_sole_host_is_recovered_after_a_write_to_a_corrupt_record(c):
    check_recovery(c, -1, "echo more >>bad")


@test(nodes=1, up=False)
def without_stubs_a_sole_host_is_recovered_after_a_write_to_corrupt_data(c):
    check_recovery(without_stubs(c).up(), 7, "echo more >>bad")


@test(nodes=1)
def a_sole_host_is_recovered_after_the_removal_of_a_corrupt_record(c):
    check_recovery(c, -1, "rm bad")
    # Without a checkpoint between the removal and its failure, the file has returned.
    check(os.path.exists(c.mnt(1, "bad")) or "event=cannot_free" in c.log(1), "the daemon will free the record again")
