"""The mount option `relaxed` on slow links, and under an older daemon."""
import os, signal
from pathlib import Path

import early_changes, outages
from early_changes import OLD, end_generation, stranded
from failovers import Scene
from files import KIB, MIB, read
from harness import BIN, check, test, wait_until
from host_clusters import by_role, root_of, slow_down
from hosts import Network
from releases import Installation
from services import Services
from unconfirmed import LEASE_S, Call


def seen_by_read(host, name):
    return "/srv/shared"


def seen_by_snapshot(host, name):
    host.run("paxfs snapshot create " + name)
    return "/srv/shared/.paxfs/snapshots/" + name


def seen_by_backup(host, name):
    host.run("paxfs backup /tmp/{0} && paxfs backup extract /tmp/{0} / --to /tmp/{0}.files".format(name), timeout=90)
    return "/tmp/%s.files" % name


def make_early_directory(writer, name):
    """Writes are early only with a read lease, and a host that has lost its lease must wait for the next one."""
    def is_early():
        before = writer.status()["ahead"]["early_changes"]
        writer.run("seq 10000 >/srv/shared/%s/other" % name)
        return writer.status()["ahead"]["early_changes"] > before

    writer.run("mkdir /srv/shared/" + name)
    wait_until(is_early, 60, "writes are early")


def check_observer(writer, observer, observe, name):
    """The queue takes longer to send than a lease lasts, or a recall waits. Returns whether it had returned changes."""
    make_early_directory(writer, name)
    writer.run("head -c 3M /dev/urandom >/tmp/file && cd /srv/shared/%s && seq 100000 >file && sync file" % name)
    slow_down(writer, 10)
    writer.run("dd if=/tmp/file of=/srv/shared/%s/file bs=32K" % name) # all 96 writes fit into the queue
    is_behind = writer.status()["ahead"]["early_unconfirmed"] > 0
    found = read("%s%s/%s/file" % (root_of(observer), observe(observer, name), name))
    check(found == read(root_of(writer) + "/tmp/file"), "%s has %d of %d bytes" % (observe.__name__, len(found), 3 * MIB))
    writer.run("tc qdisc del dev eth0 root")
    return is_behind


@test(nodes=1, up=False, verify=False, alone=True, limit=240)
def reads_snapshots_and_backups_include_early_writes_at_10_mbit(c):
    names = ("d%d" % number for number in range(1000))
    with Network(c, 3) as network:
        hosts = by_role(network)
        for writer in hosts[:2]:
            writer.run("paxfs umount /srv/shared && paxfs mount /srv/shared -o relaxed")
            for observe in seen_by_snapshot, seen_by_backup, seen_by_read:
                wait_until(lambda: check_observer(writer, hosts[2], observe, next(names)), 20, "writes are early")


def strand_file(network, writer, observer, name):
    """Closes a file of 3 MiB, which its host must then write late over a slow link. Returns False if the host's lease
    has ended before all writes had returned."""
    def fill():
        for _ in range(96):
            os.write(fd, os.urandom(32 * KIB))
        os.close(fd)

    make_early_directory(writer, name)
    fd = os.open("%s/srv/shared/%s/file" % (root_of(writer), name), os.O_WRONLY | os.O_CREAT)
    os.fsync(fd)
    network.plug(writer, False)
    call = Call("the writes", fill)
    call.thread.join(2 * LEASE_S)
    is_stranded = call.has_returned()
    if is_stranded:
        check(read("%s/srv/shared/%s/file" % (root_of(observer), name)) == b"", "a write has passed the cut")
        slow_down(writer, 10)
    network.plug(writer, True)
    call.result()
    return is_stranded


@test(nodes=1, up=False, verify=False, alone=True, limit=240)
def a_snapshot_waits_for_the_late_writes_of_another_host(c):
    names = ("d%d" % number for number in range(5))
    with Network(c, 3) as network:
        observer, writer, _ = by_role(network)
        writer.run("paxfs umount /srv/shared && paxfs mount /srv/shared -o relaxed")
        name = next((name for name in names if strand_file(network, writer, observer, name)), None)
        check(name, "the writes were never early")
        wait_until(lambda: writer.status()["ahead"]["late_changes"] > 2, 60, "the late writes begin")
        size = len(read("%s%s/%s/file" % (root_of(observer), seen_by_snapshot(observer, "late"), name)))
        check(size == 3 * MIB, "the snapshot has %d bytes" % size)


@test(up=False, limit=240)
def a_daemon_that_lacks_the_feature_level_does_not_discard_early_changes(c):
    outages.need_takeover()
    os.environ["PAXFS_UNFINISHED"] = "1"
    k = early_changes.up(c).follower()
    daemon = Path(Installation(c, k, BIN).paxfs + "d")
    c.mount_with(k, "relaxed")
    with Services() as services:
        outages.prepare(c)
        with stranded(Scene(c, services, k), lambda job: [job.append("log", b"late")]) as job:
            end_generation(job)
            daemon.rename(str(daemon) + ".current") # the script runs once, because the holder gives up after a few starts
            daemon.write_text('#!/bin/sh\nmv "$0.current" "$0"\nexec env -u PAXFS_UNFINISHED "$0" "$@"\n')
            daemon.chmod(0o755)
            os.kill(c.pid(k), signal.SIGKILL)
            wait_until(lambda: "upgrade paxfs on this host" in c.log(k), 20, "the old daemon refuses to start")
        job.sync()
        job.check_file("log", OLD + b"late")
