"""Snapshots that are in use, and what every host reports about restores in place and backup directories."""
import os, signal, subprocess, time

import outages
from backups import tree_of
from clocks import HOUR, set_clock, start_with_clock
from files import MIB
from harness import PAXFS, check, run, test, wait_until
from job_reports import await_problems, fill, restore_command, status_text
from snapshots import MORNING, TICKS_S, paused, snapshot, snapshot_json, snapshot_names
from trees import read


class Clocks:
    def __init__(self, c):
        self.c, self.offset, self.hours = c, MORNING - time.time(), 0
        for k in c.members():
            c.stop(k)
            start_with_clock(c, k, self.offset)

    def advance(self, hours):
        self.hours += hours
        for k in self.c.members():
            set_clock(self.c, k, self.offset + self.hours * HOUR, -self.hours * HOUR)

    def next_hourly(self):
        """Returns the name of the new snapshot."""
        before = set(snapshot_names(self.c, 1))
        time.sleep(TICKS_S) # the pause between two snapshots starts when a host sees the first
        self.advance(1)
        snapshot(self.c, 1, "schedule", "hourly=1")
        return wait_until(lambda: set(snapshot_names(self.c, 1)) - before, 30, "an hourly snapshot").pop()


def await_in_use(c, *names):
    def in_use():
        return [s["name"] for s in snapshot_json(c, 1, "list")["snapshots"] if s["in_use"]]
    wait_until(lambda: in_use() == list(names), 20, "exactly %s are in use" % (names,))


@test()
def the_schedule_spares_the_source_of_a_restore_which_every_host_reports_when_it_is_interrupted(c):
    clocks = Clocks(c)
    fill(c.mnt(1, "secret"), 20)
    wanted = tree_of(c.mnt(1, "secret"))
    source = clocks.next_hourly()
    run("find", c.mnt(1, "secret"), "-type", "f", "-delete")
    with paused(restore_command(c, 2, source), "copy_file_range", 1) as process:
        clocks.next_hourly()
        await_problems(c)
        wait_until(lambda: "running on n2" in status_text(c, 3), 10, "n3 shows the restore")
        os.killpg(process.pid, signal.SIGKILL)
    await_problems(c, "restore_incomplete")
    text = status_text(c, 3)
    check("%s from snapshot %s" % (c.mnt(3, "secret"), source) in text and "before-restore-" in text, text)
    check("paxfs status" not in text, "the status advises itself: " + text)
    check(b"secret" not in read(c.mnt(3, ".paxfs", "status")), "all users can see the path")
    clocks.next_hourly()
    run(*restore_command(c, 3, source))
    check(tree_of(c.mnt(1, "secret")) == wanted, "the repeated restore is incomplete")
    await_problems(c)
    await_in_use(c)
    clocks.next_hourly()
    check(source not in snapshot_names(c, 1), "the source never expires")


@test()
def a_restore_outlives_its_daemon_excludes_another_and_can_be_abandoned_after_its_host_fails(c):
    fill(c.mnt(1, "secret"), 20)
    snapshot(c, 1, "create", "good")
    run("find", c.mnt(1, "secret"), "-type", "f", "-delete")
    with paused(restore_command(c, 2, "good"), "copy_file_range", 1) as process:
        run(PAXFS, "restart", "--state", c.state(2))
        second = run(*restore_command(c, 3, "good"), expect=1)
        check("another restore" in second.output, second)
        await_problems(c)
        c.kill(2)
        os.killpg(process.pid, signal.SIGKILL)
    await_problems(c, "restore_incomplete")
    run(PAXFS, "snapshot", "abandon", c.mnt(1, "other"), expect=1)
    run(PAXFS, "snapshot", "abandon", c.mnt(1, "secret"))
    c.start(2)
    await_problems(c)


def check_displaced_restore_stops(c, displace):
    fill(c.mnt(1, "secret"), 6)
    snapshot(c, 1, "create", "good")
    run("truncate", "--size=200", *os.listdir(c.mnt(1, "secret")), cwd=c.mnt(1, "secret"))
    with paused(restore_command(c, 2, "good"), "copy_file_range,utimensat", 1) as process:
        displace()
        fill(c.mnt(1, "secret"), 6, 300)
        time.sleep(1) # the interval at which a restore asks
    sizes = [os.path.getsize(c.mnt(1, "secret", str(i))) for i in range(6)]
    check(sizes == [300] * 6, "newer data was overwritten: %s" % sizes)
    check(process.returncode == 1 and "abandoned or replaced" in process.output, process.output)


@test()
def a_restore_stops_when_it_was_abandoned(c):
    check_displaced_restore_stops(c, lambda: run(PAXFS, "snapshot", "abandon", c.mnt(1, "secret")))


@test()
def a_restore_stops_when_another_host_has_completed_it_during_a_pause(c):
    def complete():
        with outages.pause(c, 2):
            wait_until(lambda: run(*restore_command(c, 3, "good"), expect=None).code == 0, 90, "n3 restores")
    check_displaced_restore_stops(c, complete)


@test()
def the_schedule_spares_what_a_backup_or_any_program_reads_until_it_dies(c):
    clocks = Clocks(c)
    fill(c.mnt(1, "d"), 4, MIB)
    backed_up = clocks.next_hourly()
    with subprocess.Popen([PAXFS, "backup", "-", "--snapshot", backed_up, "--state", c.state(2)],
                          stdout=subprocess.PIPE) as backup:
        await_in_use(c, backed_up)
        browsed = clocks.next_hourly()
        with subprocess.Popen(["sh", "-c", 'exec cat 3<"$0"', c.mnt(3, ".paxfs", "snapshots", browsed, "d")],
                              stdin=subprocess.PIPE) as reader:
            await_in_use(c, backed_up, browsed)
            clocks.next_hourly()
            await_in_use(c, backed_up, browsed)
            reader.kill()
        check(len(backup.stdout.read()) > 4 * MIB and backup.wait() == 0, "the backup has failed")
    await_in_use(c)
    check([clocks.next_hourly()] == snapshot_names(c, 1), "unused snapshots stay")


@test()
def every_host_reports_failed_killed_lost_and_overdue_backups(c):
    clocks = Clocks(c)
    disk, path = c.dir + "/disk", c.dir + "/disk/backups"
    command = [PAXFS, "backup", "run", path, "--state", c.state(1)]

    def recover():
        run(*command)
        await_problems(c)

    os.mkdir(disk)
    run("mount", "-t", "tmpfs", "-o", "size=1M", "tmpfs", disk)
    fill(c.mnt(1, "d"), 2, MIB)
    run(PAXFS, "backup", "init", path, "--state", c.state(1), "--keep", "last=1", "--full-every", "1")
    await_problems(c)
    run(*command, expect=1)
    await_problems(c, "backup_failed")
    check(path + " on n1" in status_text(c, 2), status_text(c, 2))
    run("mount", "-o", "remount,size=60M", disk)
    recover()

    with paused(command, "mkdir,mkdirat", 1) as process:
        run(*command, expect=1) # a second run is refused, which is no failure of the first
        await_problems(c)
        os.killpg(process.pid, signal.SIGKILL)
    await_problems(c, "backup_failed")
    recover()

    run("find", path, "-name", "*.pax", "-delete")
    run(*command, expect=2)
    await_problems(c, "backup_lost")
    recover()

    clocks.advance(35)
    await_problems(c)
    clocks.advance(2)
    await_problems(c, "backup_overdue")
    run("umount", disk)
    run(*command, expect=1)
    await_problems(c, "backup_overdue", "backup_failed")
    remedy = next(r["what_to_do"] for r in c.status(3)["reasons"] if r["code"] == "backup_failed")
    run(PAXFS, *remedy[remedy.index("backup forget"):].split())
    run(*command, expect=1)
    await_problems(c)
