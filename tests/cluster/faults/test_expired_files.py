"""A host's session keeps the deleted files that its programs have open."""
import contextlib, errno, os, signal, time

import outages, releases
from file_changes import write
from harness import check, test, wait_until
from services import Services


def await_expiry(c, k):
    wait_until(lambda: outages.expiries(c, k), outages.EXPIRY_S, "the session of n%d expires" % k)


@test(up=False)
def an_expired_session_loses_only_the_open_files_without_a_name(c):
    releases.stay_at_finished_level()
    outages.prepare(c.with_arbiter(), write_behind=False)
    other, k = c.data_hosts()
    with Services() as services:
        reader, fds = services.new().process(), {}
        for name in "kept", "renamed", "deleted", "replaced":
            write(c.mnt(other, name), name.encode())
            fds[name] = reader.call(os.open, c.mnt(k, name), os.O_RDWR)
        os.unlink(c.mnt(other, "deleted"))
        check(reader.call(os.pread, fds["deleted"], 9, 0) == b"deleted", "a live session has lost a file")
        with outages.cut(c, k):
            await_expiry(c, k)
            os.rename(c.mnt(other, "renamed"), c.mnt(other, "replaced"))
            wait_until(lambda: c.status(other)["space"]["orphans"] == 0, 10, "the files are freed")
            reader.begin(os.pread, fds["deleted"], 9, 0)
        check(reader.errno() == errno.ESTALE, "the waiting read has not failed with ESTALE")
        check(reader.errno(os.pread, fds["replaced"], 9, 0) == errno.ESTALE, "a later read has not failed with ESTALE")
        for name in "kept", "renamed":
            check(reader.call(os.pread, fds[name], 9, 0) == name.encode(), "the %s file has changed" % name)


@test(up=False, unfinished=True)
def an_expired_session_loses_no_open_file(c):
    outages.prepare(c.with_arbiter(), write_behind=False)
    other, k = c.data_hosts()
    with Services() as services:
        reader, fds = services.new().process(), {}
        for name in "kept", "renamed", "deleted", "replaced":
            write(c.mnt(other, name), name.encode())
            fds[name] = reader.call(os.open, c.mnt(k, name), os.O_RDWR)
        os.unlink(c.mnt(other, "deleted"))
        check(reader.call(os.pread, fds["deleted"], 9, 0) == b"deleted", "a live session has lost a file")
        with outages.cut(c, k):
            await_expiry(c, k)
            os.rename(c.mnt(other, "renamed"), c.mnt(other, "replaced"))
            write(c.mnt(other, "unused"), b"")
            os.unlink(c.mnt(other, "unused")) # the hosts release files in order
            wait_until(lambda: c.status(other)["space"]["orphans"] <= 2, 10, "the unused file is freed")
            reader.begin(os.pread, fds["deleted"], 9, 0)
        check(reader.result() == b"deleted", "the waiting read has returned other data")
        for name, fd in fds.items():
            check(reader.call(os.pread, fd, 9, 0) == name.encode(), "the %s file has changed" % name)


@test()
def a_host_that_only_reads_keeps_deleted_files_again_after_its_return(c):
    outages.prepare(c, write_behind=False)
    k, other = c.follower(), c.leader()
    write(c.mnt(other, "file"), b"data")
    opens = c.log(k).count("event=session_open")
    with outages.cut(c, k):
        await_expiry(c, k)
    wait_until(lambda: c.log(k).count("event=session_open") > opens, 10, "n%d reopens its session" % k)
    with Services() as services:
        reader = services.new().process()
        fd = reader.call(os.open, c.mnt(k, "file"), os.O_RDWR)
        os.unlink(c.mnt(other, "file"))
        write(c.mnt(other, "unused"), b"")
        os.unlink(c.mnt(other, "unused")) # the hosts release files in order
        wait_until(lambda: c.status(other)["space"]["orphans"] <= 1, 10, "the unused file is freed")
        check(reader.call(os.pread, fd, 9, 0) == b"data", "the open file has changed")


def check_kept(c, other, descriptors):
    write(c.mnt(other, "unused"), b"")
    os.unlink(c.mnt(other, "unused")) # the hosts release files in order
    wait_until(lambda: c.status(other)["space"]["orphans"] <= len(descriptors), 10, "the unused file is freed")
    errors = [process.errno(os.fchmod, fd, 0o700) for process, fd in descriptors]
    check(not any(errors), "the open files return the errors %s" % errors)


def use_and_remove(function, arguments, remove, path):
    """One process uses both mounts, so that the removal immediately follows the call."""
    result = function(*arguments)
    remove(path)
    return result


@test()
def a_file_that_is_used_as_its_host_returns_is_not_freed(c):
    outages.prepare(c, write_behind=False)
    k, other = c.follower(), c.leader()
    for name in "opened", "held":
        write(c.mnt(other, name), b"data")
    os.mkdir(c.mnt(other, "directory"))
    with Services() as services:
        holder, *openers = (services.new().process() for _ in range(3))
        held = holder.call(os.open, c.mnt(k, "held"), os.O_RDONLY)
        with outages.cut(c, k):
            await_expiry(c, k)
            holder.begin(use_and_remove, os.fstat, (held,), os.unlink, c.mnt(other, "held"))
            for opener, name, remove in zip(openers, ("opened", "directory"), (os.unlink, os.rmdir)):
                opener.begin(use_and_remove, os.open, (c.mnt(k, name), os.O_RDONLY), remove, c.mnt(other, name))
            wait_until(lambda: c.status(k)["mount"]["waiting"] >= 3, 10, "the calls wait")
        holder.result()
        check_kept(c, other, [(holder, held)] + [(opener, opener.result()) for opener in openers])


@test()
def a_file_that_is_created_as_its_host_returns_is_not_freed(c):
    outages.prepare(c, write_behind=False)
    k, other = c.follower(), c.leader()
    with Services() as services:
        named, unnamed = (services.new().process() for _ in range(2))
        with outages.cut(c, k):
            await_expiry(c, k)
            named.begin(use_and_remove, os.open, (c.mnt(k, "new"), os.O_CREAT), os.unlink, c.mnt(other, "new"))
            unnamed.begin(os.open, c.mnt(k), os.O_TMPFILE | os.O_RDWR)
            wait_until(lambda: c.status(k)["mount"]["waiting"] >= 2, 10, "the calls wait")
        check_kept(c, other, [(process, process.result()) for process in (named, unnamed)])


def submits(c, k):
    return c.status(k)["memory"]["submits"]


def check_late_expiry(c, outage):
    """Stalled logs keep the expiry undecided while the host returns."""
    outages.prepare(c.allow_disk_stalls(), write_behind=False)
    k, leader = c.follower(), c.leader()
    others = [n for n in c.running() if n != k]
    write(c.mnt(leader, "file"), b"data")
    c.check_equal() # a stalled log supplies no missing slots
    with Services() as services:
        opener = services.new().process()
        try:
            with outage(c, k):
                for n in others:
                    c.stall_disk(n)
                wait_until(lambda: submits(c, leader), outages.EXPIRY_S, "the expiry is submitted")
            opener.begin(use_and_remove, os.open, (c.mnt(k, "file"), os.O_RDONLY), os.unlink, c.mnt(leader, "file"))
            wait_until(lambda: submits(c, leader) > 1 or is_held_back(c, k), 20, "the removal or the open waits")
            check(not outages.expiries(c, k), "the expiry was decided too early")
            is_early = submits(c, leader) > 1
        finally:
            for n in others:
                c.release_disk(n)
        await_expiry(c, k)
        check_kept(c, leader, [(opener, opener.result())])
        check(not is_early, "the file was opened while the expiry was undecided")


def is_held_back(c, k):
    """A call still waits after 20 reports, although node @k has reached the leader."""
    return submits(c, k) and all(c.status(k)["mount"]["waiting"] for _ in range(20))


@test(up=False)
def a_late_expiry_frees_no_file_of_a_host_that_was_cut_off(c):
    check_late_expiry(c, outages.cut)


@test(up=False)
def a_late_expiry_frees_no_file_of_a_host_that_was_paused(c):
    check_late_expiry(c, outages.pause)


@contextlib.contextmanager
def no_daemon(c, k):
    pid = c.pid(k)
    with outages.holder_stopped(c, k):
        os.kill(pid, signal.SIGKILL)
        yield
    wait_until(lambda: c.pid(k) not in (None, pid) and c.status(k), 20, "a new daemon runs on n%d" % k)


@test(up=False)
def a_late_expiry_frees_no_file_of_an_inherited_mount(c):
    outages.need_takeover()
    check_late_expiry(c, no_daemon)


@test(up=False)
def an_idle_host_reads_without_a_barrier_even_without_a_lease(c):
    outages.prepare(c, write_behind=False)
    k = c.follower()
    outages.paxfs(c, k, "config", "set", "reads", "majority")
    outages.paxfs(c, k, "restart")

    def takes_no_slot():
        before = c.status(k)["slot_applied"]
        time.sleep(outages.LOCK_TIMEOUT_S + 1)
        check(not any(os.path.exists(c.mnt(n, "missing")) for n in c.running()), "a file has appeared")
        return c.status(k)["slot_applied"] == before
    wait_until(takes_no_slot, 20, "a pause and a lookup on each host take no slot")
