"""Starts a daemon on a copy of a member's state directory, and finds out whether the cluster lets it in."""
import contextlib, os, re, shutil, tempfile

import trees
from harness import check, run, wait_until
from host_keys import files_with
from lone_daemons import stop_daemon
from outages import paxfs

REFUSAL = re.compile("rejected this host's key|is not that member's")


def copy_disk(c, k):
    """Node @k must be stopped. Returns the path of the copy."""
    copy = tempfile.mkdtemp(dir=c.dir)
    run("cp", "-aT", "--sparse=always", c.state(k), copy)
    return copy


@contextlib.contextmanager
def in_place_of(c, k, copy):
    """In the block, the stopped node @k has the files of @copy, and therefore also its own address and path."""
    real = c.state(k) + ".real"
    os.rename(c.state(k), real)
    run("cp", "-a", "--sparse=always", copy, c.state(k))
    yield
    stop_daemon(c, k)
    shutil.rmtree(c.state(k))
    os.rename(real, c.state(k))


def with_keys_of(c, k, other):
    """Returns a copy of the stopped node @k with the file `keys` of the directory @other. Only its key is wrong."""
    copy = copy_disk(c, k)
    shutil.copy(os.path.join(other, "keys"), copy)
    return copy


def write_news(c, k):
    """Writes a new file on node @k. Returns its name and its contents, which is a secret for files_with()."""
    name, secret = "news-" + os.urandom(4).hex(), os.urandom(32).hex()
    trees.write(c.mnt(k, name), secret.encode())
    run("sync", c.mnt(k, name))
    return name, secret


def is_refused(c, k, names):
    """Whether the members @names have refused node @k, or it has stopped as removed. None may have accepted it."""
    status = c.status(k)
    if not status:
        return not c.pid(k) and b"event=removed" in trees.read(c.state(k, "paxfsd.log"))
    others = [m for m in status["members"] if m["name"] in names]
    check(not any(m["connected"] for m in others), "the copy of n%d is connected: %s" % (k, others))
    if os.path.exists(c.state(k, "comeback")): # it asks all members, and reports one answer
        return any(REFUSAL.search(reason["text"]) for reason in status["reasons"])
    return all(REFUSAL.search(m["last_error"] or "") for m in others)


def check_shut_out(c, k, copy):
    """A daemon on @copy, in the place of the stopped node @k, gets no connection and no new file. Nor may it rejoin by
    discarding its log."""
    others = c.running()
    names = {"n%d" % n for n in others}
    members = {m["node_id"] for m in c.status(others[0])["members"]}
    for loses_log in (False, True) if os.path.exists(copy + "/wal") else (False,):
        _, secret = write_news(c, others[0])
        with in_place_of(c, k, copy):
            if loses_log:
                shutil.rmtree(c.state(k, "wal"))
            paxfs(c, k, "start", expect=None)
            wait_until(lambda: is_refused(c, k, names), 20, "the copy of n%d is refused" % k)
            check(not files_with(c.state(k), secret), "the copy of n%d has received a new file" % k)
        check({m["node_id"] for m in c.status(others[0])["members"]} == members, "the copy has changed the membership")


def check_let_in(c, k, copy):
    """The counterpart of check_shut_out(), which shows that its means can detect access."""
    _, secret = write_news(c, c.running()[0])
    with in_place_of(c, k, copy):
        paxfs(c, k, "start")
        wait_until(lambda: files_with(c.state(k), secret), 20, "the copy of n%d has the new file" % k)
