"""Waits for the status to report how many voters may fail."""
import json, os, time

from files import MIB
from harness import PAXFS, run, wait_until


def texts(status, code):
    return " ".join(r["text"] for r in status["reasons"] if r["code"] == code)


def has_spare(status):
    return status and status["health"] == "fine" and status["membership"]["can_lose"] == 1


def await_spare(c):
    wait_until(lambda: all(has_spare(c.status(k)) for k in c.members()), 15, "all are fine, and 1 may fail")


def await_reason(c, hosts, code, text, seconds=15, can_lose=0):
    def is_reported(status):
        return (text in texts(status, code) and status["health"] != "fine"
                and status["membership"]["can_lose"] == can_lose)
    for k in hosts:
        wait_until(lambda: is_reported(c.status(k)), seconds, "n%d reports %s: %s" % (k, code, text))


def write(c, k):
    run("dd", "if=/dev/zero", "of=" + c.mnt(k, "file"), "bs=10", "count=1", "conv=fsync", timeout=10)


def begin_with_idle_arbiter(c):
    c.give_disk(3, 256 * MIB)
    c.with_arbiter().up()
    await_spare(c)

    def is_idle():
        syncs = c.status(3)["log"]["syncs"]
        time.sleep(2) # the leader uses the arbiter for 1 s after a change of voters
        return c.status(3)["log"]["syncs"] == syncs and not c.status(c.leader())["arbiter"]["voting"]
    wait_until(is_idle, 10, "the arbiter is on standby, and has stopped writing its log")


def join(c, k, *options):
    token = json.loads(c.member(1, "add", "n%d" % k, *options, "--json").output)["token"]
    os.mkdir(c.node(k))
    run(PAXFS, "join", "--state", c.state(k), "--listen", "127.0.0.%d:%d" % (k, c.port), token)
    run(PAXFS, "start", "--state", c.state(k))
