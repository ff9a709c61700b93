"""Hosts with wrong clocks: the timestamps of files, and the reports in `paxfs status`."""
import os, re, signal, subprocess, time

from clocks import HOUR, leads, set_clock, start_with_clock
from harness import PAXFS, PAXFSD, check, now, run, test, wait_until
from reports import ask


def wrong_clocks(c, by):
    """The text of each clock warning in the status of node @by."""
    return [r["text"] for r in c.status(by)["reasons"] if r["code"] == "clock_off"]


@test()
def a_wrong_leader_clock_is_reported_and_does_not_affect_file_times(c):
    for k in (1, 2, 3):
        c.stop(k)
        start_with_clock(c, k)
    leader, follower = c.leader(), c.follower()
    path, copy = c.mnt(follower, "f"), os.path.join(c.dir, "copy")
    for ahead_s in (-HOUR, HOUR):
        set_clock(c, leader, ahead_s)
        time.sleep(0.5) # hosts exchange clock readings ten times a second
        for text in ("one", "two"): # equal sizes, so rsync can detect the change only by the mtime
            with open(path, "w") as f:
                f.write(text)
            off_s = os.stat(c.mnt(leader, "f")).st_mtime - time.time()
            check(abs(off_s) < 1, "a clock %d s ahead makes the file's time %.1f s ahead" % (ahead_s, off_s))
            run("rsync", "-a", path, copy)
            with open(copy) as f:
                check(f.read() == text, "rsync did not detect that the file changed")
            time.sleep(1.1)
        complaint = "the clock of n%d is 3600.0 s %s the other hosts' clocks" % (leader, "behind" if ahead_s < 0 else "ahead of")
        wait_until(lambda: wrong_clocks(c, leader) == [complaint], 20, complaint)
    set_clock(c, leader, 0)
    check(not wrong_clocks(c, leader), "the warning remains after the clock was corrected")


@test()
def file_times_recover_after_all_clocks_are_set_back(c):
    for k in (1, 2, 3):
        c.stop(k)
        start_with_clock(c, k, 24 * HOUR)
    path = c.mnt(1, "f")

    def ahead_s(text):
        with open(path, "w") as f:
            f.write(text)
        return os.stat(path).st_mtime - time.time()

    check(abs(ahead_s("old") - 24 * HOUR) < 5, "files do not have the hosts' time")
    check(run("cat", c.mnt(2, "f")).output == "old", "the initial read is wrong")
    for k in (1, 2, 3):
        set_clock(c, k, 0)
    wait_until(lambda: abs(ahead_s("new")) < 5, 30, "files have the right time")
    check(run("cat", c.mnt(2, "f")).output == "new", "n2 reads stale data")
    for k in (1, 2, 3):
        check(c.log(k).count("event=time_follows_clocks") == 1,
              "n%d logs the event %d times" % (k, c.log(k).count("event=time_follows_clocks")))


@test()
def every_host_reports_a_host_that_starts_with_a_wrong_clock(c):
    c.stop(3)
    start_with_clock(c, 3, -HOUR)
    for k in (1, 2, 3): # until it has readings from both other hosts, n3 may report the wrong host
        wait_until(lambda: wrong_clocks(c, k) == ["the clock of n3 is 3600.0 s behind the other hosts' clocks"], 20,
                   "n%d reports the wrong clock" % k)
    check(c.status(1)["health"] == "degraded", "the health is not degraded")
    found = run(PAXFS, "doctor", "--state", c.state(1), expect=None).output
    check(len(re.findall("clock.* behind", found)) == 1, "not reported exactly once: " + found)
    offsets = re.findall(r'^paxfs_member_clock_off_seconds{member="n(\d)"} (\S+)$', ask(c, 1, "/metrics")[1], re.M)
    check([(k, round(float(off_s))) for k, off_s in offsets] == [("1", 0), ("2", 0), ("3", -HOUR)], offsets)


@test()
def majority_reads_are_reported_and_hosts_that_use_leases_are_named(c):
    k = c.leader()
    c.stop(k)
    check("leases or majority" in run(PAXFSD, "--state", c.state(k), "--reads", "all", expect=1).output,
          "the error does not list the valid values")
    run(PAXFSD, "--state", c.state(k), "--reads", "majority")
    run(PAXFS, "stop", "--state", c.state(k))
    c.start(k) # the setting persists
    others = [other for other in c.running() if other != k]
    check(c.status(k)["reads"] == "majority", "n%d relies on leases" % k)
    screen = run(PAXFS, "status", "--state", c.state(k), expect=None).output
    check("each read is confirmed by a majority" in screen, screen)
    check(all(c.status(other)["reads"] == "leases" for other in others), "the setting has affected other hosts")
    with open(c.mnt(others[0], "f"), "w") as f:
        f.write("new")
    with open(c.mnt(k, "f")) as f:
        check(f.read() == "new", "another host's change is not read")
    wait_until(lambda: leads(c, k), 20, "n%d leads" % k)
    wanted = {"this host confirms each read with a majority, but n%d uses leases" % other for other in others}
    wait_until(lambda: {r["text"] for r in c.status(k)["reasons"] if r["code"] == "reads_differ"} == wanted, 10,
               "the hosts that rely on leases are named")


@test()
def a_host_paused_with_its_clock_reads_no_stale_data_after_resuming(c):
    """Simulates a hypervisor that pauses the machine, and restores its network 0.5 s after resuming it."""
    k, lost_s = c.leader(), 0
    c.stop(k)
    start_with_clock(c, k)
    others = [n for n in c.running() if n != k]
    for is_leader in (False, True):
        wait_until(lambda: leads(c, k) if is_leader else c.leader() in others, 20, "the required leader")
        with open(c.mnt(others[0], "f"), "w") as f:
            f.write("old")
        time.sleep(1.5) # for fresh leases, and for the effects of the previous pause to end
        check(run("cat", c.mnt(k, "f")).output == "old", "the initial read is wrong")
        c.signal(k, signal.SIGSTOP)
        stopped = now()
        for other in others:
            c.cut(k, other)
        with open(c.mnt(others[0], "f"), "w") as f: # blocks until the leases of the paused host expire
            f.write("new")
        reader = subprocess.Popen(["cat", c.mnt(k, "f")], stdout=subprocess.PIPE, text=True)
        lost_s += now() - stopped
        set_clock(c, k, 0, lost_s)
        c.signal(k, signal.SIGCONT)
        time.sleep(0.5)
        c.heal()
        read = reader.communicate(timeout=60)[0]
        check(read == "new", "n%d reads '%s' after a pause, %s" % (k, read, "the leader" if is_leader else "a follower"))
    check("event=clocks_stood_still" in c.log(k), "the pause is not logged")
