"""What `status` and `recover` report when the newest data is out of reach, and restarts beside an absent server."""
import os, re, shutil

from arbiters import W, begin, check_blocks, destroy, make_outdated, recover, write_blocks
from corruption import codes
from harness import PAXFS, check, run, test, wait_until
from lone_daemons import add_learner, await_copy, start_daemon, stop_daemon


def member(status, k):
    return next(m for m in status["members"] if m["name"] == "n%d" % k)


def await_outage(c, k, *patterns):
    """Returns the first status whose reason `newest_data` matches all @patterns."""
    def ask():
        status = c.status(k)
        text = "".join(r["text"] + r["what_to_do"] for r in status["reasons"] if r["code"] == "newest_data")
        return all(re.search(pattern, text) for pattern in patterns) and status
    status = wait_until(ask, 15, "n%d reports %s" % (k, patterns))
    check(status["health"] == "not working", "n%d is %s" % (k, status["health"]))
    check(not any(r["what_to_do"].startswith("wait") for r in status["reasons"]), str(status["reasons"]))
    return status


def await_position(c, witness, k):
    slot = c.status(k)["slot_decided"]
    wait_until(lambda: (member(c.status(witness), k).get("last_slot") or 0) >= slot, 10,
               "n%d knows the position of n%d" % (witness, k))


def inspect(c, k, expect=0):
    stop_daemon(c, k)
    return run(PAXFS, "recover", "--state", c.state(k), expect=expect).output


@test(up=False, verify=False)
def the_loss_of_the_only_current_server_is_described_on_every_host(c):
    a, b = begin(c, small_disk=True)
    learner = add_learner(c)
    stop_daemon(c, learner)
    make_outdated(c, a, b)
    destroy(c, b)
    summary = inspect(c, a)
    check("it is unknown whether" in summary and "first start all surviving hosts" in summary, summary)
    c.kill(W)
    for k in W, a, learner:
        start_daemon(c, k)
    for k in a, W, learner:
        status = await_outage(c, k, r"newest known data is on n%d \(" % b, r"n%d is \d+ slots behind" % a,
                              r"n%d is \d+ slots behind" % learner, "or repair n%d, which" % b)
        check(member(status, a)["outdated"] and member(status, a)["lag_slots"] >= 40, str(member(status, a)))
        check(not member(status, b)["outdated"] and member(status, b)["lag_slots"] == 0, str(member(status, b)))
        check(status["snapshot"]["from"] != "n%d" % b, "n%d shows a transfer from the lost host" % k)
    wait_until(lambda: "n3: up, log usage unknown" in run(PAXFS, "status", "--state", c.state(a), expect=2).output, 15,
               "the status shows no figures that only a leader knows")
    for k in a, learner:
        summary = inspect(c, k)
        check("lost:   certainly" in summary and "n%d has the newest known data" % b in summary, summary)
    check("newest known data is on n%d" % b in inspect(c, W, expect=1), "the arbiter names no host")
    recover(c, a)
    check(os.listdir(c.mnt(a)) == ["old"], "the recovered host has %s" % os.listdir(c.mnt(a)))
    check("lost:" not in inspect(c, a), "the new cluster is compared with the previous one")


@test(up=False, verify=False)
def a_server_that_lost_only_its_log_is_not_passed_over(c):
    a, b = begin(c, small_disk=True)
    make_outdated(c, a, b)
    c.stop(b)
    shutil.rmtree(c.state(b, "wal"))
    for k in b, a:
        start_daemon(c, k)
    for k in a, W:
        status = await_outage(c, k, "n%d cannot rejoin" % b, "on each of n1, n2 whose .* even without its log")
        check("paxfs start" not in str(status["reasons"]), str(status["reasons"]))
    stop_daemon(c, a)
    run("sh", "-ec", inspect(c, b, expect=1).split("then try again: ")[1])
    recover(c, b)
    check_blocks(c, b, "new", 80)


@test(up=False, verify=False)
def a_connected_server_with_a_hung_disk_is_described_like_a_lost_one(c):
    a, b = begin(c.allow_disk_stalls(), small_disk=True)
    make_outdated(c, a, b)
    c.slow_down(a, 256) # a hung log does not stop a state transfer
    c.stall_disk(b)
    start_daemon(c, a)
    await_outage(c, a, r"newest known data is on n%d \(" % b, "let it finish", "or repair n%d, which" % b)


@test(up=False)
def an_outdated_server_catches_up_from_a_learner_without_a_recovery(c):
    a, b = begin(c, small_disk=True)
    learner = add_learner(c)
    make_outdated(c, a, b)
    await_copy(c, learner, b)
    destroy(c, b)
    c.start(a)
    check_blocks(c, a, "new", 80)
    check("newest_data" not in codes(c, a), "a working host advises a recovery")
    stop_daemon(c, learner)


@test(nodes=1, verify=False)
def a_stop_stores_the_positions_even_without_a_new_report(c):
    for name in "first", "second":
        c.start(1)
        write_blocks(c, 1, name, 1)
        slot = c.status(1)["slot_decided"]
        c.stop(1)
        with open(c.state(1, "positions")) as f:
            stored = next(int(line.split()[2], 16) for line in f if line.endswith(" n1\n"))
        check(stored >= slot, "the %s stop stored slot %d instead of %d" % (name, stored, slot))


@test(verify=False)
def a_lost_majority_is_described_with_what_is_known_and_unknown(c):
    write_blocks(c, 3, "old", 1)
    c.stop(3)
    learner = add_learner(c)
    write_blocks(c, 1, "new", 4)
    await_copy(c, learner, 1)
    await_position(c, learner, 1)
    for k in 1, 2:
        destroy(c, k)
    await_outage(c, learner, "or repair 2 of n1, n2, n3", "recover --state DIR on each of n1, n2, n3, n4 ")
    check(re.search(r"n3: (unknown|slot \d+, \d+ behind)", inspect(c, learner)), "n3 is not compared")
    os.remove(c.state(3, "positions"))
    start_daemon(c, 3)
    status = await_outage(c, 3, "any later changes on n1, n2 are unknown", "or repair 1 of n1, n2",
                          "unknown which host has the newest data")
    check(member(status, 1)["last_slot"] is None, str(member(status, 1)))
    table = run(PAXFS, "status", "--state", c.state(3), expect=2).output
    check(re.search(r"n1 +voter +DOWN +- +unknown", table), table)
    summary = inspect(c, 3)
    check("certainly" not in summary and "n1: unknown" in summary, summary)


@test(up=False)
def a_server_that_was_current_at_a_shutdown_is_not_reported_as_outdated(c):
    a, b = begin(c)
    write_blocks(c, a, "old", 1)
    slot = c.status(a)["slot_decided"]
    wait_until(lambda: c.status(W)["arbiter"]["base"] >= slot, 10, "both servers have synced their marks")
    for k in b, a, W:
        c.stop(k)
    start_daemon(c, W)
    c.start(a)
    write_blocks(c, a, "new", 1)
    wait_until(lambda: c.status(a)["arbiter"]["base"] > 0, 10, "the leader knows the base")
    check("one_copy" not in codes(c, a) and "member_unreachable" in codes(c, a), str(codes(c, a)))
    destroy(c, a)
    c.start(b)
    check_blocks(c, b, "new", 1)


@test(up=False)
def the_quorum_line_names_the_server_that_must_catch_up(c):
    a, b = begin(c, small_disk=True)
    make_outdated(c, a, b)
    c.slow_down(a, 1024)
    start_daemon(c, a)
    line = "3 of 3 voters are up; 0 may fail until n%d has caught up" % a
    wait_until(lambda: line in c.member(b, "ls").output, 10, line)
    c.heal()
    wait_until(lambda: "1 may fail" in c.member(b, "ls").output, 60, "n%d has caught up" % a)
