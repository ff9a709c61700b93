"""Power cuts on a disk that loses the writes that were not flushed (tests/tools/volatile_disk.c).

A loop device on an ordinary file keeps them, so it cannot reveal a missing sync."""
import os, signal, subprocess

from harness import PAXFS, TOOLS, check, detach, run, test, wait_until

VOLATILE_DISK = os.path.join(TOOLS, "volatile_disk")
RECORDS = 50


class Disk:
    """The disk of node 1's state directory."""

    def __init__(self, c):
        self.c, self.image, self.device = c, os.path.join(c.dir, "disk1"), os.path.join(c.dir, "device")
        self.process = None
        c.give_disk(1, 256 << 20)
        run("umount", c.state(1))
        open(self.device, "w").close()

    def power_on(self):
        self.process = subprocess.Popen([VOLATILE_DISK, self.image, self.device])
        wait_until(lambda: os.path.getsize(self.device) > 0, 20, "the disk is mounted")
        run("mount", "-t", "ext4", "-o", "loop", self.device, self.c.state(1))

    def cut_power(self):
        self.c.signal(1, signal.SIGKILL)
        self.process.kill()
        self.process.wait()
        wait_until(lambda: not self.c.running(), 20, "the daemon exits")
        for point in self.c.mnt(1), self.c.state(1), self.device:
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
        disk.cut_power()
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
