"""Follows a member that rejoins after the loss of its log."""
import os, subprocess

from harness import PAXFSD, check, wait_until


def member(c, by, name):
    """The member's entry in the status of node @by, or None."""
    return next((m for m in (c.status(by) or {"members": []})["members"] if m["name"] == name), None)


def codes(c, k):
    return [reason["code"] for reason in (c.status(k) or {"reasons": []})["reasons"]]


def await_back(c, k, by, former):
    """Waits until the member votes with a new node ID, and its previous one is removed."""
    def is_back():
        m = member(c, by, "n%d" % k)
        return m and m["role"] == "voter" and m["node_id"] != former and len(c.status(by)["members"]) == 3
    wait_until(is_back, 40, "n%d votes again" % k)
    wait_until(lambda: not os.path.exists(c.state(k, "comeback")), 10, "what was set aside is gone")
    check(not os.path.exists(c.state(k, "former")), "the former state is still there")


def daemon(state, log):
    """Starts a daemon without `paxfs dev`, which would wait until it works."""
    with open(log, "a") as out:
        return subprocess.Popen([PAXFSD, "--state", state, "--foreground"], stdin=subprocess.DEVNULL,
                                stdout=out, stderr=out)
