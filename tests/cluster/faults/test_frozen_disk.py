"""A frozen disk does not block the daemon's loop, on which the host's session and locks depend."""
import os, shutil, subprocess

from harness import MOUNT, PAXFS, PAXFSD, check, now, run, test, wait_end, wait_until
from outages import frozen
from releases import LEVEL, level, next_programs
from unconfirmed import read, write

DISK = 1 << 30


def await_founding(c):
    wait_until(lambda: not os.path.exists(c.state(1, "durable")), 10, "the cluster has its initial setting")


def check_responds(c, k):
    """For longer than the period of any task that the tests have made due."""
    end = now() + 1
    while now() < end:
        check(c.status(k), "n%d does not respond while its disk is frozen" % k)


@test(nodes=1, up=False)
def a_daemon_responds_while_it_removes_its_initial_setting_from_a_frozen_disk(c):
    await_founding(c.give_disks(DISK).up())
    c.stop(1)
    new, setting = os.path.join(c.dir, "new"), c.state(1, "durable")
    run(PAXFS, "init", "--state", new, "--name", "n1", "--cluster", "n1=127.0.0.1:%d" % c.port)
    shutil.copy(os.path.join(new, "durable"), setting)
    run("chattr", "+i", setting) # the daemon then repeats the removal
    c.start(1)
    with frozen(c, 1):
        check_responds(c, 1)
    run("chattr", "-i", setting)
    wait_until(lambda: not os.path.exists(setting), 10, "the file is removed")


@test(nodes=1, up=False)
def a_daemon_responds_while_it_removes_the_record_of_a_fault_from_a_frozen_disk(c):
    """It does so after its first scrub pass, at the earliest 0.5 s after its start."""
    def freezes_in_time():
        c.stop(1)
        write(record, b"")
        run(PAXFSD, "--state", c.state(1), "--pid-file", os.path.join(c.node(1), "paxfsd.pid"))
        with frozen(c, 1):
            check_responds(c, 1)
            return os.path.exists(record)
    record = c.give_disks(DISK).up().state(1, "fault.forgiven")
    await_founding(c)
    wait_until(freezes_in_time, 20, "the disk is frozen before the removal")
    wait_until(lambda: not os.path.exists(record), 10, "the file is removed")


@test(nodes=1, up=False)
def a_daemon_responds_while_an_upgrade_waits_for_its_frozen_disk(c):
    await_founding(c.give_disks(DISK).up())
    write(c.mnt(1, "file"), b"old") # without files, the feature level would rise immediately
    c.stop(1)
    next_programs(c).start(1)
    with frozen(c, 1):
        upgrade = subprocess.Popen([PAXFS, "upgrade", "finish", "--state", c.state(1)])
        check_responds(c, 1)
    check(wait_end(upgrade, 20) == 0 and level(c, 1) == LEVEL + 1, "the upgrade did not finish")
    check(b"version=%d\n" % (LEVEL + 1) in read(c.state(1, "config")), "the state directory has the old feature level")


@test(up=False)
def a_daemon_responds_while_it_logs_to_a_frozen_disk(c):
    def sees_n3():
        status = c.status(1)
        check(status, "n1 does not respond")
        return next(m["connected"] for m in status["members"] if m["name"] == "n3")

    def disconnections():
        return read(c.state(1, "paxfsd.log")).count(b"event=peer_down peer=n3")
    c.give_disk(1, DISK)
    c.up()
    await_founding(c)
    c.stop(1)
    run(MOUNT, c.state(1), c.mnt(1)) # this daemon logs to its state directory
    wait_until(sees_n3, 10, "n3 is connected")
    with frozen(c, 1):
        before = disconnections()
        c.kill(3)
        wait_until(lambda: not sees_n3(), 10, "n3 is disconnected")
    wait_until(lambda: disconnections() > before, 10, "the delayed line is written")
