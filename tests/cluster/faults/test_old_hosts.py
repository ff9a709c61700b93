"""The hosts that `paxfs recover` left behind stop, unless their cluster has worked since. Then both sides report it."""
import os, subprocess

from clocks import wrong_clock
from harness import PAXFS, check, run, test, wait_until
from lone_daemons import add_learner, await_copy
from outages import paxfs, reasons
from state_copies import read, votes, write


def recover(c, k):
    paxfs(c, k, "recover", "--force-new-cluster")
    start(c, k)


def start(c, *nodes, env=None):
    """Boots the hosts together. `paxfs dev start` would wait for the other members."""
    commands = [["start", "--state", c.state(k)] if c.is_arbiter(k) else ["mount", c.state(k), c.mnt(k)] for k in nodes]
    for boot in [subprocess.Popen([PAXFS, *words], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=env)
                 for words in commands]:
        boot.wait(120)


def await_stop(c, k, recovered):
    wait_until(lambda: os.path.exists(c.state(k, "copied")) and not c.pid(k), 30, "n%d stops as outdated" % k)
    said = paxfs(c, k, "start", expect=1).output
    check("n%d was recovered as a new cluster" % recovered in said and "paxfs member add n%d" % k in said, said)


def await_reports(c, recovered, old):
    def is_reported(k, names):
        return all("n%d" % name in reasons(c, k).get("second_cluster", "") for name in names)
    wait_until(lambda: is_reported(recovered, old) and all(is_reported(k, [recovered]) for k in old), 30,
               "both sides report the other")


def check_old_hosts_stop(c, recovered, old):
    """Returns the votes that the old hosts had before they booted."""
    write(c, old[0], "before")
    await_copy(c, recovered, old[0])
    for k in old:
        c.kill(k)
    before = {k: votes(c.state(k)) for k in old}
    paxfs(c, recovered, "stop")
    recover(c, recovered)
    start(c, *old)
    for k in old:
        await_stop(c, k, recovered)
    write(c, recovered, "after")
    check(read(c, recovered, "before") == "before", "a file is lost")
    wait_until(lambda: c.status(recovered)["health"] == "fine", 20, "the recovered host is fine")
    return before


@test(verify=False, alone=True) # the refusal must arrive within 1.5 s
def old_hosts_stop_when_they_boot_after_a_recovery(c):
    before = check_old_hosts_stop(c, 1, (2, 3)) # n1 is the host that normally dials
    check(all(votes(c.state(k)) == before[k] for k in (2, 3)), "an old host has voted")


@test(up=False, verify=False)
def old_hosts_stop_after_a_recovery_of_a_cluster_in_plain_text(c):
    c.dev("up", 3, "--base", c.port, "--insecure-plain-text", timeout=60)
    check_old_hosts_stop(c, 3, (1, 2))


@test(up=False, verify=False)
def an_old_host_and_its_arbiter_stop_after_a_recovery(c):
    c.with_arbiter().up()
    check_old_hosts_stop(c, 1, (2, 3))


@test(nodes=1, verify=False)
def a_sole_voter_stops_after_the_recovery_of_its_learner(c):
    check_old_hosts_stop(c, add_learner(c), (1,))


@test(verify=False)
def an_old_host_without_a_quorum_stops_and_a_mistake_can_be_undone(c):
    write(c, 1, "before")
    c.kill(2), c.kill(3)
    wait_until(lambda: "no_leader" in reasons(c, 1), 20, "n1 misses the leader")
    for _ in range(2): # a repeated recovery does not forget the first cluster
        paxfs(c, 2, "recover", "--force-new-cluster")
    start(c, 2)
    await_stop(c, 1, 2)

    paxfs(c, 2, "stop")
    os.unlink(c.state(1, "copied"))
    start(c, 1, 3)
    write(c, 3, "continued")
    check(read(c, 1, "before") + read(c, 1, "continued") == "beforecontinued", "the old cluster lacks files")


@test(verify=False)
def a_working_cluster_reports_a_host_that_was_recovered_by_mistake(c):
    c.stop(1)
    write(c, 2, "before")
    recover(c, 1)
    await_reports(c, 1, (2, 3))
    for k in 2, 3:
        c.kill(k)
    start(c, 2, 3)
    await_reports(c, 1, (2, 3))
    write(c, 3, "after")
    check(read(c, 2, "after") == "after", "the old cluster does not work")
    for k in 2, 3:
        paxfs(c, k, "stop")
    wait_until(lambda: c.status(1)["health"] == "fine", 20, "the report ends with the old cluster")


@test(nodes=5, verify=False)
def a_host_that_was_down_during_a_mistaken_recovery_returns_to_its_cluster(c):
    c.stop(5), c.stop(1)
    recover(c, 1)
    await_reports(c, 1, (2, 3, 4))
    start(c, 5)
    await_reports(c, 1, (2, 3, 4, 5))
    write(c, 5, "back")


@test(up=False, verify=False)
def an_arbiter_keeps_running_if_its_cluster_has_worked_since_the_recovery(c):
    c.with_arbiter().up()
    c.stop(1)
    paxfs(c, 1, "recover", "--force-new-cluster")
    write(c, 2, "later")
    c.stop(2), c.stop(3)
    start(c, 1)
    start(c, 2, 3)
    await_reports(c, 1, (2, 3))
    write(c, 2, "again")


@test(verify=False)
def old_hosts_with_changes_from_after_the_recovery_keep_running(c):
    c.stop(1)
    paxfs(c, 1, "recover", "--force-new-cluster")
    write(c, 2, "later")
    c.stop(2), c.stop(3)
    start(c, 1)
    start(c, 2, 3)
    await_reports(c, 1, (2, 3))
    run("cmp", c.mnt(2, "later"), c.mnt(3, "later"))


def recover_with_clocks(c, before=0, recovering=0, recovered=0, after=0, works=False):
    """Recovers n1, which has missed a change, and boots the others. With @works, that change follows the recovery.
    The numbers are the seconds by which clocks are ahead: all until the outage, that of n1 during and after the
    recovery, and those of the old hosts at their boot."""
    def change_and_stop():
        write(c, 2, "missed")
        await_copy(c, 3, 2)
        c.stop(2), c.stop(3)

    c.dev("up", 3, "--base", c.port, env=wrong_clock(c, 0, before), timeout=60)
    write(c, 1, "before")
    c.stop(1)
    if not works:
        change_and_stop()
    paxfs(c, 1, "recover", "--force-new-cluster", env=wrong_clock(c, 1, recovering))
    if works:
        change_and_stop()
    start(c, 1, env=wrong_clock(c, 1, recovered))
    start(c, 2, 3, env=wrong_clock(c, 2, after))
    if works:
        await_reports(c, 1, (2, 3))
        write(c, 2, "again")
    else:
        await_stop(c, 2, 1), await_stop(c, 3, 1)


@test(up=False, verify=False)
def old_hosts_stop_after_a_recovery_with_a_slow_clock(c):
    recover_with_clocks(c, recovering=-600, recovered=-600)


@test(up=False, verify=False)
def old_hosts_stop_although_their_clocks_are_fast(c):
    recover_with_clocks(c, before=600, after=600)


@test(up=False, verify=False)
def old_hosts_stop_although_all_clocks_went_back_in_the_outage(c):
    recover_with_clocks(c, before=600)


@test(verify=False)
def a_running_cluster_continues_after_a_recovery_with_a_slow_clock(c):
    write(c, 1, "before")
    c.stop(1)
    write(c, 2, "missed")
    paxfs(c, 1, "recover", "--force-new-cluster", env=wrong_clock(c, 1, -600))
    start(c, 1)
    await_reports(c, 1, (2, 3))
    c.stop(2), c.stop(3)
    start(c, 2, 3)
    await_reports(c, 1, (2, 3))
    write(c, 2, "again")


@test(up=False, verify=False)
def old_hosts_that_worked_after_a_recovery_keep_running_with_fast_clocks(c):
    recover_with_clocks(c, after=600, works=True)


@test(nodes=1, verify=False)
def a_sole_voter_that_elects_itself_stops_after_a_recovery_with_a_slow_clock(c):
    learner = add_learner(c)
    write(c, 1, "before")
    await_copy(c, learner, 1)
    c.stop(1), paxfs(c, learner, "stop")
    paxfs(c, learner, "recover", "--force-new-cluster", env=wrong_clock(c, learner, -600))
    start(c, learner)
    start(c, 1, env=wrong_clock(c, 1, 600))
    await_stop(c, 1, learner)
