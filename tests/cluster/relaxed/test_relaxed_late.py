"""Early changes that an outage interrupts are written late, in order and exactly once."""
import contextlib, errno, fcntl, os, shutil, signal, time

import early_changes, failovers, inotify, light_member, outages
from early_changes import OLD, Job, await_drained, counter, end_generation, late_count, lines, rotate, scene, stranded
from file_changes import read
from files import KIB, MIB, mode_of, write
from full_disks import fill_completely
from harness import check, check_in_time, now, test, wait_until
from power_cuts import Disk
from quota_commands import quota
from rejoining import await_back, member
from services import Services
from unconfirmed import fsync

QUEUE = 120 # nearly the 128 changes that a host can queue
LOG = OLD + b"".join(lines(QUEUE))


def fill_queue(job):
    return [job.append("log", line) for line in lines(QUEUE)]


def check_log(job):
    job.run((os.fsync, job.appender("log")))
    job.check_file("log", LOG)
    job.check_refused()


def check_written_late(s):
    def prepare(job):
        return [job.overwrite("table", b"first"), job.append("log", b"a"), job.overwrite("table", b"second", 3),
                job.chmod("table", 0o600), job.append("log", b"b"), job.append("table", b"end"), job.chmod("table", 0o640),
                (os.utime, job.fd("table"), (1000, 1000)), (os.close, job.appender("log"))]

    with stranded(s, prepare) as job:
        before = late_count(s.c, s.victim)
        check((read(job.there("table")), read(job.there("log"))) == (OLD, OLD), "a change has passed the cut")
    wait_until(lambda: os.stat(job.there("table")).st_mtime == 1000, 30, "the changes arrive without a further call")
    job.check_file("table", b"firsecond9end")
    job.check_file("log", OLD + b"ab")
    check(mode_of(job.there("table")) == 0o640, "the mode is %o" % mode_of(job.there("table")))
    job.check_refused()
    count = late_count(s.c, s.victim)
    check(count - before == 8, "%d of 8 changes were late" % (count - before))
    return job


@test(up=False)
def changes_are_written_late_and_in_order_after_a_cut(c):
    with scene(c, of_leader=True) as s:
        check_written_late(s).await_early()
        rotate(s)
        check_written_late(s)


@test(up=False)
def a_light_member_writes_its_changes_late(c):
    light_member.add(c.with_options("relaxed").up())
    with Services() as services:
        outages.prepare(c)
        check_written_late(failovers.Scene(c, services, light_member.LIGHT, (1, 2)))


@test(up=False)
def changes_are_written_late_after_a_pause(c):
    with scene(c) as s:
        with stranded(s, fill_queue) as job, outages.pause(c, s.victim):
            end_generation(job)
            c.heal()
            check(read(job.there("log")) == OLD, "a change has passed the end of its generation")
        check_log(job)


@test(up=False)
def changes_survive_the_crash_of_the_leader(c):
    with scene(c) as s:
        leader = c.leader()
        s.victim, s.other = (k for k in c.members() if k != leader)
        with stranded(s, fill_queue) as job:
            c.kill(leader)
        job.run((os.fsync, job.appender("log")))
        c.start(leader)
        check_log(job)


@test(up=False)
def changes_are_written_late_after_the_session_has_expired(c):
    with scene(c) as s:
        with stranded(s, fill_queue) as job:
            before = outages.expiries(c, s.victim)
            wait_until(lambda: outages.expiries(c, s.victim) > before, outages.EXPIRY_S, "the session expires")
        check_log(job)


@test(up=False)
def changes_are_written_late_after_a_state_transfer(c):
    early_changes.up(c.give_disks(outages.WRITE_BEHIND_DISK))
    with scene(c) as s:
        with stranded(s, fill_queue) as job:
            end_generation(job)
            s.outrun_logs()
        check_log(job)
        s.check_transferred()


@test(up=False)
def changes_that_were_applied_without_their_host_knowing_are_not_repeated(c):
    def attempt():
        job = Job(s)
        calls = fill_queue(job)
        job.await_early()
        with outages.deafness(c, s.victim):
            job.process.begin(early_changes.perform, calls)
            size = len(read(job.there("log")))
            is_hit = size > len(OLD) and counter(c, s.victim, "early_unconfirmed") > 0
        job.process.result()
        check_log(job)
        return is_hit

    with scene(c) as s:
        wait_until(attempt, 30, "another host reads changes that their host has not confirmed")


# ---- the daemon ends

@test(up=False)
def a_daemon_that_is_killed_with_a_full_queue_repeats_and_loses_nothing(c):
    outages.need_takeover()
    with scene(c) as s:
        for steps in ("crash",), ("crash", "end"), ("end", "crash", "crash"):
            with stranded(s, fill_queue) as job:
                for step in steps:
                    s.crash_daemon() if step == "crash" else end_generation(job)
            check_log(job)
            rotate(s)


def stop_during_late_writes(job, name, size):
    """Stops the victim's daemon as soon as the file has grown. Returns whether the file still lacks some of @size bytes."""
    daemon, start, deadline = job.c.pid(job.k), os.path.getsize(job.there(name)), now() + 150
    job.c.heal()
    while start < size and os.path.getsize(job.there(name)) == start:
        check_in_time(now() < deadline, "no late write arrives")
        time.sleep(0.001)
    os.kill(daemon, signal.SIGSTOP)
    return os.path.getsize(job.there(name)) < size


@test(up=False)
def a_daemon_that_is_killed_during_late_writes_repeats_and_loses_nothing(c):
    def attempt():
        kills = 0
        with stranded(s, fill_queue) as job:
            end_generation(job)
            for _ in range(3):
                kills += stop_during_late_writes(job, "log", len(LOG))
                early_changes.kill_daemon(c, s.victim)
        check_log(job)
        rotate(s)
        return kills

    outages.need_takeover()
    with scene(c) as s:
        wait_until(attempt, 30, "a daemon is killed between two late writes")


@test(up=False)
def a_restart_during_a_cut_keeps_the_early_changes(c):
    outages.need_takeover()
    with scene(c) as s:
        with stranded(s, fill_queue) as job:
            end_generation(job)
            outages.paxfs(c, s.victim, "restart", expect=None)
        check_log(job)


@test(up=False)
def the_next_start_sends_the_changes_of_a_stop_without_a_quorum(c):
    """The other hosts are down, so that they cannot end the generation meanwhile."""
    with scene(c) as s:
        with stranded(s, fill_queue) as job:
            for k in s.other, s.third:
                outages.stop_daemon(c, k)
            early_changes.shut_down(job)
        light_member.start_daemon(c, s.victim)
        wait_until(lambda: c.status(s.victim), 20, "the daemon replies")
        for k in s.other, s.third:
            c.signal(k, signal.SIGCONT)
        await_drained(c, s.victim)
        c.stop(s.victim)
        c.start(s.victim)
        job.check_file("log", LOG)


@test(up=False)
def a_host_that_loses_power_loses_only_a_suffix(c):
    def prepare(job):
        job.run(job.append("log", b"synced"))
        return fill_queue(job)

    with scene(c) as s:
        with stranded(s, prepare) as job:
            c.kill(s.victim)
            end_generation(job) # the kernel would otherwise still deliver the data of the closed sockets
        job.service.end()
        c.start(s.victim)
        job.check_file("log", OLD + b"synced")
        Job(s).await_early()


@test(up=False, limit=180)
def a_host_that_loses_its_log_reports_its_early_changes_as_lost(c):
    outages.need_takeover()
    with failovers.scene(early_changes.up(c)) as s:
        old_id = member(c, s.other, "n%d" % s.victim)["node_id"]
        with stranded(s, fill_queue) as job:
            end_generation(job)
            outages.stop_daemon(c, s.victim)
            shutil.rmtree(c.state(s.victim, "wal"))
            os.kill(c.pid(s.victim), signal.SIGKILL)
        await_back(c, s.victim, s.other, old_id)
        wait_until(lambda: {"changes_lost", "mount_stopped"} <= set(outages.reasons(c, s.victim)), 20, "the loss is reported")
        check(counter(c, s.victim, "lost_changes") == QUEUE, "the status is %s" % c.status(s.victim)["ahead"])
        job.check_fails("fsync", (os.fsync, job.appender("log")))
        check(read(job.there("log")) == OLD, "the file has changed")


# ---- a hung disk

STALL_S = 30 # STALL_NS in node/writebehind/buffer_inquiry.c


def append_until_stalled(job, line):
    """The host replies early until its queue is full. Returns the number of appends that have returned."""
    count = 0
    while True:
        job.process.begin(*job.append("log", line))
        if not job.process.channel.poll(2):
            return count
        job.process.result()
        count += 1


@test(up=False, unfinished=True, limit=240)
def a_host_that_cannot_confirm_its_early_changes_does_not_stall_the_others(c):
    """Its device hangs, while the page cache above it keeps working, unlike after fsfreeze."""
    line = b"x" * (8 * KIB - 1) + b"\n"

    def attempt():
        job = Job(s)
        job.appender("log")
        job.await_early()
        disk.process.send_signal(signal.SIGSTOP)
        try:
            count = append_until_stalled(job, line)
            is_hit = counter(c, 1, "buffered_oldest_ms") >= 2000
            began = now()
            found = read(job.there("log"))
            outages.paxfs(c, s.other, "snapshot", "create", job.directory)
            took = now() - began
        finally:
            disk.process.send_signal(signal.SIGCONT)
        job.process.result()
        check(found.startswith(OLD + line * count), "the read has %d of %d appends" % (len(found) // len(line), count))
        check(took < STALL_S, "a read and a snapshot took %.0f s" % took)
        return is_hit

    disk = Disk(c, size=outages.WRITE_BEHIND_DISK)
    disk.power_on()
    with scene(c) as s:
        if c.leader() == 1:
            outages.paxfs(c, 1, "leader", "transfer")
        s.victim, s.other, s.third = 1, 2, 3
        wait_until(attempt, 60, "the host has early changes that it cannot confirm")


# ---- other calls meanwhile

def read_repeatedly(fd, size, count):
    """Returns the different results."""
    return {(os.pread(fd, 2 * size, 0), os.fstat(fd).st_size) for _ in range(count)}


@test(up=False)
def local_reads_never_miss_a_change_that_is_written_late(c):
    def prepare(job):
        job.reader = job.service.process()
        calls = fill_queue(job)
        job.readers_fd = job.reader.call(os.open, job.here("log"), os.O_RDWR)
        return calls

    with scene(c) as s:
        with stranded(s, prepare) as job:
            end_generation(job)
            before = late_count(c, s.victim)
            job.reader.begin(read_repeatedly, job.readers_fd, len(LOG), 500)
            s.witness.begin(read, job.here("log"))
        found = job.reader.result() | {(s.witness.result(), len(LOG))}
        check(found == {(LOG, len(LOG))}, "the sizes were %s, not %d" % ({(len(data), size) for data, size in found}, len(LOG)))
        count = late_count(c, s.victim) - before
        check(count == QUEUE, "%d changes were late" % count)


@test(up=False)
def a_renamed_file_is_whole_although_its_writes_were_late(c):
    def published():
        try:
            return read(job.there("published"))
        except FileNotFoundError:
            check_in_time(now() < deadline, "the rename does not arrive")

    with scene(c) as s:
        with stranded(s, lambda job: fill_queue(job) + [(os.close, job.appender("log"))]) as job:
            job.process.begin(os.rename, job.here("log"), job.here("published"))
            end_generation(job)
        deadline = now() + 150
        while (found := published()) is None:
            time.sleep(0.001)
        check(found == LOG, "the rename has overtaken %d bytes" % (len(LOG) - len(found)))
        job.process.result()


# ---- changes of other hosts that refuse nothing

@test(up=False)
def a_rename_link_or_chmod_by_another_host_refuses_no_late_write(c):
    names = "renamed", "moved", "linked", "restricted", "touched", "read"
    with scene(c) as s:
        with stranded(s, lambda job: [job.overwrite(name, b"new") for name in names]) as job:
            os.rename(job.there("renamed"), job.there("new-name"))
            os.rename(job.there("moved"), s.there("moved"))
            os.link(job.there("linked"), s.there("link"))
            os.chmod(job.there("restricted"), 0o400)
            os.utime(job.there("touched"))
            fsync(job.there("read"))
        job.run(*((os.fsync, job.fd(name)) for name in names))
        for name in "new-name", "../moved", "../link", *names[2:]:
            job.check_file(name, b"new3456789")
        check(mode_of(job.there("restricted")) == 0o400, "a late write has changed the mode")
        job.check_refused()


@test(up=False)
def a_late_append_follows_the_append_of_another_host(c):
    with scene(c) as s:
        with stranded(s, lambda job: [job.append(name, b"late") for name in ("log", "log", "rotated")]) as job:
            write(job.there("log"), b"other", os.O_APPEND)
            os.truncate(job.there("rotated"), 0)
        job.run(job.append("log", b"end"), (os.fsync, job.appender("log")))
        job.check_file("log", OLD + b"otherlatelateend")
        job.check_file("rotated", b"late")
        job.check_refused()


@test(up=False)
def the_fence_of_another_service_refuses_no_late_write(c):
    with scene(c) as s:
        old = s.owner()
        with stranded(s, fill_queue) as job:
            s.take_over(old)
        check_log(job)
        s.check_fenced(old.process, "the previous owner")


@test(up=False)
def a_lock_that_no_other_host_has_taken_refuses_no_late_write(c):
    def prepare(job):
        job.run((fcntl.flock, job.appender("log"), fcntl.LOCK_EX))
        return fill_queue(job)

    with scene(c) as s:
        with stranded(s, prepare) as job:
            before = outages.expiries(c, s.victim)
            wait_until(lambda: outages.expiries(c, s.victim) > before, outages.EXPIRY_S, "the session expires")
        check_log(job)


def large_appends(job):
    return [job.append("log", line) for line in lines(16, 64 * KIB)]


def check_large_appends(job):
    job.run((os.fsync, job.appender("log")))
    job.check_file("log", OLD + b"".join(lines(16, 64 * KIB)))
    job.check_refused()
    job.check_fails("a further write", job.append("log", bytes(64 * KIB)), errno.EDQUOT, errno.ENOSPC)


@test(up=False)
def a_quota_that_has_filled_up_refuses_no_late_write(c):
    with scene(c) as s:
        os.mkdir(s.here("q"))
        quota("set", s.here("q"), "--bytes", 64 * MIB)
        with stranded(s, large_appends, "q") as job:
            end_generation(job)
            early_changes.fill_quota(s.there("q"))
        check_large_appends(job)


@test(up=False, limit=300)
def a_filesystem_that_has_filled_up_refuses_no_late_write(c):
    early_changes.up(c.give_disks(outages.WRITE_BEHIND_DISK))
    with scene(c) as s:
        with stranded(s, large_appends) as job:
            end_generation(job)
            fill_completely(s.there("ballast"))
        check_large_appends(job)


@test(up=False)
def the_close_event_of_a_file_follows_its_late_writes(c):
    """A consumer on another host may take the file at that event. The writes to another file delay the late one."""
    def prepare(job):
        return [job.append("first", b"late")] * 100 + [job.overwrite("file", b"late"), (os.close, job.fd("file"))]

    with scene(c) as s:
        s.victim, s.other, s.third = 2, 1, 3
        inotify.notify(c, "on")
        inotify.await_active(c)
        with contextlib.ExitStack() as stack:
            with stranded(s, prepare) as job:
                end_generation(job)
                watch = stack.enter_context(inotify.Watch(job.there()))
            job.sync()
            events = [mask for mask, name in inotify.drain(c, watch) if name == "file"]
        check(events[-1:] == [inotify.CLOSE_WRITE] and events.count(inotify.CLOSE_WRITE) == 1, "the events are %s" % events)
        job.check_file("file", b"late456789")
