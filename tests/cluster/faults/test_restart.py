"""The work of a restart does not depend on the size of the store. The tests count work, not time."""
import os, re, signal, subprocess, time

from corruption import await_rebuilt, environment, flip_all
from harness import PAXFS, check, run, test, wait_end, wait_until
from kernels import need_resend
from outages import restart
from snapshots import snapshot
from unconfirmed import LEASE_S

FILES = 300
MIB = 1 << 20


def probed(log, event):
    return int(re.search(r"event=%s .*probed=(\d+)" % event, log()).group(1))


@test(alone=False)
def a_restart_probes_only_the_inodes_that_the_kernel_holds(c):
    need_resend()
    k, other = c.follower(), c.leader()
    for i in range(FILES):
        with open(c.mnt(other, "f%d" % i), "w") as f:
            f.write("old")
    with open(c.mnt(k, "f0"), "rb", 0) as changed, open(c.mnt(k, "f1"), "rb", 0) as unlinked:
        check(changed.read() == b"old", "the file has the wrong contents")
        for number in signal.SIGKILL, None, signal.SIGKILL:
            log = restart(c, k, number)
            check(probed(log, "caching_resumed") == 0, "caching waited for the sweep")
            check(2 <= probed(log, "swept") < 10, "%d inodes were probed" % probed(log, "swept"))
        os.unlink(c.mnt(other, "f1"))
        with open(c.mnt(other, "f0"), "r+") as f:
            f.write("new")
        check(os.pread(changed.fileno(), 9, 0) == b"new", "a page from before the restarts is stale")
        os.unlink(c.mnt(other, "f2")) # once this orphan is freed, f1 would have been freed too
        wait_until(lambda: c.status(k)["space"]["orphans"] <= 1, 10, "the closed file is freed")
        check(unlinked.read() == b"old", "an open unlinked file has lost its data")
    wait_until(lambda: c.status(k)["space"]["orphans"] == 0, 10, "the unlinked file is freed")


@test(alone=False)
def the_pages_are_checked_in_the_background_unless_the_daemon_crashed_by_itself(c):
    need_resend()
    k = c.follower()
    c.crashes_caused = 2
    # The planned restarts keep the holder from counting four failures in a row.
    for number, is_deferred in ((signal.SIGKILL, True), (signal.SIGABRT, False), (None, True),
                                (signal.SIGSEGV, False), (signal.SIGBUS, False), (None, True)):
        log = restart(c, k, number)
        check(("event=page_check_deferred" in log()) == is_deferred, "after signal %s: %s" % (number, log()))
        if is_deferred:
            wait_until(lambda log=log: "event=pages_checked" in log(), 10, "the background check")
    size = len(c.log(k))
    c.kill(k)
    c.start(k)
    check("event=page_check_deferred" not in c.log(k)[size:], "the check was deferred without a holder's memory")


@test(alone=False)
def a_corrupt_page_that_the_background_check_finds_leads_to_quarantine(c):
    need_resend()
    k = c.follower()
    for i in range(FILES):
        os.mkdir(c.mnt(k, "directory-%04d" % i))
    c.check_equal()
    c.stop(k) # makes a checkpoint, so that no replay writes the pages again
    c.start(k)
    pid = c.pid(k)
    os.kill(pid, signal.SIGSTOP)
    flip_all(environment(c, k), b"directory-0150", 0)
    os.kill(pid, signal.SIGKILL)
    await_rebuilt(c, k)
    check(re.search(r"page_check_deferred.*store_fault[^\n]*the store is corrupt", c.log(k), re.DOTALL),
          "the background check did not find it")
    check(len(os.listdir(c.mnt(k))) == FILES, "directories are missing")


@test(alone=False)
def a_restart_does_not_read_the_log_that_is_kept_for_an_absent_member(c):
    """A start that read the corrupt segment would make the host rejoin under a new node ID."""
    need_resend()
    absent = c.follower()
    k = next(n for n in c.members() if n not in (absent, c.leader()))
    c.stop(absent)
    first = c.state(k, "wal", "segment.00000001")
    with open(c.mnt(k, "file"), "wb", 0) as f:
        for _ in range(os.path.getsize(first) // MIB + 2):
            os.pwrite(f.fileno(), b"x" * MIB, 0)
        os.fsync(f.fileno())
    slot = c.status(k)["slot_applied"]
    wait_until(lambda: c.status(k)["slot_checkpointed"] >= slot, 30, "a checkpoint")
    with open(first, "r+b") as f:
        f.seek(os.path.getsize(first) // 2)
        f.write(b"corrupt")
        os.fsync(f.fileno())
    restart(c, k, signal.SIGKILL)
    check(not os.path.exists(c.state(k, "former")) and c.status(k)["log"]["segments"] > 1, "the log was not kept")
    c.start(absent)
    c.check_equal()


@test(up=False, alone=False)
def a_restarted_host_recovers_only_if_it_had_an_unsynced_vote(c):
    need_resend()
    c.allow_disk_stalls().up()
    k, leader = c.follower(), c.leader()
    os.mkdir(c.mnt(k, "before"))
    check("event=recovering_votes" not in restart(c, k)(), "a planned restart syncs all votes")
    c.stall_disk(k)
    for i in range(5): # the first may arrive as a decision instead of a proposal
        os.mkdir(c.mnt(leader, "unsynced%d" % i))
        os.stat(c.mnt(k, "unsynced%d" % i))
    size = len(c.log(k))
    os.kill(c.pid(k), signal.SIGKILL)
    c.release_disk(k)
    wait_until(lambda: "event=recovering_votes" in c.log(k)[size:], 30, "the next daemon recovers")
    os.mkdir(c.mnt(k, "after"))


def kill_leader(c):
    """Checks that changes continue, although the cluster needs the promise of the next daemon."""
    k = c.leader()
    with open(c.mnt(k, "file"), "ab", 0) as f:
        f.write(b"before ")
        os.fsync(f.fileno())
        restart(c, k, signal.SIGKILL)
        f.write(b"after ")
        os.fsync(f.fileno())
    with open(c.mnt(k, "file"), "rb") as f:
        check(f.read() == b"before after ", "a write was lost or repeated")


@test(nodes=1, alone=False)
def a_sole_host_continues_after_a_crash(c):
    need_resend()
    kill_leader(c)


@test(alone=False)
def a_leader_continues_after_a_crash_while_a_member_is_down(c):
    need_resend()
    absent = c.follower()
    c.stop(absent)
    kill_leader(c)
    c.start(absent)
    c.check_equal()


@test()
def the_status_file_is_readable_right_after_a_takeover_without_a_quorum(c):
    """A new daemon first withholds the attributes of all directories."""
    c.kill(2)
    c.kill(3)
    run(PAXFS, "restart", "--state", c.state(1), expect=None)
    run("cat", c.mnt(1, ".paxfs/status"), timeout=10)
    c.start(2)
    c.start(3)


@test()
def a_forget_for_a_snapshot_does_not_end_the_resent_requests(c):
    """A later request would count as new, and its change could be applied twice."""
    need_resend()
    calls = 12 # the kernel delivers a FORGET after 8 requests at the latest
    snapshot(c, 1, "create", "s")
    held = os.open(c.mnt(1, ".paxfs/snapshots/s"), os.O_PATH)
    snapshot(c, 1, "delete", "s")
    check(not os.path.exists(c.mnt(1, ".paxfs/snapshots/s")), "the snapshot still exists")
    c.kill(2)
    c.kill(3)
    wait_until(lambda: any(r["code"] == "no_leader" for r in c.status(1)["reasons"]), 20, "n1 has no quorum")
    # With the root's attributes still cached, the calls would wait in the kernel for the lock of the first one.
    time.sleep(LEASE_S)
    callers = [subprocess.Popen(["mkdir", c.mnt(1, "d%d" % i)]) for i in range(calls)]
    wait_until(lambda: c.status(1)["mount"]["waiting"] >= calls, 30, "the calls wait")
    size, daemon = len(c.log(1)), c.pid(1)
    os.kill(daemon, signal.SIGSTOP)
    wait_until(lambda: all(state[0] == "T" for state in run("ps", "-Lo", "state=", str(daemon)).output.split()),
               20, "the daemon has stopped")
    os.close(held)
    os.kill(daemon, signal.SIGKILL)
    repeats = wait_until(lambda: re.search(r"event=resumed repeats=(\d+)", c.log(1)[size:]), 30, "the takeover")
    c.start(2)
    c.start(3)
    check(all([wait_end(caller, 60) == 0 for caller in callers]), "a call failed")
    check(int(repeats.group(1)) >= calls, repeats.group(0))
