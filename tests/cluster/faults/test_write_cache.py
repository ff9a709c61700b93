"""Power cuts on a disk that loses the writes that were not flushed (tests/tools/volatile_disk.c).

A loop device on an ordinary file keeps them, so it cannot reveal a missing sync."""
import os, signal, subprocess

from harness import PAXFS, TOOLS, check, detach, run, test, wait_until

VOLATILE_DISK = os.path.join(TOOLS, "volatile_disk")
RECORDS = 50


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


def append_and_sync(fd, record):
    os.write(fd, record)
    os.fsync(fd)


def check_power_cuts(c, ahead, append):
    disk, expected = Disk(c), b""
    disk.power_on()
    c.up()
    run(PAXFS, "ahead", ahead, "--state", c.state(1))
    os.mkdir(c.mnt(1, "d"))
    for cut in range(3):
        fd = os.open(c.mnt(1, "d", "log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        for number in range(RECORDS):
            record = b"%d.%d\n" % (cut, number)
            append(fd, record)
            expected += record
        os.close(fd)
        cut_power(disk)
        disk.power_on()
        c.start(1)
        with open(c.mnt(1, "d", "log"), "rb") as f:
            found = f.read()
        check(found == expected, "%d of %d durable bytes have survived" % (len(found), len(expected)))
    check("event=quarantined" not in c.log(1), "the store was corrupt after a power cut")


@test(nodes=1, up=False)
def synced_changes_survive_the_loss_of_the_disks_write_cache(c):
    check_power_cuts(c, "on", append_and_sync)


@test(nodes=1, up=False)
def synchronous_changes_survive_the_loss_of_the_disks_write_cache(c):
    check_power_cuts(c, "off", os.write)
