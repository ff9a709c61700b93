"""A crash of a daemon alone loses no vote that a returned call depends on."""
import os, signal

import outages
from buffer_checks import check_files, check_no_loss_is_reported, others, write_files
from harness import PAXFS, check, run, test, wait_until
from held_threads import file_of_call, held
from kernels import need_resend
from unconfirmed import Call, check_waiting

FILES = 5


def claim_and_stall(c, k, stalled):
    path = c.claim(k, "d")
    run("sync", "-d", path)
    for n in stalled:
        c.stall_disk(n)
    return path


def crash_daemons(c, nodes):
    """The log thread is blocked before its write, so the kernel has none of the unsynced votes."""
    daemons = {n: c.pid(n) for n in nodes}
    for pid in daemons.values():
        os.kill(pid, signal.SIGKILL)
    for n, pid in daemons.items():
        wait_until(lambda n=n, pid=pid: c.pid(n) not in (None, pid), 20, "the next daemon of n%d" % n)
    for n in nodes:
        c.release_disk(n)


@test(up=False)
def returned_changes_survive_a_crash_of_the_leaders_daemon_while_the_claimer_is_paused(c):
    need_resend()
    c.allow_disk_stalls().up()
    leader = c.leader()
    k, third = others(c, leader)
    c.kill(third)
    write_files(claim_and_stall(c, k, [k, leader]), FILES)
    c.signal(k, signal.SIGSTOP)
    crash_daemons(c, [leader])
    c.start(third)
    check_files(c.mnt(third, "d"), FILES)
    c.release_disk(k)
    c.signal(k, signal.SIGCONT)
    check_files(c.mnt(k, "d"), FILES)
    check_no_loss_is_reported(c)


@test(up=False)
def returned_changes_survive_repeated_crashes_of_the_claimers_daemon_after_the_leader_lost_power(c):
    need_resend()
    c.allow_disk_stalls().up()
    leader = c.leader()
    k, third = others(c, leader)
    c.kill(third)
    write_files(claim_and_stall(c, k, [k, leader]), FILES)
    c.kill(leader)
    c.release_disk(leader)
    for _ in range(2): # the second daemon ends before it has written the votes
        daemon = c.pid(k)
        os.kill(daemon, signal.SIGKILL)
        wait_until(lambda pid=daemon: c.pid(k) not in (None, pid), 20, "the next daemon")
    c.release_disk(k)
    wait_until(lambda: c.status(k), 20, "the daemon has started")
    c.kill(k) # with its write buffer
    start = Call("the start of n%d" % k, lambda: c.start(k))
    c.start(third)
    start.result()
    check_files(c.mnt(third, "d"), FILES)
    c.start(leader)


def check_calls_wait_for_the_disk(c, voter):
    k, third = others(c, voter)
    c.kill(third)
    path = claim_and_stall(c, k, [voter])
    call = Call("mkdir", lambda: os.mkdir(os.path.join(path, "new")))
    check_waiting({"mkdir": call}, 1)
    c.release_disk(voter)
    call.result()
    c.start(third)
    check(os.listdir(c.mnt(third, "d")) == ["new"], "the change is missing")


@test(up=False)
def a_daemon_without_a_holder_reports_only_synced_votes(c):
    c.allow_disk_stalls().up()
    voter = c.follower()
    c.stop(voter)
    c.start(voter, env=dict(c.environment(), PAXFS_HOLDER="off"))
    check_calls_wait_for_the_disk(c, voter)


@test(up=False)
def a_daemon_whose_holder_would_exit_with_it_reports_only_synced_votes(c):
    c.allow_disk_stalls().up()
    voter = c.leader()
    run(PAXFS, "umount", c.mnt(voter))
    check_calls_wait_for_the_disk(c, voter)


@test()
def a_mount_that_is_made_while_the_previous_one_ends_survives_a_crash(c):
    def idle_worker():
        threads = map(int, os.listdir("/proc/%d/task" % c.pid(1)))
        return next((thread for thread in threads if file_of_call(thread) == "/dev/fuse"), None)

    need_resend()
    with held(wait_until(idle_worker, 10, "a worker waits for a request")): # the old mount waits a second for it
        c.mount_with(1, "noexec")
    wait_until(lambda: "event=unmounted dir=" in c.log(1), 10, "the old mount has ended")
    with open(c.mnt(1, "file"), "wb", buffering=0) as f:
        outages.crash_daemon(c, 1)
        f.write(b"kept")
    check(os.path.getsize(c.mnt(2, "file")) == 4, "the write is missing")
