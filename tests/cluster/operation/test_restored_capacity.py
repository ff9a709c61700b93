"""A cluster that is restored or recovered on a disk of the same size has the capacity of the original."""
import contextlib, json, os, shutil

from backups import check_same_tree, tree_of
from full_disks import write_until_full
from harness import PAXFS, check, note, run, test, wait_until
from trees import MIB, write

DISK = 256 * MIB


class Host:
    """A host with its own disk."""

    def __init__(self, c, number=1):
        self.dir = os.path.join(c.dir, "host%d" % number)
        self.state, self.mnt = self.dir + "/disk/state", self.dir + "/mnt"
        self.listen = "--listen", "127.0.0.%d:%d" % (number, c.port), "--name", "h%d" % number
        os.makedirs(self.dir + "/disk")
        run("mount", "-t", "tmpfs", "-o", "size=%d" % DISK, "tmpfs", self.dir + "/disk")

    def paxfs(self, *arguments, **options):
        return run(PAXFS, *arguments, "--state", self.state, cwd=self.dir, **options)

    @contextlib.contextmanager
    def mounted(self):
        try:
            run(PAXFS, "mount", self.state, self.mnt)
            wait_until(self.capacity, 20, "a capacity")
            yield
        finally:
            self.paxfs("stop", expect=None)

    def status(self):
        return json.loads(self.paxfs("status", "--json", expect=None).output)

    def capacity(self):
        """The cluster's capacity, or the lower one to which a member's disk will reduce it. 0: not known yet."""
        status = self.status()
        return min(part["capacity"] or 0 for part in (status["space"], *status["members"]))

    def restore(self, *arguments, **options):
        shutil.rmtree(self.state)
        self.paxfs("restore", *arguments, "--new-cluster", *self.listen, **options)

    def check_equals(self, capacity, tree):
        note("%d MiB, originally %d MiB" % (self.capacity() // MIB, capacity // MIB))
        wait_until(lambda: self.capacity() >= 0.95 * capacity, 10, "the original capacity")
        check_same_tree(tree, self.mnt)
        failures = []
        write_until_full(self.mnt + "/new", [MIB], failures)
        check(not failures and self.status()["space"]["used"] >= 0.92 * capacity, "it cannot be filled: %s" % failures)


def nearly_full(c):
    """Returns a stopped host with the backups `whole` and `tree`, its capacity, and its files."""
    host = Host(c)
    host.paxfs("init", *host.listen)
    with host.mounted():
        capacity = host.capacity()
        for i in range(500):
            write(host.mnt + "/small%d" % i, os.urandom(10 * i))
        write(host.mnt + "/zeros", bytes(capacity // 10))
        write(host.mnt + "/random", os.urandom(capacity * 3 // 4))
        host.paxfs("backup", "whole")
        host.paxfs("snapshot", "create", "s")
        host.paxfs("backup", "tree", "--snapshot", "s")
        return host, capacity, tree_of(host.mnt)


@test(up=False, verify=False)
def restored_cluster_keeps_its_capacity(c):
    host, capacity, tree = nearly_full(c)
    for arguments in ["whole"], ["tree"], ["whole", "--salvage"], ["tree", "--salvage"]:
        host.restore(*arguments)
        with host.mounted():
            host.check_equals(capacity, tree)


@test(up=False, verify=False)
def recovered_cluster_keeps_its_capacity(c):
    host, capacity, tree = nearly_full(c)
    host.paxfs("recover", "--force-new-cluster")
    with host.mounted():
        host.check_equals(capacity, tree)


@test(up=False, verify=False)
def restored_cluster_keeps_its_capacity_when_a_host_joins(c):
    host, capacity, tree = nearly_full(c)
    host.restore("tree")
    with host.mounted():
        second = Host(c, 2)
        token = json.loads(host.paxfs("member", "add", "h2", "--json").output)["token"]
        second.paxfs("join", token, *second.listen[:2])
        with second.mounted():
            second.check_equals(capacity, tree)


@test(up=False, verify=False)
def restored_chain_of_overwrites_keeps_the_capacity(c):
    """The chain has more data than the disk."""
    host, names = Host(c), ["b%d" % i for i in range(8)]
    host.paxfs("init", *host.listen)
    with host.mounted():
        capacity = host.capacity()
        for previous, name in zip([None] + names, names):
            if previous:
                os.unlink(host.mnt + "/" + previous)
            for path in "overwritten", name:
                write(host.mnt + "/" + path, os.urandom(capacity // 5))
            host.paxfs("snapshot", "create", name)
            host.paxfs("backup", name, "--snapshot", name, *(("--since", previous) if previous else ()))
            if previous:
                host.paxfs("snapshot", "delete", previous)
            wait_until(lambda: host.status()["space"]["used"] < capacity // 2, 20, "the space of the snapshot")
        tree = tree_of(host.mnt)
    for options in [], ["--salvage"]:
        host.restore(*names, *options)
        with host.mounted():
            host.check_equals(capacity, tree)
