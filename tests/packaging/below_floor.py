"""Machines on which the last release runs a cluster below the floor.

The state is an archive of tests/compat at feature level 15. Its member n3 never starts, so the last release cannot raise
the feature level."""
import contextlib, os

from harness import check, run, scratch_directory, wait_until
from machines import run_on_all
from packages import archive_path, as_last_release, network, unpack
from releases import COMPAT

STORED = "7a7c5e63"
# A refusal changes none of these. They exclude the processes and files of the periodic check.
FACTS = ("pgrep -ax 'paxfsd|paxfs-holder'; findmnt -t fuse.paxfs; dpkg-query -W -f '${Version} ${db:Status-Status}' paxfs; "
         "find /opt/paxfs* /usr/{sbin,local/sbin,share}/paxfs* /etc/{fstab,systemd,paxfs*} /var/lib/misc/paxfs-states "
         "/var/cache/paxfs.* -printf '%p %i %C@\\n' 2>&- | sort")


@contextlib.contextmanager
def hosts(count, package):
    """Machines with the last release installed. They also have paxfs.deb, later.deb, and the unpacked archive."""
    released = as_last_release(package, scratch_directory())
    with network(count, package) as machines:
        for machine in machines:
            install_release(machine, released)
            unpack(machine, archive_path())
        yield machines


def install_release(machine, released):
    machine.put(released, "released.deb")
    machine.run("dpkg -i released.deb")


def add_state(machine, member, state="/var/lib/paxfs", archive=STORED):
    """The daemon is not started. Member nK has the address 127.0.0.K."""
    packed = scratch_directory() + "/state.tar"
    run("zstd", "-q", "-d", "--long", os.path.join(COMPAT, archive + ".tar.zst"), "-o", packed)
    machine.put(packed, "state.tar")
    machine.run("mkdir -m 700 {0} && tar -xf state.tar -C {0} --strip-components=2 {1}/state && rm state.tar && "
                "rm -f {0}/mount-options".format(state, member))


def start_cluster(first, second):
    """Makes these machines the members n1 and n2, at their own addresses, and mounts the filesystem."""
    for machine, member in (first, "n1"), (second, "n2"):
        add_state(machine, member)
        # Only a host that has lost its previous address changes it without a quorum.
        machine.run("systemctl enable paxfsd && ip address del 127.0.0.1/8 dev lo && "
                    "paxfs member set-addr %s %s:7600 && ip address add 127.0.0.1/8 dev lo" % (member, machine.address),
                    timeout=120)
    wait_until(lambda: first.run("paxfs member set-addr n2 %s:7600" % second.address, expect=None).code == 0, 120,
               "the hosts have found each other")
    run_on_all([first, second], "paxfs mount /srv/shared --update-fstab")
    first.run("echo kept >/srv/shared/file && sync /srv/shared/file", timeout=120)
    check(level(first) == 15, "the feature level has risen")


def level(machine):
    return machine.status()["membership"]["level"]


def check_advice(printed, *causes):
    for text in causes + ("nothing was changed", "paxfs stop", "paxfs start on all hosts", "all hosts to paxfs 1.1.0"):
        check(text in printed, "the refusal lacks '%s': %s" % (text, printed))


def check_refused(machine, line, *causes):
    before = machine.run(FACTS).output
    check_advice(machine.run(line, expect=1, timeout=120).output, *causes)
    after = machine.run(FACTS).output
    check(after == before, "%s has changed the host from\n%s\nto\n%s" % (line, before, after))


def check_migrated(machines):
    for machine in machines:
        wait_until(lambda machine=machine: level(machine) >= 16, 120, "the cluster migrates")
        machine.run("findmnt -t fuse.paxfs /srv/shared && grep -x kept /srv/shared/file && "
                    "echo $(uname -n) >>/srv/shared/written && sync /srv/shared/written", timeout=120)
