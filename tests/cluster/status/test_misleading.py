"""States in which the usual verdict, value or remedy would be wrong."""
from harness import PAXFS, check, run, test, wait_until
from test_proofs import MIB, await_reason, await_spare, write


def paxfs(c, k, *words, expect=0):
    return run(PAXFS, *words, "--state", c.state(k), expect=expect).output


def remedies(c, k, code):
    return " ".join(r["what_to_do"] for r in c.status(k)["reasons"] if r["code"] == code)


@test(up=False)
def a_fenced_arbiter_still_works(c):
    c.with_arbiter().up()
    await_spare(c)
    paxfs(c, 1, "fence", "n3")
    await_reason(c, (1, 3), "host_fenced", "still votes", can_lose=1)
    paxfs(c, 3, "status", expect=1)
    c.stop(2)
    write(c, 1)
    paxfs(c, 1, "unfence", "n3")
    c.start(2)


@test(up=False)
def an_arbiter_does_not_invent_the_settings_of_snapshots(c):
    c.with_arbiter().up()
    for name, value in ("snapshot-access", "all"), ("snapshot-schedule", "daily=2"):
        paxfs(c, 1, "config", "set", name, value)
        check("is an arbiter" in paxfs(c, 3, "config", "get", name, expect=1), "the cause is not named")
        check(name + " unknown" in paxfs(c, 3, "config", "get"), "the list has a value for " + name)


@test(up=False, verify=False)
def an_aborted_ext4_is_found_without_a_write(c):
    c.give_disk(3, 256 * MIB)
    c.with_arbiter().up()
    await_spare(c)
    wait_until(lambda: not c.status(c.leader())["arbiter"]["voting"], 10, "the arbiter is on standby")
    run("mount", "-o", "remount,abort", c.state(3))
    await_reason(c, (1, 2), "disk_failing", "read-only", 3)


@test(verify=False)
def a_host_that_returns_after_a_recovery_warns_of_two_clusters(c):
    for k in 1, 2, 3:
        c.stop(k)
    paxfs(c, 2, "recover", "--force-new-cluster")
    try:
        paxfs(c, 2, "start")
        paxfs(c, 3, "start")
        wait_until(lambda: "will diverge" in remedies(c, 3, "member_unreachable"), 10, "n3 warns")
        wait_until(lambda: "start no other host" in remedies(c, 3, "newest_data"), 10, "n3 does not call for n1")
    finally:
        for k in 2, 3:
            paxfs(c, k, "stop", expect=None)
