"""Processes with a wrong clock."""
import os, struct

from harness import PAXFS, compile_preload, run

HOUR = 3600


def wrong_clock(c, k, ahead_s):
    """Sets the clock of node @k, and returns the environment in which a process has that clock."""
    library, clock = os.path.join(c.dir, "settable_clock.so"), os.path.join(c.dir, "clock%d" % k)
    if not os.path.exists(library):
        os.makedirs(c.dir, exist_ok=True)
        compile_preload(library)
    with open(clock + ".new", "wb") as f: # an exiting process may still map the previous file
        f.write(struct.pack("dd", ahead_s, 0))
    os.replace(clock + ".new", clock)
    return dict(os.environ, LD_PRELOAD=library, PAXFS_TEST_CLOCK=clock)


def set_clock(c, k, ahead_s, lost_s=0):
    """Set the clocks of node @k, which start_with_clock() must have started. @lost_s is the time that its
    CLOCK_BOOTTIME has missed."""
    with open(os.path.join(c.dir, "clock%d" % k), "r+b") as f:
        f.write(struct.pack("dd", ahead_s, lost_s))


def start_with_clock(c, k, ahead_s=0):
    c.start(k, env=wrong_clock(c, k, ahead_s))


def leads(c, k):
    """Return whether node @k is the leader. If it is not, request a leader transfer."""
    leader = c.leader()
    if leader != k:
        run(PAXFS, "leader", "transfer", "--state", c.state(leader), expect=None)
    return leader == k
