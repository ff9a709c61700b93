"""The tutorial from the archive, on minimal systems of other Debian releases."""
import os

import tutorial
from harness import REPOSITORY, check, run, scratch_directory, test
from machines import bare_network, run_on_all, writing
from packages import archive


def minimal_root(release):
    """It is kept in a tar file, because the files of a checkout may change their owner."""
    packed = os.path.join(REPOSITORY, "build", "debian-%s.tar" % release)
    if not os.path.exists(packed):
        mirror = run(os.path.join(REPOSITORY, "scripts/debian-mirror")).output.strip()
        run("unshare", "--mount", "mmdebstrap", "--variant=essential", "--mode=root", "--format=tar",
            "--include=systemd,iproute2,mawk", release, packed + ".new", mirror, timeout=900)
        os.rename(packed + ".new", packed)
    root = scratch_directory()
    run("tar", "-xf", packed, "--numeric-owner", "-C", root, timeout=300)
    return root


def follow_tutorial(archive, release):
    """The first host, which also takes the backups, and the replaced host have a read-only /usr."""
    os.environ["PAXFS_MACHINE_ROOT"] = minimal_root(release)
    with bare_network(3) as cluster:
        found = cluster[0].run("type -P cc fusermount3; ldconfig -p | "
                               "grep -E 'lib(fuse|uv|msgpack|lmdb|microhttpd|nghttp2|protobuf)'", expect=1).output
        check(not found, "the host has %s" % found)
        for machine in cluster[::2]:
            machine.protect_usr()
        tutorial.follow(cluster, archive)
        for number, machine in enumerate(cluster[:2]):
            with writing(machine, cluster, "written%d" % number):
                check("restarted" in machine.run("paxfs-*/install").output, "the daemon was not restarted")
            machine.reboot()
            machine.run("systemctl is-active srv-shared.mount && grep hello /srv/shared/www/index.html")
        run_on_all(cluster, "! systemctl --failed | grep paxfs && paxfs-uninstall --purge && ls /var/lib/paxfs/config")


@test(needs=archive, limit=1200)
def the_tutorial_works_on_debian_11(archive):
    follow_tutorial(archive, "bullseye")


@test(needs=archive, limit=1200)
def the_tutorial_works_on_debian_13(archive):
    follow_tutorial(archive, "trixie")
