"""Faults of disks, links, processes and mounts. Each affects node @k for a `with` statement, and those of one link also
the node @other. The faults of disks need give_disks()."""
import contextlib, errno, itertools, os, shutil, signal

import outages
from harness import PAXFS, PAXFSD, check, run, wait_until


@contextlib.contextmanager
def hung_disk(c, k, other=None):
    c.freeze_disk(k)
    yield
    c.thaw_disk(k)


@contextlib.contextmanager
def full_disk(c, k, other=None):
    run("fallocate", "-l", shutil.disk_usage(c.state(k)).free - outages.MIB, c.state(k, "filler"))
    yield
    os.unlink(c.state(k, "filler"))


@contextlib.contextmanager
def no_inodes(c, k, other=None):
    os.mkdir(c.state(k, "fillers"))
    try:
        for i in itertools.count():
            os.mknod(c.state(k, "fillers", str(i)))
    except OSError as error:
        check(error.errno == errno.ENOSPC, str(error))
    yield
    shutil.rmtree(c.state(k, "fillers"))


@contextlib.contextmanager
def dropping(c, rules):
    c._drop(rules)
    yield
    c.heal()


def cut_link(c, k, other):
    return dropping(c, [(k, other, ""), (other, k, "")])


def one_way_link(c, k, other):
    return dropping(c, [(k, other, "")])


def wrong_mtu(c, k, other):
    return dropping(c, [(a, b, "meta length > 1400") for a, b in ((k, other), (other, k))])


def isolated(c, k, other=None):
    return outages.cut(c, k)


def paused(c, k, other=None):
    return outages.pause(c, k)


@contextlib.contextmanager
def killed(c, k, other=None):
    """The caller starts the node again, when the cluster can have a quorum."""
    c.signal(k, signal.SIGKILL)
    wait_until(lambda: not c.pid(k), 10, "n%d has ended" % k)
    yield


@contextlib.contextmanager
def dead_mount(c, k, other=None):
    """A new daemon runs beside the mount of the previous one. For an arbiter, this is a harmless restart."""
    with killed(c, k):
        run(PAXFSD, "--state", c.state(k), "--pid-file", os.path.join(c.node(k), "paxfsd.pid"))
    yield
    if not c.is_arbiter(k):
        run(PAXFS, "mount", c.state(k), c.mnt(k))


OF_HOSTS = [hung_disk, full_disk, no_inodes, isolated, paused, killed, dead_mount]
OF_LINKS = [cut_link, one_way_link, wrong_mtu]
