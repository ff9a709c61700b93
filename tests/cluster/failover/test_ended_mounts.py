"""A program that has lost a lock with its mount is fenced until it has closed the old descriptor."""
import errno, os, time
from concurrent.futures import ThreadPoolExecutor

import outages
from distance import Distance
from failovers import Changes, Scene, scene
from file_changes import CHANGED, LOCK_KINDS, ORIGINAL, lock, open_locked, read, write
from files import errno_of
from harness import MOUNT, PAXFS, check, detach, run, test, wait_until
from services import Services


def stop_and_start(s, meanwhile):
    s.c.stop(s.victim)
    meanwhile()
    s.c.start(s.victim, expect=None)


def kill_and_start(s, meanwhile):
    s.c.kill(s.victim)
    s.c.start(s.victim, expect=None)
    s.await_return()
    meanwhile()


def detach_and_mount(s, meanwhile):
    run("umount", "--lazy", s.c.mnt(s.victim))
    run(MOUNT, s.c.state(s.victim), s.c.mnt(s.victim))
    meanwhile()


def fence_and_mount(s, meanwhile):
    for verb in "fence", "unfence":
        outages.paxfs(s.c, s.other, verb, "n%d" % s.victim)
    detach_and_mount(s, meanwhile)


def fence_reason(s):
    return outages.reasons(s.c, s.victim).get("service_fenced", "")


def check_owners_are_fenced(c, end_mount, **options):
    with scene(c, **options) as s:
        owners = [s.owner(kind, is_shared=kind == "ofd") for kind in LOCK_KINDS]
        state = s.new_file(s.witness, "state")
        end_mount(s, lambda: s.take_over(*owners))
        s.check_works(s.witness, "a service without locks")
        for old in owners:
            error = old.process.errno(write, s.here(state), CHANGED)
            check(error == errno.EIO and read(s.there(state)) == ORIGINAL,
                  "the write of the owner of %s returned %d" % (old.name, error))
            s.check_fenced(old.service.process(), "another process of its service")
        for old in owners[:-1]:
            old.process.errno(os.close, old.fd)
            s.check_unfenced(old.process, "the owner of " + old.name)
        last = owners[-1]
        wait_until(lambda: "process %d lost its lock on inode %d " % (last.process.pid, last.inode) in fence_reason(s),
                   10, "the status names the remaining process")
        last.process.end()
        s.check_unfenced(last.service.process(), "the restarted service")
        wait_until(lambda: not fence_reason(s), 10, "the status reports no fence")


@test(unfinished=True)
def a_lock_owner_is_fenced_after_a_stop_until_it_closes_the_file(c):
    check_owners_are_fenced(c, stop_and_start)


@test(unfinished=True)
def a_lock_owner_is_fenced_after_its_mount_was_killed(c):
    check_owners_are_fenced(c, kill_and_start, of_leader=True)


@test(unfinished=True)
def a_lock_owner_is_fenced_after_the_same_daemon_has_mounted_again(c):
    check_owners_are_fenced(c, detach_and_mount)


@test(unfinished=True)
def a_lock_owner_stays_fenced_after_unfence_and_a_new_mount(c):
    check_owners_are_fenced(c, fence_and_mount, write_behind=False)


@test(unfinished=True)
def a_stop_gives_the_locks_to_other_hosts_without_an_expiry(c):
    with scene(c) as s:
        outages.paxfs(c, 1, "config", "set", "lock-timeout", 3600)
        old = s.owner()
        c.stop(s.victim)
        check(old.is_available(), "the lock of a stopped host is not free")
        s.await_states("revoked", old)


@test(unfinished=True)
def a_fence_outlasts_the_end_of_its_mount_and_a_takeover(c):
    outages.need_takeover()
    with scene(c) as s:
        old, of_server = s.owner(), s.owner("ofd", s.services.new("smbd.service").process())
        heir = old.process.fork()
        old.process.end()
        with outages.cut(c, s.victim):
            s.take_over(old, of_server)
        s.await_return()
        for end_mount in detach_and_mount, stop_and_start:
            end_mount(s, lambda: None)
            s.crash_daemon()
            s.check_fenced(heir, "a child with the old descriptor")
            s.check_fenced(of_server.process, "a file server with the old descriptor")
        heir.errno(os.close, old.fd)
        s.check_unfenced(heir, "the child")
        check(heir.errno(os.unlink, s.here(old.name)) == errno.EIO, "it has removed the file of its successor")


@test(unfinished=True)
def a_reboot_fences_no_service(c):
    with scene(c) as s:
        exclusive, shared = s.owner(), s.owner(is_shared=True)
        s.standby.call(open_locked, s.there(shared.name), "flock", True, True)
        s.witness.call(os.open, s.here(exclusive.name), os.O_RDONLY) # it holds no lock, so it need not close
        c.kill(s.victim)
        for old in exclusive, shared:
            old.service.end()
        restarted, reader = exclusive.service.process(), shared.service.process()
        restarted.call(os.open, s.there(exclusive.name), os.O_RDONLY) # the same inode number on a live mount
        c.start(s.victim)
        check(not fence_reason(s), "the status reports: " + fence_reason(s))
        s.witness.begin(write, s.here(exclusive.name), CHANGED)
        s.check_unfenced(restarted, "the service after the reboot")
        s.witness.result()
        Changes(s, restarted, "the service after the reboot").make().check_applied()
        restarted.call(lock, restarted.call(os.open, s.here(exclusive.name), os.O_RDWR), "flock", False)
        s.check_unfenced(reader, "the reader after the reboot")
        reader.call(os.unlink, s.here(shared.name))


def write_in_a_burst(fds):
    """Returns the number of failed writes. They begin 5 ms apart, so that some meet each step of the fence's end."""
    def fails(i):
        time.sleep(i * 0.005)
        return errno_of(os.pwrite, fds[i], CHANGED, 0) != 0
    with ThreadPoolExecutor(len(fds)) as pool:
        return sum(pool.map(fails, range(len(fds))))


@test(up=False, unfinished=True)
def no_write_of_a_restarted_service_fails_while_its_fence_ends(c):
    """On a distant host, a refusal can arrive after the search has found that no old lock is left."""
    with Distance(c, 3, 0) as distance, Services() as services:
        outages.prepare(c, write_behind=False)
        s = Scene(c, services, 3)
        names = [s.new_file(s.witness, "data") for _ in range(40)]
        for _ in range(4):
            old = s.owner()
            detach_and_mount(s, lambda: None)
            restarted = old.service.process()
            fds = [restarted.call(os.open, s.here(name), os.O_WRONLY) for name in names]
            wait_until(lambda: "process %d " % old.process.pid in fence_reason(s), 10, "the status names the process")
            distance.round_trip_ms.value = 40
            old.process.end()
            failures = restarted.call(write_in_a_burst, fds)
            distance.round_trip_ms.value = 0
            check(failures == 0, "%d writes have failed" % failures)
            restarted.end()


def stop_and_mount(s, expect):
    """Returns the output of both commands."""
    return (outages.paxfs(s.c, s.victim, "stop").output,
            run(PAXFS, "mount", s.c.state(s.victim), s.c.mnt(s.victim), expect=expect).output)


@test(unfinished=True)
def stop_mount_and_start_name_the_process_that_keeps_a_service_fenced(c):
    with scene(c) as s:
        old = s.owner(process=s.services.new("old.service").process())
        stopped, mounted = stop_and_mount(s, 0)
        check("warning: process %d loses its lock on inode %d" % (old.process.pid, old.inode) in stopped, stopped)
        for said in mounted, outages.paxfs(c, s.victim, "start").output:
            check("warning: process %d lost its lock" % old.process.pid in said and "restart old.service" in said and
                  "by old.service and by processes without a known service" in said, said)
        old.process.end()
        s.check_unfenced(old.service.process(), "the restarted service")
        said = "".join(stop_and_mount(s, 0))
        check("its lock" not in said, said)


@test(unfinished=True)
def mount_and_start_fail_while_an_old_process_keeps_the_whole_host_fenced(c):
    with scene(c) as s:
        old = s.owner(process=s.services.in_root_cgroup().process())
        c.kill(s.victim)
        detach(c.mnt(s.victim))
        for said in (run(PAXFS, "mount", c.state(s.victim), c.mnt(s.victim), expect=32).output,
                     outages.paxfs(c, s.victim, "start", expect=1).output):
            check("all programs on this host" in said and "stop process %d;" % old.process.pid in said, said)
        old.process.end()
        outages.paxfs(c, s.victim, "start")
        s.check_works(s.witness, "a service without locks")
