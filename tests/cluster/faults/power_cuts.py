"""Disks that lose their unflushed writes at a power cut (tests/tools/volatile_disk.c)."""
import os, signal, subprocess

from harness import TOOLS, detach, run, wait_until

VOLATILE_DISK = os.path.join(TOOLS, "volatile_disk")


class Disk:
    """The disk of node @k's state directory."""

    def __init__(self, c, k=1, size=256 << 20):
        self.c, self.k, self.process = c, k, None
        self.image, self.device = (os.path.join(c.dir, "%s%d" % (name, k)) for name in ("disk", "device"))
        c.give_disk(k, size)
        run("umount", c.state(k))
        open(self.device, "w").close()

    def power_on(self):
        self.process = subprocess.Popen([VOLATILE_DISK, self.image, self.device])
        wait_until(lambda: os.path.getsize(self.device) > 0, 20, "the disk is mounted")
        run("mount", "-t", "ext4", "-o", "loop", self.device, self.c.state(self.k))


def cut_power(*disks):
    c = disks[0].c
    for disk in disks:
        c.signal(disk.k, signal.SIGKILL)
        disk.process.kill()
    for disk in disks:
        disk.process.wait()
        wait_until(lambda k=disk.k: not c.pid(k), 20, "the daemon exits")
        for point in c.mnt(disk.k), c.state(disk.k), disk.device:
            detach(point)
