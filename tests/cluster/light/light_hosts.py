"""The cache file and daemon of a light member, and clusters with many light members."""
import outages, trees
import light_member as light
from harness import wait_until
from light_member import CHUNK


def restart_daemon(c, k):
    pid = c.pid(k)
    outages.paxfs(c, k, "restart", "--timeout", 0, expect=None)
    wait_until(lambda: c.pid(k) not in (None, pid) and c.status(k), 20, "a new daemon runs on n%d" % k)


def light_members(c):
    return [k for k in c.members() if b"light=1" in trees.read(c.state(k, "config"))]


def fill_membership(c):
    """Adds members until there are three voters and two light members."""
    if len(c.members()) - len(light_members(c)) < c.nodes:
        c.add()
    while len(light_members(c)) < 2:
        light.add(c, c.numbers()[-1] + 1, 2 * CHUNK)
