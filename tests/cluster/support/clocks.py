"""Processes with a wrong clock."""
import os, struct

from harness import REPOSITORY, run


def wrong_clock(c, k, ahead_s):
    """Sets the clock of node @k, and returns the environment in which a process has that clock."""
    library, clock = os.path.join(c.dir, "settable_clock.so"), os.path.join(c.dir, "clock%d" % k)
    if not os.path.exists(library):
        os.makedirs(c.dir, exist_ok=True)
        run("cc", "-shared", "-fPIC", "-o", library,
            os.path.join(REPOSITORY, "tests", "cluster", "support", "settable_clock.c"))
    with open(clock + ".new", "wb") as f: # an exiting process may still map the previous file
        f.write(struct.pack("dd", ahead_s, 0))
    os.replace(clock + ".new", clock)
    return dict(os.environ, LD_PRELOAD=library, PAXFS_TEST_CLOCK=clock)
