"""Power cuts on a disk that loses the writes that were not flushed (tests/tools/volatile_disk.c).

A loop device on an ordinary file keeps them, so it cannot reveal a missing sync."""
import os

from harness import PAXFS, check, run, test
from power_cuts import Disk, cut_power

RECORDS = 50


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
