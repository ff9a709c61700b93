"""Starts and stops daemons without waiting for a quorum, and adds learners."""
import os, signal, subprocess

from harness import PAXFS, PAXFSD, run, wait_until


def start_daemon(c, k):
    """Neither mounts nor waits for a leader."""
    with open(c.log_path(k), "a") as log:
        subprocess.Popen([PAXFSD, "--state", c.state(k), "--foreground"], stdout=log, stderr=log, env=c.environment())
    wait_until(lambda: c.status(k), 10, "the daemon of n%d runs" % k)


def stop_daemon(c, k):
    if c.pid(k):
        c.signal(k, signal.SIGTERM)
    wait_until(lambda: not c.pid(k), 20, "the daemon of n%d has stopped" % k)


def await_copy(c, k, source):
    slot = c.status(source)["slot_decided"]
    wait_until(lambda: c.status(k)["slot_applied"] >= slot, 30, "n%d has caught up" % k)


def add_learner(c):
    token = max(c.member(1, "add", "n4", "--learner").output.split(), key=len)
    os.makedirs(c.mnt(4))
    run(PAXFS, "join", token, "--state", c.state(4), "--listen", "127.0.0.4:%d" % c.port)
    start_daemon(c, 4)
    await_copy(c, 4, 1)
    return 4
