"""A recall of a claim never loses a change whose call has returned on the claiming host."""
import json, os, signal, time

from changes import Changes
from harness import PAXFS, check, note, now, run, test, wait_until
from releases import LEVEL, await_level, next_programs


def others(*nodes):
    return [n for n in (1, 2, 3) if n not in nodes]


def read_repeatedly(seconds, work, n):
    """Read the log of @work repeatedly on node @n. Returns the longest wait."""
    slowest, end = 0, now() + seconds
    while now() < end:
        began, done = now(), work.done
        with open(work.cluster.mnt(n, work.name, "log/log")) as f:
            lines = f.read().count("\n")
        check(lines >= done // 8, "%d lines after %d changes" % (lines, done)) # every eighth change writes a line
        slowest = max(slowest, now() - began)
        time.sleep(0.1)
    return slowest


def child(call, *arguments):
    pid = os.fork()
    if pid:
        return pid
    try:
        call(*arguments)
        os._exit(0)
    except OSError as e:
        os._exit(e.errno)


def ends(pid, seconds):
    status = []

    def has_ended():
        status[:] = os.waitpid(pid, os.WNOHANG)
        return status[0] != 0
    wait_until(has_ended, seconds, "the end of a call")
    return status[1]


@test(limit=200)
def a_leader_crash_during_a_recall_loses_no_change(c):
    leader = c.leader()
    k, n = others(leader)
    work = Changes(c, k, "leader")
    work.await_more(100)
    c.kill(leader)
    note("waited %.1f s" % read_repeatedly(4, work, n))
    work.end()
    work.kept(n)


@test(limit=200)
def time_without_a_majority_does_not_count_toward_the_recall_timeout(c):
    for turn in range(6):
        leader = c.leader()
        k, n = others(leader)
        work = Changes(c, k, "majority%d" % turn)
        work.await_more(300)
        c.cut(k, n)
        c.signal(leader, signal.SIGSTOP)
        lister = child(os.listdir, c.mnt(n, work.name))
        time.sleep(3)
        c.heal()
        c.signal(leader, signal.SIGCONT)
        check(ends(lister, 10) == 0, "the listing failed")
        work.end()
        work.kept(n)


@test(limit=200)
def a_claimer_that_is_cut_off_only_from_the_recalling_host_loses_nothing(c):
    k = c.follower()
    n = others(k, c.leader())[0]
    c.cut(k, n)
    time.sleep(2) # until both hosts have detected the cut
    for turn in range(4):
        work = Changes(c, k, "cut%d" % turn)
        work.await_more(300)
        note("waited %.1f s" % read_repeatedly(0.5, work, n))
        work.end()
        work.kept(n)


@test()
def claims_are_not_recalled_once_the_feature_level_has_risen(c):
    for k in c.numbers():
        c.stop(k)
        next_programs(c).start(k)
    await_level(c, LEVEL + 1) # a cluster without files raises it immediately
    k = c.follower()
    c.await_ahead(k)
    c.claim(k, "d")
    check(c.status(k)["ahead"]["yields"] == 0, "a claim was recalled although no host needed it")


def waits_for_claim(c, n):
    waits = json.loads(run(PAXFS, "ps", "--json", "--state", c.state(n)).output)["waits"]
    return any(w["cause"] == "claimed" for w in waits)


@test(alone=True) # it must see and kill the calls before the recall times out
def a_caller_that_waits_for_a_recall_can_be_killed_and_so_can_its_daemon(c):
    k = c.follower()
    n = others(k, c.leader())[0]
    for is_daemon in False, True:
        name = "daemon" if is_daemon else "caller"
        c.claim(k, name)
        c.signal(k, signal.SIGSTOP)
        calls = [child(os.listdir, c.mnt(n, name)), child(os.mkdir, c.mnt(n, name, "by-%d" % n))]
        wait_until(lambda: waits_for_claim(c, n), 5, "a call that waits for n%d" % k)
        if is_daemon:
            os.kill(c.pid(n), signal.SIGKILL)
            check([ends(pid, 10) for pid in calls] == [0, 0], "a call failed")
        else:
            for pid in calls:
                os.kill(pid, signal.SIGKILL)
            check([ends(pid, 0.5) for pid in calls] == [signal.SIGKILL] * 2, "a call returned")
        c.signal(k, signal.SIGCONT)
        check(os.path.isdir(c.mnt(k, name, "by-%d" % n)) == is_daemon, "wrong state after killing the %s" % name)
