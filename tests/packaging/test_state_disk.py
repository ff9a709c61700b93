"""The daemon's view of its disk, with the capabilities and system calls that its unit allows."""
import os

from harness import check, run, scratch_directory, test, wait_until
from packages import network, package

MIB = 1 << 20
# Only a parent group has a limit, because finding it needs a capability.
MOUNT_SUBVOLUME = """mknod /dev/state b %d %d && mkdir /disk /var/lib/paxfs && mount /dev/state /disk &&
btrfs quota enable /disk && btrfs qgroup create 1/1 /disk && btrfs subvolume create -i 1/1 /disk/state &&
btrfs qgroup limit 1G 1/1 /disk && mount --bind /disk/state /var/lib/paxfs"""


@test(needs=package, limit=300)
def the_service_reads_its_quota_group_and_continues_under_a_cover(package):
    image, top = os.path.join(scratch_directory(), "image"), os.path.join(scratch_directory(), "disk")
    run("truncate", "-s", "4G", image)
    run("mkfs.btrfs", "-q", image)
    run("mount", "--mkdir", "-o", "loop", image, top) # the machine has no loop devices
    try:
        device = os.stat(run("findmnt", "-no", "SOURCE", top).output.strip()).st_rdev
        with network(1, package) as (machine,):
            machine.run(MOUNT_SUBVOLUME % (os.major(device), os.minor(device)))
            machine.run("dpkg -i paxfs.deb && paxfs init && paxfs mount /srv/shared && systemctl is-active paxfsd")
            check(machine.status()["space"]["disk_total"] == 1024 * MIB, machine.status()["space"])
            pid = machine.daemon()
            machine.run("echo text >/srv/shared/file && mount -t tmpfs -o size=16m cover /var/lib/paxfs")
            machine.run("kill -9 %d" % pid)
            wait_until(lambda: machine.daemon() not in (0, pid), 30, "the next daemon")
            machine.run("grep -x text /srv/shared/file && head -c 20M /dev/zero >/srv/shared/large && sync /srv/shared/large")
            check(machine.run("ls -A /var/lib/paxfs").output == "", "the daemon has written to the cover")
    finally:
        run("umount", "--lazy", top)
