"""Makes a node need an incremental state transfer."""
import os, re

from files import MIB
from harness import check, wait_until
from light_hosts import light_members

DISK = 400 * MIB  # the log of so small a disk retains 25 MiB
COLD_MIB, HOT_MIB = 40, 8


def write(path, mib):
    with open(path, "r+b" if os.path.exists(path) else "wb", buffering=0) as f:
        for _ in range(mib):
            f.write(os.urandom(MIB))
        os.fsync(f.fileno())


def prepare(c, disk=DISK):
    """Returns the node that will be absent, and another one."""
    c.give_disks(disk).up()
    victim = c.follower()
    other = next(k for k in (1, 2, 3) if k != victim)
    write(c.mnt(other, "cold"), COLD_MIB)
    write(c.mnt(other, "hot"), HOT_MIB)
    c.check_equal()
    return victim, other


def outrun_logs(c, victim, other):
    """Rewrites one file until the other nodes' logs lack slots that @victim has not received."""
    write(c.mnt(other, "hot"), HOT_MIB)
    missed = c.status(other)["slot_applied"]
    sources = set(c.data_hosts()) - set(light_members(c)) - {victim} # a light member's log supplies no slots

    def are_collected():
        write(c.mnt(other, "hot"), HOT_MIB)
        return all(c.status(k)["log"]["slot_first"] > missed for k in sources)
    wait_until(are_collected, 60, "the logs are collected")


def sizes(log, event):
    return [int(size) for size in re.findall(r"event=%s from_node=\w+ bytes=(\d+)" % event, log)]


def await_patch(c, victim, before):
    """Returns the log of @victim from the offset @before."""
    wait_until(lambda: sizes(c.log(victim)[before:], "snapshot_installed"), 60, "the installation")
    log = c.log(victim)[before:]
    check("incremental=0" not in log, "n%d fetched a full copy" % victim)
    check(not os.path.exists(c.state(victim, "snapshot-diff")), "the spool remains")
    return log
