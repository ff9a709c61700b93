"""Nodes die, hang and are cut off while all mounts are written to."""
import errno, os, random, signal, subprocess, time

import harness
from files import MIB
from full_disks import fill_from_outside, small
from harness import Failed, check, mounts_below, note, now, run, test, wait_end, wait_until
from writers import Load, check_stall

ROUNDS = 20
KILLS_OF_ALL = 50 # in a long run

TIMED = True # run by themselves, but for those that say otherwise


@test(limit=300)
def kill_9_of_leader_and_followers_in_turn_loses_nothing_and_no_survivor_sees_an_error(c):
    load, stalls = Load(c, (1, 2, 3)), []
    load.await_progress()
    for turn in range(ROUNDS):
        victim = c.leader() if turn % 2 == 0 else c.follower()
        survivors = [k for k in (1, 2, 3) if k != victim]
        c.kill(victim)
        load.lost(victim)
        load.await_progress(20, survivors)
        c.start(victim)
        load.begin(victim)
        load.await_progress(20)
        # A writer that ends well here never saw an error; each turn begins with new ones.
        load.end()
        stalls.append(load.longest_stall())
        for k in (1, 2, 3):
            load.begin(k)
    load.end()
    note("%d rounds" % ROUNDS)
    load.check_kept(c.follower())
    check_stall(load)


@test(limit=150)
def a_node_stopped_for_5_seconds_is_not_missed_and_catches_up(c):
    for which in ("leader", "follower"):
        load = Load(c, (1, 2, 3))
        load.await_progress()
        victim = c.leader() if which == "leader" else c.follower()
        survivors = [k for k in (1, 2, 3) if k != victim]
        c.signal(victim, signal.SIGSTOP)
        try:
            deadline = now() + 5
            while now() < deadline:
                load.await_progress(5, survivors)
        finally:
            c.signal(victim, signal.SIGCONT)
        load.await_progress(20) # the one that was stopped as well
        load.end()
        note("%s:" % which)
        check_stall(load, survivors)
        for k in (1, 2, 3):
            load.check_kept(k)


@test(limit=150)
def a_pair_of_nodes_cut_from_each_other_stalls_no_mount_and_loses_nothing(c):
    leader = c.leader()
    a, b = [k for k in (1, 2, 3) if k != leader]
    # Connections that heal before they are given up, and such that do not.
    for pair, seconds in (((a, b), 3), ((leader, a), 3), ((leader, b), 7)):
        load = Load(c, (1, 2, 3))
        load.await_progress()
        c.cut(*pair)
        try:
            deadline = now() + seconds
            while now() < deadline:
                load.await_progress(5)
        finally:
            c.heal()
        deadline = now() + 2
        while now() < deadline:
            load.await_progress(5)
        load.end()
        note("%s cut for %d s:" % ("leader and follower" if leader in pair else "followers",
                                   seconds))
        check_stall(load)
        for k in (1, 2, 3):
            load.check_kept(k)
        c.check_equal()


@test(limit=150)
def a_follower_cut_from_the_leader_after_a_large_write_does_not_stall(c):
    """After bulk data, a follower presumes that the link beyond its relay is busy. The slots that it missed before the
    relay began are not on their way, though."""
    leader = c.leader()
    for follower in 2 * [k for k in (1, 2, 3) if k != leader]:
        with open(c.mnt(leader, "large"), "wb") as f:
            f.write(bytes(32 * MIB))
            os.fsync(f.fileno())
        load = Load(c, (1, 2, 3))
        load.await_progress()
        c.cut(leader, follower)
        try:
            deadline = now() + 2
            while now() < deadline:
                load.await_progress(5)
        finally:
            c.heal()
        load.end()
        check_stall(load)
        wait_until(lambda: not any(m.get("relayed_by") for k in (leader, follower) for m in c.status(k)["members"]),
                   20, "the relay has ended")


@test(limit=150)
def a_leader_cut_from_everybody_is_replaced_and_comes_back(c):
    load = Load(c, (1, 2, 3))
    load.await_progress()
    leader = c.leader()
    survivors = [k for k in (1, 2, 3) if k != leader]
    for k in survivors:
        c.cut(leader, k)
    try:
        deadline = now() + 5
        while now() < deadline:
            load.await_progress(5, survivors)
    finally:
        c.heal()
    load.await_progress(20, seconds=30)
    load.end()
    check_stall(load, survivors)
    for k in (1, 2, 3):
        load.check_kept(k)


@test(limit=3600 if harness.LONG else 120, alone=False)
def all_killed_at_once_under_load_come_back_with_everything_acknowledged(c):
    operations, longest = 0, 0.0
    for turn in range(KILLS_OF_ALL if harness.LONG else 4):
        if turn > 0: # off: also what was not synced
            run(harness.PAXFS, "ahead", "off" if turn % 2 else "on", "--state", c.state(1))
        load = Load(c, (1, 2, 3))
        load.await_progress(random.randrange(50, 300))
        for k in (1, 2, 3):
            c.signal(k, signal.SIGKILL)
        for k in (1, 2, 3):
            load.lost(k)
        wait_until(lambda: not c.running(), 10, "all daemons gone")
        began = now()
        c.up()
        longest = max(longest, now() - began)
        for k in (1, 2, 3):
            load.check_kept(k, synced_only=turn % 2 == 0)
        operations += load.operations()
        c.check_equal()
    note("%d operations, back within %.1f s" % (operations, longest))


@test(limit=120)
def without_a_majority_calls_wait_can_be_interrupted_and_go_on_with_it(c):
    leader = c.leader()
    alone = c.follower()
    third = next(k for k in (1, 2, 3) if k not in (leader, alone))
    with open(c.mnt(alone, "before"), "w") as f:
        f.write("here")
    c.kill(leader)
    c.kill(third)
    time.sleep(2.5) # beyond every lease: from here on nothing may be answered

    touch = subprocess.Popen(["touch", c.mnt(alone, "interrupted")])
    cat = subprocess.Popen(["cat", c.mnt(alone, "before")], stdout=subprocess.PIPE)
    time.sleep(1)
    check(touch.poll() is None, "touch did not wait: exit %s" % touch.poll())
    check(cat.poll() is None, "cat did not wait: exit %s" % cat.poll())
    for name, process in (("touch", touch), ("cat", cat)):
        began = now()
        process.send_signal(signal.SIGINT) # Ctrl-C
        wait_end(process, 3)
        check(now() - began < 0.5, "%s took %.2f s to end" % (name, now() - began))
        check(process.returncode != 0, "%s exits 0" % name)
        note("%s interrupted after %.0f ms" % (name, 1000 * (now() - began)))
    check(c.status(alone)["health"] == "not working", "status: %s" % c.status(alone)["health"])
    check(run(harness.PAXFS, "status", "--state", c.mnt(alone), expect=2).code == 2, "status")
    # .paxfs needs nobody else
    listed = run("ls", "-la", c.mnt(alone, ".paxfs"), timeout=2).output.split()
    for name in ("status", "status.json", "metrics", "members", "slot", "digest", "locks", "README"):
        check(name in listed, "ls -la .paxfs: %s" % listed)
        text = run("cat", c.mnt(alone, ".paxfs", name), timeout=2).output
        check(text.endswith("\n"), "%s: %s" % (name, text))
    check("not working" in run("cat", c.mnt(alone, ".paxfs/status"), timeout=2).output, "status")

    waiting = subprocess.Popen(["sh", "-c", "echo done > %s" % c.mnt(alone, "waited")])
    time.sleep(0.5)
    check(waiting.poll() is None, "a write did not wait")
    c.start(third)
    check(wait_end(waiting, 15) == 0, "the write that waited failed")
    for k in (alone, third):
        check(open(c.mnt(k, "waited")).read() == "done\n", "what waited is not there on n%d" % k)
        check(open(c.mnt(k, "before")).read() == "here", "what was there is not on n%d" % k)
    c.start(leader)


@test(limit=120)
def a_mount_with_timeo_answers_eio_without_a_majority_and_works_with_it_again(c):
    run("umount", c.mnt(3))
    wait_until(lambda: (c.status(3) or {}).get("mount", 0) is None, 5, "n3 without a mount")
    run(harness.MOUNT, c.state(3), c.mnt(3), "-o", "timeo=2,noatime")
    with open(c.mnt(3, "f"), "w") as f:
        f.write("text")
    c.kill(1)
    c.kill(2)
    time.sleep(2.5)
    for call in (lambda: os.mkdir(c.mnt(3, "d")), lambda: os.stat(c.mnt(3, "f")),
                 lambda: os.listdir(c.mnt(3)), lambda: open(c.mnt(3, "f"), "a")):
        began = now()
        try:
            call()
        except OSError as e:
            check(e.errno == errno.EIO, "not EIO: %s" % e)
        else:
            raise Failed("a call without a majority went well")
        check(1.5 < now() - began < 4, "timeo=2 ended after %.2f s" % (now() - began))
    c.start(1)
    with open(c.mnt(3, "f"), "a") as f:
        f.write(" more")
    check(open(c.mnt(1, "f")).read() == "text more", "it does not work again")
    c.start(2)


@test(limit=180)
def a_graceful_stop_takes_less_than_10_seconds_with_and_without_a_majority(c):
    load = Load(c, (1, 2, 3))
    load.await_progress()
    leader = c.leader()
    result = c.stop(leader)
    load.lost(leader)
    note("leader stops in %.1f s" % result.seconds)
    check(result.seconds < 10, "the leader took %.1f s to stop" % result.seconds)
    check(not any(p == c.mnt(leader) for p in mounts_below(c.dir)), "its mount is still there")
    load.await_progress()
    load.end()
    check_stall(load)

    left = c.running()
    c.kill(left[0])
    last = left[1]
    waiting = subprocess.Popen(["touch", c.mnt(last, "waits")], stderr=subprocess.DEVNULL)
    time.sleep(2.5)
    check(waiting.poll() is None, "touch did not wait")
    result = c.stop(last)
    note("last one stops in %.1f s" % result.seconds)
    check(result.seconds < 10, "the last one took %.1f s to stop" % result.seconds)
    check(wait_end(waiting, 3) != 0, "a call that waited went well at the stop")
    c.up()
    for k in (1, 2, 3):
        load.check_kept(k)


@test(limit=90)
def paxfs_stop_ends_the_daemon_and_leader_transfer_moves_the_leader_without_a_stall(c):
    load = Load(c, (1, 2, 3))
    load.await_progress()
    before = c.leader()
    run(harness.PAXFS, "leader", "transfer", "--state", c.state(before))
    wait_until(lambda: c.leader() != before, 5, "another leader")
    load.await_progress()
    load.end()
    stall = load.longest_stall()
    note("longest stall at the hand-over %.2f s" % stall)
    check(stall < 1, "the hand-over stalled for %.2f s" % stall)
    last = c.follower()
    said = run(harness.PAXFS, "stop", "--state", c.mnt(last)).output
    check(c.mnt(last) + " is unmounted" in said, "not what it did: %s" % said)
    check(not c.pid(last), "the daemon runs after paxfs stop")
    c.start(last)


@test(limit=90, alone=False)
def a_dead_mount_that_is_a_working_directory_is_detached_and_mounted_anew(c):
    os.mkdir(c.mnt(2, "inside"))
    stands = subprocess.Popen(["sleep", "infinity"], cwd=c.mnt(2, "inside"))
    holds = os.open(c.mnt(2, "inside"), os.O_RDONLY)
    c.kill(2)
    try:
        os.stat(c.mnt(2))
        raise Failed("the mount of a killed daemon answers")
    except OSError as e:
        check(e.errno == errno.ENOTCONN, "a dead mount says %s" % e)
    c.start(2)
    check(os.listdir(c.mnt(2)) == ["inside"], "the new mount does not show the files")
    check(sum(p == c.mnt(2) for p in mounts_below(c.dir)) == 1, "mounts are stacked")
    os.close(holds)
    stands.kill()
    stands.wait()
    c.dev("up", c.nodes, timeout=60) # and up on what is up changes nothing


def reasons(c, k):
    return [r["code"] for r in c.status(k)["reasons"]]


@test(up=False, limit=120)
def a_host_whose_disk_is_filled_waits_alone_and_comes_back_by_itself(c):
    small(c)
    leader = c.leader()
    follower = next(k for k in (1, 2, 3) if k != leader)
    # With some left nothing fails, yet it leaves; with nothing left, the log and the store may be stuck.
    for victim, left in ((follower, 4 * MIB), (leader, 0)):
        rest = [k for k in (1, 2, 3) if k != victim]
        load = Load(c, (1, 2, 3))
        load.await_progress()
        pid = c.pid(victim)
        began = now()
        filler = fill_from_outside(c, victim, left)
        wait_until(lambda: "disk_short" in reasons(c, victim), 5, "n%d says so" % victim)
        wait_until(lambda: "disk_short" in reasons(c, rest[0]), 5, "the others know")
        check(c.status(victim)["health"] == "not working", "it says it works")
        load.await_progress(40, rest)
        done = load.active[victim].done()
        late = subprocess.Popen(["sh", "-c", "echo late > '%s'" % c.mnt(victim, "late%d" % victim)])
        load.await_progress(40, rest)
        check(load.active[victim].done() <= done + 1, "calls on n%d do not wait" % victim)
        check(late.poll() is None, "a call on n%d ended: %s" % (victim, late.poll()))
        took = now() - began
        if left:
            check("_waits why" not in c.log(victim), "n%d went on until nothing was left" % victim)

        os.unlink(filler)
        check(wait_end(late, 20) == 0, "the call that waited failed")
        load.await_progress(20)
        with open(c.mnt(rest[0], "late%d" % victim)) as f:
            check(f.read() == "late\n", "what was written late")
        check(c.pid(victim) == pid, "n%d stopped" % victim)
        note("n%d was out for %.1f s" % (victim, took))
        load.end()
        for k in (1, 2, 3):
            load.check_kept(k)
        check_stall(load, rest) # of the victim's calls one waits, as it should
